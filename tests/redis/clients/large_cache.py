"""Tests which ways to invalidate 10,000 entries work with django-redis and Flask-Caching.

Usage: large_cache.py SOCKET CODE, where CODE deletes the entries "page:*" of Django's `cache`. The socket must allow FLUSHDB."""

import sys

import flask
import flask_caching
import redis
from django.conf import settings
from django.core.cache import cache

path, code = sys.argv[1:]
URL = f"unix://{path}"
PAGES = [f"page:/products/{k}" for k in range(10000)]
server = redis.Redis.from_url(URL)


def fill(target):
    for first in range(0, len(PAGES), 1000):
        target.set_many(dict.fromkeys(PAGES[first:first + 1000], "old"))


def expect_limit(call):
    before = server.dbsize()
    try:
        call()
    except redis.ResponseError as error:
        assert "LIMIT" in str(error) and server.dbsize() == before, error
    else:
        sys.exit("the call has succeeded, although the manual says that it fails")


def flask_cache(prefix):
    return flask_caching.Cache(flask.Flask("shop"), config={"CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": URL, "CACHE_KEY_PREFIX": prefix})


settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL}})
fill(cache)
cache.set("other", "kept")
expect_limit(lambda: cache.keys("page:*"))
expect_limit(lambda: cache.delete_pattern("page:*", itersize=1000))
exec(code, {"cache": cache})
assert server.dbsize() == 1 and cache.get("other") == "kept"

fill(flask_cache("flask_cache_"))
expect_limit(flask_cache("flask_cache_").clear)
flask_cache("").clear()
assert server.dbsize() == 0
