"""The Debian and rpm packages, built here: what is in them, what their scripts do, what the checkers say of them.

An installed package on a booted systemd is another test's business. `contents/PACKAGE.deb` and `.rpm` list what each package has; a
new file belongs there, too.
"""

import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import time

import manual
import pytest
from cluster import Skip
from booted.maintainer_scripts import Scripts, packed_scripts
from booted.package_builds import BUILD_TIMEOUT_S, needs, run, scratch
from operating.releases import LATER_VERSION, PREVIOUS, RELEASES, level_of, numbers
from prerequisites import ROOT, prepared

CONTENTS = pathlib.Path(__file__).resolve().parents[1] / "contents"


def expect_contents(name, kind, lines, **words):
    text = (CONTENTS / f"{name}.{kind}").read_text(encoding="ascii")
    for word, value in words.items():
        text = text.replace(word, value)
    expected, found = set(text.splitlines()), set(lines)
    assert found == expected, f"{name}.{kind}: too much {sorted(found - expected)}, missing {sorted(expected - found)}"


def package_files(package):
    """MODE PATH [-> TARGET] of the files of a .deb; everything must be root's."""
    lines = []
    for line in run("dpkg-deb", "--contents", package).stdout.splitlines():
        mode, owner, _size, _day, _time, path = line.split(maxsplit=5)
        assert owner == "root/root", line
        if mode.startswith("d"):
            assert mode == "drwxr-xr-x", line
        else:
            lines.append(f"{mode} {path.removeprefix('./')}")
    return lines


def makefile_version():
    return re.search(r"^VERSION *:= *(\S+)", (ROOT / "Makefile").read_text(encoding="utf-8"), re.M)[1]


@pytest.mark.quick
def test_versions_agree():
    """Makefile, Debian's changelog and the spec name one version, to which the table of releases gives the programs' feature level."""
    version = makefile_version()
    changelog = (ROOT / "packaging/debian/changelog").read_text(encoding="utf-8")
    spec = (ROOT / "packaging/rpm/raft-kv.spec").read_text(encoding="utf-8")
    assert changelog.startswith(f"raft-kv ({version}) ")
    assert re.search(r"^Version: *(\S+)", spec, re.M)[1] == version
    assert re.search(rf"^%changelog\n\* .* - {re.escape(version)}-1$", spec, re.M)
    level = re.search(r"#define RAFT_LEVEL_MAX (\d+)u", (ROOT / "common/base/entry.h").read_text(encoding="utf-8"))[1]
    assert level_of(version) == int(level)


def package_release_date():
    """Returns the date of the newest Debian changelog entry as YYYY-MM-DD, and checks that the rpm spec has the same date."""
    debian = re.search(r"^ -- .*>  (\w+, \d+ \w+ \d+)", (ROOT / "packaging/debian/changelog").read_text(encoding="utf-8"), re.M)[1]
    rpm = re.search(r"^%changelog\n\* (\w+ \w+ \d+ \d+)", (ROOT / "packaging/rpm/raft-kv.spec").read_text(encoding="utf-8"), re.M)[1]
    assert time.strptime(debian, "%a, %d %b %Y") == time.strptime(rpm, "%a %b %d %Y")
    return time.strftime("%Y-%m-%d", time.strptime(debian, "%a, %d %b %Y"))


@pytest.mark.quick
def test_the_manual_has_the_table_of_releases():
    """Versions rise and feature levels never fall. The manual gives the same levels, and the changelog the same commits."""
    assert all(numbers(a.version) < numbers(b.version) and a.level <= b.level and a.commit for a, b in zip(RELEASES, RELEASES[1:]))
    rows = re.findall(r"^\|(.*)\|$", manual.section("upgrading", "Releases and feature levels"), re.M)
    versions, _, levels = ([cell.strip() for cell in row.split("|")[1:]] for row in rows)
    assert [(f"{version}.0", int(level)) for version, level in zip(versions, levels)] == [(row.version, row.level) for row in RELEASES[-2:]]
    changelogs = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "CHANGELOG.md", ROOT / "docs/changelog/0.x.md"))
    headings = dict(re.findall(r"^## (\S+) \(([\w-]+)", changelogs, re.M))
    for row in RELEASES:
        # The changelog gets a release's commit hash only after the release. Until then, its heading has the date or "unreleased".
        assert headings[row.version] in ([row.commit] if row.commit else ["unreleased", package_release_date()])


def digests(directory):
    return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in pathlib.Path(directory).glob("*.deb")}


DEBIAN_PACKAGES = ("raft-kv", "raft-kv-http", "raft-kv-agent", "libreplicator0", "libreplicator-dev")


CONFFILES = ["/etc/needrestart/conf.d/raft-kv.conf"]


