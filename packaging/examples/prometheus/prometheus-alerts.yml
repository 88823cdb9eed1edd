# Prometheus alerts for raft-kv. "Monitor with Prometheus" in raft-kv-monitoring(7) explains the setup, and "Alerts" in
# raft-kv-troubleshooting(7) has more help for each alert.
#
# The targets of one cluster are those with the same job and the same label "cluster", which may be absent. A target that is down has no
# metrics, so only its job tells what it is: the name begins with raft-kv, and ends in -bridge, -http or -agent unless the job has members.
# The port of "raftctl monitor" gives each program such a job, and is itself a target of a job whose name begins with raft-monitor.
#
# The rules that a reboot of one host would trigger wait for at least five minutes. The order of the first three rules matters,
# because later rules use their results.

groups:
  - name: raft-kv
    rules:
      - record: raftkv:up
        # The label "address" names the target's host. It is the address of the monitoring port, or else the instance without its port.
        expr: >-
          label_replace(up{job=~"raft-monitor.*"} or up{job=~"raft-kv.*", instance=~".+/.+"}, "address", "$1", "instance", "([^/]*).*")
          or on (job, cluster, instance) label_replace(up{job=~"raft-kv.*"}, "address", "$1", "instance", "(.*?)(:[0-9]+)?")

      - alert: RaftHostDown
        # A host without a bridge, a gateway or a monitoring port has no clients that these rules know of, so it raises only warnings. If a
        # host was already down when Prometheus started, its monitoring port is its only target.
        expr: >-
          max by (cluster, address) (raftkv:up) == 0
          and on (cluster, address) raftkv:up{job=~"raft-kv.*-(bridge|http)|raft-monitor.*"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No program of raft-kv responds at {{ $labels.address }}"
          description: "Check the host and its firewall. If it runs, see raftctl health and systemctl status 'raft*' there."

      - record: raftkv:on_dead_host
        # These targets raise no alerts of their own. Their rules wait a minute longer than RaftHostDown, so that it fires first.
        expr: raftkv:up and on (cluster, address) ALERTS{alertname="RaftHostDown", alertstate="firing"}

      - alert: RaftMemberDown
        expr: up{job=~"raft-kv.*", job!~".*-(bridge|http|agent)"} == 0 unless on (job, cluster, instance) raftkv:on_dead_host
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: "Run systemctl status 'raft@*' on its host. Three members survive the loss of one, five the loss of two."

      - alert: RaftNoLeader
        # A member that is down counts as 0. So does a member whose disk hangs, because it keeps naming a leader that has died. If no
        # monitoring port of a cluster responds, Prometheus may not even know its members.
        expr: >-
          max by (job, cluster) (
            (raftkv_has_leader unless on (job, cluster, instance) raftkv_alarm{alarm="disk_stalled"} == 1)
            or 0 * up{job=~"raft-kv.*", job!~".*-(bridge|http|agent)"}
          ) == 0
          or on (cluster) (max by (cluster) (up{job=~"raft-monitor.*"}) == 0 unless on (cluster) raftkv_has_leader)
          or on () absent(raftkv_has_leader)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No member reports a leader: the cluster accepts no writes, or all metrics are lost"
          description: "Start the members that are down, and check the network between the hosts."

      - alert: RaftWritesFail
        # The comparison of the indexes finds a leader that still has not committed the entries that it had a minute ago. That
        # happens when too many followers have a full or hanging disk.
        expr: >-
          max by (job, cluster) (raftkv_is_leader == 1 and on (job, cluster, instance) (
            raftkv_commit_index < raftkv_last_index < raftkv_last_index offset 1m
            or raftkv_alarm{alarm=~"store_full|disk_full|data_deleted"} == 1
          ))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has a leader, but it rejects writes or cannot commit them"
          description: "The store is full, or too many disks are full or hang. raftctl health names the cause."

      - alert: RaftLogConflict
        expr: raftkv_log_conflict_index > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has acknowledged writes that the leader lacks"
          description: "Keep this member's data. See log_conflict in raft-kv-troubleshooting(7)."

      - alert: RaftMemberNotHeard
        expr: raftkv_peer_silent == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader gets no replies from member {{ $labels.peer }}"
          description: "It does not count towards the quorum, even if it runs. See raftctl status, and the journal on its host."

      - alert: RaftAlarm
        expr: raftkv_alarm == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: alarm {{ $labels.alarm }}"
          description: "The section ALARMS in raft-kv-troubleshooting(7) says what to do."

      - alert: RaftMemberBehind
        expr: >-
          raftkv_commit_index - raftkv_applied_index > 1000
          or raftkv_peer_behind == 1 or raftkv_peer_needs_snapshot == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a member stays behind"
          description: "Its disk or its network is too slow. raftctl status shows which member it is."

      - alert: RaftManyElections
        # A planned restart can move the leadership, so each restart excuses one election. Only three restarts of each member count,
        # because more suggest that it crashes.
        expr: >-
          max by (job, cluster) (changes(raftkv_term[1h]))
          - sum by (job, cluster) (clamp_max(changes(process_start_time_seconds{job=~"raft-kv.*"}[1h]), 3) or 0 * raftkv_term) > 5
        labels: {severity: warning}
        annotations:
          summary: "The cluster has had {{ $value }} unplanned elections in an hour"
          description: "A member keeps crashing, or the disks or the network are too slow for the election timeouts in raft.conf(5)."

      - alert: RaftKeepsRestarting
        # Each successful scrape resets the wait of the rules for targets that are down. An upgrade, its rollback and a reboot together
        # stay below this rule's limit.
        expr: changes(process_start_time_seconds{job=~"raft-kv.*"}[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted at least {{ $value }} times in an hour"
          description: "Its journal says why it stops. Also look for the kernel's OOM killer in journalctl -k."

      - alert: RaftRestartPending
        # A program of 1.1 lacks the metric, and counts as old. The wait leaves time for the hosts to take their turns in an upgrade.
        expr: count by (cluster, address) (raftkv:up == 1 unless on (job, cluster, instance) raftkv_executable_replaced == 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Programs at {{ $labels.address }} still run an executable that was replaced, or a release before 2.0"
          description: "Upgrade that host's packages if they are older than 2.0. Otherwise, run raftctl restart --rolling --bridge there."

      - alert: RaftSlowDisk
        expr: histogram_quantile(0.99, rate(raftkv_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk takes {{ $value | humanizeDuration }} for a write"
          description: "Every write waits for the disks of a quorum. Use faster disks, or move other load away."

      - alert: RaftQuotaNearlyFull
        expr: max by (job, cluster, socket) (raftkv_application_bytes / raftkv_application_limit_bytes) >= 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The application {{ $labels.socket }} uses {{ $value | humanizePercentage }} of its quota"
          description: "At the limit, its writes are rejected. Delete some of its keys, or raise its quota."

      - alert: RaftManyLeases
        expr: >-
          max by (job, cluster) (raftkv_top_application_leases) / 8192 >= 0.8
          or max by (job, cluster) (raftkv_client_leases) / 32768 >= 0.8
          or max by (job, cluster) (raftkv_lease_delays) / 65536 >= 0.8
          or max by (job, cluster) (raftkv_leases) / 4096 >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of a limit for leases and sessions is in use"
          description: "At the limit, clients get no new ones. raftctl health names the limit and the application."

      - alert: RaftBridgeOrGatewayDown
        # The second part finds a target that is down most of the time, but never for six minutes in a row.
        expr: >-
          (
            up{job=~"raft-kv.*-(bridge|http)"} == 0
            or avg_over_time(up{job=~"raft-kv.*-(bridge|http)"}[15m]) < 0.5 and changes(up{job=~"raft-kv.*-(bridge|http)"}[15m]) > 3
          ) unless on (job, cluster, instance) raftkv:on_dead_host
        for: 6m
        labels: {severity: critical}
        annotations:
          summary: "The bridge or HTTP gateway {{ $labels.instance }} does not respond"
          description: "Its clients cannot use the store. Run systemctl status raft-bridge raft-http on its host."

      - alert: RaftBridgeOutage
        expr: >-
          max without (cause) (raftkv_bridge_stuck == 1 or raftkv_bridge_has_leader == 0
          or raftkv_bridge_connections >= raftkv_bridge_connections_limit)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The bridge {{ $labels.instance }} cannot serve its clients"
          description: "It reaches no leader, its requests time out, or it has too many connections. See journalctl -u raft-bridge there."

      - alert: RaftPortClosed
        expr: raftkv_bridge_port_closed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The bridge {{ $labels.instance }} cannot open the port of {{ $labels.setting }}"
          description: "Redis clients cannot reach it there. raftctl health on its host names the cause."

      - alert: RaftHttpOutage
        expr: raftkv_http_outage == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The HTTP gateway {{ $labels.instance }} cannot reach a quorum"
          description: "Its clients get errors, and give up their locks. Run raftctl health on its host."

      - alert: RaftAgentDown
        expr: up{job=~"raft-kv.*-agent"} == 0 unless on (job, cluster, instance) raftkv:on_dead_host
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} does not respond"
          description: "Without it, its host resolves no .consul names, and its services leave DNS. Run systemctl status raft-agent there."

      - alert: RaftAgentCannotPublish
        expr: raftkv_agent_published == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} cannot publish its host's services"
          description: "Other hosts miss their changes, and may drop them from DNS. raftctl health on that host names the cause."

      - alert: RaftAgentCopyOld
        expr: raftkv_agent_copy_age_seconds > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} answers from an old copy of the catalog"
          description: "DNS on its host misses the changes of other hosts. raftctl health on that host names the cause."

      - alert: RaftAgentRejectsDefinition
        expr: raftkv_agent_rejected_files > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} has rejected the definition of a service"
          description: "That service is missing from DNS, or will be after a reboot. raftctl health on that host names the file."

      - alert: RaftInstanceMissing
        # The second comparison keeps the rule quiet if an instance has only moved to another host, as a database's primary does.
        expr: >-
          sum by (job, cluster, instance) (raftkv_agent_local_instances{status!="critical"})
          < sum by (job, cluster, instance) (raftkv_agent_local_instances{status!="critical"} offset 1h)
          and on (job, cluster) sum by (job, cluster) (raftkv_agent_local_instances{status!="critical"})
          < sum by (job, cluster) (raftkv_agent_local_instances{status!="critical"} offset 1h)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The host of the agent {{ $labels.instance }} has fewer healthy instances than an hour ago"
          description: "An instance fails its check, is drained, or was removed. raftctl service list shows the first two."

      # The next two metrics come from raft-sync-metrics.timer through the node exporter, so they have that exporter's job.
      - alert: RaftSyncBehind
        # An old report does not count here, because it raises RaftSyncUnknown.
        expr: >-
          max by (cluster, host, unit) (
            raftkv_sync_behind unless on (job, cluster, instance) time() - raftkv_sync_listed_timestamp_seconds > 300
          ) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.unit }} on {{ $labels.host }} lacks its present configuration, or has failed"
          description: "raftctl connect --list shows the reason on any host."

      - alert: RaftSyncUnknown
        # The metric vanishes with its host. The rule then uses the last report for a week, unless that host now reports with other
        # labels, or another host reports for the cluster. The last two joins cover a label "cluster" that was added or renamed.
        expr: >-
          time() - (raftkv_sync_listed_timestamp_seconds or (
            max_over_time(raftkv_sync_listed_timestamp_seconds[7d])
            unless on (cluster, instance) raftkv_sync_listed_timestamp_seconds
            unless on (job, cluster) raftkv_sync_listed_timestamp_seconds
            unless on (cluster, instance) max by (instance) (raftkv_sync_listed_timestamp_seconds)
            and on (cluster) (up or vector(1))
          )) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} no longer reports which hosts have their configuration"
          description: "See journalctl -u raft-sync-metrics on that host. If the host is gone, enable raft-sync-metrics.timer beside another node exporter."

      - alert: RaftBackupTooOld
        # A member forgets the time when it loses its data, so the rule looks at earlier samples, too. The last line leaves out a cluster that
        # was retired or has got other labels.
        expr: >-
          time() - max by (job, cluster) (max_over_time(raftkv_last_backup_timestamp_seconds[2d])) > 2 * 86400
          and on (job, cluster) max_over_time(raftkv_last_backup_timestamp_seconds[1h])
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No backup has been stored in the last two days"
          description: "On a member's host, run systemctl enable --now raft-backup.timer and systemctl start raft-backup."

      - alert: RaftTargetsMislabelled
        # The other rules would miss an outage of two clusters with the same labels, or of a target whose job has the wrong name. Two
        # reporters of connected services belong to different clusters if they list different services. An old report stops counting
        # before the five minutes of this rule are over.
        expr: >-
          sum by (job, cluster) (raftkv_is_leader) > 1
          or count by (job, cluster) (
            (raftkv_has_leader unless up{job=~"raft-kv.*", job!~".*-(bridge|http|agent)"})
            or raftkv_bridge_has_leader{job!~"raft-kv.*-bridge"}
            or raftkv_http_outage{job!~"raft-kv.*-http"}
            or raftkv_agent_published{job!~"raft-kv.*-agent"}
            or count by (job, cluster, machine_id, unit) (
              raftkv_sync_behind unless on (job, cluster, instance) time() - raftkv_sync_listed_timestamp_seconds > 240
            ) < on (job, cluster) group_left () count by (job, cluster) (time() - raftkv_sync_listed_timestamp_seconds <= 240)
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The job {{ $labels.job }} mixes clusters or has the wrong name, so an outage may raise no alert"
          description: "See \"Monitor several clusters\" in raft-kv-monitoring(7). If the labels are right, run raftctl health to look for two leaders."
