"""A Celery worker and its client: celery_app.py PORT DB

outages_test.go describes the input and output.
"""
import gc
import os
import sys

from celery import Celery

url = f"redis://127.0.0.1:{sys.argv[1]}/{sys.argv[2]}"
app = Celery("tasks", broker=url, backend=url)
output = os.dup(sys.stdout.fileno())
os.dup2(sys.stderr.fileno(), sys.stdout.fileno())


def report(event: str, number: int) -> None:
    os.write(output, f"{event} {number}\n".encode())


@app.task(name="job")
def job(number: int) -> None:
    report("done", number)


if os.fork() != 0:
    # After a reconnect, also to Redis, kombu 5.2 stops polling if the garbage collector finalizes an old connection.
    gc.disable()
    app.worker_main(["worker", "--concurrency", "1"])
    sys.exit("the worker stopped")

for number in map(int, sys.stdin):
    try:
        job.delay(number)
        report("accepted", number)
    except Exception as error:
        print(repr(error), file=sys.stderr)
        report("failed", number)