@pytest.mark.quick
def test_the_packaged_configuration_keeps_its_settings():
    """init and join recognise an untouched raft.conf by its settings, also that of an earlier release, so only its comments may change."""
    lines = (ROOT / "packaging/raft.conf").read_text(encoding="utf-8").splitlines()
    members = [line for k in range(1, 6)
               for line in (f"[member {k}]", f"peer = tcp://127.0.0.1:740{k}", f"client = tcp://127.0.0.1:750{k}", f"data = /var/lib/raft/{k}")]
    assert [line for line in lines if line and not line.startswith("#")] == ["[cluster]", "name = example", *members, "[raft]", "[bridge]"]


def is_word_of_machine_code(finding):
    """lintian also takes instructions for text, such as a comparison with "fail" and the jump after it. No source file has such a word."""
    word = re.search(r" spelling-error-in-binary (\w+) ", finding)
    sources = [ROOT / folder for folder in ("bridge", "common", "daemon", "kv")]
    return word is not None and subprocess.run(["grep", "-rqiF", word[1], *sources], check=False).returncode == 1


def test_debian_packages():
    """The .debs hold what is listed, owned by root; lintian finds nothing in them."""
    folder = prepared("debs")
    arch = run("dpkg-architecture", "-qDEB_HOST_MULTIARCH").stdout.strip()
    packages = {name: next(folder.glob(f"{name}_{makefile_version()}_*.deb")) for name in DEBIAN_PACKAGES}
    for name, package in packages.items():
        expect_contents(name, "deb", package_files(package), ARCH=arch)
    assert run("dpkg-deb", "--info", packages["raft-kv"], "conffiles").stdout.split() == CONFFILES
    assert "libiniparser" not in run("dpkg-deb", "--field", packages["raft-kv"], "Depends").stdout, "Debian 12 and 13 have different ones"
    changes = next(folder.glob("*.changes"))
    # An override for either hint would be an error or a hint in the other one of Debian 12 and 13.
    hints = "package-supports-alternative-init-but-no-init.d-script,out-of-date-standards-version"
    found = run("lintian", "--allow-root", "--pedantic", "--display-info", "--tag-display-limit", "0", "--suppress-tags", hints, changes)
    assert [line for line in found.stdout.splitlines() if not is_word_of_machine_code(line)] == [], found.stdout


@pytest.mark.expensive
def test_debian_packages_are_reproducible():
    """A build in a path with spaces, by somebody with other habits, gives the same bytes."""
    first, second = digests(prepared("debs")), digests(prepared("debs-elsewhere"))
    assert len(first) == 9 and first == second, f"{first}\n{second}"


RESTART = "raftctl restart --rolling --bridge"
UPGRADING = "/run/raft-kv.restart"
ENABLED = ["/etc/raft", "/etc/systemd", "/etc/systemd/system", "/etc/systemd/system/raft.target.wants"]
ENABLED += ["/etc/systemd/system/raft.target.wants/raft@1.service"]
DATA = [*ENABLED, "/var/lib/raft", "/var/lib/raft/1", "/var/lib/raft/1/log", "/var/lib/raft/2"]


def stops_or_restarts(calls):
    return [call for call in calls if re.match(r"(systemctl|deb-systemd-invoke) (-\S+ )*(stop|restart|try-restart|reload)\b", call)]


