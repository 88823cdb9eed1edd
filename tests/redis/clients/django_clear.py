"""Tests that Django keeps a session and a lock when it clears its cache.

Usage: django_clear.py SETTINGS, where SETTINGS is the text of a settings.py with the caches "default" and "state"."""

import sys

from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache, caches

given = {}
exec(sys.argv[1], {}, given)
settings.configure(SECRET_KEY="test", **given)

session = SessionStore()
session["user"] = "carol"
session.save()
assert caches["state"].lock("report", timeout=600).acquire(blocking=False)
cache.set("page", "old")
assert cache.get("page") == "old"

cache.clear()

assert cache.get("page") is None
assert SessionStore(session.session_key).get("user") == "carol"
assert not caches["state"].lock("report", timeout=600).acquire(blocking=False)
