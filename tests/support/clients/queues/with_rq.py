"""Runs a job with RQ, in the Redis of REDIS_URL."""

import os

from redis import Redis
from rq import Queue, Worker

queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))
job, worker = queue.enqueue("operator.add", 3, 4), Worker([queue], connection=queue.connection)
worker.work(burst=True, logging_level="ERROR")
print(f"result {job.return_value()}, workers {int(worker.ip_address != 'unknown')}")
