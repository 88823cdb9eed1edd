# shellcheck shell=sh
# The build inserts this text into the scripts that run before raft-kv, raft-kv-http and raft-kv-agent are unpacked, in the .deb and the
# .rpm. It rejects an upgrade that would stop the service, while the installed release can still remove the cause. Each package needs the
# check, because apt and rpm go on with the other packages after one has failed.
#
# The check asks the installed raftctl, which can be of any release. It never rejects an upgrade for lack of a reply. The text must have no
# percent sign, because rpm expands macros in it.
unset RAFT_CONFIG # raftctl must act on the installed cluster, whatever the caller's shell has set.

# The packages of one run of dpkg or rpm share a verdict, because the cluster may change between their checks. A verdict expires after a
# minute, because the package manager may be a daemon.
verdict=/run/raft-kv.upgrade

with_outage="Or accept an outage: run \"systemctl stop 'raft@*'\" on all hosts, and install 2.0 everywhere. The packages restart nothing without a leader,
so then run \"raftctl restart --rolling --bridge --force; systemctl start raft.target\" on all hosts."

recent_verdict() {
	[ -z "$(find "$verdict" -mmin -1 2>/dev/null)" ] || sed -n "s/^$PPID //p" "$verdict"
}

reject() {
	cat >&2
	echo 'Then repeat the installation. See raft-kv-upgrading(7).' >&2
	echo "$PPID rejected" >"$verdict"
	exit 1
}

ask() {
	timeout --kill-after=2 20 raftctl "$@" </dev/null 2>/dev/null
}

is_running() {
	[ -n "$(timeout 20 systemctl list-units --no-legend --state=active,activating,reloading "$1" 2>/dev/null)" ]
}

# json_number KEY TEXT prints the first value of the key, or nothing if that is no number.
json_number() {
	echo "$2" | grep -o "\"$1\":[0-9]*" | sed -n '1s/.*://p'
}

# Sets `cluster` to the cluster's status. Exit status 1 says that members reply, so an election may soon give them a leader.
find_leader() {
	for attempt in 1 2 3 4; do
		code=0
		cluster=$(ask status --json) || code=$?
		[ -z "$(json_number leader "$cluster")" ] || return 0
		[ "$code" -eq 1 ] && [ "$attempt" -lt 4 ] || return 1
		sleep 1
	done
}

# A leader of 2.0 raises the feature level and converts the side keys itself, and may be waiting for this host's upgrade to do so.
has_old_leader() {
	[ "$has_leader" = yes ] && ! echo "$cluster" | grep -qE '"version":"([2-9]|[1-9][0-9]+)\.[^"]*","role":"leader"'
}

check_release() {
	case $installed in 0.* | 1.0.*) ;; *) return 0 ;; esac
	is_running 'raft@*.service' || { has_old_leader && is_running raft-bridge.service; } || return 0
	reject <<-MESSAGE
	raft-kv: this host runs version $installed, and 2.0 can share a cluster only with 1.1.
	To keep serving clients, first upgrade all hosts to 1.1.
	$with_outage
	MESSAGE
}

check_settings() {
	lines=$(grep -niE '^[[:blank:]]*(local_sockets[[:blank:]]*=|feature_level_max[[:blank:]]*=[[:blank:]]*"?0*[0-9]([^0-9]|$))' \
		/etc/raft/raft.conf 2>/dev/null) || return 0
	{
		echo 'raft-kv: version 2.0 does not start with these lines of /etc/raft/raft.conf:'
		echo "$lines" | sed 's/^\([0-9]*\):[[:blank:]]*/    line \1: /'
		echo 'Delete them on all hosts.'
		if [ "$has_leader" = yes ] && echo "$lines" | grep -qi ':[[:blank:]]*feature_level_max'; then
			echo "Then run \"systemctl reload 'raft@*'\" there, so that the cluster reaches feature level 10. That ends rollbacks to 1.0."
		fi
	} | reject || exit 1
}

# values_of NAMES prints the values of the settings in raft.conf that match this regular expression, without quotes and comments.
values_of() {
	sed -nE "s/^[[:blank:]]*($1)[[:blank:]]*=[[:blank:]]*\"?([^\"#;]*).*/\2/Ip" /etc/raft/raft.conf 2>/dev/null
}

