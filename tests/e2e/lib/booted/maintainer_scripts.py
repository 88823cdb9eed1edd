"""Runs the packages' maintainer scripts without installing anything."""

import os
import pathlib
import subprocess

from booted.package_builds import run
from cluster import Skip
from deadline import DEADLINE_S
from prerequisites import prepared

# Stand-ins for these programs record their calls.
FAKES = ("systemctl", "deb-systemd-helper", "deb-systemd-invoke", "systemd-sysusers", "raftctl", "systemd-tmpfiles", "journalctl", "dpkg-trigger")
PRELUDE = """
set -e
[ ! -e /usr/sbin/policy-rc.d ] || mount --bind "$FAKES/policy" /usr/sbin/policy-rc.d
for place in /run /etc /var/lib; do mount -t tmpfs none "$place"; done
mkdir -p /run/systemd/system /var/lib/raft/1 /var/lib/raft/2 /etc/raft /etc/systemd/system/raft.target.wants
echo data >/var/lib/raft/1/log
ln -s nowhere /etc/systemd/system/raft.target.wants/raft@1.service
[ -z "$MARK" ] || : >"$MARK"
[ -z "$HAS_CONFIG" ] || : >/etc/raft/raft.conf
status=0
sh "$SCRIPT" "$@" || status=$?
find /var/lib /run /etc -mindepth 1 ! -path '/run/systemd*' ! -path /run/mount ! -name raft.conf | sort >"$CALLS.left" || true
exit "$status"
"""


class Scripts:
    """Maintainer scripts, run one at a time as root in a mount namespace with stand-ins for all that acts on the host."""

    def __init__(self, directory):
        if os.geteuid() != 0 or subprocess.run(["unshare", "-m", "true"], check=False).returncode != 0:
            raise Skip("scripts are run as root, in a mount namespace")
        self.directory = directory
        self.calls = directory / "calls"
        (directory / "fakes").mkdir()
        self.policy = 104  # of a host that has a policy-rc.d: do it
        self.answers = {name: "exit 0" for name in FAKES}
        self.has_config = False

    def run(self, script, *arguments, mark="", stdin=subprocess.DEVNULL):
        """(exit status, calls, files that are left, what was said)"""
        for name, answer in self.answers.items():
            fake = self.directory / "fakes" / name
            fake.write_text(f'#!/bin/sh\necho "{name} $*" >>{self.calls}\n{answer}\n', encoding="ascii")
            fake.chmod(0o755)
        self.calls.write_text("", encoding="ascii")
        environ = {"PATH": f"{self.directory}/fakes:/usr/sbin:/usr/bin:/sbin:/bin", "SCRIPT": str(script), "MARK": mark}
        environ["HAS_CONFIG"] = "yes" if self.has_config else ""
        policy = self.directory / "fakes" / "policy"
        policy.write_text(f"#!/bin/sh\nexit {self.policy}\n", encoding="ascii")
        policy.chmod(0o755)
        environ |= {"FAKES": str(policy.parent), "CALLS": str(self.calls), "DPKG_MAINTSCRIPT_PACKAGE": "raft-kv", "DPKG_MAINTSCRIPT_NAME": "x"}
        command = ["unshare", "-m", "-n", "--propagation", "private", "sh", "-c", PRELUDE, "sh", *arguments]
        result = subprocess.run(command, env=environ, stdin=stdin, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        calls = self.calls.read_text(encoding="ascii").splitlines()
        left = pathlib.Path(f"{self.calls}.left").read_text(encoding="ascii").split()
        return result.returncode, calls, left, result.stdout + result.stderr


def packed_scripts(directory, package="raft-kv"):
    """Returns the maintainer scripts of a package, of which the build writes a part."""
    run("dpkg-deb", "--control", next(prepared("debs").glob(f"{package}_*.deb")), directory / package)
    return {name: directory / package / name for name in ("preinst", "postinst", "prerm", "postrm") if (directory / package / name).exists()}
