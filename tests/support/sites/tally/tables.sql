CREATE TABLE numbers (number bigint PRIMARY KEY);
CREATE TABLE defects (until double precision);
