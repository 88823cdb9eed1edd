"""The bank of bank.c in Python, through cffi. Both programs use the same formats, so they can be members of one cluster.

    python3 bank.py 1 DIRECTORY 1=tcp://127.0.0.1:7401 2=tcp://127.0.0.1:7402 3=tcp://127.0.0.1:7403
"""

import errno
import os
import select
import struct
import sys
import syslog
import traceback
from typing import Any, NoReturn

import cffi  # type: ignore

ACCOUNTS, OPENING = 16, 1000000
COMMAND, STATE = struct.Struct("<3Q"), struct.Struct(f"<{ACCOUNTS}Q")
E_BUSY, E_UNKNOWN, E_APPLIED, ADD, REMOVE, MESSAGE_MAX = 2, 5, 18, 1, 2, 8192

# The declarations from replicator.h that this program uses. The library keeps these struct layouts stable.
ffi = cffi.FFI()
ffi.cdef("""
struct replicator;
struct replicator_event { int level; const char *name, *text; };
struct replicator_command { const uint8_t *data; uint32_t size; };
struct replicator_member { uint64_t id; unsigned role; uint64_t incarnation; char peer[201], client[201]; };
struct replicator_machine {
    size_t size;
    void (*apply)(void *, uint64_t, uint64_t, const uint8_t *, uint32_t, uint64_t);
    void (*dropped)(void *, uint64_t, int);
    void (*readable)(void *, uint64_t);
    void (*unreadable)(void *, uint64_t, int);
    void (*log)(void *, const struct replicator_event *);
    void *(*snapshot_take)(void *);
    size_t (*snapshot_read)(void *, void *, uint8_t *, size_t);
    void (*snapshot_free)(void *, void *);
    int (*restore_begin)(void *, uint64_t);
    int (*restore_feed)(void *, const uint8_t *, size_t);
    int (*restore_end)(void *, bool);
    uint64_t (*state_hash)(void *);
    void *starting, *turn_over, *ahead;
    void (*leader_changed)(void *, const struct replicator_member *);
};
struct replicator_change { int type; uint64_t id; bool stay_learner; const char *peer, *client; uint64_t if_index; };
struct replicator_address { uint64_t id; const char *peer, *client; };
struct replicator_keys { const char *cluster_private, *member_private, *authorized; };
struct replicator_config {
    size_t size; const char *cluster; uint64_t id; const char *directory; const struct replicator_address *members; unsigned n_members;
    const struct replicator_keys *keys; bool open_to_network; const char *settings;
};
const char *replicator_result_name(int);
int replicator_open(const struct replicator_config *, const struct replicator_machine *, void *, struct replicator **, char *);
struct replicator *replicator_free(struct replicator *);
int replicator_fd(const struct replicator *);
int replicator_process(struct replicator *);
int replicator_submit(struct replicator *, const struct replicator_command *, uint32_t, uint64_t);
int replicator_submit_read(struct replicator *, uint64_t);
int replicator_change(struct replicator *, const struct replicator_change *, uint64_t *);
int replicator_backup(struct replicator *, const char *, void (*)(void *, int, const char *));
int replicator_restore(const struct replicator_config *, const char *, char *);
int replicator_recover(const struct replicator_config *, char *);
""")
lib: Any = ffi.dlopen("libreplicator.so.0")
kept: list[Any] = []  # cffi frees memory and callbacks that no Python object refers to


def keep(thing: Any) -> Any:
    kept.append(thing)
    return thing


def to_c(text: str | None) -> Any:
    return ffi.NULL if text is None else keep(ffi.new("char[]", os.fsencode(text)))


def from_c(text: Any) -> str:
    return os.fsdecode(ffi.string(text))


def reply(line: int, text: str) -> None:
    print(line, text, flush=True)


def reject(line: int, why: int) -> None:
    words = {E_UNKNOWN: "unknown", E_APPLIED: "applied"}
    reply(line, words.get(why, f"refused: {from_c(lib.replicator_result_name(why))}"))


