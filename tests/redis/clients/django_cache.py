"""Tests django-redis, a cache backend for Django. Its incr() sends a Lua script, and falls back to GET and SET if that is rejected.

Usage: django_cache.py SOCKET"""

import sys
import threading

from django.conf import settings

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"unix://{sys.argv[1]}"}})

from django.core.cache import cache  # noqa: E402 (the settings must come first)

THREADS, COUNTS = 4, 100


def count():
    for _ in range(COUNTS):
        cache.incr("hits")


def main():
    cache.set("page", {"title": "home"}, 600)
    assert cache.get("page") == {"title": "home"} and 0 < cache.ttl("page") <= 600
    assert cache.add("once", 1) and not cache.add("once", 2)
    cache.set("hits", 0, 600)
    threads = [threading.Thread(target=count) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert cache.get("hits") == THREADS * COUNTS, f"{THREADS * COUNTS} increments gave {cache.get('hits')}"
    assert cache.ttl("hits") > 0 and cache.decr("hits", 5) == THREADS * COUNTS - 5
    assert cache.incr("fresh", 3, ignore_key_check=True) == 3
    try:
        cache.incr("missing")
    except ValueError:
        pass
    else:
        raise AssertionError("a missing counter was incremented")
    with cache.lock("job", timeout=600):
        assert not cache.lock("job", timeout=600).acquire(blocking=False)


main()
