"""`python jobs.py add N` queues N jobs in RQ and in Celery. `run` prints the results of all."""

import os
import sys

import celery
import redis
import rq
from celery.contrib.testing.worker import start_worker

URL = os.environ["REDIS_URL"]
connection = redis.from_url(URL)
queue = rq.Queue(connection=connection)
app = celery.Celery(broker=URL, backend=URL)


@app.task(name="echo")
def echo(number):
    return number


def add(count):
    for number in range(int(count)):
        queue.enqueue("builtins.abs", number)
        connection.rpush("celery-ids", echo.delay(number).id)


def run():
    jobs = queue.jobs
    rq.SimpleWorker([queue], connection=connection).work(burst=True, logging_level="ERROR")
    ids = connection.lrange("celery-ids", 0, -1)
    with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
        results = [app.AsyncResult(each.decode()).get(timeout=60) for each in ids]
    print("RQ", *(each.return_value() for each in jobs))
    print("Celery", *results)


{"add": add, "run": run}[sys.argv[1]](*sys.argv[2:])
