"""A row for each command of raftctl and raft-host-setup, with a check of the command's purpose.

The scripts are for bash. Each line is a step of its own that must succeed, also if it begins with "!" or contains "&&". The steps can use
the functions of functions.sh, and these variables:

    NAME        A name that no other run has. A row derives the names of all its keys, units, users and applications from it.
    DIR         An empty folder of this run, on the host's root file system.
    OUT         The file with the command's standard output. Its standard error is in $OUT.errors.
    PORT        A free TCP port.
    ADDRESS     The host's address.
    HAD_QUORUM  "true" or "false", for the time when the command ran.

A check runs after the state has ended. It does not ask the command that it checks, and uses `eventually` only for what the manual does not
promise at the command's exit."""

import dataclasses

KEY = "ask put $NAME/a old"
LEASE = "ask lease grant $NAME 1h"
BACKUP = f"{KEY}\nraftctl backup $DIR/backup"
APPLICATION = "raftctl app add $NAME"
COPY = "--config $DIR/etc/raft.conf"
CREDENTIAL = "$DIR/other/private/bridge.key"
NEVER = "false"  # This is the check of a row whose command must not exit with 0 in any state.


@dataclasses.dataclass(frozen=True)
class Row:
    command: str
    check: str
    prepare: str = ""
    status: int = 0  # The command exits with this status in the normal state.
    holds_before: bool = False  # The check may pass before the command has run. Otherwise that is an error in the row.
    remote: str = ""  # This script runs first, on a second host. The row finds the last line of its output in the file $DIR/remote.
    case: str = ""  # This tells rows with the same command apart.

    def __str__(self):
        return f"{self.command} ({self.case})" if self.case else self.command


@dataclasses.dataclass(frozen=True)
class Pointer:
    """Names the test of a command whose purpose needs something that the table's hosts lack."""

    command: str
    test: str


INSPECTION = [
    Row("raftctl status", "$HAD_QUORUM && printed leader"),
    Row("raftctl status --json", """$HAD_QUORUM && printed '"leader":[123]'"""),
    Row("raftctl health --ready", "$HAD_QUORUM && printed 'member 3: ready'"),
    Row("raftctl health --live", "$HAD_QUORUM && printed 'member 3: '"),
    Row("raftctl watch-cluster --count 1", "$HAD_QUORUM && printed 'beat .* leader'"),
    Row("raftctl verify", "$HAD_QUORUM && printed 'all 3 copies are the same'"),
    Row("raftctl log --id 1", "printed $NAME/a", prepare=f"{KEY}\neventually member_has 1 old"),
    Row("raftctl dump --id 1", 'printed "put $NAME/a old"', prepare=f"{KEY}\neventually member_has 1 old"),
    Row("raftctl dump $DIR/backup", 'printed "put $NAME/a old"', prepare=BACKUP),
    Row("raftctl member list", "printed '3 .*voter'"),
    Row("raftctl time", "$HAD_QUORUM && printed 'cluster time: '"),
    Row("raftctl time show", "$HAD_QUORUM && printed 'cluster time: '"),
    # The clocks agree and the cluster is new, so these four only have to find out that nothing is to be done. See also POINTERS.
    Row("raftctl time passed --yes", "$HAD_QUORUM", holds_before=True),
    Row("raftctl time was-wrong --yes", "$HAD_QUORUM", holds_before=True),
    Row("raftctl upgrade-redis --yes", "$HAD_QUORUM && printed 'have Redis databases'"),
    Row("raftctl help", "printed rejoin"),
    Row("raftctl help commands", "printed ^rejoin"),
    Row("raftctl help complete -- rej", "printed ^rejoin"),
]

