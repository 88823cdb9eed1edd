"""Tests RAFT_CONFIG, the environment variable that stands for the option --config of raftctl."""

import os
import re
import subprocess

import manual
import pytest
from deadline import DEADLINE_S

ONE_MEMBER = pytest.mark.cluster(n_members=1)
CALLS_RAFTCTL = re.compile(r"""(?:^|[\s(])raftctl [a-z]""", re.M)
UNSETS_VARIABLE = re.compile(r"^unset RAFT_CONFIG\b", re.M)


def raftctl(env, variable, *arguments):
    command = [f"{env.bin}/raftctl", "--timeout", "60000", *map(str, arguments)]
    environ = os.environ | {"RAFT_CONFIG": str(variable)}
    return subprocess.run(command, env=environ, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE_S, check=False)


@ONE_MEMBER
def test_commands_find_the_cluster_without_options(env, cluster):
    """The variable leads to the members, to the bridge's socket, and to the credentials beside the file."""
    def output(*arguments):
        result = raftctl(env, cluster.config, *arguments)
        assert result.returncode == 0, result
        return result.stdout

    assert output("put", "colour", "blue").startswith("OK ")
    assert output("status").startswith("cluster e2e: leader 1")
    assert "put colour blue" in output("log", "--id", 1, "--values")
    assert output("lock", "locks/job", "--", f"{env.bin}/raftctl", "--timeout", 60000, "get", "colour").strip() == "blue"
    assert "operator" in output("key", "show")


@ONE_MEMBER
def test_an_option_overrides_the_variable(env, cluster, tmp_path):
    """With --config or --socket, a variable that names no file does no harm."""
    missing = tmp_path / "missing.conf"
    assert raftctl(env, missing, "--config", cluster.config, "put", "colour", "blue").returncode == 0
    assert raftctl(env, missing, "get", "colour", "--socket", cluster.socket).stdout.strip() == "blue"
    result = raftctl(env, cluster.config, "--config", missing, "status")
    assert result.returncode == 2 and str(missing) in result.stderr and "RAFT_CONFIG" not in result.stderr, result


@pytest.mark.parametrize("command", ["status", "get key", "watch key", "lock key -- true", "app list", "key show", "service list", "invite"])
@pytest.mark.parametrize("name", ["missing.conf", "."])
def test_a_wrong_path_names_the_variable(env, tmp_path, name, command):
    """raftctl says where the path has come from, and does not fall back on the host's own cluster."""
    result = raftctl(env, tmp_path / name, *command.split())
    assert result.returncode == 2 and f"{tmp_path / name}, which the environment variable RAFT_CONFIG names" in result.stderr, result


def test_init_says_where_it_writes(env, tmp_path):
    """`init` creates the file that the variable names, and says so."""
    config = tmp_path / "raft.conf"
    result = raftctl(env, config, "init", "--name", "trial", 3)
    assert result.returncode == 0 and f"using {config}, which the environment variable RAFT_CONFIG names" in result.stderr, result
    assert "trial" in config.read_text(encoding="utf-8")


@pytest.mark.parametrize("variable, path", [("", "/etc/raft/raft.conf"), ("other.conf", "other.conf")])
def test_an_empty_variable_counts_as_unset(env, variable, path):
    """Shell completion, which prints the path without reading the file, gets the variable's value, or the default if that is empty."""
    assert raftctl(env, variable, "help", "complete", "--", "status", "--id", "").stdout == f":members\t{path}\n"


def code_of(script):
    """Returns the script without its comments and its messages."""
    return re.sub(r"""(?s:<<-?(\w+).*?\1$)|(?:echo|advise) (?:'.*?'|".*")|^\s*#.*""", "", script, flags=re.M)


def test_scripts_and_units_ignore_the_variable():
    """Each script of the packages that calls raftctl first unsets the variable, and so does each unit that calls it without --config."""
    packaging = manual.ROOT / "packaging"
    files = [packaging / "raft-host-setup", *packaging.glob("debian/*.p*inst"), *packaging.glob("debian/*.p*rm")]
    scripts = [file.read_text(encoding="utf-8") for file in files]
    sections = re.split(r"^%(?=pre|post|trigger|files)", (packaging / "rpm/raft-kv.spec").read_text(encoding="utf-8"), flags=re.M)
    scripts += [section for section in sections[1:] if not section.startswith("files")]
    calls = [call for call in map(CALLS_RAFTCTL.search, map(code_of, scripts)) if call]
    assert calls
    for call in calls:
        assert UNSETS_VARIABLE.search(call.string, 0, call.start() + 1), call.string[:call.end() + 40]

    units = [unit for pattern in ("*.service", "*.socket") for unit in manual.ROOT.glob(f"systemd/{pattern}")]
    for unit in units:
        text = unit.read_text(encoding="utf-8")
        # `raftctl connect` supplies the command of raft-sync@.service.
        if re.search(r"^Exec.*/raftctl (?!--config)", text, re.M) or unit.name == "raft-sync@.service":
            assert "\nUnsetEnvironment=RAFT_CONFIG\n" in text, unit.name
