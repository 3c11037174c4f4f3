"""Writes through redis-py's Sentinel client. sentinel_test.go describes the arguments and the output."""
import itertools
import sys
import time

import redis
from redis.sentinel import Sentinel


def main(key: str, ports: list[str]) -> None:
    client = Sentinel([("127.0.0.1", int(port)) for port in ports]).master_for("mymaster")
    for n in itertools.count():
        try:
            client.sadd(key, n)
            print(n, flush=True)
        except redis.RedisError as error:
            print(error, file=sys.stderr)
        time.sleep(0.02)


main(sys.argv[1], sys.argv[2:])