KEYS = [
    Row("raftctl get $NAME/a", "$HAD_QUORUM && printed ^old$", prepare=KEY),
    Row("raftctl get --stale $NAME/a", "printed ^old$", prepare=f"{KEY}\nraftctl verify"),
    Row("raftctl inspect $NAME/a", "$HAD_QUORUM && printed old", prepare=KEY),
    Row("raftctl scan $NAME/", '$HAD_QUORUM && printed "$NAME/a.*old"', prepare=KEY),
    Row("raftctl range $NAME/a $NAME/b", '$HAD_QUORUM && printed "$NAME/a.*old"', prepare=KEY),
    Row("raftctl count $NAME/", "$HAD_QUORUM && printed ^1$", prepare=KEY),
    Row("raftctl watch -i --count 1 $NAME/", 'printed "$NAME/a old"', prepare=KEY),
    Row("raftctl put $NAME/a new", "has_value $NAME/a new", prepare=KEY),
    Row("raftctl expire $NAME/a 1h", "ask ttl $NAME/a | grep -x 'TTL [0-9]* [0-9]*'", prepare=KEY),
    Row("raftctl ttl $NAME/a", "$HAD_QUORUM && printed ^never$", prepare=KEY),
    Row("raftctl delete $NAME/a", "is_missing $NAME/a", prepare=KEY),
    Row("raftctl delete --prefix $NAME/", "is_missing $NAME/a && is_missing $NAME/b", prepare=f"{KEY}\nask put $NAME/b old"),
    Row("raftctl txn put $NAME/a new put $NAME/b new", "has_value $NAME/a new && has_value $NAME/b new"),
    Row("raftctl lock --wait 10s $NAME/lock -- touch $OUT.ran", "$HAD_QUORUM && test -e $OUT.ran"),
    Row("raftctl locks $NAME/", "printed $NAME/lock", prepare=f"{LEASE}\nask lease lock $NAME $NAME/lock holder"),
    Row("raftctl lease grant $NAME 1h", "ask lease ttl $NAME | grep ^TTL"),
    Row("raftctl lease renew $NAME",
        prepare=f"{LEASE}\ndate +%s%3N >$DIR/granted\nsleep 1",
        # Without a renewal, the lease would end an hour after the grant. A slow check or an election can only make it pass.
        check="""read -r _ _ left_ms < <(ask lease ttl $NAME)
                 (( $(date +%s%3N) + left_ms > $(cat $DIR/granted) + 3600000 + 500 ))""",
        holds_before=True),
    Row("raftctl lease keep-alive $NAME", NEVER, status=1, case="the lease has ended"),
    Row("raftctl lease revoke $NAME", "is_missing $NAME/a", prepare=f"{LEASE}\nask put -l $NAME $NAME/a old"),
    Row("raftctl lease lock $NAME $NAME/lock holder", "ask lease keys $NAME | grep $NAME/lock", prepare=LEASE),
    Row("raftctl lease show $NAME", "printed $NAME/a", prepare=f"{LEASE}\nask put -l $NAME $NAME/a old"),
    Row("raftctl lease list $NAME", "printed $NAME", prepare=LEASE),
    Row("raftctl export $NAME/", r"$HAD_QUORUM && printed $NAME/a && printed '\(end\)'", prepare=KEY),
    Row("raftctl export --backup $DIR/backup $NAME/", r"printed $NAME/a && printed '\(end\)'", prepare=BACKUP),
    Row("raftctl import --delete $NAME/ $DIR/keys",
        prepare=f"{KEY}\nseq 2000 | sed \"s|.*|put $NAME/& new|\" >$DIR/keys",
        check="is_missing $NAME/a && ask count $NAME/ | grep ' 2000$'"),
    Row("VISUAL='sed -i s/old$/new/' raftctl edit --yes $NAME/", "has_value $NAME/a new", prepare=KEY),
    Row("raftctl history $NAME/a", "printed old && printed new", prepare=f"{KEY}\nask put $NAME/a new\nraftctl verify"),
]

SERVICE = "ask put $NAME/A old\nstart_service"
CONNECTED = f"{SERVICE}\nraftctl connect $NAME $NAME/ --format env"
LISTED = f"{CONNECTED}\neventually raftctl connect --list $NAME/"
CONFIGURATION = [
    Row("raftctl connect $NAME $NAME/ --format env",
        prepare=SERVICE,
        check="""service_has_variable A=old
                 systemctl is-active raft-sync@$NAME"""),
    Row("raftctl connect $NAME $NAME/ --format env --check 'test -n new-check'",
        prepare=CONNECTED,
        check="""grep -z new-check /proc/$(property raft-sync@$NAME MainPID)/cmdline
                 service_has_variable A=old"""),
    Row("raftctl connect --list $NAME/", "printed $NAME.service", prepare=LISTED),
    Row("raftctl connect --list --json $NAME/", "printed $NAME.service", prepare=LISTED),
    Row("raftctl connect --list --metrics $DIR/sync.prom", "grep $NAME.service $DIR/sync.prom", prepare=LISTED),
    Row("raftctl disconnect $NAME",
        prepare=CONNECTED,
        check="""has_property raft-sync@$NAME ActiveState inactive
                 test ! -e /etc/systemd/system/$NAME.service.d/raft-sync.conf
                 ! systemctl show $NAME | grep raft-sync"""),
    Row("raftctl sync --once $NAME/ $DIR/files", "grep -x old $DIR/files/current/a", prepare=KEY),
    Row("raftctl sync --once $NAME/ $DIR/files -- touch $OUT.ran", "grep -x old $DIR/files/current/a && test -e $OUT.ran", prepare=KEY),
]

