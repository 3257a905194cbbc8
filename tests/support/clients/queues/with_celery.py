"""Runs a job with Celery. The Redis of REDIS_URL is its broker, and keeps its results."""

import os

from celery import Celery
from celery.contrib.testing.worker import start_worker

app = Celery(broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
app.conf.worker_send_task_events = True


@app.task
def add(first, second):
    return first + second


with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
    result, workers = add.delay(3, 4).get(60), app.control.ping(timeout=60, limit=1)
print(f"result {result}, workers {len(workers)}")
