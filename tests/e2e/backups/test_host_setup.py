"""Tests what raft-host-setup writes, keeps and rejects, on hosts without systemd. installed/test_procedures.py runs it on booted hosts."""

import contextlib
import hashlib
import pathlib
import shutil

import pytest
import manual
from cluster import Skip
from injection.volatile_disk import shut_down
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import need_programs

SCRIPT = manual.ROOT / "packaging/raft-host-setup"
UNITS = "/etc/systemd/system"
# No unit runs, and only those with "missing" in their name do not exist.
SYSTEMCTL = """#!/bin/sh
printf '%s\\n' "$*" >>/run/systemctl.log
case $* in
*is-active* | *is-enabled*) exit 1 ;;
show*missing*) echo not-found ;;
*enable*.timer) install -d /etc/systemd/system/timers.target.wants; ln -sf /nowhere "/etc/systemd/system/timers.target.wants/$4" ;;
esac
"""
FILES = {
    "/etc/raft/services/web site.json": '{"service": {"name": "web"}}',
    "/etc/raft/services/billing.allow": "",
    f"{UNITS}/a\\x2db.service.d/raft-sync.conf": "[Service]\nSupplementaryGroups=raft-sync-ab\n",
    f"{UNITS}/raft-sync@a\\x2db.service.d/raft-sync.conf": "[Service]\nExecStart=raftctl sync\n",
    f"{UNITS}/job@.service.d/raft-app.conf": "[Service]\nSupplementaryGroups=raft-app-billing\n",
}
# These are the commands of the manual of release 0.9.
SAVE_FOLDER = """
saved=/run/host1
install -d -m 700 $saved
cp /etc/raft/raft.conf /etc/group $saved
find /etc/raft /etc/systemd/system -path '/etc/raft/services/*' \\
    -o -name raft-sync.conf -o -name raft-app.conf -o -name 'raft-http@*.socket' |
    tar -cvPf $saved/setup.tar -T -
"""


def write(host, files):
    for name, text in files.items():
        host.path(name).parent.mkdir(parents=True, exist_ok=True)
        host.path(name).write_text(text, encoding="ascii")


def succeed(host, script):
    result = host.run("sh", "-ec", script)
    assert result.returncode == 0, result
    return result.stdout


def etc(host):
    return {path: path.read_bytes() for path in host.path("/etc").rglob("*") if path.is_file()}


def host_setup(host, status, *words):
    result = host.run(SCRIPT, *words)
    assert result.returncode == status, result
    return result.stdout + result.stderr


def rejects(host, message, *words):
    before = etc(host)
    assert message in host_setup(host, 2, *words) and etc(host) == before


def carry_over(lost, new):
    host_setup(lost, 0, "save", "/run/setup")
    shutil.copy(lost.path("/run/setup"), new.path("/run"))


@pytest.fixture(name="pair")
def lost_and_new_host(env):
    need_programs("groupadd", "gpasswd", "useradd", "hostname", "tar")
    with FreshHosts(env) as hosts:
        (hosts.dir / "bin/systemctl").write_text(SYSTEMCTL, encoding="ascii")
        for k in (1, 2):
            write(hosts[k], {"/etc/machine-id": f"{k:032}\n"})
            succeed(hosts[k], "useradd --system --no-log-init carol")
        write(hosts[1], FILES)
        succeed(hosts[1], "chmod 640 /etc/raft/services/billing.allow; groupadd raft-app-billing; gpasswd --add carol raft-app-billing")
        yield hosts[1], hosts[2]


def expect_files_and_groups(host, names):
    assert {name: host.path(name).read_text(encoding="ascii") for name in names} == {name: FILES[name] for name in names}
    assert host.path("/etc/raft/services/billing.allow").stat().st_mode & 0o777 == 0o640
    assert "raft-app-billing" in succeed(host, "id carol")