USER = f"{APPLICATION}\nuseradd $NAME"
UNIT = f"{APPLICATION}\nstart_service"
PASSWORD = f"{APPLICATION}\nraftctl app password $NAME $DIR/old"
GATEWAY = f"{APPLICATION}\n{KEY}\nraftctl app http $NAME $PORT\neventually gateway_serves"
APPLICATIONS = [
    Row("raftctl app add $NAME", "raftctl app list | grep ^$NAME"),
    Row("raftctl app add $NAME", NEVER, status=2, case="the prefix has keys", prepare=KEY),
    Row("raftctl app set $NAME --quota 1MiB", "raftctl app list | grep \"^$NAME.*1.0 MiB\"", prepare=APPLICATION),
    Row("raftctl app add $NAME --cache 1MiB", "is_listed_with cache 1048576"),
    Row("raftctl app set $NAME --cache 1MiB --yes", "is_listed_with cache 1048576", prepare=f"{APPLICATION}\nask put .raft-http/db/$NAME/@1/a old"),
    Row("raftctl app set $NAME --cache 1MiB", NEVER, status=2, case="database 1 has keys",
        prepare=f"{APPLICATION}\nask put .raft-http/db/$NAME/@1/a old"),
    Row("raftctl app set $NAME --cache none", "is_listed_with cache null", prepare=f"{APPLICATION} --cache 1MiB"),
    Row("raftctl app password $NAME $DIR/new", "is_listed_with passwords 1 && is_password $DIR/new", prepare=APPLICATION),
    Row("raftctl app password $NAME $DIR/new --only",
        prepare=f"{PASSWORD}\nraftctl app password $NAME $DIR/new",
        check="is_listed_with passwords 1 && is_password $DIR/new"),
    Row("raftctl app password $NAME $DIR/missing --only", NEVER, status=4, prepare=PASSWORD),
    Row("raftctl app password $NAME --off", "is_listed_with passwords 0", prepare=PASSWORD),
    Row("raftctl app remove $NAME", "raftctl app list >$OUT.list && ! grep ^$NAME $OUT.list", prepare=APPLICATION),
    Row("raftctl app list", 'printed "^$NAME .* $NAME"', prepare=f"{USER}\nraftctl app grant $NAME $NAME"),
    # If systemd does not reply, the list lacks the grants of services, and only warns.
    Row("raftctl app list --json",
        prepare=f"{UNIT}\nraftctl app grant $NAME $NAME.service",
        check=r"""printed "\"name\":\"$NAME\""
                  printed $NAME.service || grep systemd $OUT.errors"""),
    Row("raftctl app grant $NAME $NAME", "is_in_group $NAME raft-app-$NAME", prepare=USER),
    Row("raftctl app grant $NAME $NAME.service", "property $NAME SupplementaryGroups | grep raft-app-$NAME", prepare=UNIT),
    Row("raftctl app revoke $NAME $NAME", "! is_in_group $NAME raft-app-$NAME", prepare=f"{USER}\nraftctl app grant $NAME $NAME"),
    Row("raftctl app revoke $NAME $NAME.service",
        prepare=f"{UNIT}\nraftctl app grant $NAME $NAME.service",
        check="""test ! -e /etc/systemd/system/$NAME.service.d/raft-app.conf
                 ! property $NAME SupplementaryGroups | grep raft-app-$NAME"""),
    Row("raftctl app http $NAME $PORT",
        prepare=f"{APPLICATION}\n{KEY}",
        check="""systemctl is-enabled raft-http@$NAME.socket
                 eventually gateway_serves"""),
    Row("raftctl app http $NAME off",
        prepare=GATEWAY,
        check="""! systemctl is-enabled raft-http@$NAME.socket
                 ! systemctl is-active raft-http@$NAME.socket raft-http@$NAME.service
                 test ! -e /etc/raft/tokens/$NAME.token"""),
    Row("raftctl app token $NAME", "test -s /etc/raft/tokens/$NAME.token && printed /etc/raft/tokens/$NAME.token", prepare=APPLICATION),
]

