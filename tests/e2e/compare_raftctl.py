#!/usr/bin/env python3
"""Runs every command of two versions of raftctl, with its rejections, and compares exit status, standard output and written files.

    compare_raftctl.py OLD-RAFTCTL BUILD-DIRECTORY

Both versions see the same state, because changes of the cluster and of files are undone in between. Standard error may
differ, and such cases are listed. Finally it lists the messages in the source that no case has printed. It needs root, because it runs in a
network namespace of its own, where only 127.0.0.1 and 10.0.0.1 exist.
"""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import types

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))

from cluster import Cluster, wait_for
from unprivileged_user import User
from fake_systemctl import Systemd

KEY = (rb"[A-Za-z0-9+/]{43}=|#:added \S+ \d+|#:copy .*", b"KEY")
NUMBERS = (rb"(?<=hash)\W+[0-9a-f]{16}| *-?\d+(\.\d+)?( [KM]?i?B)?", b"N")
SOURCE = pathlib.Path(__file__).resolve().parents[2] / "daemon/raftctl"


class Comparison:
    def __init__(self, old, new):
        self.programs = [old, new]
        self.n_cases = self.n_different = 0
        self.errors = b""
        self.prefix = []
        self.cluster = self.config = None

    def enter(self, cluster):
        """The programs are copied, so that another user can run them."""
        self.cluster, self.config = cluster, cluster.config
        for name, program in zip(("old", "new"), self.programs):
            shutil.copy(program, f"{cluster.dir}/{name}")

    def run(self, line, version="new", data=b""):
        command = [*self.prefix, f"{self.cluster.dir}/{version}", "--config", self.config, *shlex.split(line)]
        return subprocess.run(command, input=data, capture_output=True, timeout=90, cwd=self.cluster.dir, check=False)

    def do(self, line):
        result = self.run(line)
        assert result.returncode == 0, f"{result}"
        return result.stdout.decode()

    @contextlib.contextmanager
    def changed(self, path, text=None):
        """Temporarily replaces the contents of a file, or removes the file."""
        path = pathlib.Path(self.cluster.dir, path)
        kept = path.rename(f"{self.cluster.dir}/kept-file") if path.exists() else None
        if text is not None:
            path.write_bytes(text(kept.read_bytes()) if callable(text) else text)
            path.chmod(0o600)
        yield
        path.unlink(missing_ok=True)
        if kept:
            kept.rename(path)

    def case(self, line, mask=KEY, undo=None, folder=None, keep=True, data=b""):
        """`undo` runs between the two versions. The files in `folder` are compared, and restored in between, and also afterwards unless `keep` is set."""
        seen = []
        for version in ("old", "new"):
            puts_back = folder and (version == "old" or not keep)
            if puts_back:
                shutil.copytree(folder, f"{folder}.saved")
            result = self.run(line, version, data)
            files = sorted(pathlib.Path(folder).rglob("*")) if folder else []
            written = b"".join(b"%s %o\n%s" % (bytes(p), p.stat().st_mode, p.read_bytes() if p.is_file() else b"") for p in files)
            written = re.sub(rb"# Everything below is optional.*\n((#.*|\[.*|)\n)*", b"", written)  # The sample's comments are not compared.
            seen.append([result.returncode, *(re.sub(*mask, re.sub(*KEY, text)) for text in (result.stdout, written, result.stderr))])
            if version == "old" and undo:
                undo() if callable(undo) else self.do(undo)
            if puts_back:
                shutil.rmtree(folder)
                os.rename(f"{folder}.saved", folder)
        self.errors += result.stderr
        self.n_cases += 1
        self.n_different += seen[0][:3] != seen[1][:3]
        if seen[0] != seen[1]:
            print("DIFFERENT" if seen[0][:3] != seen[1][:3] else "standard error", line[:100], flush=True)
            for old, new in zip(*seen):
                if old != new:
                    at = max(len(os.path.commonprefix([repr(old), repr(new)])) - 100, 0)
                    print(f"    old: {repr(old)[at:at + 400]}\n    new: {repr(new)[at:at + 400]}")

    def cases(self, text, **options):
        for line in re.split(r"\s*[;\n]\s*", text.strip()):
            self.case(line, **options)

    def unprinted(self):
        """Yields, for each message in the source, its longest literal part, and whether a case has printed it."""
        for path in sorted(SOURCE.rglob("*.c")):
            text = re.sub(r'(?<!\\)"\s*(PRI\w+\s*)?"', lambda found: "u" if found[1] else "", path.read_text(encoding="utf-8"))
            for message in re.findall(r'ctl_(?:fail|note)\([^";]*"((?:\\.|[^"\\])*)"', text):
                part = max(re.split(r"%[-.*\d]*[lz]*[a-z]?|\\.", message), key=len)
                if len(part) > 6:
                    yield f"{path.name}: {part}", part.encode() in self.errors