class Backup:
    """A backup begins with a read, so that it has every move that was acknowledged before."""

    def __init__(self) -> None:
        self.replicator, self.path = ffi.NULL, b""
        self.line = 0  # the input line that has asked for the backup; 0: none is under way
        self.callback = ffi.callback("void (void *, int, const char *)", self.done)

    def request(self, replicator: Any, line: int, path: bytes) -> int:
        result: int = lib.replicator_submit_read(replicator, line * ACCOUNTS) if self.line == 0 else E_BUSY
        if result == 0:
            self.replicator, self.line, self.path = replicator, line, path
        return result

    def done(self, _arg: Any, result: int, message: Any) -> None:
        reply(self.line, "saved" if result == 0 else f"refused: {from_c(message)}")
        self.line = 0


backup = Backup()


class Bank:
    """The state machine. Each method has the name and the parameters of a function in struct replicator_machine."""

    def __init__(self) -> None:
        self.balances = [OPENING] * ACCOUNTS
        self.outgoing = self.incoming = b""

    def apply(self, _arg: Any, index: int, _time_ms: int, data: Any, size: int, ticket: int) -> None:
        if size != COMMAND.size:
            return
        source, target, amount = COMMAND.unpack(ffi.buffer(data, size)[:])
        is_covered = source < ACCOUNTS and target < ACCOUNTS and self.balances[source] >= amount
        if is_covered:
            self.balances[source] -= amount
            self.balances[target] += amount
        if ticket != 0:
            reply(ticket, f"{'ok' if is_covered else 'poor'} {index}")

    def dropped(self, _arg: Any, ticket: int, why: int) -> None:
        reject(ticket, why)

    def readable(self, arg: Any, ticket: int) -> None:
        if ticket // ACCOUNTS != backup.line:
            reply(ticket // ACCOUNTS, f"balance {self.balances[ticket % ACCOUNTS]}")
        elif (result := lib.replicator_backup(backup.replicator, backup.path, backup.callback)) != 0:
            self.unreadable(arg, ticket, result)

    def unreadable(self, _arg: Any, ticket: int, why: int) -> None:
        if ticket // ACCOUNTS == backup.line:
            backup.line = 0
        reject(ticket // ACCOUNTS, why)

    def log(self, _arg: Any, event: Any) -> None:
        if event.level <= syslog.LOG_INFO:
            print(f"<{event.level}>{from_c(event.name)}: {from_c(event.text)}", file=sys.stderr)

    def leader_changed(self, _arg: Any, leader: Any) -> None:
        reply(0, f"leader {leader.id} {from_c(leader.peer)}" if leader != ffi.NULL else "no leader")

    def snapshot_take(self, _arg: Any) -> Any:
        self.outgoing = STATE.pack(*self.balances)
        # The library takes only one snapshot at a time, so any non-NULL pointer can serve as the handle.
        return ffi.cast("void *", 1)  # type: ignore[arg-type]

    def snapshot_read(self, _arg: Any, _snapshot: Any, buf: Any, capacity: int) -> int:
        chunk, self.outgoing = self.outgoing[:capacity], self.outgoing[capacity:]
        ffi.memmove(buf, chunk, len(chunk))
        return len(chunk)

    def snapshot_free(self, _arg: Any, _snapshot: Any) -> None:
        self.outgoing = b""

    def restore_begin(self, _arg: Any, _index: int) -> int:
        self.incoming = b""
        return 0

    def restore_feed(self, _arg: Any, buf: Any, size: int) -> int:
        self.incoming += ffi.buffer(buf, size)[:]
        return 0 if len(self.incoming) <= STATE.size else -errno.EBADMSG

    def restore_end(self, _arg: Any, success: bool) -> int:
        if success and len(self.incoming) != STATE.size:
            return -errno.EBADMSG
        if success:
            self.balances = list(STATE.unpack(self.incoming))
        return 0

    def state_hash(self, _arg: Any) -> int:
        value = 0
        for balance in self.balances:
            value = (value ^ balance) * 1099511628211 % 2**64
        return value


def give_up(kind: Any, error: Any, trace: Any) -> NoReturn:
    """Exits after an exception in a callback. cffi would otherwise continue, and this member's state would diverge."""
    traceback.print_exception(kind, error, trace)
    os._exit(1)


def make_machine(bank: Bank) -> Any:
    machine = ffi.new("struct replicator_machine *", {"size": ffi.sizeof("struct replicator_machine")})
    for name, field in ffi.typeof("struct replicator_machine").fields or []:
        if hasattr(bank, name):
            setattr(machine, name, keep(ffi.callback(field.type, getattr(bank, name), onerror=give_up)))
    return machine


def make_config(arguments: list[str]) -> Any:
    members = [{"id": int(number), "peer": to_c(peer)} for number, _, peer in (word.partition("=") for word in arguments[2:])]
    keys = [to_c(os.environ.get(f"BANK_{name}")) for name in ("CLUSTER_KEY", "MEMBER_KEY", "AUTHORIZED")]
    return ffi.new("struct replicator_config *", {
        "size": ffi.sizeof("struct replicator_config"),
        "cluster": to_c("bank"),
        "id": int(arguments[0]),
        "directory": to_c(arguments[1]),
        "members": keep(ffi.new("struct replicator_address[]", members)),
        "n_members": len(members),
        "keys": keep(ffi.new("struct replicator_keys *", keys)) if "BANK_AUTHORIZED" in os.environ else ffi.NULL,
        "settings": to_c(os.environ.get("BANK_SETTINGS")),
    })


def change(replicator: Any, line: int, kind: int, member: int, peer: bytes) -> int:
    texts = {"peer": ffi.new("char[]", peer), "client": ffi.new("char[]", b"")}
    index = ffi.new("uint64_t *")
    result = lib.replicator_change(replicator, ffi.new("struct replicator_change *", {"type": kind, "id": member, **texts}), index)
    if result == 0:
        reply(line, f"begun {index[0]}")
    return result


def handle_line(replicator: Any, text: bytes, line: int) -> int:
    match [int(word) if word.isdigit() and len(word) < 20 else word for word in text.split()]:
        case [b"move", int(source), int(target), int(amount)] if source < ACCOUNTS and target < ACCOUNTS:
            data = ffi.from_buffer("uint8_t[]", COMMAND.pack(source, target, amount))
            return lib.replicator_submit(replicator, ffi.new("struct replicator_command *", [data, len(data)]), 1, line)
        case [b"balance", int(account)] if account < ACCOUNTS:
            return lib.replicator_submit_read(replicator, line * ACCOUNTS + account)
        case [b"add", int(member), bytes(peer)]:
            return change(replicator, line, ADD, member, peer)
        case [b"remove", int(member)]:
            return change(replicator, line, REMOVE, member, b"")
        case [b"backup", _]:
            return backup.request(replicator, line, text.split()[1])
    return -errno.EINVAL


def serve(replicator: Any) -> int:
    rest, line = b"", 0
    while (result := lib.replicator_process(replicator)) == 0:
        if 0 not in select.select([0, lib.replicator_fd(replicator)], [], [])[0]:
            continue
        if not (arrived := os.read(0, 4096)):
            break
        *texts, rest = (rest + arrived).split(b"\n")
        for line, text in enumerate(texts, line + 1):
            if (why := handle_line(replicator, text, line)) != 0:
                reject(line, why)
    return result


def main() -> None:
    n_options = 2 if sys.argv[1:2] == ["--restore"] else int(sys.argv[1:2] == ["--recover"])
    if len(sys.argv) < 4 + n_options:
        sys.exit("usage: bank.py [--restore FILE | --recover] ID DIRECTORY ID=PEER ...")
    config = make_config(sys.argv[1 + n_options:])
    replicator, message = ffi.new("struct replicator **"), ffi.new("char[]", MESSAGE_MAX)
    if n_options > 0:
        result = lib.replicator_restore(config, to_c(sys.argv[2]), message) if n_options == 2 else lib.replicator_recover(config, message)
        if result != 0:
            sys.exit(from_c(message))
        print(from_c(message))
        return
    if lib.replicator_open(config, make_machine(Bank()), ffi.NULL, replicator, message) != 0:
        sys.exit(from_c(message))
    result = serve(replicator[0])
    lib.replicator_free(replicator[0])
    if result != 0:
        sys.exit(f"stopped: {from_c(lib.replicator_result_name(result))}")


if __name__ == "__main__":
    main()
