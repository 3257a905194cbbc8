"""Who of a Redis group may take writes, and telling HAProxy within milliseconds. Also the Redis client that everything here uses.

Starting servers, joining them and handing over the master belong to systems/redis.
"""
