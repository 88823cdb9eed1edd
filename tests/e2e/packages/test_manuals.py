"""Manual pages and completions say what the programs say: commands, options, settings, defaults, functions, events.

The programs are asked for their tables where they can print them; the sources, where they cannot.
"""

import importlib
import json
import pathlib
import re
import shlex
import shutil
import tempfile

import pytest
import manual
from cluster import Skip
from operating.config_keys import ask, keys_of

ROOT = pathlib.Path(__file__).resolve().parents[3]
KEY = "A" * 42 + "E="
COMPLETION = ROOT / "packaging/completion"


def source(*patterns):
    paths = [path for pattern in patterns for path in sorted(ROOT.glob(pattern))]
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)


def expect_same(what, documented, real):
    documented, real = set(documented), set(real)
    assert documented == real, f"{what}: not documented {sorted(real - documented)}, invented {sorted(documented - real)}"


def flags(text):
    """The long options that a page names."""
    return set(re.findall(r"(?<![\w-])--([a-z][a-z-]*)", text))


def commands_of(env):
    """{name: row} of raftctl's commands and subcommands. The row "" has the options of all commands."""
    return {row["name"]: row for row in json.loads(ask(f"{env.bin}/raftctl", "help", "commands", "--json").stdout)["commands"]}


def test_pages_are_well_formed():
    """The generated man pages pass mandoc -Tlint, show no Markdown, and show every line of the manual's code blocks unchanged."""
    if not shutil.which("mandoc"):
        raise Skip("there is no mandoc here")
    with tempfile.TemporaryDirectory() as directory:
        result = ask(ROOT / "packaging/build-man", directory)
        assert result.returncode == 0, result.stderr
        pages = sorted(path.name for path in pathlib.Path(directory).iterdir())
        overview = re.sub(".\b", "", ask("mandoc", "-Tascii", "raft-kv.7", cwd=directory).stdout)
        assert len(pages) > 20 and overview.count("\n") <= 72, "the overview has at most three screens"
        assert all("{}({})".format(*page.rsplit(".", 1)) in overview for page in pages if page != "raft-kv.7")
        result = ask("mandoc", "-Tlint", *pages, cwd=directory)
        assert result.stdout == "", result.stdout
        shown = re.sub(".\b", "", ask("mandoc", "-Tascii", "-Owidth=200", *pages, cwd=directory).stdout)
    markup = re.findall(r".*(?:`|\w\*\*|\]\(|\| ---|^ *##|MANTAG|MANBODY).*", shown, re.M)
    assert not markup, markup
    lines = {line.strip() for line in shown.splitlines()}
    for name in ("line-protocol", "installation", "special-setups", "recovery", "security", "redis", "web-site", "http", "library",
                 "raftctl"):
        lost = [line for block in manual.blocks(manual.page(name)) for line in block.splitlines() if line.strip() not in lines]
        assert not lost, f"{name}: {lost}"


def test_readme_agrees_with_the_installation_page():
    """The README's short procedure for three hosts has only commands that the installation page explains, in the same order."""
    short = manual.commands("README", "Install on three hosts")
    long = manual.commands("installation", "Start a cluster on several hosts") + manual.commands("installation", "Add a host with a token")
    assert short and short == [line for line in long if line in short]


def synopses():
    """Returns (command, options and arguments) for each entry of raftctl(1). The options of all commands have the command ""."""
    everywhere = manual.terms(manual.section("raftctl", "Options"))
    own = [re.fullmatch(r"((?:[a-z][a-z-]*\b ?)+)(.*)", line) for line in re.findall(r"^### `(.*)`$", manual.page("raftctl"), re.M)]
    defaults = [(match[1] + match[2].strip("[]"), "") for match in own if re.fullmatch(r"\[[a-z]+\]", match[2])]
    return [("", option) for option in everywhere] + [(match[1].strip(), match[2]) for match in own] + defaults


