"""A web server that uses Django's cache: proxycache.py PORT DB

Each line of the input is "get KEY", or "set KEY VALUE". The script prints the value, "stored", or "error: CAUSE".
"""
import sys

from django.conf import settings
from django.core.cache import cache

port, db = sys.argv[1:]
settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                       "LOCATION": f"redis://127.0.0.1:{port}/{db}"}})


def serve(operation: str, key: str, value: str = "") -> str:
    if operation == "set":
        cache.set(key, value, timeout=3600)
        return "stored"
    return str(cache.get(key))


for line in sys.stdin:
    try:
        print(serve(*line.split()), flush=True)
    except Exception as error:
        print(f"error: {error!r}", flush=True)
