/*
 * Runs a check that connects to a port at intervals. Applications define checks, and must not reach other hosts through the agent. So a
 * probe connects only to this host's addresses, and resolves no name.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_CHECKS_PROBE_H
#define RAFT_KV_BRIDGE_AGENT_CHECKS_PROBE_H

#include "bridge/agent/checks/check.h"

#include <event2/buffer.h>

struct check_probe;

/* What one kind of check does with its connection. */
struct probe_protocol {
	const char *name; /* It begins the check's output. */
	bool (*parse_target)(const char *text, struct check_endpoint *ret);
	/* This function runs when the connection is open. It sends a request, or calls probe_finish. */
	void (*connected)(struct check_probe *probe, const struct check_definition *check, const struct check_endpoint *endpoint,
			  struct evbuffer *output);
	/* This function runs whenever input has arrived. It is NULL if the protocol reads nothing. */
	void (*received)(struct check_probe *probe, struct evbuffer *input);
};

/* With a protocol as their first argument, these are the functions of a struct check_runner. probe_validate accepts any numeric address,
 * because a floating address may move to this host later. Until then, the check fails without connecting. */
int probe_validate(const struct probe_protocol *protocol, const struct check_environment *environment, const struct check_definition *check,
		   const char *address, struct error_message *problem);
void *probe_start(const struct probe_protocol *protocol, const struct check_environment *environment, struct local_check *check,
		  const char *address);
void probe_restart(void *run); /* Checks at once, and then at short intervals for as long as a starting service fails. */
void probe_stop(void *run);

/* A protocol calls these functions. Only the first result of an attempt counts, and probe_finish also closes the connection. */
void probe_report(struct check_probe *probe, enum check_status status, const char *result);
void probe_finish(struct check_probe *probe, enum check_status status, const char *result);

#endif
