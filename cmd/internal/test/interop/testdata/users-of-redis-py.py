# users-of-redis-py.py HOST:PORT leave|find USER: exercises redis-py. Prints whether the user's session was found.
import json, sys
import redis

at, what, user = sys.argv[1:]
host, port = at.rsplit(":", 1)
r = redis.Redis(host, int(port), client_name=user)
session, many = {"user": user, "basket": [1, 2, 3]}, {f"{user}:{i}": str(i) * i for i in range(50)}

if what == "leave":
    with r.pipeline(transaction=False) as pipe:
        for _ in range(100):
            pipe.incr(f"{user}:count")
        assert pipe.execute() == list(range(1, 101))
    assert r.mset(many)
    r.setex(f"session:{user}", 1440, json.dumps(session))
else:
    found = r.get(f"session:{user}")
    if found is None:
        sys.exit(print("gone"))
    assert json.loads(found) == session and 0 < r.ttl(f"session:{user}") <= 1440
    assert r.get(f"{user}:count") == b"100"
    assert r.mget(list(many)) == [v.encode() for v in many.values()]
    a, b = r.lock(f"{user}:lock", timeout=30), r.lock(f"{user}:lock", timeout=30)
    assert a.acquire(blocking_timeout=60) and not b.acquire(blocking=False)
    a.release()
    with r.pipeline() as pipe:  # WATCH, MULTI, EXEC
        pipe.watch(f"{user}:count")
        n = int(pipe.get(f"{user}:count"))
        pipe.multi()
        pipe.set(f"{user}:twice", 2 * n)
        assert pipe.execute() == [True]
    print("found")
