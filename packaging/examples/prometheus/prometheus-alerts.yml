# Prometheus alerts for a raft-kv cluster. "Monitor with Prometheus" in raft-kv-monitoring(7) explains the setup.

groups:
  - name: raft-kv
    rules:
      - alert: RaftMemberDown
        expr: up{job="raft-kv"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: "Run systemctl status 'raft@*' on its host. Three members survive the loss of one, five the loss of two."

      - alert: RaftNoLeader
        # absent() is needed because max() returns nothing if no member reports metrics.
        expr: max by (job) (raftkv_has_leader{job="raft-kv"}) == 0 or absent(raftkv_has_leader{job="raft-kv"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No member reports a leader: the cluster accepts no writes, or all metrics are lost"
          description: "Start the members that are down, and check the network between the hosts."

      - alert: RaftLogConflict
        expr: raftkv_log_conflict_index{job="raft-kv"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has acknowledged writes that the leader lacks"
          description: "Keep this member's data. See log_conflict in raft-kv-troubleshooting(7)."

      - alert: RaftMemberNotHeard
        expr: raftkv_peer_silent{job="raft-kv"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader gets no replies from member {{ $labels.peer }}"
          description: "It does not count towards the quorum, even if it runs. See raftctl status, and the journal on its host."

      - alert: RaftAlarm
        expr: raftkv_alarm{job="raft-kv"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: alarm {{ $labels.alarm }}"
          description: "The section ALARMS in raft-kv-troubleshooting(7) says what to do."

      - alert: RaftMemberBehind
        expr: >-
          raftkv_commit_index{job="raft-kv"} - raftkv_applied_index > 1000
          or raftkv_peer_behind{job="raft-kv"} == 1 or raftkv_peer_needs_snapshot{job="raft-kv"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a member stays behind"
          description: "Its disk or its network is too slow. raftctl status shows which member it is."

      - alert: RaftManyElections
        expr: increase(raftkv_leader_changes_total{job="raft-kv"}[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | printf \"%.0f\" }} new leaders in an hour"
          description: "Disks or the network may be too slow for the election timeouts in raft.conf(5)."

      - alert: RaftSlowDisk
        expr: histogram_quantile(0.99, rate(raftkv_sync_duration_seconds_bucket{job="raft-kv"}[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk takes {{ $value | humanizeDuration }} for a write"
          description: "Every write waits for the disks of a quorum. Use faster disks, or move other load away."

      - alert: RaftManyLeases
        expr: >-
          max by (job) (raftkv_top_application_leases{job="raft-kv"}) / 8192 >= 0.8
          or max by (job) (raftkv_client_leases{job="raft-kv"}) / 32768 >= 0.8
          or max by (job) (raftkv_lease_delays{job="raft-kv"}) / 65536 >= 0.8
          or max by (job) (raftkv_leases{job="raft-kv"}) / 4096 >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of a limit for leases and sessions is in use"
          description: "At the limit, clients get no new ones. raftctl health names the limit and the application."

      - alert: RaftHttpOutage
        expr: raftkv_http_outage{job="raft-kv-http"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The HTTP gateway {{ $labels.instance }} cannot reach a quorum"
          description: "Its clients get errors, and give up their locks. Run raftctl health on its host."

      - alert: RaftAgentDown
        expr: up{job="raft-kv-agent"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} does not respond"
          description: "Without it, its host resolves no .consul names, and its services leave DNS. Run systemctl status raft-agent there."

      - alert: RaftAgentCannotPublish
        expr: raftkv_agent_published{job="raft-kv-agent"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} cannot publish its host's services"
          description: "Other hosts miss their changes, and may drop them from DNS. raftctl health on that host names the cause."

      - alert: RaftAgentCopyOld
        expr: raftkv_agent_copy_age_seconds{job="raft-kv-agent"} > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} answers from an old copy of the catalog"
          description: "DNS on its host misses the changes of other hosts. raftctl health on that host names the cause."

      - alert: RaftAgentRejectsDefinition
        expr: raftkv_agent_rejected_files{job="raft-kv-agent"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent {{ $labels.instance }} has rejected the definition of a service"
          description: "That service is missing from DNS, or will be after a reboot. raftctl health on that host names the file."

      - alert: RaftInstanceMissing
        # The second comparison keeps the rule quiet if an instance has only moved to another host, as a database's primary does.
        expr: >-
          sum by (job, instance) (raftkv_agent_local_instances{job="raft-kv-agent", status!="critical"})
          < sum by (job, instance) (raftkv_agent_local_instances{job="raft-kv-agent", status!="critical"} offset 1h)
          and on (job) sum by (job) (raftkv_agent_local_instances{job="raft-kv-agent", status!="critical"})
          < sum by (job) (raftkv_agent_local_instances{job="raft-kv-agent", status!="critical"} offset 1h)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The host of the agent {{ $labels.instance }} has fewer healthy instances than an hour ago"
          description: "An instance fails its check, is drained, or was removed. raftctl service list shows the first two."

      # The next two metrics come from raft-sync-metrics.timer through the node exporter, so they have that exporter's job.
      - alert: RaftSyncBehind
        expr: max by (host, unit) (raftkv_sync_behind) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.unit }} on {{ $labels.host }} lacks its present configuration, or has failed"
          description: "raftctl connect --list shows the reason on any host."

      - alert: RaftSyncUnknown
        expr: time() - raftkv_sync_listed_timestamp_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} no longer reports which hosts have their configuration"
          description: "See journalctl -u raft-sync-metrics on that host."

      - alert: RaftBackupTooOld
        # A member forgets the time when it restarts, so the rule looks at earlier samples, too.
        expr: time() - max by (job) (max_over_time(raftkv_last_backup_timestamp_seconds{job="raft-kv"}[2d])) > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No backup has been stored in the last two days"
          description: "Enable raft-backup.timer on a host with a member. If it is enabled, see journalctl -u raft-backup."
