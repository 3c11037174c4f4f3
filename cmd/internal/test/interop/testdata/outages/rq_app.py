"""An RQ worker and its client: rq_app.py PORT DB

outages_test.go describes the input and output.
"""
import os
import sys

from redis import Redis, RedisError
from rq import Queue, Worker


def report(event: str, number: int) -> None:
    os.write(sys.stdout.fileno(), f"{event} {number}\n".encode())


is_worker = os.fork() != 0
queue = Queue(connection=Redis(port=int(sys.argv[1]), db=int(sys.argv[2]), host="127.0.0.1"))
if is_worker:
    Worker([queue], connection=queue.connection).work(logging_level="WARNING")
    sys.exit("the worker stopped")

for number in map(int, sys.stdin):
    try:
        queue.enqueue("__main__.report", "done", number)
        report("accepted", number)
    except RedisError as error:
        print(repr(error), file=sys.stderr)
        report("failed", number)
