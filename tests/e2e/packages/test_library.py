"""libreplicator as another program sees it: installed somewhere, found by pkg-config, built against, run as a cluster."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import pytest
import manual
from cluster import Process, Skip, free_ports, wait_for
from deadline import DEADLINE_S
from operating.releases import PREVIOUS, RELEASED

ROOT = pathlib.Path(__file__).resolve().parents[3]
HEADER = "daemon/replicator/replicator.h"
EXAMPLE = "usr/share/doc/libreplicator-dev/examples/counter.c"


def install(env, directory):
    """What `make install` puts there: the folder that stands for the root of a file system."""
    command = ["make", "-s", "-C", str(ROOT), "install-library", f"DESTDIR={directory}", "PREFIX=/usr", "LIBDIR=/usr/lib"]
    build = pathlib.Path(env.bin)
    if build.name.startswith("san-"):
        command += [f"SAN={build.name[4:].replace('-', ',')}"]
        build = build.parent
    subprocess.run([*command, f"BUILD={build}"], check=True, capture_output=True, timeout=200)


def pkg_config(directory, *arguments):
    environ = dict(os.environ)
    environ |= {"PKG_CONFIG_PATH": f"{directory}/usr/lib/pkgconfig", "PKG_CONFIG_SYSROOT_DIR": directory}
    command = ["pkg-config", *arguments, "libreplicator"]
    return subprocess.run(command, env=environ, check=True, capture_output=True, text=True).stdout.split()


def compile_example(directory, *options):
    program = f"{directory}/counter"
    flags = pkg_config(directory, "--cflags", "--libs")
    command = [*options, "-Wall", "-Wextra", "-Werror", f"{directory}/{EXAMPLE}", "-o", program, *flags]
    result = subprocess.run([*command, f"-Wl,-rpath,{directory}/usr/lib"], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return program


class Counter(Process):
    """One member of the example's cluster: lines in, lines out."""

    def __init__(self, directory, program, k):
        super().__init__(f"counter {k}", [program, str(k), f"{directory}/counter.conf"], f"{directory}/{k}.log", None)
        os.makedirs(f"{directory}/data/{k}")
        self.asked = 0

    def start(self, wait=False):
        with open(self.log_path, "ab") as log, open(f"{self.log_path}.events", "ab") as events:
            self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=log, stderr=events)
        self.answered_before = len(self.lines())

    def knows_three_voters(self):
        with open(f"{self.log_path}.events", "rb") as events:
            return b"voters: 3" in events.read()

    def lines(self):
        with open(self.log_path, encoding="ascii") as log:
            return log.read().splitlines()

    def ask(self, text):
        """The answer to one line."""
        seen = len(self.lines())
        self.process.stdin.write(text.encode() + b"\n")
        self.process.stdin.flush()
        wait_for(lambda: len(self.lines()) > seen, f"an answer of {self.name} to {text!r}")
        return self.lines()[seen]


def ask_leader(counters, text):
    """Asks one after the other until one answers that it could; an addition that was refused changed nothing."""

    def answer():
        for counter in counters:
            if counter.running():
                reply = counter.ask(text)
                assert not reply.startswith("unknown"), reply
                if not reply.startswith(("no:", "again:")):
                    return reply
        return None

    return wait_for(answer, f"somebody to answer {text!r}", interval=0.05)


def write_config(directory):
    ports = free_ports(6)
    lines = ["[cluster]", "name = counters"]
    for k in (1, 2, 3):
        lines += [f"[member {k}]", f"peer = tcp://127.0.0.1:{ports.pop()}", f"client = tcp://127.0.0.1:{ports.pop()}"]
    lines += ["[raft]", f"data_root = {directory}/data"]
    with open(f"{directory}/counter.conf", "w", encoding="ascii") as file:
        file.write("\n".join(lines) + "\n")