@pytest.mark.quick
def test_raftctl_page(env):
    """raftctl(1) has every command, every option and every exit code, and no others."""
    commands = commands_of(env)
    real = [name for name, row in commands.items() if not row["needs_subcommand"]]
    expect_same("commands", [command for command, _ in synopses() if command], real)
    options = {option["name"] for row in commands.values() for option in row["options"]} - {""}
    expect_same("options", flags(manual.FENCED.sub("", manual.page("raftctl"))), options)
    codes = re.search(r"enum ctl_exit \{(.*?)\}", source("common/host/fail.h"), re.S)[1]
    expect_same("exit codes", exit_statuses("raftctl"), re.findall(r"= (\d+)", codes))


@pytest.mark.quick
def test_raftctl_options(env):
    """raftctl(1) gives each command and subcommand the options of its row in the table, with their letters and values."""
    documented = {}
    for command, line in synopses():
        found = re.findall(r"(?<![\w-])(?:-(\w)\b(?: \| |, )?)?(?:--([a-z][a-z-]*))?( [A-Z])?", line)
        documented.setdefault(command, set()).update((name, letter, bool(value)) for letter, name, value in found if name or letter)
    table = {name: {(option["name"], option["letter"], bool(option["value"])) for option in row["options"]}
             for name, row in commands_of(env).items()}
    for command, options in documented.items():
        implied = table[""] if command else set()
        expect_same(f"options of '{command}'", [(name or letter, value) for name, letter, value in options - implied],
                    [(name or letter, value) for name, letter, value in table[command] - implied])
    expect_same("letters", *([option for options in side.values() for option in options if option[1]] for side in (documented, table)))


def exit_statuses(name):
    """The first column of the table under "Exit status"."""
    return [status for status, _ in manual.rows(manual.section(name, "Exit status"))]


def test_pages_of_the_daemons(env):
    """raftd(8) and raft-bridge(8) have the options of --help; the exit statuses that no restart can mend are the unit's."""
    for program in ("raftd", "raft-bridge"):
        usage = ask(f"{env.bin}/{program}", "--help").stdout
        expect_same(program, flags(manual.section(program, "Synopsis")), flags(usage))
    unit = source("systemd/raft@.service")
    prevented = re.search(r"^RestartPreventExitStatus=(.*)$", unit, re.M)[1].split()
    statuses = exit_statuses("raftd")
    expect_same("exit statuses without restart", [status.split()[0] for status in statuses if "no restart" in status], prevented)
    codes = set(re.findall(r"EXIT_CODE_\w+ = (\d+)", source("daemon/raftd/**/*.[ch]")))
    expect_same("exit statuses", [status.split()[0] for status in statuses], codes)


def conf_items(section):
    """{key: description} of one section of raft.conf(5)."""
    return {term.split()[0]: text for term, text in manual.entries(manual.section("raft.conf", f"Section [{section}]"))}


@pytest.mark.quick
def test_raft_conf_page(env):
    """raft.conf(5) has every key of every section, no other, and the defaults that the sample shows."""
    for heading in ("cluster", "member N", "raft", "bridge", "socket NAME"):
        expect_same(f"[{heading}]", conf_items(heading), keys_of(env, heading.replace("NAME", "a").replace("N", "1")))
    sample = (ROOT / "packaging/raft.conf").read_text(encoding="utf-8")
    for section in ("raft", "bridge"):
        items = conf_items(section)
        part = re.split(r"\n(?:#     )?\[", sample.split(f"\n[{section}]\n")[1])[0]
        defaults = dict(re.findall(r"^#([a-z_]+) = (.*)$", part, re.M))
        examples = set(re.findall(r"^#     ([a-z_]+) = ", part, re.M))  # the default of store_max depends on the host
        assert defaults and defaults.keys() | examples <= items.keys()
        for key, value in defaults.items():
            assert re.search(rf"(?<![\w.]){re.escape(value)}(?![\w])", items[key]), f"{key}: {value} is not in {items[key]}"


