"""Tests that a declared cache takes large values, long keys and large batches as Redis does, and that these do not harm the sessions."""

import contextlib
import dataclasses
import itertools

import pytest
import resp
from cache_contract import MIB, Comparison, EvictingRedis, Generator, Server
from operating.app_port import PortCluster, ask
from third_party.redis_server import RedisServer


@contextlib.contextmanager
def redis_databases():
    """Yields connections to two databases of a Redis that accepts large values."""
    with RedisServer("--proto-max-bulk-len", "512mb") as redis, resp.Connection(redis.socket) as first, resp.Connection(redis.socket) as second:
        ask(second, "SELECT", 1)
        yield first, second


def compare(cache, reference, seed, make_requests):
    generator = Generator(seed)
    return Comparison(cache, EvictingRedis(reference)).run(make_requests(generator), generator.random.sample)


def mixtures(generator):
    return (generator.mixture() for _ in range(100))


def batches(generator):
    sizes = [(generator.random.randint(25, 60), 50_000), (generator.random.randint(4100, 6000), 20), (4, MIB)]
    return itertools.chain(*(generator.batches(*size) for size in sizes), generator.small_values_over_large_ones(), generator.huge_value(20 * MIB))


def extremes(generator):
    return itertools.chain(generator.batches(100_000, 20), generator.batches(200, 50_000), generator.huge_value(64 * MIB))


@pytest.mark.parametrize("make_requests", [mixtures, batches, pytest.param(extremes, marks=pytest.mark.expensive)])
def test_a_cache_replies_as_redis_does(env, make_requests):
    with PortCluster(env, n_members=1) as cluster, redis_databases() as (reference, _):
        with cluster.add_application("shop", "--cache", "256MiB").connect(1) as connection:
            cache = Server(connection)
            for seed in range(1 if make_requests is not mixtures else 30 if env.full else 3):
                found = compare(cache, reference, seed, make_requests)
                assert found is None, f"seed {seed}: {found}"


class StaleCache(EvictingRedis):
    """Acknowledges a large MSET, but keeps the old values."""

    def run(self, request):
        def ignore(words):
            return [b"SELECT", b"1"] if words[0] == b"MSET" and any(len(word) > MIB for word in words) else words

        return super().run(dataclasses.replace(request, commands=[ignore(words) for words in request.commands]))


class ForgetfulCache(EvictingRedis):
    def run(self, request):
        replies = super().run(request)
        self.pipeline([[b"FLUSHDB"]])
        return replies


@pytest.mark.parametrize("cache_type", [EvictingRedis, StaleCache, ForgetfulCache])
def test_the_comparison_finds_a_wrong_cache(cache_type):
    with redis_databases() as (reference, other):
        assert (compare(cache_type(other), reference, 0, mixtures) is None) == (cache_type is EvictingRedis)


def test_large_requests_to_a_cache_leave_memory_for_a_session(env):
    """Clients of the cache fill the bridge with unfinished requests and with open transactions, until it rejects some of each."""
    large, small = (resp.encode([b"MSET", *(word for k in range(n) for word in (b"page:%d" % k, bytes(MIB // 2)))]) for n in (30, 1))
    msets, session = [large] * 18 + [small] * 60, bytes(MIB)
    with PortCluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        shop = cluster.add_application("shop", "--cache", "256MiB")
        writers, queuers = ([stack.enter_context(shop.connect(1)) for _ in range(n)] for n in (len(msets), 20))
        for writer, mset in zip(writers, msets):
            writer.send(mset[:-2])
        queued = []
        for queuer in queuers:
            ask(queuer, "MULTI")
            queuer.send(resp.encode([b"SET", b"page", bytes(16000)]) * 900)
            queued += [resp.parse(queuer.receive()).content for _ in range(900)]
        assert any(reply.startswith(b"OVERLOADED") for reply in queued)

        with shop.connect(0) as connection:
            ask(connection, "SETEX", "session", 1440, session)
            ask(connection, "MULTI")
            ask(connection, "SET", "other", session)
            assert [reply.content for reply in ask(connection, "EXEC")] == [b"OK"]

        for writer in writers:
            writer.send(b"\r\n")
        assert {resp.parse(writer.receive()).content.split()[0] for writer in writers} == {b"OK", b"OVERLOADED"}
