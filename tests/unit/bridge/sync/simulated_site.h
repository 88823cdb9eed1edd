/*
 * Several hosts that run sync's real loop against one simulated store. Each loop is a coroutine, which gives way whenever its port would
 * block, so a run depends only on its seed. The site checks sync's promises as it runs, and keeps the first violation.
 */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SIMULATED_SITE_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SIMULATED_SITE_H

#include "bridge/sync/service/port.h"
#include "bridge/sync/settings.h"
#include "tests/unit/bridge/sync/simulated_systemd.h"

#include <ucontext.h>

#define SITE_HOSTS_MAX 16U
#define SITE_STEP_MS 100U
#define SITE_SHORT_TRIAL_MS 5000U

/* This is what one write has stored in the prefix. Two writes can store the same value, which also serves as the hash. */
struct site_state {
	uint64_t value, put_revision;
	bool is_wrong;
};

/* This is one of sync's own keys. The revision is 0 if it does not exist. */
struct site_key {
	uint64_t value, revision;
};

/* A test can pause sync in one of these calls to its port, to provoke a race. CALL_START pauses it before a start or a restart reaches
 * systemd, and the others pause it just before the call returns. */
enum site_call { CALL_NONE, CALL_STAGE, CALL_SWITCH, CALL_READ_TARGET, CALL_RESET, CALL_START };

struct site_host;

/* A killed sync loses these fields. */
struct sync_port {
	struct site_host *host;
	struct site_state state;
	uint64_t revision, confirmed_ms;
	bool has_state, has_changed, reads_again, has_candidate;
	bool awaits_job, is_held;
};

struct site_host {
	struct site *site;
	struct simulated_service service;
	bool is_cut_off, rejects_restarts, rejects_queries;
	enum site_call held_call;
	uint64_t lags_until_ms;	 /* Until then, the watch confirms the state that it has. */
	uint64_t late_give_back; /* A request that has timed out still deletes the turn, if that has this revision. */
	uint64_t late_pass;	 /* It then also stores the pass for this value, unless that is 0. */

	/* These fields are on the disk. */
	struct site_state files;
	bool needs_reload;
	struct fixed_string marker;
	char replaced_invocation[SYSTEMD_INVOCATION_SIZE];

	/* These fields are the record in the store. */
	uint64_t reported_hash;
	bool reported_up_to_date;
	struct sync_problem status;

	/* These fields serve the checks. */
	bool is_hurt;	     /* It has replaced the files of a healthy service by wrong ones, and still has those. */
	bool is_stopped;     /* The operator has stopped the service, and nobody has had a reason to start it since. */
	bool has_shown_stop; /* Sync has queried the target since the operator's stop. */
	bool is_on_trial;    /* The service has got new files, and has neither run with them for five seconds nor been stopped. */
	bool is_at_rest;     /* The service has ended well outside a trial, and sync has had the time to notice that. */
	bool is_excused;     /* The dependent unit may be down, because sync has not seen it run since the operator's last action. */
	uint64_t switched_ms, longest_run_ms; /* One invocation has been active for that long since the switch. */
	uint64_t misled_since_ms;	      /* Since this time, `connect --list` has wrongly shown a dead service as up to date. */
	uint64_t resting_since_ms;	      /* Since this time, `connect --list` has shown a service that exited with 0 as up to date. */
	uint64_t open_until_ms;		      /* Until this time, a new change must interrupt the trial of the host with the turn. */
	uint64_t owes_switch_since_ms;
	unsigned n_turns, n_syncs;
	struct sync_problem traced;

	struct sync_port port;
	ucontext_t context;
	void *stack;
	uint64_t wakes_ms;
};

struct site {
	unsigned short random[3];
	uint64_t now_ms;
	struct sync_settings settings;
	bool has_faults; /* Requests are then slow, and some of them time out. */
	bool traces;	 /* The site prints each change of a host. */

	uint64_t revision, n_writes;
	struct site_state state;
	struct site_key turn; /* Its value is the index of the holder. */
	struct site_key pass;

	uint64_t hurting_revision; /* This write is the last one that has hurt a host. */
	unsigned n_hurt;
	char violation[256];

	unsigned n_hosts;
	struct site_host hosts[SITE_HOSTS_MAX];
	ucontext_t context;
};

/* Returns a site whose hosts run the service with the value 1. The settings are those of --rolling, and a test may change them. */
struct site *site_create(const struct service_kind *kind, unsigned n_hosts, unsigned seed);
void site_destroy(struct site *site);
void site_run(struct site *site, uint64_t ms);
unsigned site_random(struct site *site, unsigned n);

void site_put(struct site *site, uint64_t value, bool is_wrong);
void site_kill_sync(struct site_host *host);
void site_reboot(struct site_host *host);
void site_stop_service(struct site_host *host);
void site_start_service(struct site_host *host);
void site_reset_failed(struct site_host *host);
/* A request arrives at the socket of the service, if it has one. */
void site_trigger(struct site_host *host);

/* Returns NULL if the turn is free. */
struct site_host *site_holder(struct site *site);
/* Judges a row as `connect --list` does. */
bool site_lists_up_to_date(const struct site_host *host);

/* The port calls these functions. */
void site_sleep(struct site_host *host, uint64_t ms);
void site_check_switch(struct site_host *host, struct site_state state);
void site_check_start(struct site_host *host);
void site_give_back(struct site *site, uint64_t passed_value);
void site_violate(const struct site_host *host, const char *text);

#endif