DISCOVERY = [
    Row("raftctl service add $NAME 80 --no-tcp", "eventually is_published"),
    Row("raftctl service remove $NAME", "eventually is_unpublished && test ! -e /etc/raft/services/$NAME.raftctl.json", prepare="publish"),
    # Status 0 means that this host has recorded the drain. Other hosts learn of it when the agent reaches the cluster.
    Row("raftctl service drain $NAME", "eventually is_unpublished", prepare="publish"),
    Row("raftctl service drain --off $NAME",
        prepare="publish\nraftctl service drain $NAME\neventually is_unpublished",
        check="eventually is_published"),
    Row("raftctl service list $NAME", "printed $NAME", prepare="publish"),
    Row("raftctl service allow $NAME $NAME-web", "grep -r $NAME-web /etc/raft/services", prepare=APPLICATION),
]

AUTHORIZED = f"make_credential\nraftctl key add client $(public_key) $NAME\neventually is_accepted {CREDENTIAL}"
INVITATION = "raftctl invite --client --json >$DIR/invitation\ncut -d '\"' -f 4 $DIR/invitation >$DIR/id"
CREDENTIALS = [
    Row("raftctl key show", "printed $NAME", prepare=AUTHORIZED),
    Row("raftctl key add client $(public_key) $NAME", f"is_accepted {CREDENTIAL}", prepare="make_credential"),
    Row("raftctl key remove $NAME", f"eventually is_rejected {CREDENTIAL}", prepare=AUTHORIZED),
    Row("raftctl key remove --force $NAME", f"eventually is_rejected {CREDENTIAL}", prepare=AUTHORIZED),
    # The command either authorizes the new key, or prints the step that does so.
    Row(f"raftctl {COPY} key new bridge",
        prepare="copy_configuration",
        check="""grep '^ *raftctl key add' $OUT | sh -e
                 is_accepted $DIR/etc/private/bridge.key.new"""),
    Row(f"raftctl {COPY} key save", "grep $NAME $DIR/etc/authorized_keys", prepare=f"copy_configuration\n{AUTHORIZED}"),
    Row("raftctl invite --client", "admits_a_client $OUT"),
    Row("raftctl invite --list", "printed $(cat $DIR/id)", prepare=INVITATION),
    Row("raftctl invite --revoke $(cat $DIR/id)",
        prepare=INVITATION,
        check="raftctl invite --list >$OUT.list && ! grep $(cat $DIR/id) $OUT.list"),
    Row("raftctl --config $DIR/raft.conf init --name other 3",
        check="for id in 1 2 3; do raftd --check-config --config $DIR/raft.conf --id $id || exit; done"),
    Row(f"raftctl {COPY} init --from-cluster",
        prepare="copy_configuration\nsed -i s/:7403/:7409/ $DIR/etc/raft.conf",
        check="grep :7403 $DIR/etc/raft.conf"),
    Row(f"raftctl {COPY} init --add $NAME.example",
        prepare="copy_configuration",
        check="raftctl --config $DIR/etc/hosts/$NAME.example/raft.conf count $NAME/"),
]

BACKUPS = [
    Row("raftctl backup $DIR/backup", "backup_has_the_key $DIR/backup", prepare=KEY),
    Row("raftctl backup -", "backup_has_the_key $OUT", prepare=KEY),
    Row("raftctl backup --force $DIR/backup", "backup_has_the_key $DIR/backup", prepare=f"raftctl backup $DIR/backup\n{KEY}"),
    Row("raftctl backup --keep 1 $DIR",
        prepare=f"raftctl backup --keep 1 $DIR\n{KEY}",
        check="test $(ls $DIR/*.backup | wc -l) = 1 && backup_has_the_key $DIR/*.backup"),
    Row("raftctl check $DIR/backup", "printed shop", prepare=BACKUP),
    Row("raftctl check $DIR/backup", NEVER, prepare=f"{BACKUP}\ntruncate --size=-1 $DIR/backup", status=1, case="truncated"),
    # Status 0 means that the member has begun a snapshot. On a full disk, it cannot finish it.
    Row("raftctl snapshot --id 1",
        prepare=f"{KEY}\neventually member_has 1 old\nmark_journal",
        check="eventually has_logged raft@1 snapshot"),
    Row("raft-host-setup save $DIR/setup",
        prepare="raft-host-setup save $DIR/setup\npublish",
        check="""grep $NAME.raftctl.json $DIR/setup
                 test "$(tail -n 1 $DIR/setup)" = "end $(sed '$d' $DIR/setup | sha256sum | cut -d ' ' -f 1)" """),
]

