/* The state of one run of raftctl. cli/main.c prepares it, and passes it to the verb that the command line names. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_CTL_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_CTL_H

#include "common/config/config.h"
#include "common/host/fail.h"
#include "daemon/raftctl/base/options.h"
#include "daemon/raftctl/cluster/links.h"
#include "kv/protocol/admin.h"

#include <stdio.h>

struct ctl {
	struct ctl_options options;
	struct client_credentials access; /* Connections use these credentials. */
	/* `config` is read from raft.conf. ctl_discover then replaces its members by the cluster's current members. */
	struct config config;
	struct config known;		 /* The members of `config`, plus those that appear only in raft.conf. */
	struct kv_membership membership; /* membership.count is 0 if no member has replied. */
	const char *command;		 /* This is the whole name, such as "member add". */
	bool asks_bridge;		 /* Requests go to the bridge instead of the members. */
	int n_arguments;		 /* The arguments exclude the command, the subcommand and all options. */
	char **arguments;
	char **program; /* The words of the program to run end with NULL. This is NULL if there are none. */
	struct links links;
	struct time_budget *budget; /* This is NULL unless the command has the flag COMMAND_HAS_TIME_BUDGET. */
	uint64_t deadline_us;	    /* Requests to the members fail at this time. */
	bool wrote;   /* An earlier request has already modified the cluster, so error messages must not say "Nothing was changed". */
	bool changed; /* init or join has changed a file, a unit or the membership. */
	/* The result of the last successful ctl_ask. answer.data is valid until the next request. */
	struct kv_answer_body answer;
	uint64_t answerer_id;
	bool repeated; /* The query was resent, and may have been executed twice. */
};

#endif
