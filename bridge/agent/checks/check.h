/*
 * The status of one check of this host, and the rules by which results change it. The results come from a runner, which does the I/O for
 * one kind of check. This file has none, and `now_ms` is always a time of the monotonic clock.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_CHECKS_CHECK_H
#define RAFT_KV_BRIDGE_AGENT_CHECKS_CHECK_H

#include "bridge/agent/base/host.h"
#include "bridge/agent/copy/instance.h"

struct local_check;

/* The environment holds the parts of the agent that runners use. All checks share one environment. */
struct check_environment {
	const struct check_runner *const *runners; /* This array has a runner for each enum check_kind. */
	const struct agent_host *host;
	struct event_base *base;
	struct unit_watcher *units;
};

/* A runner reports results with check_report, but only from the event loop and never during one of these calls. `address` is the
 * address of the check's service, or empty. Only `start` and `stop` are mandatory. */
struct check_runner {
	/* Rejects a definition that is well-formed, but that this host cannot run. Returns 0 or -EINVAL. */
	int (*validate)(const struct check_environment *environment, const struct check_definition *definition, const char *address,
			struct error_message *problem);
	/* Returns the runner's state for this check, which the other functions get as `run`. */
	void *(*start)(const struct check_environment *environment, struct local_check *check, const char *address, uint64_t now_ms);
	void (*stop)(void *run);
	/* Checks again at once. A kind has this function if its last result says nothing about a service that has just started. */
	void (*restart)(void *run);
	/* Reschedules the expiry after a heartbeat. Only a kind with this function accepts heartbeats. */
	void (*heartbeat)(void *run, uint64_t now_ms);
};

/* The registry observes each check. `status_changed` makes it publish the service again. `service_started` tells it that the service's
 * unit has started, so that it restarts the service's other checks. */
struct check_observer {
	void (*status_changed)(void *arg);
	void (*service_started)(void *arg, uint64_t now_ms);
	void *arg;
};

struct local_check {
	struct check_definition definition;
	enum check_status status;
	char output[CHECK_OUTPUT_SIZE];
	bool has_result;     /* This is false while the status is only assumed, because the check has not run yet. */
	uint64_t expires_ms; /* A TTL check becomes critical at this time, unless a heartbeat arrives first. */
	bool has_expired;    /* The TTL has run out, and no heartbeat or registration has arrived since then. */
	uint64_t critical_since_ms;
	/* A heartbeat that changes only its note, and not the status, is published with a delay. These fields say that such a note is
	 * waiting, and when the next one may be published. */
	bool has_unpublished_note;
	uint64_t earliest_note_ms;

	/* check_start sets these fields. */
	const struct check_runner *runner;
	void *run;
	struct check_observer observer;
};

int check_validate(const struct check_environment *environment, const struct check_definition *definition, const char *address,
		   struct error_message *problem);
/* `before` is the check that the new one replaces, or NULL. If both check the same target, the new one continues with the old status, so
 * that a changed definition does not take a healthy service out of DNS. */
struct local_check *check_new(const struct check_definition *definition, const struct local_check *before, uint64_t now_ms);
/* Makes a new check critical, whatever its initial status is, because the host has booted since its registration. A TTL counts as expired,
 * so that a service which registers again gets its initial status. */
void check_mark_booted(struct local_check *check, uint64_t now_ms);
void check_start(struct local_check *check, const struct check_environment *environment, const char *address,
		 struct check_observer observer, uint64_t now_ms);
void check_free(struct local_check *check);

void check_report(struct local_check *check, enum check_status status, const char *output, uint64_t now_ms);
/* Publishes the text that a service sent with its last heartbeat, if the rate limit had held that text back and now allows it. */
void check_publish_note(struct local_check *check, uint64_t now_ms);
/* Records a status that the service itself has sent, and starts the TTL again. The check must accept heartbeats. */
void check_heartbeat(struct local_check *check, enum check_status status, const char *output, uint64_t now_ms);
bool check_accepts_heartbeats(const struct local_check *check);
void check_expire(struct local_check *check, uint64_t now_ms);
/* Starts the TTL of a check again, because its service has registered again. The check keeps its status, but returns to its initial status
 * if the TTL had already expired. For a check without a TTL, this function does nothing. */
void check_restart_ttl(struct local_check *check, uint64_t now_ms);
/* Discards a result that describes an earlier run of the service, and checks again. The observer is not called. */
void check_restart(struct local_check *check, uint64_t now_ms);
/* A service is removed when a check has been critical for `deregister_after_ms`. This function starts that period again. */
void check_postpone_removal(struct local_check *check, uint64_t now_ms);
/* Returns true if the check has been critical for so long that its service is to be removed. */
bool check_is_abandoned(const struct local_check *check, uint64_t now_ms);

#endif