def test_a_setup_is_repeated_without_secrets(pair):
    """The new host gets the files, groups and timers, and no credential. A second run changes nothing, and an edited file is kept."""
    lost, new = pair
    private = ["/etc/raft/tokens/billing.token", "/etc/raft/tokens/billing.generation", f"{UNITS}/raft@1.service.d/override.conf",
               f"{UNITS}/raft-http.service.d/override.conf", f"{UNITS}/nginx.service.d/override.conf"]
    write(lost, dict.fromkeys(private, "x") | {private[3]: "[Service]\nSetCredential=token:secret\n"})
    succeed(lost, f"mkdir {UNITS}/timers.target.wants; ln -s x {UNITS}/timers.target.wants/raft-sync-metrics.timer")
    credentials = new.files()
    carry_over(lost, new)
    assert lost.path("/run/setup").stat().st_mode & 0o777 == 0o600
    lines = lost.path("/run/setup").read_text(encoding="ascii").splitlines()
    assert {line.split(" ", 5)[5] for line in lines if line.startswith("file ")} == set(FILES)

    said = host_setup(new, 0, "apply", "/run/setup")
    expect_files_and_groups(new, FILES)
    assert credentials.items() <= new.files().items()
    assert f"also had {private[2]}" in said and f"also had {private[3]}" in said and "raft.conf" not in said, said
    assert "enable --now raft-sync-metrics.timer" in new.log("systemctl") and "start --no-block raft-sync@a\\x2db.service" in new.log("systemctl")
    before = etc(new)
    assert "wrote" not in host_setup(new, 0, "apply", "/run/setup") and etc(new) == before

    write(new, {"/etc/raft/services/billing.allow": "mine\n"})
    before = etc(new)
    assert "billing.allow differs from the saved file" in host_setup(new, 1, "apply", "/run/setup") and etc(new) == before


def test_apply_lists_what_it_cannot_do(pair):
    """It names missing users and units, settings and the old address. A run that has written that address starts nothing."""
    lost, new = pair
    database = "/etc/raft/services/db.json"
    write(lost, {database: '{"address": "10.0.0.1"}', "/etc/raft/services/other.json": '{"address": "10.0.0.11"}',
                 f"{UNITS}/missing.service.d/raft-app.conf": ""})
    succeed(lost, r"useradd --system --no-log-init --groups raft-app-billing dave; sed -i '/^\[raft\]/a store_max=1GiB' /etc/raft/raft.conf")
    carry_over(lost, new)
    said = host_setup(new, 1, "apply", "/run/setup")
    assert all(text in said for text in ("Create the user dave", f"address 10.0.0.1 in {database}", "section [raft] of", ": store_max = 1GiB")), said
    assert said.count("Replace") == 1 and new.log("systemctl") == "", said

    write(new, {database: '{"address": "10.0.0.2"}'})
    succeed(new, "useradd --system --no-log-init dave")
    said = host_setup(new, 1, "apply", "/run/setup")
    assert "added dave to raft-app-billing" in said and "Install the unit missing.service" in said and database not in said, said


@pytest.mark.parametrize("line", ["redis_listen = tcp://127.0.0.1:6380", "Redis_Listen=open-to-network tcp://0.0.0.0:6380"])
def test_the_redis_port_is_never_advised_without_its_password(pair, line):
    """The saved setup has no password, so the task for the port asks for a new one before the setting."""
    lost, new = pair
    succeed(lost, rf"sed -i '/^\[bridge\]/a {line}' /etc/raft/raft.conf")
    carry_over(lost, new)
    (task,) = [task for task in host_setup(new, 0, "apply", "/run/setup").splitlines() if ":6380" in task]
    assert task.index("password") < task.index('"Connect over TCP"') < task.index("Add this"), task


@pytest.mark.parametrize("line, is_advised", [("Local_Sockets=off", False), ("feature_level_max = 9", False), ("feature_level_max = 10", True)])
def test_an_obsolete_setting_is_not_advised(pair, line, is_advised):
    """The setup of an earlier release can have a setting with which no program would start."""
    lost, new = pair
    succeed(lost, f"printf '[raft]\\n{line}\\n' >>/etc/raft/raft.conf")
    carry_over(lost, new)
    assert ("Add this" in host_setup(new, 0, "apply", "/run/setup")) == is_advised