def test_debian_scripts(env):
    """Installing starts the socket only, upgrading restarts through raftctl alone, removing keeps data, purging deletes them."""
    needs("unshare")
    with scratch(env) as directory:
        scripts = Scripts(directory)
        script = packed_scripts(directory)
        mark = "/run/raft-kv.install"

        status, calls, left, _ = scripts.run(script["preinst"], "install")
        keys = "/run/raft-kv.keys"
        assert status == 0 and calls == [] and sorted([mark, keys, *DATA]) == left, f"{calls} {left}"
        assert scripts.run(script["preinst"], "install", "0.2.0")[2] == sorted([mark, *DATA]), "its cluster may have no keys"
        scripts.has_config = True
        status, calls, left, _ = scripts.run(script["postinst"], "configure", "", mark=keys)
        assert status == 0 and left == DATA and "raftctl init --force --keys" in calls, f"{calls} {left}"
        status, calls, left, _ = scripts.run(script["postinst"], "configure", "", mark=mark)
        assert status == 0 and left == DATA and stops_or_restarts(calls) == [], f"{calls} {left}"
        assert "deb-systemd-invoke start raft-bridge.socket raft.target" in calls
        assert not any(call.startswith("raftctl") for call in calls), f"{calls}"

        status, calls, left, _ = scripts.run(script["preinst"], "upgrade", "0.2.0")
        assert status == 0 and set(calls) <= {"raftctl --version"} and left == DATA, f"{calls} {left}"
        status, calls, left, _ = scripts.run(script["prerm"], "upgrade", "9.0.0")
        assert status == 0 and calls == [] and left == DATA, f"{calls} {left}"
        status, calls, left, _ = scripts.run(script["postrm"], "upgrade", "9.0.0")
        assert status == 0 and calls == [] and left == DATA, f"{calls} {left}"
        status, calls, left, _ = scripts.run(script["postinst"], "configure", "0.2.0")
        assert status == 0 and left == DATA and stops_or_restarts(calls) == [], f"{calls} {left}"
        assert calls[-2:] == ["systemctl --system daemon-reload", RESTART], f"{calls}"
        assert scripts.run(script["postinst"], "triggered", "raft-kv-restart")[1][-1] == RESTART
        if os.path.exists("/usr/sbin/policy-rc.d"):
            scripts.policy = 101
            assert scripts.run(script["postinst"], "configure", "0.2.0")[1][-1] == "systemctl --system daemon-reload"
            assert "systemctl start raft-sync-start.service" not in scripts.run(script["postinst"], "configure", "", mark=mark)[1]
            scripts.policy = 104
        scripts.answers["raftctl"] = "exit 1"
        status, calls, left, said = scripts.run(script["postinst"], "configure", "0.2.0")
        assert status == 0 and "the rolling restart did not finish" in said, f"{status} {said}"

        status, calls, left, _ = scripts.run(script["prerm"], "remove")
        assert status == 0 and len(stops_or_restarts(calls)) == 1 and "raft@*.service" in stops_or_restarts(calls)[0] and left == DATA, f"{calls} {left}"
        status, calls, left, _ = scripts.run(script["postrm"], "remove")
        assert status == 0 and left == DATA and stops_or_restarts(calls) == [], f"{calls} {left}"
        status, calls, left, _ = scripts.run(script["postrm"], "purge")
        assert status == 0 and left == ["/etc/systemd", "/etc/systemd/system"], f"{calls} {left}"


# The packages and raftctl leave these files on a host, and a purge deletes them.
PURGED = """
etc/raft/raft.conf etc/raft/authorized_keys etc/raft/private/http.token etc/raft/hosts/a etc/raft/replaced-1/a etc/raft/tokens/a.token etc/raft/services/a.json
etc/dnsmasq.d/raft-agent.conf run/raft/a run/raft-agent/a var/lib/raft/1/log var/lib/raft-bridge/a var/lib/private/raft-bridge/a var/lib/raft-agent/a
var/lib/systemd/timers/stamp-raft-backup.timer var/lib/prometheus/node-exporter/raft-sync.prom
""".split() + [f"etc/systemd/system/{name}" for name in """
raft.target.wants/raft@2.service sockets.target.wants/raft-socket@a.socket raft-bridge.socket.wants/raft-socket@a.socket
multi-user.target.wants/raft-bridge.service timers.target.wants/raft-backup.timer timers.target.wants/raft-sync-metrics.timer
a.service.d/raft-wanted.conf sockets.target.wants/raft-monitor.socket raft-monitor.socket.d/raft-monitor.conf raft-bridge.socket.d/raft-monitor.conf
a.service.d/raft-app.conf raft-sync@a.service.d/raft-sync.conf sockets.target.wants/raft-http@a.socket raft-http@a.socket.d/raft-app.conf
""".split()]


def test_debian_scripts_in_another_root(env):
    """With DPKG_ROOT, the scripts purge that tree, and neither change the running host's files nor call its programs. They create no token."""
    needs("dpkg", "unshare")
    with scratch(env) as directory:
        scripts, root = Scripts(directory), directory / "root"
        scripts.answers["systemctl"] = f'[ "$SYSTEMD_OFFLINE" != 1 ] || sed -i \'$d\' {scripts.calls}'  # systemctl then leaves systemd alone.
        packed = [packed_scripts(directory, name) for name in ("raft-kv-agent", "raft-kv-http", "raft-kv")]

        def steps(*calls):
            return "".join(f"sh {package[name]} {arguments}\n" for name, arguments in calls for package in packed if name in package)

        def fill(top):
            return f"for file in {' '.join(PURGED)}; do mkdir -p {top}/${{file%/*}}; echo 1 >{top}/$file; done\n"

        state = "find /etc /run /var/lib -printf '%p %T@\\n' | sort"
        (directory / "life").write_text(
            f"set -e\n{fill('')}touch /run/raft-kv.keys /run/raft-kv.install /etc/systemd/system/a.service.d/raft-sync.conf\n"
            f"ln -s /dev/null /etc/systemd/system/raft-sync@.service\n{state} >{directory}/before\nexport DPKG_ROOT={root}\n"
            f"install -D /dev/null {root}/usr/share/raft-kv/raft.conf\n"
            + steps(("preinst", "install"), ("postinst", "configure"), ("preinst", "upgrade 1.1.0"), ("prerm", "upgrade 1.1.0"))
            + f"rm {root}/usr/share/raft-kv/raft.conf {root}/etc/raft/raft.conf\n[ -z \"$(find {root} -type f)\" ]\n{fill(root)}"
            + steps(("prerm", "remove"), ("postrm", "remove"), ("postrm", "purge"))
            + f"{state} | diff {directory}/before -\n", encoding="utf-8")
        status, calls, _, said = scripts.run(directory / "life")
        assert status == 0, said
        # deb-systemd-helper reads DPKG_ROOT itself.
        assert [call for call in calls if not call.startswith("deb-systemd-helper") and f"--root={root}" not in call] == []
        assert [path for path in root.rglob("*") if not path.is_dir()] == []


