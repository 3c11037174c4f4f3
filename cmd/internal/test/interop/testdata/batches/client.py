"""Batch operations of redis-py and pymemcache: client.py LIBRARY PORT DB

batch_client_test.go describes the input and output.
"""
import json
import sys
from typing import Callable, Iterable, Optional

Result = dict[str, object]
Operations = dict[str, Callable[[list[str]], Result]]
library, port, db = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])


def found(values: Iterable[Optional[bytes]]) -> Result:
    return {"values": [value and value.decode() for value in values]}


def redis_py() -> Operations:
    import redis

    client = redis.Redis(host="127.0.0.1", port=port, db=db)

    def write(keys: list[str], transaction: bool) -> Result:
        batch = client.pipeline(transaction=transaction)
        for key in keys:
            batch.set(key, f"{db}:{key}")
        return {"stored": [key for key, ok in zip(keys, batch.execute()) if ok]}

    return {
        "get": lambda keys: found(map(client.get, keys)),
        "multi-get": lambda keys: found(client.mget(keys)),
        "pipeline": lambda keys: write(keys, transaction=False),
        "transaction": lambda keys: write(keys, transaction=True),
    }


def pymemcache() -> Operations:
    from pymemcache.client.base import Client

    client = Client(("127.0.0.1", port), default_noreply=False)

    def write(keys: list[str]) -> Result:
        failed = client.set_many({key: f"{db}:{key}" for key in keys})
        return {"stored": [key for key in keys if key not in failed]}

    return {
        "get": lambda keys: found(map(client.get, keys)),
        "multi-get": lambda keys: found(map(client.get_many(keys).get, keys)),
        "multi-set": write,
    }


operations = {"redis-py": redis_py, "pymemcache": pymemcache}[library]()
for line in sys.stdin:
    name, *keys = line.split()
    operation = operations[name]
    try:
        result = operation(keys)
    except Exception as error:
        result = {"error": repr(error)}
    print(json.dumps(result), flush=True)
