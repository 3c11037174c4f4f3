"""Celery with Redis as its broker and result backend: celery_tasks.py PORT PORT

The worker uses the first port and the client the second. pubsub_test.go describes the input and output.
"""
import os
import sys
import time

from celery import Celery, chord

is_worker = os.fork() == 0
url = f"redis://127.0.0.1:{sys.argv[1 if is_worker else 2]}/1"
app = Celery("tasks", broker=url, backend=url)


@app.task(name="square")
def square(n):
    return n * n


@app.task(name="total", bind=True)
def total(task, numbers):
    # Celery does not wait for the reply to its SUBSCRIBE, so on a busy machine a result can precede the subscription.
    channel = app.backend.get_key_for_task(task.request.id)
    while app.backend.client.pubsub_numsub(channel)[0][1] == 0:
        time.sleep(0.02)
    return sum(numbers)


if is_worker:
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    app.worker_main(["worker", "--concurrency", "1"])
    sys.exit("the worker stopped")

# Remote control uses pub/sub, so the worker misses the pings that are sent before it has subscribed.
while not app.control.ping(limit=1):
    pass
for n, _ in enumerate(sys.stdin):
    assert total.delay([1, n]).get() == 1 + n
    assert chord(square.s(i) for i in (1, 2, n))(total.s()).get() == 5 + n * n
    assert app.control.ping(limit=1, timeout=3600)
    print("ok", flush=True)