def test_debian_removal_of_the_agent_obeys_the_policy(env):
    """The signal that withdraws the services also ends the agent, so policy-rc.d can forbid it."""
    needs("unshare", "/usr/sbin/policy-rc.d")
    with scratch(env) as directory:
        scripts, prerm = Scripts(directory), packed_scripts(directory, "raft-kv-agent")["prerm"]
        for scripts.policy, signals in ((104, True), (101, False)):
            assert any("USR1" in call for call in scripts.run(prerm, "remove")[1]) == signals


def test_debian_removal_that_stops_the_cluster(env):
    """On the host that makes the majority, a terminal is asked first; without one, the removal warns and goes on."""
    needs("unshare")
    with scratch(env) as directory:
        scripts = Scripts(directory)
        prerm = packed_scripts(directory)["prerm"]
        scripts.answers["systemctl"] = '[ "$3" = raft@1.service ]'
        for down, typed, warns, removes in ((9, b"n\n", False, True), (3, None, True, True), (3, b"\n", True, False), (3, b"y\n", True, True)):
            scripts.answers["raftctl"] = f'[ "$1" = health ] || printf "%s voter\\n" 1 2 3; [ "$3" != {down} ]'
            keyboard, terminal = os.openpty()
            os.write(keyboard, typed or b"")
            status, calls, _, said = scripts.run(prerm, "remove", stdin=terminal if typed else subprocess.DEVNULL)
            os.close(keyboard)
            os.close(terminal)
            assert ("only 1 of 3 voters" in said, status == 0, bool(stops_or_restarts(calls))) == (warns, removes, removes), f"{calls} {said}"


def test_debian_downgrade(env):
    """A version that cannot read the data does not replace this one, unless the cluster still runs at its feature level."""
    needs("dpkg", "unshare")
    with scratch(env) as directory:
        scripts = Scripts(directory)
        prerm = packed_scripts(directory)["prerm"]
        own = makefile_version()
        assert scripts.run(prerm, "upgrade", own)[:2] == (0, [])
        for old, level, _ in (row for row in RELEASES[-3:] if row.level < level_of(own)):

            def refuses(answer, old=old):
                scripts.answers["raftctl"] = answer
                status, calls, left, said = scripts.run(prerm, "upgrade", old)
                assert left == DATA and stops_or_restarts(calls) == []
                assert (status == 1) == (f"version {old} cannot read" in said), said
                return status == 1

            above = f"""echo '{{"feature_level":{level + 1},"members":[{{"feature_level":{level + 1}}}]}}'"""
            none = """echo '{"feature_level":null,"members":[{"feature_level":null}]}'; exit 3"""
            assert refuses(above)
            assert not refuses("exit 3") and not refuses(none), "the level is unknown"
            assert not refuses(f"""echo '{{"feature_level":{level},"members":[{{"feature_level":{level}}}]}}'""")
            assert not refuses("""echo '{"feature_level":1,"members":[{"feature_level":1}]}'""")
            # A running member may keep its data elsewhere. A client host has none.
            scripts.answers["raftctl"] = above
            for prepare, is_active, status in (("rm -r /var/lib/raft/*", 0, 1), ("rm -r /var/lib/raft/*", 3, 0), ("mv /var/lib/raft /var/lib/disk; ln -s disk /var/lib/raft", 3, 1)):
                scripts.answers["systemctl"] = f"exit {is_active}"
                (directory / "host").write_text(f"{prepare}; sh {prerm} upgrade {old}", encoding="utf-8")
                assert scripts.run(directory / "host")[0] == status, prepare
        # A setting that the older version rejects stops the downgrade, also where no member has data.
        scripts.answers["raftd"] = f'exec {os.path.abspath(env.bin)}/raftd "$@"'
        for status_answer in (f"""echo '{{"feature_level":{PREVIOUS.level}}}'""", "rm -rf /var/lib/raft/*; exit 3"):
            for pin, named in ((PREVIOUS.level, []), (PREVIOUS.level + 1, ["2"])):
                scripts.answers["raftctl"] = f"echo '[raft]\nfeature_level_max = {pin}' >/etc/raft/raft.conf\n{status_answer}"
                status, _, _, said = scripts.run(prerm, "upgrade", PREVIOUS.version)
                assert (status, re.findall(r"raft.conf:(\d+):", said)) == (len(named), named), said
        assert scripts.run(prerm, "failed-upgrade", own, PREVIOUS.version)[0] == 1, "the older version must not insist"
        assert scripts.run(prerm, "failed-upgrade", PREVIOUS.version, own)[0] == 0


