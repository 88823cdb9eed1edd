"""Serves the test's requests for the sites that are written in Python. ../README.md describes the requests."""

import json
import sys


def serve(actions):
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        print(json.dumps(actions[name](*arguments)), flush=True)
