"""A Flask site with Flask-Caching. Its argument is the code that configures `app`."""

import sys

from flask import Flask
from flask_caching import Cache
from requests_loop import serve

app = Flask("shop")
exec(sys.argv[1], {"app": app})
cache = Cache(app)

serve({
    "add": lambda key, value, seconds: bool(cache.add(key, value, seconds)),
    "get": cache.get,
    "increment": cache.cache.inc,
    "store": lambda keys: cache.set_many(dict.fromkeys(keys, "page"), 600),
    "count": lambda keys: cache.get_many(*keys).count("page"),
    "clear": cache.clear,
})