READS = f"""get a; get --json a; get -s a; get bin; get --json bin; get empty; get --json empty; get none; get ''; get {'k' * 1025}; get -- -x
    scan ''; scan --json ''; scan -k ''; scan -k --json ''; scan --revisions -s a; scan --json none; scan --json {'k' * 1025}; scan big/
    range a c; range --json -k a ''; count ''; count --json big/; ttl a; ttl --json a; ttl none; delete --yes a; delete ''; delete -p ''
    delete -p {'k' * 1025}; delete none; put -t 1x a b; put '' b; expire a soon; expire none 1h; txn 'put a b'; txn nope; txn put a
    txn put a - put b -; txn if a 1 put a b; txn --json if a 1 put a b; txn equal a no get a; get --id 1 a; get -s --id 1 a"""
WRITES = """put w 1; put --json w 1; put -t 1h w 1; ttl w; ttl --json w; expire w 2h; expire --json w never; txn get a get none get empty put w 2
    txn --json get a get none get bin get empty put w 2; delete -p none; delete -p --json none"""
QUESTIONS = """verify; member list; member list --json; transfer; snapshot --id 1; reload --id 1; dump --id 1; log --id 1; backup x; get a
    put a b; scan --json a; txn --json put a b; member remove 2; time; watch-cluster --count 1; init --from-cluster"""


def command_line(c):
    c.cases("""help; help commands; --version; nope; del; --id; --id 0 status; get; get a b; get -x; get a --nope; status --yes; status -k
        lock a --; --config none status; --config none key show; --config none init --from-cluster; --config none init --keys
        status --id 9; health --live --ready; log; log --id 1 --from 5 --to 2; dump; dump --id 1 file; member list 1; member nope
        member add 1; member add x a b; member add 4 a b; member remove --learner 1; member replace x 4 ipc:///a ipc:///b
        member replace 4 4 ipc:///a ipc:///b; transfer 9; transfer --id 1; restart; reload; snapshot; bootstrap; time nope; time --id 1
        check; restore file; recover; recover --data none; recover --id 1 --data none; lock ''; lock --wait soon a; key nope; key show 1
        key show --data x; key show; init; init --keys --add; init 0; init 3; init --keys x; init --add; init --add 10.0.0.2; init --keys
        init --from-cluster a b; init --from-cluster nope; backup .; backup none/x; backup --keep 1 none; dump none; dump raft.conf""")
    long = "/".join(["d" * 200] * 30)
    c.cases(f"backup {long}; backup --keep 1 {long}; backup /dev/full; member add 4 ipc:///{'p' * 300} b; --config none/raft.conf init 1")
    c.cases(f"--config {long[:4085]}/c init 1; --timeout 200 init --from-cluster ipc://{c.cluster.dir}/nobody")
    for redirection in (">/dev/full", "</"):
        c.prefix = ["sh", "-c", f'"$@" {redirection}', "sh"]
        c.cases("member list; put a -; log --id 1 --to 1", mask=NUMBERS)
    c.prefix = ["env", "PATH=/none"]
    c.case("restart --rolling")
    c.prefix = []


def data_commands(c):
    for key, value in (("a", b"1"), ("bin", b"\xff\0\n"), ("empty", b""), *((f"big/{k}", b"v" * 600000) for k in range(5))):
        assert c.run(f"put {key} -", data=value).returncode == 0
    for user in (None, User(c.cluster)):
        if user:
            c.prefix, c.config = user.command()[:4], f"{user.dir}/raft.conf"
            c.cases("status; status --json; verify", mask=NUMBERS)
        c.cases(READS)
        c.cases(WRITES, mask=NUMBERS)
        for line in ("delete w", "delete --json w", "delete -p w"):
            c.do("put w 1")
            c.case(line, mask=NUMBERS, undo="put w 1")
        c.cases("put w -; txn put w -", mask=NUMBERS, data=b"in")
        c.case("put w -", data=b"v" * 1048577)
        c.case("txn --json " + "get big/1 " * 3 + "put w 1", mask=NUMBERS)
        c.cases("watch -i --count 1 a; watch -i --count 1 --json bin; watch a nope; lock --wait 0 a; lock l -- false; lock l -- ./none")
    c.prefix, c.config = [], c.cluster.config
    c.do("delete -p big/")


