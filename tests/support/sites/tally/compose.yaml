# The project of `make soak`. front and app fail over, and db and redis become replicated stores.
services:
  front:
    image: tally:1
    command: [python3, front.py]
    restart: always
    init: true
    ports: ["8080:80"]
    depends_on: [app]
  app:
    image: tally:1
    command: [python3, app.py]
    restart: always
    init: true
    environment: {PGHOST: db, PGUSER: tally, PGPASSWORD: "${PASSWORD}", PGCONNECT_TIMEOUT: "2", REDIS_HOST: redis}
    volumes: [files:/files]
    depends_on: [db, redis]
    healthcheck: {test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1/alive"], interval: 10s}
  db:
    image: postgres:17
    restart: always
    environment: {POSTGRES_USER: tally, POSTGRES_DB: tally, POSTGRES_PASSWORD: "${PASSWORD}"}
    volumes: [db:/var/lib/postgresql/data, ./tables.sql:/docker-entrypoint-initdb.d/tables.sql:ro]
  redis:
    image: redis:8
    restart: always
    volumes: [redis:/data]

volumes: {files: {}, db: {}, redis: {}}
