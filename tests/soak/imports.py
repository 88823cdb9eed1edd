"""Bulk imports: deep pipelines of puts. While there is no leader, they pile up in the bridge and fill its frames."""

import collections
import itertools

import kvclient
from protocols import Failed, Rejected, error_for
from registers import FILLER, VALUE_MAX

IMPORT_TIMEOUT_S = 180
DEPTH = 1024


def records(rng):
    """Many connections with values of a few hundred bytes, as when a table is copied."""
    return [[rng.randint(100, 500) for _ in range(500)] for _ in range(40)]


def documents(rng):
    return [[rng.randint(1, 200_000) for _ in range(10)] for _ in range(6)]


def full_frame(rng):
    """Almost 4 MiB in large values, followed by tiny ones that fill the frame up to its last bytes."""
    return [[VALUE_MAX - rng.randint(4000, 8000) for _ in range(4)] + [rng.randint(1, 16) for _ in range(700)]]


# Each shape returns the value sizes for each connection.
SHAPES = (records, documents, full_frame)


class Importer:
    """Imports through one bridge. Each import overwrites the keys of the previous one of its shape, so the store stays small."""

    def __init__(self, host, path):
        self.path = path
        self.prefix = b"import/%d/" % host
        self.generations = itertools.count(1)
        # A value is stored here as (generation, size).
        self.acknowledged = {}  # key -> its last acknowledged value
        self.in_doubt = collections.defaultdict(set)  # key -> values that may be applied at any time
        self.unchecked = set()  # the prefixes that were written since the last check
        self.n_acknowledged = 0

    def run(self, shape, rng):
        generation = next(self.generations)
        prefix = self.prefix + shape.__name__.encode() + b"/"
        self.unchecked.add(prefix)
        pipelines = []
        try:
            for number, sizes in enumerate(shape(rng)):
                puts = [(prefix + b"%d/%d" % (number, k), (generation, size)) for k, size in enumerate(sizes)]
                pipelines.append(kvclient.Pipeline(self.path, DEPTH))
                pipelines[-1].give([((key, value), b"put %s %s\n" % (key, render(*value))) for key, value in puts])
            kvclient.run_pipelines(pipelines, self.on_reply, IMPORT_TIMEOUT_S)
        except (FileNotFoundError, ConnectionError, kvclient.ProtocolError):
            pass  # The bridge was killed or stopped.
        finally:
            for pipeline in pipelines:
                for key, value in pipeline.tags[pipeline.n_answered :]:
                    self.in_doubt[key].add(value)
                pipeline.close()

    def on_reply(self, _pipeline, tag, line):
        key, value = tag
        if line.startswith(b"OK "):
            self.acknowledged[key] = value
            self.n_acknowledged += 1
            return
        _, code, text = kvclient.split_reply(line)
        error = error_for(code, text)
        if not isinstance(error, Failed):
            raise error
        if not isinstance(error, Rejected):
            self.in_doubt[key].add(value)

    def check(self, client, everything=False):
        """Checks that each key has its last acknowledged value or one in doubt. No import may be running."""
        for prefix in [self.prefix] if everything else sorted(self.unchecked):
            stored = {key: value for key, (value, _) in client.scan(prefix).items()}
            for key in stored.keys() | {key for key in self.acknowledged if key.startswith(prefix)}:
                found, acknowledged = stored.get(key), self.acknowledged.get(key)
                allowed = itertools.chain([acknowledged], self.in_doubt.get(key, ()))
                assert any(found == (value and render(*value)) for value in allowed), (
                    f"{key.decode()} is {found!r:.40}, but its last acknowledged value is {acknowledged and render(*acknowledged)!r:.40}")
        self.unchecked.clear()


def render(generation, size):
    return (b"%d:" % generation + FILLER[:size])[:size]
