"""Sends every request that a member knows, with its most expensive arguments, to a raftd that runs under callgrind.

The instructions of whole event loop iterations are compared with the units of work that the member has counted. No clock is involved.
`run.py -rP prices` prints the table.
"""

import re
import shutil
import statistics
import struct
import threading
from pathlib import Path

import pytest
import zmtp
from cluster import Cluster, Skip, wait_for
from scrape import Metrics

SHARE = 1000  # WORK_BUDGET in daemon/raftd/member.h
PARTS = 5  # the activities of an event loop iteration, each with one work budget
MEDIANS_MAX = 4
MIB = 1 << 20
N_STEPS = N_SESSIONS = N_LEASES = 4096
N_APPLICATIONS = 64
REFUSALS = {2: "not leader", 4: "busy", 5: "not ready", 6: "bad request", 7: "full"}
# A single member cannot transfer its leadership, and a client without a credential cannot redeem an invitation.
EXPECTED_REFUSALS = {"transfer": {"bad request"}, "blocked": {"bad request"}, "trade": {"bad request"}, "too many steps in a frame": {"busy"}}
EXPECTED_REFUSALS["convert"] = {"bad request"}  # Only the leader proposes a conversion.
STALE = 1
DEADLINE_AFTER = 3
IF_OTHER_DIGEST = 9
WITH_VALUE = 1
ANCHOR_ATTRIBUTES = struct.pack("<16xIHB37x", 3_600_000, 15_000, 4)
LOCK_ATTRIBUTES = struct.pack("<QQ6xBB36s", 1, 1, 2, 36, b"h" * 36)


def constants(header, enum):
    """Returns {name: number} of an enum in the source, so that a new request without a case fails the test."""
    body = (Path(__file__).parents[3] / header).read_text().split(f"enum {enum} {{")[1].split("};")[0]
    return {name.lower(): int(number) for name, number in re.findall(r"^\tKV_(?:REQUEST_)?(\w+) =\s+(\d+)", body, re.M)}


OPERATION_ROWS = re.findall(r'^OPERATION\(\w+, (\d+), "(\w+)", (\d+),', (Path(__file__).parents[3] / "kv/format/operations.def").read_text(), re.M)
OPERATIONS = {name: int(number) for number, name, _ in OPERATION_ROWS}
STEP_LEVELS = {name: int(level) for _, name, level in OPERATION_ROWS}
REQUESTS = constants("kv/protocol/request.h", "kv_request_type")


def step(operation, key, argument=b"", numbers=(), condition=0, deadline=0, flags=0, anchor=b"", attributes=b""):
    head = struct.pack("<BBBBHHII", OPERATIONS[operation], condition, deadline, flags, len(key), len(anchor), 0, len(argument))
    return head + struct.pack(f"<{len(numbers)}q", *numbers) + key + argument + anchor + attributes


def command(operation, key=b"", value=b"", version=1):
    return struct.pack("<BBHI40x", version, operation, len(key), len(value)) + key + value


def put(key, value):
    return command(2, key, value)


def transaction(steps, version=3):
    return command(6, value=b"".join(steps), version=version)


def small_steps():
    """Returns {operation name: arguments of step()} for the longest transactions. The order leaves each operation keys to work on."""
    keys = [b"k%04d" % k for k in range(N_STEPS)]
    timed = {"deadline": DEADLINE_AFTER, "numbers": [3_600_000]}
    return {
        "put": [{"key": key, "argument": b"1", **timed} for key in keys],
        "check": [{"key": key, "condition": IF_OTHER_DIGEST, "numbers": [0]} for key in keys],
        "get": [{"key": key, "flags": WITH_VALUE} for key in keys],
        "size": [{"key": key} for key in keys],
        "part": [{"key": key, "numbers": [0, -1]} for key in keys],
        "add": [{"key": key, "numbers": [1 << 60]} for key in keys],
        "add_decimal": [{"key": key, "argument": b"0.12345678901234567"} for key in keys],
        "append": [{"key": key, "argument": b"x" * 16} for key in keys],
        "overwrite": [{"key": key, "argument": b"x", "numbers": [100]} for key in keys],
        "expire": [{"key": key, **timed} for key in keys],
        "copy": [{"key": b"c" + key, "argument": key} for key in keys],
        "move": [{"key": b"m" + key, "argument": b"c" + key} for key in keys],
        "publish": [{"key": key, "argument": b"x"} for key in keys],
        "keys": [{"key": key[:3], "numbers": [0]} for key in keys],
        "clear": [{"key": b"m" + key, "numbers": [1000]} for key in keys],
        "grant": [{"key": b"a" + key, "attributes": ANCHOR_ATTRIBUTES} for key in keys],
        "set": [{"key": key, "argument": b"1", "anchor": b"a" + key, "attributes": LOCK_ATTRIBUTES} for key in keys],
        "inspect": [{"key": key, "flags": WITH_VALUE} for key in keys],
        "renew": [{"key": b"a" + key} for key in keys],
        "revoke": [{"key": b"a" + key} for key in keys],
        "delete": [{"key": key, "flags": WITH_VALUE} for key in keys],
    }


