"""A Django site whose cache and sessions are at $REDIS_URL. sites_test.go describes its pages."""
import os

from django.conf import settings
from django.core.cache import cache
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path
from redis import RedisError

settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["REDIS_URL"]}},
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="only for this test",
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)


def plain(request: HttpRequest) -> HttpResponse:
    return HttpResponse("ok")


def cached(request: HttpRequest) -> HttpResponse:
    try:
        cache.set("fragment", cache.get("fragment", "html"), 60)
        return HttpResponse("ok")
    except RedisError:
        return HttpResponse("uncached")


def session(request: HttpRequest) -> HttpResponse:
    try:  # Django's report of an uncaught exception costs enough CPU time to delay other pages on a busy machine.
        request.session.create()
    except RedisError:
        return HttpResponse("no session", status=500)
    request.session["user"] = "visitor"
    return HttpResponse("ok")


urlpatterns = [path("plain", plain), path("cached", cached), path("session", session)]
application = get_wsgi_application()