def running_cluster(c):
    cluster = c.cluster
    c.do("transfer 1")
    cluster.wait_agreement()
    c.cases("""health; health --json; health --live; health --id 2 --json; verify; member list; member list --json; transfer 1; dump --id 2
        dump --revisions --id 1; log --id 1; log --id 2 --values --from 9 --to 30; log --id 1 --from 9999; reload --id 2; bootstrap --id 1
        bootstrap --force --id 1; member remove 9; member promote 1; member add 1 ipc:///a ipc:///b; member replace 8 9 ipc:///a ipc:///b
        time passed; time was-wrong --yes; init --from-cluster; check --data data/1; log --data data/1; recover --data data/1 --yes""")
    c.case(f"member add 4 {' '.join(cluster.endpoints[2])}")
    c.cases("status; status --json; status --id 2; time; backup -; snapshot --id 3", mask=(rb"(?s)^RKVB.*|" + NUMBERS[0], b"N"))
    c.cases("watch-cluster --count 2; watch-cluster --json --count 2 --id 1", mask=(rb"(?m)^.*member.? ?.?\d.*(follower|leader).*\n|[ \d.:]+", b""))
    c.case("backup saved", mask=NUMBERS, undo=lambda: os.unlink(f"{cluster.dir}/saved"))
    c.cases("backup saved; backup --force saved; dump saved; dump saved b; restore --data data/1 saved")
    os.mkdir(f"{cluster.dir}/kept")
    c.case("backup --keep 1 kept", mask=NUMBERS, undo=lambda: [p.unlink() for p in pathlib.Path(cluster.dir, "kept").iterdir()])
    c.case("transfer 2", mask=(rb"term \d+", b""), undo="transfer 1")
    c.do("transfer 1")
    place = f"ipc://{cluster.dir}/4.peer ipc://{cluster.dir}/4.client"
    c.case(f"member add --learner 4 {place}", mask=NUMBERS, undo="member remove 4")
    c.cases("transfer 4; health; health --json; verify")
    c.case("member move 4 " + place.replace("4.client", "./2.client"), mask=NUMBERS, undo=f"member move 4 {place}")
    c.do(f"member move 4 {place}")
    c.case(f"member replace 3 4 {place}")
    c.case(f"member move 4 {place}2", mask=NUMBERS, undo=f"member move 4 {place}")
    c.case(f"member move 4 {place.replace('peer', 'other')}2", mask=NUMBERS, undo=f"member move 4 {place}2")
    c.case("member remove 4", mask=NUMBERS, undo=f"member add --learner 4 {place}")
    c.case(f"--timeout 1500 member replace 3 5 {place}", mask=NUMBERS, undo="member remove 5")
    c.do("member remove 5")
    systemd = Systemd(cluster)
    c.prefix = ["env", f"PATH={systemd.dir}:{os.environ['PATH']}"]
    c.cases("restart --rolling --dry-run --bridge; restart --rolling --id 2 --bridge", mask=NUMBERS)
    with c.changed("raft.conf", lambda text: text.replace(b"/data\n", b"/moved\n")):
        c.case("restart --rolling")
    for result, state in ((1, "failed"), (None, "activating")):
        systemd.restart, systemd.shown = lambda _unit, code=result: code, [state] * 2
        c.case("restart --rolling --id 2 --timeout 700")
    systemd.restart = lambda _unit: (cluster.members[2].stop(), 0)[1]
    c.case("restart --rolling --id 2 --timeout 1500", mask=NUMBERS, undo=cluster.members[2].start)
    cluster.members[2].start()
    systemd.units |= {f"raft@{k}.service": "active" for k in range(4, 70)}
    c.case("restart --rolling")
    systemd.units = {f"raft@{k}.service": "active" for k in cluster.ids}
    cluster.members[3].pause()
    c.cases("--timeout 400 snapshot --id 3; --timeout 400 get -s --id 3 a; --timeout 900 transfer 3")
    cluster.members[3].resume()
    c.do("transfer 1")
    for state in ("failed", "activating"):
        systemd.units["raft@2.service"] = state
        c.case("restart --rolling --id 2")
    cluster.members[3].stop()
    c.cases("status; status --json", mask=(rb"[- \d.]+([KM]?i?B)?|probe|replicate", b""))
    c.cases("health; verify; dump --id 3 --timeout 300; restart --rolling --id 1 --timeout 700; recover --data data/3")
    cluster.members[2].stop()
    wait_for(lambda: cluster.leader() is None, 20, "the leader to step down")
    c.cases(re.sub("[;\n]", " --timeout 700;", "member list; transfer; get a; put a b; scan a; backup x; time; recover --data data/3;")[:-1])
    c.cases("restart --rolling --id 1 --timeout 700; verify")
    c.prefix = []


