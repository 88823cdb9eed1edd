/* Asks the bridge on this host about its TCP ports and rejected Redis commands. The functions print nothing. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_DIAGNOSIS_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_DIAGNOSIS_H

#include "common/base/fixed_string.h"
#include "daemon/raftctl/cluster/ctl.h"

#include <sys/types.h>

#define DIAGNOSIS_WORD_SIZE 96U
#define DIAGNOSIS_REJECTIONS_MAX 128U

/* An address is HOST:PORT, or "off". */
struct diagnosed_port {
	char wanted[DIAGNOSIS_WORD_SIZE]; /* the setting that the bridge has loaded */
	char open[DIAGNOSIS_WORD_SIZE];	  /* the address at which it listens */
	char error[DIAGNOSIS_WORD_SIZE];  /* why these two differ */
};

struct diagnosed_rejection {
	char command[DIAGNOSIS_WORD_SIZE];
	uint64_t age_s;
};

struct diagnosis {
	pid_t listener_pid; /* the process that has opened the bridge's socket, which may be systemd; 0 if unknown */
	struct diagnosed_port redis_port, app_port;
	unsigned n_rejections;
	struct diagnosed_rejection rejections[DIAGNOSIS_REJECTIONS_MAX];
	struct fixed_string error; /* This says why the result is not DIAGNOSIS_OK. */
};

enum diagnosis_result {
	DIAGNOSIS_OK,
	DIAGNOSIS_NO_BRIDGE, /* Nobody listens at the socket. */
	DIAGNOSIS_FAILED,    /* This user may not ask, or the bridge does not reply. */
};

enum diagnosis_result diagnosis_fetch(const struct ctl *ctl, struct diagnosis *ret);
/* Returns the setting as struct diagnosed_port shows it. */
struct fixed_string diagnosis_format_address(const struct config_listen *address);
/* Returns true if this host certainly lacks the IP address. The bridge opens app_listen even then. */
bool diagnosis_host_lacks(const struct config_listen *address);

#endif
