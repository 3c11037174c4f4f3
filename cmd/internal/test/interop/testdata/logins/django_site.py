"""A Django site: django_site.py PORT. login_sites_test.go describes its page."""
import os
import runpy
import sys
import time
from pathlib import Path

from django.conf import settings
from django.core.servers import basehttp
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path


def session_settings() -> dict:
    if control := os.environ.get("CONTROL"):
        return {
            "CACHES": {"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": control}},
            "SESSION_ENGINE": "django.contrib.sessions.backends.cache",
        }
    sys.path.append(os.environ["SITE"])
    names = runpy.run_module("settings", {"CACHES": {}})
    return {name: value for name, value in names.items() if name.isupper()}


def page(request: HttpRequest) -> HttpResponse:
    if "login" in request.GET:
        request.session["user"] = "member"
    if "logout" in request.GET:
        request.session.flush()
    if "user" in request.session:
        request.session["visits"] = request.session.get("visits", 0) + 1
    if "slow" in request.GET:
        Path(os.environ["SITE"], "slow").touch()
        time.sleep(int(request.GET["slow"]))
    return HttpResponse(request.session.get("user", "stranger"))


settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="only for this test",
    **{"SESSION_COOKIE_NAME": "shop_login", "SESSION_COOKIE_AGE": 30 * 86400, **session_settings()},
)
urlpatterns = [path("", page)]
basehttp.run("127.0.0.1", int(sys.argv[1]), get_wsgi_application(), threading=True)