def stopped_cluster(c):
    cluster = c.cluster
    cluster.members[1].stop()
    cluster.bridge.stop()
    for line in re.split("[;\n]", QUESTIONS + "; status; status --json; health; health --json; watch a; lock --wait 0 a"):
        c.case(f"--timeout 200 {line}")
    c.cases("check --data data/1; check --data kept; check --data none; log --data data/1; log --data data/3 --to 1; recover --data data/1")
    os.makedirs(f"{cluster.dir}/fresh")
    pathlib.Path(cluster.dir, "cut").write_bytes(pathlib.Path(cluster.dir, "saved").read_bytes()[:-9])
    c.cases("restore --data data/1 saved; restore --id 1 --data kept saved; restore --id 1 --data fresh cut; recover --id 1 --data fresh")
    c.case("restore --force --id 1 --data fresh saved", undo=lambda: [p.unlink() for p in pathlib.Path(cluster.dir, "fresh").iterdir()])

    c.cases("log --id 1 --data fresh; restore --id 1 --data fresh/lock saved")
    with c.changed("saved", lambda data: data[:70] + b"damage" + data[76:]):
        c.case("dump saved")
    with c.changed("raft.conf", lambda text: text.replace(b"e2e\n", b"other\n")):
        c.case("log --data data/1")
    os.makedirs(f"{cluster.data(3)}.recovered/in-the-way")
    c.case("recover --force --yes --data data/3")
    shutil.rmtree(f"{cluster.data(3)}.recovered")

    def put_back():
        shutil.rmtree(cluster.data(3))
        os.rename(f"{cluster.data(3)}.before-recovery", cluster.data(3))

    c.case("recover --force --yes --data data/3", undo=put_back)
    c.case("recover --force --yes --data data/3")
    segment = min(pathlib.Path(cluster.data(1)).glob("segment-*"))
    with segment.open("r+b") as file:
        file.seek(5000)
        file.write(b"damage")
    c.cases("check --data data/1; log --data data/1; recover --force --data data/1")
    for k in cluster.ids:
        cluster.wipe(k)
    cluster.members[1].start()
    c.case("status", mask=NUMBERS)
    c.cases("backup --id 1 --timeout 300 x; log --id 1; get -s --id 1 --timeout 300 a")
    c.case("bootstrap --id 1", undo=lambda: (cluster.members[1].stop(), cluster.wipe(1), cluster.members[1].start()))
    c.case("member remove 1")