def test_replicator_page():
    """replicator(3) has every function and every result of replicator.h, and no others."""
    text, header = manual.page("library"), source("daemon/replicator/replicator.h")
    declared = set(re.findall(r"\b(replicator_\w+)\(", re.sub(r"/\*.*?\*/", "", header, flags=re.S)))
    expect_same("functions", re.findall(r"\b(replicator_\w+)\(", text), declared)
    expect_same("described functions", re.findall(r"`(replicator_\w+)\(\)`", text), declared)
    expect_same("results", manual.terms(manual.section("library", "Return values")), re.findall(r"(REPLICATOR_E_\w+) = ", header))
    fields = re.search(r"struct replicator_machine \{(.*?)^\};", header, re.S | re.M)[1]
    expect_same("functions of a machine", manual.terms(manual.section("library", "The state machine")), re.findall(r"\(\*(\w+)\)", fields))


@pytest.mark.quick
def test_protocol_page():
    """The manual has every command of the bridge's table, and every error that it may answer."""
    errors = manual.terms(manual.section("line-protocol", "Errors"))
    terms = manual.terms(manual.page("line-protocol") + manual.page("locks-and-watches") + manual.page("leases"))
    requests = re.findall(r'^COMMAND\("([a-z]+)"', source("kv/client/line/commands.def"), re.M)
    expect_same("requests", [term.split()[0] for term in terms if term not in errors], requests)
    answers = source("kv/client/base/line.c").split("line_error_name(")[1].split("\n}")[0]
    expect_same("errors", errors, re.findall(r'= "([a-z_]+)"', answers))


def test_redis_page():
    """raft-redis(7) has every command that the bridge has, and no others, and every difference that tests/redis allows."""
    documented = [name for _, names in manual.rows(manual.section("redis", "Commands")) for name in names.split(", ")]
    documented += [term.split()[0] for term in manual.terms(manual.section("redis", "Commands of raft-kv"))]
    commands = re.findall(r'^COMMAND\("([a-z.]+)"', source("bridge/proxy/resp/commands/commands.def"), re.M)
    expect_same("commands", {name.lower() for name in documented}, commands)
    differences = manual.section("redis", "Differences from Redis")
    stated = [name for names, _ in manual.rows(differences) for name in names.split(", ")] + re.findall(r"^### (\w+)", differences, re.M)
    missing = {name.lower() for name in importlib.import_module("rules").in_manual()} - {name.lower() for name in stated}
    assert not missing, f"the judge allows {missing}, and the page does not state them"


def test_journal_fields_in_the_page():
    """raftd(8) names the fields by which journalctl finds lines as the programs write them."""
    expect_same("fields", re.findall(r"RAFT_[A-Z]+", manual.page("raftd")), re.findall(r'"(RAFT_[A-Z]+)"', source("common/service/service.c")))


@pytest.mark.quick
def test_alarms_page():
    """The manual has every check and every alarm that raftctl health may report, and no others."""
    facts = source("kv/protocol/facts.h")
    checks = {f"[-]{name}" for name in re.findall(r'\bCHECK\(\w+, "([^":]+):', facts)}
    alarms = {f"[!]{name}" for name in re.findall(r'\bALARM\(\w+, "(\w+)"', facts)}
    assert checks and alarms
    documented = set(manual.terms(manual.section("troubleshooting", "Alarms")))
    expect_same("checks and alarms", documented - {"unreachable", "sessions: [!]no TTL",
                                                   "backups: [-]unknown", "[?]leader", "configuration on this host: [!]", "agent on this host: [!]address",
                                                   "agent on this host: [-]", "backups: [-]too old", "access keys: [!]differ", "access keys: [!]outdated copy",
                                                   "[-]vote", "[-]next start", "cluster: [-]writes", "bridge on this host: [-]stuck",
                                                   "slow_cpu", "slow_disk", "slow_link", "quotas: [!]differ", "quotas: [!]full", "quotas: [!]leases",
                                                   "upgrade: [!]unfinished", "units on this host: [-]", "bridge on this host: [!]closed port",
                                                   "bridge on this host: [!]rejected commands",
                                                   "backups: [!]none", "cluster: [!]store_max differs", "units on this host: [!]", "leader: [!]distant"}, checks | alarms)


