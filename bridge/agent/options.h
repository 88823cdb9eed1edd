/* The agent's command line. docs/reference/raft-agent.md describes the options. */
#ifndef RAFT_KV_BRIDGE_AGENT_OPTIONS_H
#define RAFT_KV_BRIDGE_AGENT_OPTIONS_H

#include "bridge/agent/base/address.h"
#include "bridge/agent/base/host.h"
#include "common/config/config.h"

#include <limits.h>

struct agent_options {
	struct agent_host host; /* Its address is NULL unless --address was given. */
	const char *bridge, *config, *dns, *api, *metrics;
	const char *services_folder, *state_folder, *runtime_folder;
	bool has_dns, has_api; /* The command line has these options, so they are not just the defaults. */
	union ip_socket_address dns_address;
	struct config_listen metrics_address;
	char metrics_words[256];	   /* `metrics` points here if its value was given as two arguments. */
	char host_name[HOST_NAME_MAX + 1]; /* host.node points here by default, so the structure must keep its address. */
};

/* Returns the exit status after printing the help or an error, or -1 if the agent is to run. */
int agent_options_parse(int argc, char **argv, struct agent_options *options);

#endif