def access_keys(c):
    cluster, folder = c.cluster, f"{c.cluster.dir}/etc"
    c.config = f"{folder}/raft.conf"
    os.mkdir(folder)
    c.cases("init 3; init --force --name 'a b' 1; init --force 10.0.0.2 fd00::1; init --force 10.0.0.1 10.0.0.2 10.0.0.1", folder=folder)
    pathlib.Path(c.config).write_text(pathlib.Path(cluster.config).read_text(encoding="ascii"), encoding="ascii")
    c.cases("init --keys; init --keys --force; init --add 10.0.0.2; init --keys --force --rolling", folder=folder)
    text = pathlib.Path(cluster.config).read_text(encoding="ascii").replace("127.0.0.1", "10.0.0.1")
    pathlib.Path(c.config).write_text(text, encoding="ascii")
    c.do("init --keys --force")
    stranger = "A" * 42 + "E="
    own = re.search(r"cluster +(\S+=)", c.do("key show"))[1]
    refusals = f"""key new nope; key new client; key new member x; key new operator a b; key new operator {'n' * 101}; key new operator '\x01'
        key add client nope; key add client {own}; key add client {stranger} on {stranger}; key remove; key remove none; key remove member 9
        key remove {own}; key remove member 1; key adopt; key adopt 1; key save; init --add 10.0.0.1; init --add 'a b'
        init --add --id 1 10.0.0.2"""
    changes = f"""key add client {stranger} app on there; key add operator {stranger}; key remove app; key new bridge; key new bridge; key new member 1
        key new member 7; key new operator; key new cluster; init --add 10.0.0.2 10.0.0.3; init --add 10.0.0.2; init --add --id 4 10.0.0.4
        key show; key show --json; key remove member 4; key remove 10.0.0.2"""
    other_key = f"{stranger}\n".encode()
    for path, text in (("private/cluster.key", None), ("private/cluster.key", other_key), ("authorized_keys", b"nonsense\n"),
                       ("authorized_keys", lambda text: re.sub(rb"(?m)^member.*\n", b"", text)), ("private/cluster.key.old", other_key),
                       ("raft.conf", lambda text: text.replace(b"[cluster]", b"[cluster]\nkeyed_ports = 1"))):
        with c.changed(f"etc/{path}", text):
            c.cases("--timeout 50 key new cluster; --timeout 50 init --add --id 4 10.0.0.4; init --force 10.0.0.2", folder=folder, keep=False)
    with c.changed("etc/private/bridge.key"), open(f"{folder}/private/bridge.key.encrypted", "wb"):
        c.case("--timeout 50 key new bridge", folder=folder)
    os.unlink(f"{folder}/private/bridge.key.encrypted")
    shutil.copytree(folder, f"{folder}.first")
    c.cases(re.sub(r"\b(key|init) (?=new|add|remove|adopt|save|show|--add)", r"--timeout 50 \1 ", refusals + "\n" + changes), folder=folder, mask=(rb"added.*", b""))
    shutil.rmtree(folder)
    os.rename(f"{folder}.first", folder)
    for member in cluster.members.values():
        member.command[2] = c.config
        member.start()
    wait_for(lambda: b'"in_log":true' in c.run("key show --json").stdout, 30, "the list to be in the log")
    c.cases(refusals + "; key show; key show --json; health", mask=(rb"(used|added).*?[\n,}]", b""), folder=folder)
    c.case(f"key add client {stranger} app", undo="key remove app")
    c.case("key remove app", undo=f"key add client {stranger} app")
    c.case("key new member 7 seven", undo="key remove seven", folder=folder)
    c.case("init --add --id 4 10.0.0.4", undo="key remove 10.0.0.4", folder=folder)
    c.case("key new cluster", undo=lambda: c.do("key remove " + re.findall(r"cluster +(\S+=)", c.do("key show"))[1]), folder=folder)
    c.case(f"key add cluster {stranger}")
    c.case("key new cluster", folder=folder)
    shutil.copy(f"{folder}/private/bridge.key", f"{cluster.dir}/client.key")
    c.cases(f"--key client.key transfer; --key client.key key add client {stranger}; --key hosts key show; --key none status")
    c.do("key remove seven")
    c.cases("--key etc/private/member-7.key member list; --key etc/private/member-7.key status; --key etc/private/member-7.key init --from-cluster")
    c.do("member add --learner 9 tcp://10.0.0.1:1 tcp://10.0.0.1:2")
    c.case("member remove 9", mask=NUMBERS, undo="member add --learner 9 tcp://10.0.0.1:1 tcp://10.0.0.1:2")
    for member in cluster.members.values():
        member.stop()
    shutil.copy(f"{folder}/hosts/10.0.0.4/authorized_keys", folder)
    c.cases(f"key add client {stranger}; key save; key save --data data/1", folder=folder)


def main():
    if sys.argv[1] != "--inside":
        network = 'ip link set lo up && ip address add 10.0.0.1/32 dev lo && exec "$@"'
        os.execvp("unshare", ["unshare", "--net", "sh", "-c", network, "sh", sys.executable, __file__, "--inside", *sys.argv[1:]])
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The clusters are then stopped, too.
    env = types.SimpleNamespace(bin=os.path.abspath(sys.argv[3]), logs=[], keep=False)
    c = Comparison(sys.argv[2], f"{env.bin}/raftctl")
    with Cluster(env, 3, keys=False) as cluster:
        c.enter(cluster)
        for part in (command_line, data_commands, running_cluster, stopped_cluster):
            part(c)
    cluster = Cluster(env, 3, keys=False)
    try:
        c.enter(cluster)
        access_keys(c)
    finally:
        cluster.abandon()
    messages = dict(c.unprinted())
    print(*(f"not printed: {message}" for message, printed in messages.items() if not printed), sep="\n")
    print(f"{c.n_cases} cases, {c.n_different} differ; they print {sum(messages.values())} of {len(messages)} messages")
    return 1 if c.n_different else 0


if __name__ == "__main__":
    sys.exit(main())
