"""django-redis, Flask-Limiter and redis-py's locks, on two machines: python.py PORT PORT"""
import sys
import threading

import django
import redis
from django.conf import settings
from django.core.cache import caches
from flask import Flask
from flask_limiter import Limiter
from flask_limiter.util import get_remote_address

ports = sys.argv[1:3]


def check(what, ok):
    if not ok:
        sys.exit(what)


settings.configure(CACHES={name: {'BACKEND': 'django_redis.cache.RedisCache',
                                  'LOCATION': 'redis://127.0.0.1:%s/3' % port}
                           for name, port in zip(('default', 'other'), ports)})
django.setup()
here, there = caches['default'], caches['other']
here.set('n', 0, timeout=None)


def count(cache):
    for _ in range(100):
        cache.incr('n')


threads = [threading.Thread(target=count, args=(c,)) for c in (here, there, here, there)]
for t in threads:
    t.start()
for t in threads:
    t.join()
check('incr counts 400, not %s' % there.get('n'), there.get('n') == 400)
here.set_many({'page:%d' % i: i for i in range(30)})
check('delete_pattern', there.delete_pattern('page:*') == 30 and here.get('page:1') is None)
check('other keys are left', here.get('n') == 400)
with here.lock('job', timeout=30):
    check('only one has the lock', not there.lock('job', timeout=30).acquire(blocking=False))

clients = []
for port in ports:
    app = Flask('at ' + port)
    limiter = Limiter(get_remote_address, app=app, storage_uri='redis://127.0.0.1:%s/4' % port)
    app.add_url_rule('/', 'page', limiter.limit('5/minute')(lambda: 'ok'))
    clients.append(app.test_client())
redis.Redis(port=int(ports[0]), db=4).flushdb()
let = sum(clients[i % 2].get('/').status_code == 200 for i in range(30))
check('5 of 30 requests a minute, not %d' % let, 5 <= let <= 10)  # a minute may end in between

lock = redis.Redis(port=int(ports[0]), db=5).lock('job', timeout=30)
check('redis-py has the lock', lock.acquire())
check('redis-py extends the lock', lock.extend(30))
lock.release()