def test_debian_downgrade_at_the_same_feature_level(env):
    """Once the table has a later release without new formats, its package allows the return to this version, and still guards the settings."""
    needs("dpkg", "unshare")
    with scratch(env) as directory:
        scripts, own = Scripts(directory), makefile_version()
        prerm = packed_scripts(directory)["prerm"]
        text, n_tables = re.subn(r"(?m)^(releases='.*)'$", rf"\1 {LATER_VERSION}:{level_of(own)}'", prerm.read_text(encoding="utf-8"))
        assert n_tables == 1
        prerm.write_text(text, encoding="utf-8")
        scripts.answers["raftd"] = f'exec {os.path.abspath(env.bin)}/raftd "$@"'
        scripts.answers["raftctl"] = f"""echo '{{"feature_level":{level_of(own)}}}'"""
        for row in RELEASES:
            status, _, left, said = scripts.run(prerm, "upgrade", row.version)
            assert left == DATA and (status == 0) == (row.level == level_of(own)), f"{row}: {said}"
        with_setting = directory / "with-setting"
        with_setting.write_text(f"echo '[raft]\nfeature_level_max = 200' >/etc/raft/raft.conf\nsh {prerm} upgrade {own}\n", encoding="utf-8")
        status, _, _, said = scripts.run(with_setting)
        assert status == 1 and "raft.conf:2:" in said, said


# A copy of this host's file system, in memory, where packages are installed: no service manager runs in it.
COPY = """
set -e
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay none -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount -t tmpfs none "$1/root/run"
for place in dev proc; do mount --rbind "/$place" "$1/root/$place"; done
mkdir "$1/root/packages"
cp "$2"/*.deb "$3"/library "$3"/bank "$1/root/packages"
rm -rf "$1/root/etc/raft" "$1/root/var/lib/raft" "$1/root/var/lib/man-db/auto-update"
chroot "$1/root" sh -euc "$4"
"""

LIFE = """
cd /packages
export DEBIAN_FRONTEND=noninteractive
installed() { dpkg-query -W -f '${Version} ${Status}' raft-kv; }
expect() { [ "$2" = "$3" ] || { echo "$1: $2, not $3"; exit 1; }; }

dpkg -i raft-kv_$V.deb
expect 'after the installation' "$(installed)" "$V install ok installed"
[ ! -e /var/lib/raft ] || { echo 'a data directory was made'; exit 1; }
expect 'the private keys' "$(stat -c '%U %a' /etc/raft/private/member-5.key)" 'root 600'
id raft
getent group raft-client
raftd --check-config --config /etc/raft/raft.conf --id 5

mkdir -p /var/lib/raft/1
echo data >/var/lib/raft/1/log
echo '# mine' >>/etc/raft/raft.conf
dpkg -i raft-kv_9.0.0.deb
expect 'after the upgrade' "$(installed)" '9.0.0 install ok installed'
expect 'the configuration' "$(tail -n 1 /etc/raft/raft.conf)" '# mine'
dpkg -i raft-kv_$V.deb
expect 'after the rollback at the same feature level' "$(installed)" "$V install ok installed"
dpkg -i raft-kv_9.0.0.deb

mkdir /tmp/cluster
cat >/tmp/cluster/raftctl <<'END'
#!/bin/sh
echo '{"feature_level":11}'
END
chmod +x /tmp/cluster/raftctl
! PATH=/tmp/cluster:$PATH dpkg -i raft-kv_0.1.0.deb || { echo 'it was replaced by a version that cannot read its data'; exit 1; }
expect 'after the downgrade' "$(installed)" '9.0.0 install ok installed'
dpkg -i raft-kv_0.1.0.deb
expect 'after the downgrade at an unknown level' "$(installed)" '0.1.0 install ok installed'

dpkg -r raft-kv
[ ! -e /usr/sbin/raftd ] || { echo 'the program is still there'; exit 1; }
expect 'data after the removal' "$(cat /var/lib/raft/1/log)" data
expect 'the configuration' "$(tail -n 1 /etc/raft/raft.conf)" '# mine'
dpkg -i raft-kv_$V.deb
dpkg -P raft-kv
for path in /var/lib/raft /etc/raft /usr/sbin/raftd /usr/bin/raftctl; do
	[ ! -e "$path" ] || { echo "$path is still there"; exit 1; }
done
id raft >/dev/null

dpkg -i libreplicator0_*.deb libreplicator-dev_*.deb
sh ./library
ip link set lo up
/usr/bin/python3 ./bank
"""