# These rows share one cluster, and in some states they run at the same time.
SHARED_CLUSTER = INSPECTION + KEYS + CONFIGURATION + APPLICATIONS + DISCOVERY + CREDENTIALS + BACKUPS

# These rows share a cluster too, but concern the whole host, so they always run one at a time.
RESOLVER = "reset_host\npublish\nuse_dnsmasq"
BRIDGE_AT_BOOT = "/etc/systemd/system/multi-user.target.wants/raft-bridge.service"
HOST = [
    Row("raftctl health", "$HAD_QUORUM && printed 'member 3: ready'", prepare="reset_host"),
    Row("raftctl health", NEVER, status=1, case="the gateway fails at each start", prepare="reset_host\nbreak_gateway"),
    # A bridge that the operator has stopped is only a warning.
    Row("raftctl health", r"printed '\[!\].*bridge|bridge.*\[!\]'", case="the bridge is stopped",
        prepare="reset_host\neventually try_stop raft-agent.{socket,service} raft-bridge.{socket,service} raft-app.socket"),
    Row("raftctl app listen $PORT",
        prepare=f"reset_host\n{APPLICATION}\nraftctl app password $NAME $DIR/password\nraftctl app listen off\nrm -f {BRIDGE_AT_BOOT}",
        check=f"""grep -x "app_listen = tcp://127.0.0.1:$PORT" /etc/raft/raft.conf
                  test -L {BRIDGE_AT_BOOT}
                  eventually port_accepts_password"""),
    Row("raftctl app listen off",
        prepare="reset_host\nraftctl app listen $PORT --force",
        check="""! grep ^app_listen /etc/raft/raft.conf
                 ! nc -z 127.0.0.1 $PORT"""),
    Row("raftctl monitor $PORT",
        prepare="reset_host\nsystemctl start raft-http.socket",
        check="""test -L /etc/systemd/system/sockets.target.wants/raft-monitor.socket
                 printed "http://127.0.0.1:$PORT/targets"
                 eventually curl -fs 127.0.0.1:$PORT/raft@1/metrics
                 systemctl show --property=Wants raft-http.socket | grep raft-http.service"""),
    Row("raftctl monitor --off",
        prepare="reset_host\nraftctl monitor $PORT",
        check="""! find /etc/systemd/system -name 'raft-monitor*' -not -type d | grep .
                 ! nc -z 127.0.0.1 $PORT"""),
    Row("raftctl service resolver", "getent hosts $NAME.service.consul", prepare=RESOLVER),
    Row("raftctl service resolver --off",
        prepare=f"{RESOLVER}\nraftctl service resolver",
        check="systemctl is-active dnsmasq && ! getent hosts $NAME.service.consul"),
    Row("raftctl reload --id 1",
        prepare="reset_host\nconfigure store_max ${PORT}MiB",
        check="""raftctl status --json | grep "store_max_bytes.:$((PORT << 20))," """),
    Row("raftctl restart --rolling --bridge --trial 1s",
        prepare="reset_host\nsystemctl show --property=InvocationID raft@{1,2,3} raft-bridge | grep . >$DIR/invocations",
        check="""systemctl is-active raft@{1,2,3} raft-bridge | grep -cx active | grep -x 4
                 ! systemctl show --property=InvocationID raft@{1,2,3} raft-bridge | grep -Ff $DIR/invocations"""),
    # Stopped members stay stopped, and the command succeeds.
    Row("raftctl restart --rolling --id 3", "has_property raft@3 ActiveState inactive", case="the member is stopped",
        prepare="reset_host\nsystemctl stop raft@3", holds_before=True),
    Row("raft-host-setup apply $DIR/setup",
        prepare=f"""reset_host
                    {CONNECTED}
                    {APPLICATION} --force
                    {GATEWAY}
                    useradd $NAME && raftctl app grant $NAME $NAME
                    publish
                    raft-host-setup save $DIR/setup
                    raftctl disconnect $NAME && raftctl app http $NAME off && raftctl app revoke $NAME $NAME
                    raftctl service remove $NAME && eventually is_unpublished""",
        check="""is_in_group $NAME raft-app-$NAME
                 property $NAME EnvironmentFiles | grep raft-sync
                 eventually systemctl is-active raft-sync@$NAME
                 eventually gateway_serves
                 eventually is_published"""),
]

