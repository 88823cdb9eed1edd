# Prometheus alerts for a raft-kv cluster. "Monitor with Prometheus" in raft-kv(7) explains the setup.

groups:
  - name: raft-kv
    rules:
      - alert: RaftMemberDown
        expr: up{job="raft-kv"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Run systemctl status 'raft@*' on its host. Three members survive the loss of one, five the loss of two."

      - alert: RaftNoLeader
        # absent() is needed because max() returns nothing if no member reports metrics.
        expr: max by (job) (raftkv_has_leader{job="raft-kv"}) == 0 or absent(raftkv_has_leader{job="raft-kv"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No member reports a leader: the cluster takes no writes, or all metrics are lost"
          description: "Start the members that are down, and check the network between the hosts."

      - alert: RaftMemberNotHeard
        expr: raftkv_peer_silent{job="raft-kv"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader gets no answers from member {{ $labels.peer }}"
          description: "It does not count for a majority, even if it runs. See raftctl status, and the journal on its host."

      - alert: RaftAlarm
        expr: raftkv_alarm{job="raft-kv"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: alarm {{ $labels.alarm }}"
          description: "ALARMS in raft-kv(7) says what to do."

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
          description: "Every write waits for the disks of a majority. Use faster disks, or move other load away."
