"""Replays the commands of clients that are hard to install, through two proxies: elsewhere.py PORT PORT

ASP.NET Core's RedisCache, Spring Session's RedisSessionRepository and Caddy's storage module for Redis."""
import sys
import time
import uuid

import redis

here, there = (redis.Redis(port=int(port), db=8, decode_responses=True) for port in sys.argv[1:3])


def check(what, ok):
    if not ok:
        sys.exit(what)


# ASP.NET Core writes with a Lua script. Each read renews the TTL of a session with sliding expiration.
store = here.register_script("""
    redis.call('HSET', KEYS[1], 'absexp', ARGV[1], 'sldexp', ARGV[2], 'data', ARGV[4])
    if ARGV[3] ~= '-1' then redis.call('EXPIRE', KEYS[1], ARGV[3]) end
    return 1""")
user = 'aspnet' + uuid.uuid4().hex
for data in 'first', 'second':
    check('RedisCache stores', store([user], ['-1', '12000000000', '1200', data]) == 1)
    check('RedisCache reads', there.hmget(user, 'absexp', 'sldexp', 'data') == ['-1', '12000000000', data])
check('RedisCache renews', there.expire(user, 1200) and 1190 < here.ttl(user) <= 1200)
check('RedisCache removes', there.delete(user) == 1 and here.hmget(user, 'data') == [None])

# Spring Session changes a session's ID at a login.
old, new = ('spring:session:sessions:' + str(uuid.uuid4()) for _ in range(2))
now = int(time.time() * 1000)
here.hset(old, mapping={'creationTime': now, 'lastAccessedTime': now, 'maxInactiveInterval': 1800, 'sessionAttr:n': 1})
here.pexpireat(old, now + 1800000)
there.rename(old, new)
there.hset(new, mapping={'lastAccessedTime': now + 1, 'sessionAttr:user': 'ann'})
session = here.hgetall(new)
check('the session has another ID', session['sessionAttr:user'] == 'ann' and session['sessionAttr:n'] == '1')
check('the session keeps its time', 1700 < here.ttl(new) <= 1800 and not here.exists(old))
here.delete(new)

# Caddy's storage has a sorted set for each folder, and a lock that is renewed while a certificate is being obtained.
folder, lock = 'caddy/' + uuid.uuid4().hex, 'caddy-lock/' + uuid.uuid4().hex
take = "return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])"
renew = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end"
drop = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
check('the lock is taken', here.eval(take, 1, lock, 'here', 60000))
check('only one has the lock', there.eval(take, 1, lock, 'there', 60000) is None)
check('the lock is renewed by its holder only',
      here.eval(renew, 1, lock, 'here', 60000) == 1 and there.eval(renew, 1, lock, 'there', 60000) == 0)
for name in 'site.crt', 'site.key':
    here.zadd(folder, {name: int(time.time())})
    here.set(folder + '/' + name, name)
check('the other machine lists the files', there.zrange(folder, 0, -1) == ['site.crt', 'site.key'])
check('it finds them by a scan', sorted(there.scan_iter(folder + '/*', count=500)) ==
      [folder + '/site.crt', folder + '/site.key'] and there.type(folder) == 'zset')
for name in 'site.crt', 'site.key':
    there.zrem(folder, name)
    there.delete(folder + '/' + name)
check('an empty folder is none', here.exists(folder) == 0)
check('the lock is given back', here.eval(drop, 1, lock, 'here') == 1)
