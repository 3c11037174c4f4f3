"""Writes through redis-py's Sentinel client. sentinel_test.go describes the arguments and the output."""
import itertools
import os
import sys
import time

import redis
from redis.sentinel import Sentinel


def main(key: str, ports: list[str]) -> None:
    sentinel = Sentinel([("127.0.0.1", int(port)) for port in ports])
    client = sentinel.master_for("mymaster", password=os.environ["REDIS_PASSWORD"])
    for n in itertools.count():
        try:
            client.sadd(key, n)
            print(n, flush=True)
        except redis.RedisError as error:
            print(error, file=sys.stderr)
        time.sleep(0.02)


main(sys.argv[1], sys.argv[2:])
