# shellcheck shell=bash
# The functions that the scripts of table.py use on a booted host. table.py describes their variables.

raftctl() {
	command raftctl ${TIMEOUT_MS:+--timeout "$TIMEOUT_MS"} "$@"
}

# Repeats a command until it succeeds.
eventually() {
	local deadline=$((SECONDS + PATIENCE_S))
	until "$@"; do
		((SECONDS < deadline)) || return 1
		sleep 0.2
	done
}

# Succeeds if the standard output of the row's command has a line that matches the extended regular expression.
printed() {
	grep -Eq -- "$1" "$OUT"
}

# The store, without raftctl ---------------------------------------------------------------------------

ask_once() {
	reply=$(printf '%s\n' "$1" | nc -NU /run/raft/kv.sock) && [[ -n $reply && $reply != ERR* ]]
}

# Sends a request of the line protocol to the bridge, and prints the reply. It waits for the end of an outage.
ask() {
	local reply
	eventually ask_once "$*"
	local status=$?
	printf '%s\n' "$reply"
	return "$status"
}

has_value() {
	ask get "$1" | grep -qx "VALUE [0-9]* $2"
}

is_missing() {
	ask get "$1" | grep -qx NOT_FOUND
}

# Applications -----------------------------------------------------------------------------------------

remove_applications() {
	local application
	for application in $(raftctl app list | grep -o '^row[0-9]*'); do
		raftctl app remove "$application" || return
	done
}

# Succeeds if this key has this value in the JSON of the application $NAME.
is_listed_with() {
	raftctl app list --json | grep -q "\"name\":\"$NAME\"[^}]*\"$1\":$2,"
}

# Succeeds if the file's password belongs to $NAME. Only then can no other application take it.
is_password() {
	test -s "$1" && raftctl app add probe --prefix probe/ || return
	raftctl app password probe "$1" 2>&1 | grep -q "a password of the application $NAME,"
	local status=$?
	raftctl app remove probe
	return "$status"
}

# Services ---------------------------------------------------------------------------------------------

start_service() {
	printf '[Service]\nType=exec\nUser=nobody\nExecStart=sleep infinity\n' >"/etc/systemd/system/$NAME.service"
	systemctl start "$NAME"
}

property() {
	systemctl show --value --property="$2" "$1"
}

has_property() {
	[[ $(property "$1" "$2") == "$3" ]]
}

service_has_variable() {
	grep -zqx "$1" "/proc/$(property "$NAME" MainPID)/environ"
}

mark_journal() {
	journalctl --sync && journalctl --lines=1 --cursor-file="$DIR/cursor"
}

# Succeeds if the unit has logged the text since mark_journal.
has_logged() {
	journalctl --after-cursor="$(cat "$DIR/cursor")" --output=with-unit | grep -q " $1.service.*$2"
}

is_in_group() {
	id --groups --name "$1" | grep -qw "$2"
}

# Reads the key "a" of the application $NAME through its gateway, with its token.
gateway_serves() {
	curl --silent --fail --header "X-Consul-Token: $(cat "/etc/raft/tokens/$NAME.token")" "http://127.0.0.1:$PORT/v1/kv/a?raw" | grep -qx old
}

# Authenticates at the applications' port with the password in $DIR/password.
port_accepts_password() (
	exec 3<>"/dev/tcp/127.0.0.1/$PORT" && printf 'AUTH %s\r\n' "$(cat "$DIR/password")" >&3 && head -n 1 <&3 | grep -q '^+OK'
)

# Makes the host's main gateway fail, and wait long for its next start.
break_gateway() {
	mkdir /etc/systemd/system/raft-http.service.d &&
		printf '[Service]\nExecStartPre=false\nRestart=always\nRestartSec=1h\n' >/etc/systemd/system/raft-http.service.d/broken.conf &&
		systemctl daemon-reload &&
		systemctl start --no-block raft-http.service &&
		eventually has_property raft-http.service SubState auto-restart
}

# Prints the agent's answer to a DNS query for the service $NAME, with its status.
ask_agent() {
	dig -p 8600 @127.0.0.1 "$NAME.service.consul" SRV
}

is_published() {
	ask_agent | grep -q "SRV.* 80 "
}

is_unpublished() {
	ask_agent | grep -q 'status: NXDOMAIN'
}

publish() {
	raftctl service add "$NAME" 80 --no-tcp && eventually is_published
}

