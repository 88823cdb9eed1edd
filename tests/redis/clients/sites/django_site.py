"""A Django site. Its argument is the text of settings.py. Only the backend django-redis has locks and patterns."""

import sys
from importlib import import_module

from django.conf import settings
from django.core.cache import cache, caches
from requests_loop import serve

given = {}
exec(sys.argv[1], {}, given)
settings.configure(SECRET_KEY="test", **given)
SessionStore = import_module(settings.SESSION_ENGINE).SessionStore
locks = {}


def log_in(user):
    session = SessionStore()
    session["user"] = user
    session.save()
    session.cycle_key()  # Django's login() does this too.
    return session.session_key


def lock(name):
    locks[name] = caches["state"].lock(name, timeout=600)
    return locks[name].acquire(blocking=False)


def increment(key):
    cache.add(key, 0, 600)
    return cache.incr(key)


serve({
    "log_in": log_in,
    "user": lambda key: SessionStore(key).get("user"),
    "log_out": lambda key: SessionStore(key).flush(),
    "lock": lock,
    "unlock": lambda name: locks[name].release(),
    "add": lambda key, value, seconds: bool(cache.add(key, value, seconds)),
    "get": cache.get,
    "increment": increment,
    "store": lambda keys: cache.set_many(dict.fromkeys(keys, "page"), 600),
    "count": lambda keys: len(cache.get_many(keys)),
    "delete_many": cache.delete_many,
    "delete_matching": lambda pattern: cache.delete_pattern(pattern, itersize=1000),
    "clear": cache.clear,
})