# A drop-in may give the bridge its password from another source.
check_redis_password() {
	values_of redis_listen | grep -q tcp:// || return 0
	[ ! -s /etc/raft/private/redis.password ] || return 0
	! grep -qs '^[^#;]*redis\.password' /etc/systemd/system/raft-bridge.service.d/*.conf || return 0
	reject <<-MESSAGE
	raft-kv: /etc/raft/raft.conf sets redis_listen, and 2.0 keeps that port closed until /etc/raft/private/redis.password has a password.
	Create one as "Connect over TCP" in raft-redis(7) shows, and give it to the clients before you restart the bridge. Or delete the setting.
	MESSAGE
}

# This is the rule of member_keys_check_ports. It is applied to all members, because the files do not say which of them run on this host.
check_member_ports() {
	[ ! -e /etc/raft/authorized_keys ] && [ -z "$(values_of keyed_ports)" ] || return 0
	values_of 'peer|client|also_peer|also_client|listen' | grep -qvE '^(ipc://|(tcp://)?(127\.[0-9.]+|localhost|\[?::1]?)(:[0-9]+)?[[:space:]]*$)' || return 0
	reject <<-MESSAGE
	raft-kv: /etc/raft/raft.conf has members outside loopback, and 2.0 does not start them without credentials.
	To close their ports, see "Ports without credentials" in raft-kv-security(7).
	If no host has credentials, and everybody who reaches the ports may use all data, write "keyed_ports = none" into [cluster] on all hosts instead.
	MESSAGE
}

check_level() {
	[ "$level" -lt 10 ] || return 0
	reject <<-MESSAGE
	raft-kv: the cluster is at feature level $level, and 2.0 serves clients only from level 10. "raftctl status" names the members that hold it there.
	Upgrade them to 1.1, and start or remove those that are down. If their raft.conf has feature_level_max, delete it, and run "systemctl reload 'raft@*'" there.
	$with_outage
	MESSAGE
}

check_side_keys() {
	[ "$(json_number http_converted "$(echo "$cluster" | sed 's/.*"role":"leader"//')")" = 0 ] || return 0
	reject <<-MESSAGE
	raft-kv: the cluster keeps HTTP sessions and locks in the format of 0.6, which the programs of 2.0 cannot use.
	When all hosts run 1.1, run "raftctl upgrade-http --yes" on one member's host. Choose a quiet time, because requests wait during the conversion.
	MESSAGE
}

# Nobody can tell whether a client that is idle now ignores a rejected SELECT, so only the operator's consent counts. Without --yes,
# upgrade-redis changes nothing, and exits with 2 before the switch.
check_redis_databases() {
	code=0
	ask upgrade-redis >/dev/null || code=$?
	[ "$code" -eq 2 ] || return 0
	reject <<-MESSAGE
	raft-kv: the cluster has no Redis databases yet. A client that goes on after a rejected SELECT uses database 0, and 2.0 would give it no key.
	"raftctl health" names such clients of its own host. Configure them for database 0, where their keys are.
	When all hosts run 1.1 or later, run "raftctl upgrade-redis --yes" on one member's host.
	MESSAGE
}

check_upgrade() {
	[ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ] && ! systemd-detect-virt --quiet --chroot 2>/dev/null || return 0
	installed=$(ask --version) || return 0
	installed=${installed#raftctl }
	case $installed in 0.* | 1.*) ;; *) return 0 ;; esac
	case $(recent_verdict) in
	accepted) return 0 ;;
	rejected) echo 'raft-kv: this package is not upgraded either, for the reason above.' >&2 && exit 1 ;;
	esac
	has_leader=yes
	find_leader || has_leader=no
	level=$(json_number feature_level "$cluster")
	level=${level:-1} # The status of 0.1 has no level.
	check_release
	check_settings
	check_redis_password
	check_member_ports
	if has_old_leader; then
		check_level
		check_side_keys
		check_redis_databases
	fi
	echo "$PPID accepted" >"$verdict" || true
}

check_upgrade