def usage_report():
    """Returns the maximum number of applications, whose names differ only at their end."""
    return b"".join(struct.pack("<40x72s256s", b"%064d" % k, b"%0200d" % k) for k in range(N_APPLICATIONS))


def longest_key_list():
    return struct.pack("<16x") + b"".join(struct.pack("<B2x28xI16x", 2 if k else 0, k + 1) for k in range(128 * 1024 // 51 - 1))


def replacement_with_caches(old_table):
    """Returns the command that gives the maximum number of applications a quota, a cache and two passwords."""
    rows = [struct.pack("<Q8x24s256sQ32s32s", MIB, b"%020d" % k, b"%0255d" % k, MIB, b"%032d" % k, b"%031d." % k) for k in range(N_APPLICATIONS)]
    table = b"".join([struct.pack("<Q", 1), *rows])
    old_rows = [old_table[at : at + 296] + bytes(72) for at in range(0, len(old_table), 296)]
    old = b"".join([struct.pack("<Q", 1), *old_rows])
    return struct.pack("<BBHI24xQ8x", 10, 13, 0, len(table), zmtp.load_xxh3()(old) | 1) + table


def cases():
    """Yields (name, request, frames), where a frame is a list of bodies. The member knows only its costliest iteration, so cheap cases come first."""
    long_key = b"l" * 1024
    for first in range(0, 60_000, 20_000):
        keys = [k.to_bytes(2, "big") for k in range(first, first + 20_000)]
        yield f"put tiny keys from {first}", "command", [[put(key, b"") for key in keys[k : k + 1000]] for k in range(0, len(keys), 1000)]
    yield "open sessions", "command", [[command(1)] * (N_SESSIONS // 8)] * 8
    yield "replace sessions", "command", [[command(1)] * 500] * 8
    yield "open leases", "command", [[command(8, value=struct.pack("<I", 3_600_000), version=4)] * (N_LEASES // 8)] * 8
    yield "put long keys", "command", [[put(long_key[:-4] + b"%04d" % k, b"v") for k in range(500)]] * 4
    yield "cas", "command", [[command(4, long_key, b"v")] * 500] * 4
    yield "delete", "command", [[command(3, long_key[:-4] + b"%04d" % k) for k in range(500)]] * 4
    yield "get", "get", [[struct.pack("<B7x", 0) + b"\1\1"] * 1000] * 10
    yield "get long keys", "get", [[struct.pack("<B7x", STALE) + long_key] * 500] * 10
    yield "count", "range", [[struct.pack("<BxHI", 8, 2, 0) + b"\1\1" + b"\xea\0"] * 1000] * 4
    yield "status", "status", [[b""] * 5] * 20
    yield "leader", "leader", [[b""] * 500] * 10
    yield "term", "term", [[b""] * 500] * 10
    yield "members", "members", [[b"\1"] * 20] * 10
    yield "beats", "beats", [[bytes(8)] * 20] * 10
    yield "story", "story", [[bytes(8)] * 20] * 10
    yield "replication", "replication", [[b""] * 20] * 10
    yield "transfer", "transfer", [[bytes(8)] * 20] * 10
    yield "blocked", "blocked", [[struct.pack("<Q", 2)] * 20] * 10
    yield "echo", "echo", [[bytes(16384)] * 5] * 10
    yield "bootstrap", "bootstrap", [[b""] * 20] * 10
    yield "step time", "step_time", [[struct.pack("<q8x", 1)] * 20] * 10
    yield "convert", "convert_http", [[b""] * 20] * 10
    yield "remove a member", "change", [[struct.pack("<B7xQ8x", 2, 9)] * 20] * 10
    yield "usage", "usage", [[usage_report()]] * 20
    table = b"".join(struct.pack("<16x24s256s", b"%020d" % k, b"%0255d" % k) for k in range(N_APPLICATIONS))
    yield "set applications", "set_apps", [[command(11, value=table, version=7)]]  # A repeat would fail its comparison, and lower the mean price.
    yield "table of applications", "app_table", [[b""] * 20] * 10
    yield "applications", "applications", [[b""]] * 20
    yield "keys", "keys", [[b""]] * 20
    yield "change keys", "change_keys", [[longest_key_list()]] * 4
    yield "invitations", "invitations", [[b""]] * 20
    yield "change invitations", "change_invitations", [[longest_key_list()]] * 4
    yield "trade", "trade", [[bytes(3 * 32) + b"host"]] * 20
    yield "cluster key", "cluster_key", [[b""]] * 20
    yield "reload", "reload", [[b""]] * 8
    prefixes = b"".join(struct.pack("<H", 1024) + long_key[:-2] + b"%02d" % k for k in range(32))
    yield "watch nothing", "watch", [[struct.pack("<QIBB2x", 68_000, 0, STALE, 32) + prefixes]] * 20
    yield "watch all", "watch", [[struct.pack("<QIBB2xH", 100, 0, STALE, 1, 0)]] * 20
    yield "log", "log", [[struct.pack("<QI4x", 100, 4096)]] * 10
    yield "range", "range", [[struct.pack("<BxHI", 0, 0, 0)]] * 5
    yield "backup", "backup", [[struct.pack("<QQI4x", 0, 0, MIB)]] * 5
    yield "dump", "dump", [[bytes(16)]] * 5
    for stride in 1, 8:
        selectors = b"".join(struct.pack("<H", 2) + (k * stride).to_bytes(2, "big") for k in range(4096))
        yield f"dump of one key in {stride}", "dump", [[struct.pack("<B15x", 16) + selectors]] * 5
    yield "put large values", "command", [[put(b"large", b"1" * MIB)]] * 6
    yield "get large values", "get", [[struct.pack("<B7x", 0) + b"large"]] * 8
    steps = {name: [step(name, **arguments) for arguments in rows] for name, rows in small_steps().items()}
    assert steps.keys() == OPERATIONS.keys()
    yield "read steps", "read", [[struct.pack("<B7x", 0) + b"".join(steps["size"])]] * 4
    for name, encoded in steps.items():
        yield f"steps {name}", "command", [[transaction(encoded, STEP_LEVELS[name])]] * 3
    yield "read digests", "read", [[struct.pack("<B7x", 0) + step("size", b"large", numbers=[0], condition=IF_OTHER_DIGEST) * 64]] * 2
    yield "copy large values", "command", [[transaction([step("copy", b"copy", b"large")] * 21)]] * 2
    yield "overwrite large values", "command", [[transaction([step("overwrite", b"large", b"x", [5])] * 32)]] * 2
    yield "quotas", "reload", [[b""]]
    yield "put with quotas", "command", [[put(b"q/1", b"")] * 1000] * 5
    yield "steps with quotas", "command", [[transaction(steps["size"])]] * 2
    yield "too many steps in a frame", "command", [[transaction(steps["size"][:100])] * 100]
    yield "set caches", "set_apps", [[replacement_with_caches(table)]]
    yield "extended table of applications", "app_table", [[struct.pack("<QQ", 0, 1)] * 20] * 10
    yield "put into a cache", "command", [[put(b".raft-http/db/%0255d@1/key" % 63, b"")] * 1000] * 5
    yield "steps in a cache", "command", [[transaction([step("size", b".raft-http/db/%0255d@1/key" % 63)] * 1000)]] * 2
    yield "applications with caches", "applications", [[b""]] * 20
    yield "statistics of caches", "caches", [[b""]] * 20
    yield "snapshot", "snapshot", [[b""] * 20] * 10


class Member:
    """A connection to the member, which writes a file with its instructions each time that it is asked for its metrics."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.xxh3 = zmtp.load_xxh3()
        self.connection = zmtp.connect(cluster.endpoints[1][1], timeout=120)
        zmtp.shake_hands(self.connection)
        self.input = self.connection.makefile("rb")
        self.n_scrapes = 0

    def ask(self, request, frames):
        """Sends all frames at once, and returns the first byte of each reply."""
        data = b"".join(
            zmtp.message(zmtp.client_frame(self.xxh3, self.cluster.name, [(k, request, body) for k, body in enumerate(frame)])) for frame in frames
        )
        sender = threading.Thread(target=self.connection.sendall, args=(data,))
        sender.start()
        answers = []
        while len(answers) < sum(map(len, frames)):
            flags = self.input.read(1)[0]
            frame = self.input.read(int.from_bytes(self.input.read(8 if flags & 2 else 1), "big"))
            at = len(frame) if flags & 4 else 32  # skips commands of ZeroMQ
            while at < len(frame):
                answers.append(frame[at + 16])
                at += 16 + (struct.unpack_from("<I", frame, at + 12)[0] + 7) // 8 * 8
        sender.join()
        return answers

    def measure(self):
        """Returns the instructions since the last call, all units of work so far, and those of the costliest iteration."""
        self.n_scrapes += 1
        counts = Path(f"{self.cluster.dir}/instructions.{self.n_scrapes}")

        def fresh_metrics():
            metrics = Metrics(f"{self.cluster.dir}/1.metrics")
            return counts.exists() and metrics

        metrics = wait_for(fresh_metrics, "metrics that are not cached")
        instructions = int(re.search(r"^totals: (\d+)", counts.read_text(), re.M)[1])
        return instructions, int(metrics.value("raftkv_loop_work_total")), int(metrics.value("raftkv_loop_turn_work_max"))


@pytest.mark.expensive
@pytest.mark.long
def test_every_request_keeps_its_price_and_the_budget_of_a_turn(env):
    """No request takes more than four times the median of instructions for a unit of its cost.
    An iteration exceeds its budget by at most one request, however many wait."""
    if env.sanitized(env.bin) or shutil.which("valgrind") is None:
        raise Skip("needs valgrind, and a build without sanitizers")
    raft = {"metrics_listen": "{dir}/%i.metrics", "store_max": "1GiB", "snapshot_log_size": "10GiB"}
    cluster = Cluster(env, n_members=1, raft=raft, keys=False)  # The costs do not include libzmq's encryption.
    # Without glibc's `rep movsb` and `rep stosb`, which valgrind counts as an instruction for each byte.
    tunables = "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:glibc.cpu.x86_rep_stosb_threshold=0x10000000"
    # Link-time optimisation adds suffixes to names, and may inline any function that is not called through a pointer.
    counting = ["--tool=callgrind", f"--callgrind-out-file={cluster.dir}/instructions", "--toggle-collect=on_turn*", "--dump-before=render_metrics*"]
    cluster.members[1].command[:0] = ["env", "LD_BIND_NOW=1", tunables, "valgrind", "-q", "--fair-sched=yes", *counting]
    per_unit, lines, too_long, seen = {}, [], [], set()
    with cluster:
        member = Member(cluster)
        _, work, largest_turn = member.measure()
        for name, request, frames in cases():
            if name == "quotas":
                cluster.sockets = {f"a{k}": {"prefix": f"q{k}/", "max": "1MiB", "path": f"{{dir}}/{k}.sock"} for k in range(N_APPLICATIONS)}
                cluster.write_config()
            answers = member.ask(REQUESTS[request], frames)
            refusals = {REFUSALS[answer] for answer in answers if answer in REFUSALS}
            assert refusals == EXPECTED_REFUSALS.get(name, set()), f"{name}: {refusals}"
            work_before, largest_before = work, largest_turn
            instructions, work, largest_turn = member.measure()
            price = (work - work_before) / len(answers)
            per_unit[name] = instructions // (work - work_before)
            lines.append(f"{per_unit[name]:6} instructions a unit, {price:7.1f} units a request, {largest_turn:6} in a turn: {name}")
            if largest_turn > max(largest_before, PARTS * SHARE + 2 * price):
                too_long.append(name)
            seen.add(request)
        member.connection.close()
    assert seen == REQUESTS.keys() - {"reply_limit", "witnessed"}  # These requests only qualify the reads of their frame, and get no reply.
    median = statistics.median(per_unit.values())
    print("\n".join(lines))
    env.note(f"{len(per_unit)} cases, instructions a unit: median {median:.0f}, most {max(per_unit.values())}")
    too_expensive = [name for name, count in per_unit.items() if count > MEDIANS_MAX * median]
    assert not too_expensive and not too_long, "\n".join([f"above their price: {too_expensive}; above the budget: {too_long}", *lines])
