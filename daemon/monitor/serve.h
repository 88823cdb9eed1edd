/* The process of raft-monitor.service, which `raftctl serve-metrics` runs. */
#ifndef RAFT_KV_DAEMON_MONITOR_SERVE_H
#define RAFT_KV_DAEMON_MONITOR_SERVE_H

/* Serves the sockets that systemd has passed until SIGTERM arrives. Prints its errors, and returns an exit status. */
int monitor_serve(void);

#endif
