# This Prometheus configuration monitors a raft-kv cluster of three hosts through a port for each program, as "A port for each program" in
# raft-kv-metrics(7) describes. Replace the addresses and the cluster's name, and delete the jobs of programs that you do not use.
#
# "raftctl monitor" is simpler: it opens one port for each host, and prints a configuration that replaces this one.
#
# The alerting rules rely on the names of the jobs. All targets are static, because a target that vanishes from service discovery raises no
# alert.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

# Prometheus shows alerts on its own page. To get notifications, name your Alertmanager here.
#alerting:
#  alertmanagers:
#    - static_configs:
#        - targets: ['localhost:9093']

rule_files:
  - prometheus-alerts.yml

scrape_configs:
  # These targets are the members.
  - job_name: raft-kv
    static_configs:
      - targets: ['10.0.0.1:7601', '10.0.0.2:7601', '10.0.0.3:7601']
        labels: {cluster: shop}

  # Also list the hosts that have clients but no member.
  - job_name: raft-kv-bridge
    static_configs:
      - targets: ['10.0.0.1:7600', '10.0.0.2:7600', '10.0.0.3:7600']
        labels: {cluster: shop}

  # These targets are the proxies of the gateways. Each application's gateway needs a target of its own, such as '10.0.0.1:7610'.
  - job_name: raft-kv-http
    static_configs:
      - targets: ['10.0.0.1:7603', '10.0.0.2:7603', '10.0.0.3:7603']
        labels: {cluster: shop}

  - job_name: raft-kv-agent
    static_configs:
      - targets: ['10.0.0.1:7602', '10.0.0.2:7602', '10.0.0.3:7602']
        labels: {cluster: shop}

  # These targets are the node exporters of the hosts on which raft-sync-metrics.timer is enabled.
  - job_name: node
    static_configs:
      - targets: ['10.0.0.1:9100', '10.0.0.2:9100']
        labels: {cluster: shop}