class Completion:
    """Asks one shell's completion for the words that may stand at the end of a command line."""

    def __init__(self, env, directory):
        self.env = env
        self.config = f"{directory}/raft.conf"
        with open(self.config, "w", encoding="ascii") as file:
            file.write("[cluster]\nname = c\n[member 7]\npeer = x\n[member 12] ; far away\n")
        with open(f"{directory}/authorized_keys", "w", encoding="ascii") as file:
            file.write(f"# ours\nmember 7   {KEY}  host7\n")

    def words(self, line):
        line = line.replace("CONFIG", self.config)
        words = [f"{self.env.bin}/raftctl", *line.split(" ")]
        result = self.ask(words)
        assert result.returncode == 0 and result.stderr == "", f"{line}: {result}"
        return result.stdout.split()


class Bash(Completion):
    def ask(self, words):
        script = f"""
            . /usr/share/bash-completion/bash_completion
            . {COMPLETION}/raftctl.bash
            _filedir() {{ [[ $1 == -d ]] && COMPREPLY=(directories) || COMPREPLY=(files); }}
            COMP_WORDS=({shlex.join(words)}) COMP_CWORD={len(words) - 1}
            COMP_LINE={shlex.quote(" ".join(words))} COMP_POINT={len(" ".join(words))}
            _raftctl; printf '%s\\n' "${{COMPREPLY[@]}}"
        """
        return ask("bash", "--norc", "-c", script)


class Zsh(Completion):
    def ask(self, words):
        script = f"""
            _describe() {{ print -l -- ${{(P)2%%:*}} }}
            _files() {{ [[ $1 == -/ ]] && print directories || print files }}
            words=({shlex.join(words)}) CURRENT={len(words)} PREFIX={shlex.quote(words[-1])}
            . {COMPLETION}/raftctl.zsh
        """
        result = ask("zsh", "-f", "-c", script)
        result.stdout = "\n".join(word for word in result.stdout.split() if word.startswith(words[-1]) or word == "files")
        return result


def check_completion(env, completion):
    commands = commands_of(env)
    first_words = [name for name in commands if name and " " not in name]
    expect_same("commands", completion.words(""), first_words)
    expect_same("topics", completion.words("help "), first_words)
    expect_same("commands with re", completion.words("re"), [name for name in first_words if name.startswith("re")])
    for name, row in commands.items():
        options = [f"--{option['name']}" for option in commands[""]["options"] + row["options"] if option["name"]]
        expect_same(f"options of {name}", completion.words(f"{name} --".strip()), options)
        if name and row["needs_subcommand"]:
            expect_same(f"words of {name}", completion.words(f"{name} "), [other.split()[1] for other in commands if other.startswith(f"{name} ")])
    expect_same("new keys", completion.words("key new "), ["bridge", "cluster", "member", "operator"])
    expect_same("roles", completion.words("key add "), ["client", "cluster", "member", "operator"])
    expect_same("keys", completion.words("--config CONFIG key remove "), [KEY])
    for line in ("--config CONFIG --id ", "--config CONFIG transfer ", "--config CONFIG member remove ", "--config CONFIG key new member "):
        expect_same(line, completion.words(line), ["7", "12"])
    expect_same("after an id", completion.words("--config CONFIG member remove 7 "), [])
    assert completion.words("--config CONFIG --timeout 5 --id 1") == ["12"]
    assert completion.words("log --from ") == [], "a number"
    assert completion.words("--key ") == ["files"]
    assert completion.words("log --data ") == ["directories"]


def test_bash_completion(env):
    """bash knows raftctl's commands, options and words, and the members of the configuration file."""
    if not pathlib.Path("/usr/share/bash-completion/bash_completion").exists():
        raise Skip("there is no bash-completion here")
    with tempfile.TemporaryDirectory() as directory:
        check_completion(env, Bash(env, directory))


def test_zsh_completion(env):
    """zsh knows the same."""
    if not shutil.which("zsh"):
        raise Skip("there is no zsh here")
    with tempfile.TemporaryDirectory() as directory:
        check_completion(env, Zsh(env, directory))
