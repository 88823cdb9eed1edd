#!/usr/bin/env python3
"""Compares the bridge with Redis on the current lock scripts of bsm/redislock and Laravel.

    tests/redis/library_scripts.py BRIDGE-SOCKET REDIS-SOCKET REDISLOCK-CLONE LARAVEL-CLONE

The scripts belong to those projects, so they are read from git clones of github.com/bsm/redislock and github.com/laravel/framework.
Both servers must be disposable: the keys a and b are overwritten.
"""

import random
import re
import subprocess
import sys

from resp import Connection

ROUNDS = 2000


def show(clone, name):
    return subprocess.run(["git", "-C", clone, "show", name], capture_output=True, check=True).stdout


def read_scripts(redislock, laravel):
    """Returns (script, number of keys, kinds of arguments) for each script."""
    kinds = {"obtain": "token length ms", "refresh": "token ms", "release": "token", "pttl": "token"}
    old = dict(re.findall(rb"lua(\w+) *= redis.NewScript\(`(.*?)`", show(redislock, "v0.9.4:redislock.go"), re.S))
    php = dict(re.findall(rb"function (\w+)Lock\(\).*?<<<'LUA'\n(.*?)\nLUA", show(laravel, "HEAD:src/Illuminate/Cache/LuaScripts.php"), re.S))
    return [*((text, 1, kinds[name.decode().lower()]) for name, text in old.items()),
            *((show(redislock, f"HEAD:{name}.lua"), n_keys, kinds[name]) for name in kinds for n_keys in (1, 2)),
            (php[b"refresh"], 1, "token seconds"), (php[b"release"], 1, "token")]


def rounded(reply):
    """TTLs differ by the time between the two servers' replies."""
    return round(reply.number(), -5) if reply.kind == b":" and reply.number() > 1000 else reply


def main(bridge, redis, redislock, laravel):
    scripts, rng = read_scripts(redislock, laravel), random.Random(1)
    choices = {"token": ["mine+1", "mine+2", "othr+1"], "length": [4], "ms": [300000, 500000], "seconds": [700, 0, -1]}
    with Connection(bridge) as ours, Connection(redis) as theirs:
        for _ in range(ROUNDS):
            script, n_keys, kinds = rng.choice(scripts)
            arguments = [rng.choice(choices[kind]) for kind in kinds.split()]
            # Both keys start alike. raft-redis(7) states the difference for a client that holds only some of the keys that it asks for.
            value = rng.choice([None, *choices["token"]])
            commands = [*(("SET", key, value, "PX", 900000) if value else ("DEL", key) for key in "ab"),
                        ("EVAL", script, n_keys, *"ab"[:n_keys], *arguments), ("MGET", "a", "b"), ("PTTL", "a"), ("PTTL", "b")]
            expected, actual = ([rounded(server.ask(*words)) for words in commands][2:] for server in (theirs, ours))
            if expected != actual:
                sys.exit(f"{script.decode()}\nwith {arguments} on {value}: expected {expected}, received {actual}")
    print(f"{len(scripts)} scripts, {ROUNDS} calls, no difference")


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