def repack(package, version, directory):
    """The same package under another version."""
    tree = directory / f"tree-{version}"
    run("dpkg-deb", "--raw-extract", package, tree)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*$", f"Version: {version}", control.read_text(encoding="utf-8")), encoding="utf-8")
    run("dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, directory / f"raft-kv_{version}.deb")


@pytest.mark.expensive
def test_debian_packages_live(env):
    """dpkg installs, upgrades, rolls back, refuses a downgrade to a lower level, removes and purges; the library's own test passes as installed."""
    folder = prepared("debs")
    if os.geteuid() != 0 or not shutil.which("systemd-sysusers"):
        raise Skip("packages are installed as root, on a host with systemd")
    with scratch(env) as directory:
        debs = directory / "debs"
        debs.mkdir()
        version = makefile_version()
        package = next(folder.glob(f"raft-kv_{version}_*.deb"))
        shutil.copy(package, debs / f"raft-kv_{version}.deb")
        for name in ("libreplicator0", "libreplicator-dev"):
            shutil.copy(next(folder.glob(f"{name}_{version}_*.deb")), debs)
        for other in ("9.0.0", "0.1.0"):
            repack(package, other, debs)
        (directory / "copy").mkdir()
        mountable = 'mount -t tmpfs none "$1" && cd "$1" && mkdir u w m && mount -t overlay none -o lowerdir=/,upperdir=u,workdir=w m'
        private = ["unshare", "-m", "-n", "--propagation", "private", "sh", "-c"]  # the upgrade asks for members
        if subprocess.run([*private, mountable, "sh", directory / "copy"], capture_output=True, check=False).returncode != 0:
            raise Skip("this kernel lets nobody mount an overlay here")
        life = f"V={version}\n{LIFE}"
        arguments = [directory / "copy", debs, ROOT / "packaging/debian/tests", life]
        # The script does all the work of this test, so only the test's own timeout limits it.
        result = subprocess.run([*private, COPY, "sh", *arguments], capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{result.stdout}\n{result.stderr}"


def rpm_files(package):
    lines = []
    for line in run("rpm", "-qp", "--queryformat", "[%{FILEMODES:perms} %{FILENAMES} %{FILEUSERNAME}\n]", package).stdout.splitlines():
        mode, path, owner = line.split()
        assert owner == "root", line
        path = re.sub(r"(/man[0-9]/.*)[.]gz$", r"\1", path)  # compressed or not, as the distribution likes
        lines.append(f"{mode} {path.removeprefix('/')}")
    return lines


def rpm_script(package, name, path):
    """One scriptlet as a file."""
    path.write_text(run("rpm", "-qp", "--queryformat", f"%{{{name}}}", package).stdout, encoding="utf-8")
    return path


def run_postun(scripts, postun, unit="raft-bridge-ports.service", mark=""):
    """Returns the calls at the end of an upgrade, after which this unit file is installed."""
    units = "/usr/lib/systemd/system"
    (scripts.directory / "upgrade").write_text(f"mount -t tmpfs units {units}; touch {units}/{unit}; sh {postun} 1", encoding="utf-8")
    status, calls, left, said = scripts.run(scripts.directory / "upgrade", mark=mark)
    assert status == 0 and set(left) - {mark} == set(DATA), f"{status} {calls} {left} {said}"
    return calls


def check_restart_by_an_add_on(scripts, postun):
    """The package restarts the host only if it is upgraded without raft-kv."""
    scripts.answers["raftctl"] = f"echo raftctl {makefile_version()}"
    assert run_postun(scripts, postun) == ["raftctl --version", "systemctl daemon-reload", RESTART]
    assert run_postun(scripts, postun, mark=UPGRADING) == []
    # In a rollback, rpm removes this package before the newer raft-kv, whose units therefore still exist.
    scripts.answers["raftctl"] = f"echo raftctl {PREVIOUS.version}"
    assert run_postun(scripts, postun) == ["raftctl --version"]


def check_rpm_scripts(directory, package):
    scripts = Scripts(directory)
    name = {tag: rpm_script(package, tag, directory / tag) for tag in ("PREIN", "POSTIN", "PREUN", "POSTUN", "POSTTRANS")}
    status, calls, left, said = scripts.run(name["POSTIN"], "1")
    assert status == 0 and left == DATA and stops_or_restarts(calls) == [], f"{calls} {left} {said}"
    preset = "systemctl preset --preset-mode=enable-only raft.target raft-bridge.socket raft-bridge.service raft-backup.timer"
    assert calls == ["systemctl daemon-reload", preset, "systemctl start raft-sync-start.service"], "only a member is enabled"
    (directory / "first").write_text(f"rm -r /etc/systemd/system/raft.target.wants; sh {name['POSTIN']} 1", encoding="utf-8")
    assert scripts.run(directory / "first")[:2] == (0, ["systemctl daemon-reload", preset])
    keys = "/run/raft-kv.keys"
    assert keys in scripts.run(name["PREIN"], "1")[2] and keys not in scripts.run(name["PREIN"], "2")[2]
    status, calls, left, said = scripts.run(name["POSTIN"], "1", mark=keys)
    assert status == 0 and left == DATA and "raftctl init --force --keys" in calls, f"{calls} {left} {said}"
    saved = "cd /etc/raft; touch raft.conf raft.conf.rpmsave; mount --bind raft.conf raft.conf"  # A mount point cannot be replaced.
    (directory / "saved").write_text(f"{saved}; sh {name['POSTIN']} 1", encoding="utf-8")
    status, calls, left, said = scripts.run(directory / "saved", mark=keys)
    assert status != 0 and calls == [] and "raft.conf again" not in said, f"no member may start with the package's raft.conf: {calls} {said}"
    _, calls, left, _ = scripts.run(name["POSTIN"], "2")
    assert calls == ["systemctl daemon-reload"] and UPGRADING in left and scripts.run(name["POSTTRANS"], mark=UPGRADING)[2] == DATA
    assert scripts.run(name["PREUN"], "1")[:3] == (0, [], DATA)
    assert run_postun(scripts, name["POSTUN"]) == [RESTART]
    stop, others, restart = run_postun(scripts, name["POSTUN"], unit="of-1.1.service")
    assert (stop, restart) == ("systemctl stop raft-bridge-ports.service", RESTART) and "raft-http.service" in others and "raft-agent.service" in others
    scripts.answers["raftctl"] = "exit 4"
    status, calls, left, said = scripts.run(name["POSTUN"], "1")
    assert status == 0 and "the rolling restart did not finish" in said, said
    status, calls, left, said = scripts.run(name["PREUN"], "0")
    assert status == 0 and left == DATA and calls == stops_or_restarts(calls) and "raft@*.service" in calls[0], f"{calls} {left} {said}"
    assert scripts.run(name["POSTUN"], "0")[:3] == (0, ["systemctl daemon-reload"], DATA)


def check_taken_port_after_a_removal(scripts, post, socket):
    """A socket that the removal has left enabled is disabled if it cannot start."""
    wants = "/etc/systemd/system/sockets.target.wants"
    (scripts.directory / "again").write_text(f"mkdir {wants}; ln -s nowhere {wants}/{socket}; sh {post} 1", encoding="utf-8")
    scripts.answers["systemctl"] = '[ "$1" != start ]'
    status, calls, _, said = scripts.run(scripts.directory / "again")
    assert status == 0 and calls[-1].startswith(f"systemctl disable {socket}") and "is disabled" in said, f"{calls} {said}"


def check_rpm_scripts_of_the_gateway(directory, package):
    scripts = Scripts(directory)
    post, preun, postun = (rpm_script(package, tag, directory / tag) for tag in ("POSTIN", "PREUN", "POSTUN"))
    with_token = sorted([*DATA, "/etc/raft/private", "/etc/raft/private/http.token"])
    assert scripts.run(post, "1")[:3] == (0, ["systemctl --no-reload preset raft-http.socket"], with_token)
    (directory / "image").write_text(f"rm -r /run/systemd/system; sh {post} 1", encoding="utf-8")
    assert scripts.run(directory / "image")[2] == DATA, "an image that is built without booting it gets no token"
    listen = "import os, socket, sys; port = socket.create_server(('', 8500)); sys.exit(os.system(sys.argv[1]) != 0)"
    wants = "/etc/systemd/system/multi-user.target.wants"
    for beside in (f'python3 -c "{listen}" "sh {post} 1"', f"mkdir {wants}; ln -s nowhere {wants}/consul.service; sh {post} 1"):
        (directory / "beside").write_text(beside, encoding="utf-8")
        status, calls, left, said = scripts.run(directory / "beside")
        assert (status, calls) == (0, []) and "/etc/raft/private/http.token" in left and "raft-http.socket is disabled" in said, said
    assert scripts.run(preun, "1")[:2] == (0, [])
    check_restart_by_an_add_on(scripts, postun)
    assert scripts.run(preun, "0")[:2] == (0, ["systemctl stop raft-http.socket raft-http.service raft-http@*.socket raft-http@*.service"])
    check_taken_port_after_a_removal(scripts, post, "raft-http.socket")


def check_rpm_scripts_of_the_agent(directory, package):
    directory.mkdir()
    scripts = Scripts(directory)
    post, preun, postun = (rpm_script(package, tag, directory / tag) for tag in ("POSTIN", "PREUN", "POSTUN"))
    add_user = "systemd-sysusers raft-kv-agent.conf"
    assert scripts.run(post, "1")[:2] == (0, [add_user, "systemctl --no-reload preset raft-agent.socket raft-agent.service"])
    listen = f"import os, socket; port = socket.socket(type=socket.SOCK_DGRAM); port.bind(('', 8600)); os.system('sh {post} 1')"
    (directory / "beside").write_text(f'python3 -c "{listen}"', encoding="utf-8")
    _, calls, _, said = scripts.run(directory / "beside")
    assert calls == [add_user] and "the agent is disabled" in said, said
    assert scripts.run(preun, "1")[:2] == (0, [])
    check_restart_by_an_add_on(scripts, postun)
    assert scripts.run(preun, "0")[:2] == (0, ["raftctl service resolver --off", "systemctl kill --signal=USR1 raft-agent.service",
                                               "systemctl stop raft-agent.socket raft-agent.service", "systemctl reset-failed raft-agent.service"])
    link = "/etc/systemd/system/systemd-resolved.service.wants/raft-agent-resolver.service"
    connect = f"mkdir /etc/dnsmasq.d $(dirname {link}); touch /etc/dnsmasq.d/raft-agent.conf; ln -s nowhere {link}"
    (directory / "connected").write_text(f'{connect}; sh {postun} "$1"', encoding="utf-8")
    assert {link, "/etc/dnsmasq.d/raft-agent.conf"} < set(scripts.run(directory / "connected", "1")[2])
    assert scripts.run(directory / "connected", "0")[2] == sorted([*DATA, "/etc/dnsmasq.d"])
    scripts.answers["raftctl"] = "exit 4"
    status, _, left, said = scripts.run(post, "1", mark="/var/lib/raft-agent.reconnect")
    assert (status, left) == (0, DATA) and 'Run "raftctl service resolver"' in said, said
    check_taken_port_after_a_removal(scripts, post, "raft-agent.socket")


@pytest.mark.expensive
@pytest.mark.parametrize("build", ["rpms", "optimised-rpms"])
def test_rpm_packages(env, build):
    """The rpms hold what is listed, install into a scratch root, depend on what they need, and rpmlint finds no error."""
    needs("rpm", "rpmlint")
    folder = prepared(build) / "my packages"
    with scratch(env) as directory:
        version = makefile_version()
        names = ("raft-kv", "raft-kv-http", "raft-kv-agent", "libreplicator0", "libreplicator-devel")
        packages = {name: next(folder.glob(f"{name}-{version}-1*.x86_64.rpm")) for name in names}
        for name, package in packages.items():
            expect_contents(name, "rpm", rpm_files(package), VERSION=version)
        configuration = run("rpm", "-qp", "--configfiles", packages["raft-kv"]).stdout
        assert configuration == "/etc/raft/raft.conf\n", configuration
        needed = run("rpm", "-qp", "--requires", packages["raft-kv"]).stdout
        for word in ("libevent_core", "libzmq.so", "libsystemd.so", "libiniparser.so", "libxxhash.so", "libevent >= 2.1.12"):
            assert word in needed, f"no {word} in {needed}"
        lint = subprocess.run(
            ["rpmlint", "-c", ROOT / "packaging/rpm/rpmlint.toml", *folder.glob("*.rpm"), ROOT / "packaging/rpm/raft-kv.spec"],
            capture_output=True,
            text=True,
            timeout=BUILD_TIMEOUT_S,
            check=False,
        )
        assert lint.returncode == 0 and " 0 errors, 0 warnings" in lint.stdout, lint.stdout

        root = directory / "root"
        command = ["rpm", "--root", root, "--dbpath", "/var/lib/rpm", "--install", "--nodeps", "--noscripts"]
        run(*command, *packages.values())
        assert run(root / "usr/bin/raftctl", "--version").stdout == f"raftctl {version}\n"
        run(root / "usr/sbin/raftd", "--check-config", "--config", root / "etc/raft/raft.conf")
        check_rpm_scripts(directory, packages["raft-kv"])
        (directory / "http").mkdir()
        check_rpm_scripts_of_the_gateway(directory / "http", packages["raft-kv-http"])
        check_rpm_scripts_of_the_agent(directory / "agent", packages["raft-kv-agent"])