# Makes dnsmasq the host's resolver. It would otherwise call the resolvconf of systemd-resolved.
use_dnsmasq() {
	rm -f /etc/resolv.conf /sbin/resolvconf /etc/dnsmasq.d/*.conf &&
		echo 'nameserver 127.0.0.1' >/etc/resolv.conf &&
		printf 'no-resolv\nbind-interfaces\nlisten-address=127.0.0.1\n' >/etc/dnsmasq.d/site.conf &&
		systemctl restart dnsmasq
}

# Credentials ------------------------------------------------------------------------------------------

# Generates a key pair that the cluster does not know.
make_credential() {
	mkdir "$DIR/other" && raftctl --config "$DIR/other/raft.conf" init --name other 1
}

public_key() {
	awk '$1 == "client" { print $2 }' "$DIR/other/authorized_keys"
}

is_accepted() {
	raftctl --key "$1" count "$NAME/"
}

# raftctl retries until its time is over, so this uses a short timeout.
is_rejected() {
	TIMEOUT_MS=1000 raftctl --key "$1" count "$NAME/" 2>&1 | grep -q 'does not accept'
}

# Gives a row its own copy of /etc/raft.
copy_configuration() {
	cp -a /etc/raft "$DIR/etc"
}

# Tries the token in a file, by joining with a configuration of its own.
admits_a_client() {
	mkdir -p "$DIR/joined" &&
		raftctl --config "$DIR/joined/raft.conf" join "$(grep -o 'raftkv1_[A-Za-z0-9_-]*' "$1")" &&
		raftctl --config "$DIR/joined/raft.conf" count "$NAME/"
}

# Clusters ---------------------------------------------------------------------------------------------

# A reload of systemd takes much CPU time, so it is left out if no unit has changed.
reset_units() {
	diff --recursive --brief --no-dereference /root/installed/system /etc/systemd/system && return
	rm -r /etc/systemd/system && cp -a /root/installed/system /etc/systemd/system && systemctl daemon-reload
}

# Stops the units that match the patterns. A client can activate a unit again meanwhile, so the caller repeats this until it succeeds.
try_stop() {
	systemctl stop "$@" && [[ -z $(systemctl list-units --no-legend --state=active,activating,deactivating "$@") ]]
}

# Undoes what earlier rows have done to the host, but keeps its cluster.
reset_host() {
	eventually try_stop 'raft-http*.socket' 'raft-http*.service' 'raft-sync@*.service' 'raft-monitor.s*' &&
		rm -f /etc/raft/services/* /etc/dnsmasq.d/raft-agent.conf &&
		reset_units &&
		systemctl reset-failed &&
		systemctl start raft@1 raft@2 raft@3 raft-bridge.socket raft-app.socket &&
		start_agent &&
		eventually raftctl health
}

# Returns the host to its state after the installation of the packages, but with all their units stopped.
blank_host() {
	eventually try_stop 'raft*.socket' 'raft*.service' &&
		rm -rf /etc/raft /var/lib/raft/* /var/lib/private/raft-bridge/* /var/lib/raft-agent/* &&
		cp -a /root/installed/raft /etc/raft &&
		reset_units &&
		systemctl reset-failed
}

write_configuration() {
	blank_host && raftctl init --name shop "$ADDRESS" "$ADDRESS" "$ADDRESS"
}

# Sets a key in the section [raft] of raft.conf.
configure() {
	sed -i -e "/^$1 =/d" -e "s/^\[raft\]$/&\n$1 = $2/" /etc/raft/raft.conf
}

# Starts three voters on this host, and gives the key $NAME/a the value "old".
start_cluster() {
	systemctl start raft@1 raft@2 raft@3 raft-bridge.socket raft-app.socket &&
		ask put "$NAME/a" old &&
		eventually has_three_voters
}

new_cluster() {
	write_configuration && start_cluster
}

start_agent() {
	systemctl start raft-agent.socket raft-agent.service
}

stop_members() {
	systemctl stop 'raft@*'
}

# Prints the peer endpoint and the client endpoint of a member.
endpoints() {
	echo "tcp://$ADDRESS:740$1 tcp://$ADDRESS:750$1"
}

# Starts member 4 with an empty data directory. The cluster knows only its credential.
start_member_4() {
	raftctl key new member 4 on "$ADDRESS" &&
		printf '[member 4]\npeer = tcp://%s:7404\nclient = tcp://%s:7504\n' "$ADDRESS" "$ADDRESS" >>/etc/raft/raft.conf &&
		systemctl start --no-block raft@4 &&
		eventually raftctl health --live --id 4
}

committed_members() {
	raftctl member list --json | grep '"committed":true'
}

has_role() {
	committed_members | grep -q "\"id\":$1,\"role\":\"$2\""
}

has_three_voters() {
	committed_members | grep -q '"voter".*"voter".*"voter"'
}

is_no_member() {
	committed_members | grep -qv "\"id\":$1,"
}

choose_follower() {
	ask status | awk '$3 == "follower" { print $2; exit }' | grep . >"$DIR/follower"
}

# Succeeds if the member's own copy has the key $NAME/a with this value.
member_has() {
	raftctl dump --id "$1" | grep -qx "put $NAME/a $2"
}

backup_has_the_key() {
	raftctl check "$1" && raftctl dump "$1" | grep -qx "put $NAME/a old"
}