def run_counters(directory, program, raftctl=None):
    """With raftctl, it makes keys: the files beside the configuration are all that the example needs."""
    os.mkdir(directory)
    write_config(directory)
    if raftctl is not None:
        subprocess.run([raftctl, "--config", f"{directory}/counter.conf", "init", "--keys"], check=True, capture_output=True)
    counters = [Counter(directory, program, k) for k in (1, 2, 3)]
    try:
        for counter in counters:
            counter.start()
        # The founder is the only voter at first. If it were killed then, the others could elect no leader.
        wait_for(lambda: all(counter.knows_three_voters() for counter in counters), "three voters")
        assert ask_leader(counters, "40").endswith(" 40")
        assert ask_leader(counters, "2").endswith(" 42")
        leader = next(counter for counter in counters if counter.ask("") == "total 42")
        assert leader.ask("twelve") == "type a whole number, or nothing"
        leader.kill()
        assert ask_leader(counters, "-2").endswith(" 40")
        leader.start()
        for counter in counters:
            if counter is not leader and counter.ask("") == "total 40":
                counter.kill()
                break
        assert ask_leader(counters, "") == "total 40", "with the restarted member in the majority"
    finally:
        for counter in counters:
            if counter.running():
                counter.process.stdin.close()
                assert counter.process.wait(DEADLINE_S) == 0, f"{counter.name} at the end of its input"


def test_example_runs_against_the_installed_library(env):
    """The example of libreplicator-dev, built with pkg-config: three counters agree, a killed one catches up, with keys, too."""
    directory = tempfile.mkdtemp(prefix="raft-e2e-library-")
    try:
        install(env, directory)
        assert len(pathlib.Path(directory, EXAMPLE).read_text(encoding="utf-8").partition("*/")[2].splitlines()) < 100
        program = compile_example(directory, "cc")
        run_counters(f"{directory}/plain", program)
        run_counters(f"{directory}/keys", program, f"{env.bin}/raftctl")
        assert os.path.exists(f"{directory}/keys/authorized_keys")
    finally:
        shutil.rmtree(directory)


def test_header_stands_alone(env):
    """replicator.h compiles by itself, strictly, as C11 and as C++, and the library shows its functions only."""
    directory = tempfile.mkdtemp(prefix="raft-e2e-library-")
    try:
        install(env, directory)
        cflags = pkg_config(directory, "--cflags")
        for language, standard in (("c", "c11"), ("c++", "c++11")):
            command = ["cc", "-x", language, f"-std={standard}", "-Wall", "-Wextra", "-Werror", "-fsyntax-only", *cflags, "-"]
            source = "#include <replicator/replicator.h>\n"
            result = subprocess.run(command, input=source, capture_output=True, text=True, check=False)
            assert result.returncode == 0, result.stderr
        library = f"{directory}/usr/lib/libreplicator.so.0"
        names = subprocess.run(["nm", "-D", "--defined-only", library], check=True, capture_output=True, text=True).stdout
        shown = {line.split()[-1] for line in names.splitlines() if line.split()[1] == "T"}
        assert shown and all(name.startswith("replicator_") and name.endswith("@@REPLICATOR_0") for name in shown), shown
    finally:
        shutil.rmtree(directory)


def git(*arguments):
    result = subprocess.run(["git", "-C", str(ROOT), *arguments], capture_output=True, check=False) if shutil.which("git") else None
    if result is None or result.returncode != 0:
        raise Skip("git's history does not reach back to the earlier releases")
    return result.stdout