# Each of the remaining rows begins with a new cluster, or with none.
FOURTH = "new_cluster\nstart_member_4"
MEMBERS = [
    # The member becomes a voter later, when it has caught up.
    Row("raftctl member add 4 $(endpoints 4)", "! is_no_member 4 && eventually has_role 4 voter", prepare=FOURTH),
    Row("raftctl member promote 4",
        prepare=f"{FOURTH}\nraftctl member add --learner 4 $(endpoints 4)\neventually member_has 4 old",
        check="eventually has_role 4 voter"),
    Row("raftctl member remove 3", "is_no_member 3", prepare="new_cluster"),
    Row("raftctl member replace 3 4 $(endpoints 4)", "has_role 4 voter && is_no_member 3", prepare=FOURTH),
    Row("raftctl member move 3 $(endpoints 9)", "committed_members | grep :7409", prepare="new_cluster"),
    # An election can follow at any time on a busy machine, so the check reads the journal.
    Row("raftctl transfer $(cat $DIR/follower)",
        prepare="new_cluster\nmark_journal\neventually choose_follower",
        check="eventually has_logged raft@$(cat $DIR/follower) 'became leader'"),
    # The list of credentials stays out of the log, because it is too long at first, and then only member 1 reads a shorter one.
    Row("raftctl key adopt 1",
        prepare="""write_configuration && make_credential
                   cp /etc/raft/authorized_keys $DIR/short
                   for k in $(seq 900); do echo "client $(printf %032d $k | base64) $(printf %0100d 0)"; done >>/etc/raft/authorized_keys
                   start_cluster
                   cat $DIR/short >/etc/raft/authorized_keys
                   echo "client $(public_key) $NAME" >>/etc/raft/authorized_keys
                   raftctl reload --id 1""",
        check=f"""raftctl key show --json | grep '"in_log":true'
                  eventually raftctl --key {CREDENTIAL} health --live --id 2"""),
    Row("raftctl bootstrap --id 1",
        prepare="write_configuration\nsystemctl start --no-block raft@1 raft-bridge.socket\neventually raftctl health --live --id 1",
        check="ask put $NAME/a new"),
    Row("raftctl init --start --ignore-peers --name shop $ADDRESS",
        prepare="blank_host",
        check="""systemctl is-enabled raft@1 && systemctl is-enabled raft-bridge.socket
                 ask put $NAME/a new"""),
    Row("raftctl join $DIR/remote",
        remote="new_cluster\nraftctl invite | grep -o 'raftkv1_[A-Za-z0-9_-]*'",
        prepare="blank_host",
        check="""systemctl is-enabled raft@4 && systemctl is-enabled raft-bridge.socket
                 has_role 4 voter && member_has 4 old
                 has_value $NAME/a old"""),
]

CHANGED_AFTER_A_BACKUP = "new_cluster\nraftctl backup $DIR/backup\nask put $NAME/a new\nraftctl verify\nstop_members"
REPAIRS = [
    Row("raftctl check --data /var/lib/raft/1", "printed .", prepare="new_cluster\nstop_members"),
    Row("raftctl restore --id 1 --yes --no-wait $DIR/backup",
        prepare=CHANGED_AFTER_A_BACKUP,
        check="has_value $NAME/a old && ask put $NAME/b new"),
    Row("raftctl recover --id 1 --yes --no-wait",
        prepare=CHANGED_AFTER_A_BACKUP,
        check="has_value $NAME/a new && ask put $NAME/b new && is_no_member 2"),
    Row("raftctl rejoin --id 3 --yes",
        prepare="new_cluster\nsystemctl stop raft@3\nask put $NAME/a new",
        check="member_has 3 new && has_role 3 voter"),
]

PARTS = {"shared": SHARED_CLUSTER, "host": HOST, "members": MEMBERS, "repairs": REPAIRS}

POINTERS = [
    # Containers share the clock of their kernel.
    Pointer("raftctl time passed", "faults/test_time.py::test_time_has_passed"),
    Pointer("raftctl time was-wrong", "faults/test_time.py::test_date_was_wrong"),
    # This needs a cluster that an old release has created.
    Pointer("raftctl upgrade-redis", "upgrades/test_upgrade.py::test_databases_wait_for_upgrade_redis"),
    # This needs a socket from systemd, and never exits by itself.
    Pointer("raftctl serve-metrics", "monitoring/test_monitoring_port.py::test_one_port_serves_all_programs"),
]
