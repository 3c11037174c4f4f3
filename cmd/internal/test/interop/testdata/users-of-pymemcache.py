# users-of-pymemcache.py HOST:PORT leave|find USER: exercises pymemcache. Prints whether the user's session was found.
import sys
from pymemcache.client.base import PooledClient
from pymemcache.serde import pickle_serde

at, what, user = sys.argv[1:]
host, port = at.rsplit(":", 1)
m = PooledClient((host, int(port)), serde=pickle_serde)
session, many = {"user": user, "basket": [1, 2, 3]}, {f"{user}:{i}": str(i) * i for i in range(50)}

if what == "leave":
    assert m.add(f"{user}:count", "0", noreply=False)
    assert [m.incr(f"{user}:count", 1) for _ in range(20)] == list(range(1, 21))
    assert m.set_many(many, noreply=False) == []
    assert m.set(f"session:{user}", session, expire=1440, noreply=False)
else:
    found = m.get(f"session:{user}")
    if found is None:
        sys.exit(print("gone"))
    assert found == session
    assert m.incr(f"{user}:count", 0) == 20
    assert m.get_many(list(many)) == many
    m.delete(f"{user}:lock", noreply=False)
    assert m.add(f"{user}:lock", "a", expire=30, noreply=False)  # a lock
    assert not m.add(f"{user}:lock", "b", expire=30, noreply=False)
    value, cas = m.gets(f"{user}:lock")
    assert m.cas(f"{user}:lock", "c", cas, noreply=False) and not m.cas(f"{user}:lock", "d", cas, noreply=False)
    assert m.delete(f"{user}:lock", noreply=False)
    print("found")