def test_wrong_files_are_rejected(pair):
    """apply changes nothing for a foreign or truncated file, or one with other paths or groups. save replaces only this host's own file."""
    lost, new = pair
    carry_over(lost, new)
    saved = new.path("/run/setup").read_text(encoding="ascii")
    rejects(new, "setup of another host", "save", "/run/setup")
    rejects(new, "is not a saved setup", "save", "/etc/raft/raft.conf")
    rejects(new, "is not a setup", "apply", "/etc/raft/raft.conf")
    rejects(new, "there is no file", "apply", "/run/none")
    rejects(new, "Usage", "apply")
    host_setup(lost, 0, "save", "/run/setup")
    body = saved[:saved.rindex("end ")]
    for text in (body, saved[:len(saved) // 2], saved[:-5], saved.replace("carol", "dave")):
        write(new, {"/run/setup": text})
        rejects(new, "is truncated or was changed", "apply", "/run/setup")
    paths = ["/etc/raft/private/new.key", "/etc/raft/services/../new", f"{UNITS}/raft-a.d/../b.d/c.conf", f"{UNITS}/other.service.d/a.conf"]
    for record in [*(f"file 644 root root = {path}" for path in paths), "file 4755 root root = /etc/raft/services/a", "group other carol",
                   "enabled other.service", "unknown"]:
        text = f"{body}{record}\n"
        write(new, {"/run/setup": f"{text}end {hashlib.sha256(text.encode()).hexdigest()}\n"})
        rejects(new, "does not belong to a setup", "apply", "/run/setup")


def test_a_folder_of_the_earlier_manual(pair):
    """apply takes the files, groups and gateways from the folder, and nothing else. It rejects an archive that ends between two files."""
    lost, new = pair
    write(lost, {"/etc/other": ""})
    succeed(lost, f"""rm -r {UNITS}/*x2d*  # tar would unescape these names.
                      mkdir {UNITS}/sockets.target.wants; ln -s x {UNITS}/sockets.target.wants/raft-http@missing.socket
                      {SAVE_FOLDER}tar -rPf $saved/setup.tar /etc/other""")
    shutil.copytree(lost.path("/run/host1"), new.path("/run/host1"))
    said = host_setup(new, 1, "apply", "/run/host1")
    expect_files_and_groups(new, [name for name in FILES if "\\" not in name])
    assert "Install the package that has raft-http@missing.socket" in said, said
    assert "also had /etc/other" in said and not new.path("/etc/other").exists()
    succeed(new, "tar -cPf /run/host1/setup.tar /etc/raft/services/billing.allow; truncate -s 512 /run/host1/setup.tar")
    rejects(new, "is truncated", "apply", "/run/host1")
    rejects(new, "is not a saved setup", "apply", "/run")


def test_what_only_the_lost_host_had(pair):
    """A file stays private without its private folder, and the backups do not begin on the wrong disk."""
    lost, new = pair
    secret = f"{UNITS}/raft-agent.service.d/secret.conf"
    write(lost, {secret: "[Service]\nEnvironment=PASSWORD=secret\n"})
    succeed(lost, f"chmod 644 {secret}; chmod 700 {UNITS}/raft-agent.service.d; mkdir {UNITS}/timers.target.wants /var/lib/raft-backup\n"
                  f"ln -s /nowhere {UNITS}/timers.target.wants/raft-backup.timer; mount -n --bind /var/lib/raft-backup /var/lib/raft-backup")
    carry_over(lost, new)
    assert "Mount the place for the backups" in host_setup(new, 1, "apply", "/run/setup")
    assert new.path(secret).stat().st_mode & 0o777 == 0o600
    assert "enable --now raft-backup.timer" not in new.log("systemctl")
    succeed(new, "mkdir /var/lib/raft-backup; mount -n --bind /var/lib/raft-backup /var/lib/raft-backup")
    assert "enabled raft-backup.timer" in host_setup(new, 0, "apply", "/run/setup")


@pytest.mark.parametrize("fault", ["cat /dev/zero >/run/disk/other || true", "rm /etc/raft/raft.conf; mkdir /etc/raft/raft.conf",
                                   "ln -s /bin/false /run/bin/sha256sum"], ids=["full_disk", "unreadable_settings", "no_checksum"])
def test_a_failed_save_keeps_the_earlier_file(pair, fault):
    """save fails if it cannot write the whole setup. The earlier file is unchanged, and no temporary file stays."""
    host, _ = pair
    succeed(host, "mkdir /run/disk /run/bin; mount -n -t tmpfs -o size=1m disk /run/disk")
    host_setup(host, 0, "save", "/run/disk/setup")
    earlier = succeed(host, "cat /run/disk/setup")
    succeed(host, fault)
    result = host.run("sh", "-c", 'PATH=/run/bin:$PATH exec "$0" save /run/disk/setup', SCRIPT)
    assert result.returncode == 1 and "Copy that file" not in result.stdout, result
    assert succeed(host, "cat /run/disk/setup*") == earlier


@pytest.mark.parametrize("question", ["*LoadState*job@*", "*[aA]ctive*raft-agent.service", "*[aA]ctive*raft-http.service", "*Timestamp*"],
                         ids=["installed", "agent_runs", "unit_runs", "start_time"])
def test_apply_fails_if_systemd_does_not_reply(pair, question):
    """An unanswered question does not mean that a unit exists, or that it needs no reload or restart. A repeated run does the work."""
    lost, new = pair
    write(lost, {f"{UNITS}/raft-http.service.d/port.conf": ""})
    carry_over(lost, new)
    (new.root.parent / "bin/systemctl").write_text(f"""#!/bin/sh
        printf '%s\\n' "$*" >>/run/systemctl.log
        case $* in {question}) [ -e /run/replies ] || {{ echo 'Connection timed out' >&2; exit 1; }} ;; esac
        case $* in
        *ActiveState*) echo active ;;
        *Timestamp*) echo 'Wed 2020-01-01 00:00:00.000000 UTC' ;;
        esac
    """, encoding="ascii")
    assert "systemd has not reported" in host_setup(new, 1, "apply", "/run/setup")
    write(new, {"/run/replies": "", "/run/systemctl.log": ""})
    assert "restarted raft-http.service" in host_setup(new, 0, "apply", "/run/setup")
    assert "reload raft-agent.service" in new.log("systemctl")


@contextlib.contextmanager
def power_cut_afterwards(host, folder):
    """Moves the folder to an ext4 of its own, which commits its journal only on demand. At the end it loses what was not synced."""
    need_programs("mkfs.ext4")
    succeed(host, f"mkdir -p {folder} /run/disk; truncate -s 16M /run/image; mkfs.ext4 -q -d {folder} /run/image")
    if host.run("mount", "-n", "-o", "loop,commit=3600", "/run/image", "/run/disk").returncode != 0:
        raise Skip("ext4 cannot be mounted here")
    succeed(host, f"mount -n --move /run/disk {folder}")
    yield
    disk = pathlib.Path(f"/proc/{host.pid}/root{folder}")
    assert disk.stat().st_dev != host.root.stat().st_dev
    shut_down(disk)
    # The kernel detaches a loop device in the background, so the boot uses a copy of the image.
    succeed(host, f"umount -n {folder}; cp /run/image /run/booted; mount -n -o loop /run/booted {folder}")


@pytest.mark.expensive
def test_a_saved_setup_survives_a_power_cut(pair):
    """Once save has succeeded, the new file has taken the place of the earlier one for good."""
    host, _ = pair
    succeed(host, "mkdir /run/saved")
    host_setup(host, 0, "save", "/run/saved/setup")
    write(host, {"/etc/raft/services/later.json": "{}"})
    with power_cut_afterwards(host, "/run/saved"):
        host_setup(host, 0, "save", "/run/saved/setup")
        saved = succeed(host, "cat /run/saved/setup")
    assert "later.json" in saved and succeed(host, "cat /run/saved/setup*") == saved


@pytest.mark.expensive
@pytest.mark.parametrize("folder, check", [("/etc", "grep 'raft-app-billing:.*:carol' /etc/group"),
                                           ("/etc/raft/services", "grep web '/etc/raft/services/web site.json'"),
                                           (UNITS, f"readlink {UNITS}/timers.target.wants/raft-sync-metrics.timer")],
                         ids=["groups", "files", "units"])
def test_an_applied_setup_survives_a_power_cut(pair, folder, check):
    """The groups, files and enabled units last. Only one of them is on the disk that loses power, because any sync commits a whole journal."""
    lost, new = pair
    succeed(lost, f"mkdir {UNITS}/timers.target.wants; ln -s x {UNITS}/timers.target.wants/raft-sync-metrics.timer")
    carry_over(lost, new)
    if folder == "/etc":
        succeed(new, "mkdir -p /etc/systemd /run/other; mv /etc/raft /etc/systemd /run/other; ln -s /run/other/* /etc")
    with power_cut_afterwards(new, folder):
        host_setup(new, 0, "apply", "/run/setup")
    succeed(new, check)
