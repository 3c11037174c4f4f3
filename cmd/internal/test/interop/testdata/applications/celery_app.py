"""A Celery worker, and a client that waits for each job's result: celery_app.py CLIENTS_URL WORKERS_URL

outages_test.go describes the input and output.
"""
import gc
import os
import sys

import redis
from celery import Celery, exceptions
from celery.result import AsyncResult

is_worker = os.fork() != 0
url = sys.argv[2 if is_worker else 1] + "?ssl_cert_reqs=required"
app = Celery("tasks", broker=url, backend=url)
output = os.dup(sys.stdout.fileno())
os.dup2(sys.stderr.fileno(), sys.stdout.fileno())


def report(event: str, number: int) -> None:
    os.write(output, f"{event} {number}\n".encode())


@app.task(name="job")
def job(number: int) -> int:
    return number


def wait_for(result: AsyncResult) -> int:
    # After a reconnect, Celery looks for the result before it subscribes again, and misses one that arrives in between.
    # It also raises the error of a connection that is closed while it looks.
    while True:
        try:
            return result.get(timeout=5)
        except (exceptions.TimeoutError, redis.ConnectionError) as error:
            print(repr(error), file=sys.stderr)


if is_worker:
    # After a reconnect, also to Redis, kombu 5.2 stops polling if the garbage collector finalizes an old connection.
    gc.disable()
    app.worker_main(["worker", "--concurrency", "1"])
    sys.exit("the worker stopped")

for number in map(int, sys.stdin):
    try:
        result = job.delay(number)
    except Exception as error:
        print(repr(error), file=sys.stderr)
        report("failed", number)
        continue
    report("accepted", number)
    report("done", wait_for(result))