def compile_with_release(directory, commit, source, *options):
    """Compiles with the header of that commit, and links with the library that is installed in the directory."""
    tree = f"{directory}/{commit}"
    os.makedirs(tree, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", tree], input=git("archive", commit, "*.h", "packaging/examples/counter"), check=True)
    program, libraries = f"{tree}/{pathlib.Path(source).stem}", f"{directory}/usr/lib"
    command = ["cc", "-Wall", "-Werror", f"-I{tree}", f"-I{tree}/daemon", *options, os.path.join(tree, source), "-o", program]
    result = subprocess.run([*command, f"-L{libraries}", "-lreplicator", f"-Wl,-rpath,{libraries}"], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return program


def test_programs_of_the_previous_release_run(env):
    """Programs that were compiled with the previous release's header get their log, status, snapshots and "not the leader" from this library."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-library-") as directory:
        install(env, directory)
        program = compile_with_release(directory, PREVIOUS.commit, str(ROOT / "tests/e2e/old_program.c"))
        place = pathlib.Path(directory, PREVIOUS.version)
        (place / "1").mkdir(parents=True)
        lines = ["[cluster]", "name = old", "[member 1]", f"peer = ipc://{place}/p", f"client = ipc://{place}/c"]
        (place / "raft.conf").write_text("\n".join([*lines, "[raft]", f"data_root = {place}", "read_mode = lease", ""]), encoding="ascii")
        result = subprocess.run([program, place / "raft.conf"], capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        wanted = {"log 5 blank: starting with an empty log", "status: id 1 role 3 blank 0 peers 2: 2 3 guard intact", "restored 1"}
        wanted.add("voters 1 leased_reads 18 last peer 3")
        assert result.returncode == 0 and wanted <= set(result.stdout.splitlines()), result
        run_counters(place / "counters", compile_with_release(directory, PREVIOUS.commit, "packaging/examples/counter/counter.c"))


def test_symbols_name_their_first_release():
    """Debian's symbols file has every function of replicator.h, with the first release whose header had it."""
    this = re.search(r"^VERSION +:= (\S+)", (ROOT / "Makefile").read_text(encoding="utf-8"), re.M)[1]
    headers = [(version, git("show", f"{commit}:{HEADER}").decode()) for version, _, commit in RELEASED]
    first = {}
    for version, header in [*headers, (this, (ROOT / HEADER).read_text(encoding="utf-8"))]:
        for name in re.findall(r"\b(replicator_\w+)\(", re.sub(r"/\*.*?\*/", "", header, flags=re.S)):
            first.setdefault(name, version)
    symbols = (ROOT / "packaging/debian/libreplicator0.symbols").read_text(encoding="utf-8")
    listed = dict(re.findall(r"^ (replicator_\w+)@\S+ (\S+)$", symbols, re.M))
    assert listed == first, set(listed.items()) ^ set(first.items())


@pytest.mark.quick
def test_first_program_of_the_manual(env):
    """The program with which replicator(3) begins compiles, and counts its starts."""
    (source,) = manual.blocks(manual.section("library", "Description"))
    with tempfile.TemporaryDirectory(prefix="raft-e2e-library-") as directory:
        install(env, directory)
        pathlib.Path(directory, EXAMPLE).write_text(source.replace("7401", str(free_ports(1)[0])) + "\n", encoding="utf-8")
        program = compile_example(directory, "cc", "-Wno-unused-parameter")
        os.mkdir(f"{directory}/data")
        for n in (1, 2):
            assert subprocess.run([program], cwd=directory, capture_output=True, text=True, timeout=DEADLINE_S, check=True).stdout == f"start {n}\n"


def test_banks_in_c_and_python(env):
    """The second example, as installed: moves on every member take effect once while leaders are killed and members come and go."""
    pythons = [python for python in (sys.executable, "/usr/bin/python3") if os.path.exists(python)]
    python = next((p for p in pythons if subprocess.run([p, "-c", "import cffi"], capture_output=True, check=False).returncode == 0), None)
    if python is None or "san-" in str(env.bin):
        raise Skip("this needs Python's cffi, and a library without sanitizers")
    with tempfile.TemporaryDirectory(prefix="raft-e2e-library-") as directory:
        install(env, directory)
        environ = os.environ | {"PKG_CONFIG_PATH": f"{directory}/usr/lib/pkgconfig", "PKG_CONFIG_SYSROOT_DIR": directory}
        environ |= {"LD_LIBRARY_PATH": f"{directory}/usr/lib", "RAFT_BANK_PORTS": " ".join(map(str, free_ports(4)))}
        command = [python, ROOT / "packaging/debian/tests/bank", pathlib.Path(directory, EXAMPLE).parent]
        result = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=200, check=False)
        assert result.returncode == 0, result.stderr
        env.note(result.stdout.strip())
