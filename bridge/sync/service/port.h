/*
 * All that the loop needs from outside: the clock, the store, the files and systemd. host/environment.c implements these functions for a
 * real host, and the unit tests link a simulated host instead. Any function that can fail may also block for a long time.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_PORT_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_PORT_H

#include "bridge/sync/problem.h"
#include "common/host/systemd/unit.h"

struct sync_port;

/* The clock -------------------------------------------------------------------------------------------- */

/* This is CLOCK_MONOTONIC, like the timestamps of a unit. */
uint64_t sync_port_now_ms(const struct sync_port *port);
/* Waits for SYNC_TICK_MS. */
void sync_port_pause(struct sync_port *port);

/* The store -------------------------------------------------------------------------------------------- */

/* A state is the keys and values of the prefix at one moment. */
struct sync_state {
	uint64_t hash;
	uint64_t revision; /* A leader has confirmed the state at this revision of the store. */
	bool has_changed;  /* The keys were changed or read again since the last call of sync_port_stage. */
};

/* Waits a tick or two. Returns CTL_TIMEOUT, and no problem, if no state has arrived or been confirmed in that time. */
int sync_port_wait_for_state(struct sync_port *port, struct sync_state *ret, struct sync_problem *problem);
/* Makes sure that the next state is at least as new as this call. */
void sync_port_read_again(struct sync_port *port);

enum sync_holder { SYNC_HOLDER_UNKNOWN, SYNC_HOLDER_NONE, SYNC_HOLDER_SELF, SYNC_HOLDER_OTHER };

struct sync_turn_view {
	enum sync_holder holder; /* It is unknown after a failure, and after a write that another host has forestalled. */
	uint64_t revision;	 /* This is the revision of the key, or 0 if nobody has the turn. */
};

/* The pass names the state that has last survived a canary's trial. */
struct sync_pass {
	uint64_t hash;
	uint64_t revision; /* This is the revision of the key, or 0 if there is none. */
};

int sync_port_read_turn(struct sync_port *port, struct sync_turn_view *ret, struct sync_problem *problem);
/* These two write only if the turn is still as it was read. A write that has failed may still take effect later. */
int sync_port_claim_turn(struct sync_port *port, struct sync_turn_view *turn, struct sync_problem *problem);
/* If `passed` is not NULL, the same transaction stores its pass. */
int sync_port_give_back_turn(struct sync_port *port, struct sync_turn_view *turn, const struct sync_state *passed,
			     struct sync_problem *problem);
int sync_port_read_pass(struct sync_port *port, struct sync_pass *ret, struct sync_problem *problem);
/* Deletes the pass, unless it has changed since it was read. */
int sync_port_delete_pass(struct sync_port *port, const struct sync_pass *pass, struct sync_problem *problem);

/* Passes the status to systemd, and to the host's record unless `state` is NULL. */
void sync_port_report(struct sync_port *port, const struct sync_problem *status, bool is_up_to_date, const struct sync_state *state);

/* The files -------------------------------------------------------------------------------------------- */

struct sync_stage {
	bool awaits_deletion; /* The state lacks keys of the files, and more deletions may follow. */
	bool has_change;      /* The state differs from the files, and has passed the check. */
	bool check_is_blind;  /* The last check has opened none of the new files. */
};

bool sync_port_has_files(const struct sync_port *port);
/* Returns true if the files were edited. The last state must have been delivered. This is cheap unless the files were touched. */
bool sync_port_has_edited_files(struct sync_port *port);
/* Compares the last state with the files, and checks it. sync_port_switch may follow if will_switch is set, or if there are no files. */
int sync_port_stage(struct sync_port *port, bool will_switch, struct sync_stage *ret, struct sync_problem *problem);
/* *ret_has_switched can be true after a failure. */
int sync_port_switch(struct sync_port *port, bool *ret_has_switched, struct sync_problem *problem);
void sync_port_prune(struct sync_port *port);

/* The next functions use files that outlast the process. directory.h describes them. */
bool sync_port_needs_reload(const struct sync_port *port);
bool sync_port_track_invocation(struct sync_port *port, const char *invocation);
void sync_port_record_reload(struct sync_port *port);
bool sync_port_read_marker(const struct sync_port *port, struct fixed_string *ret);
void sync_port_write_marker(struct sync_port *port, const char *text);

/* systemd ---------------------------------------------------------------------------------------------- */

void sync_port_notify_ready(struct sync_port *port);
int sync_port_read_unit(struct sync_port *port, const char *name, struct systemd_unit *ret, struct sync_problem *problem);

struct sync_request {
	const char *verb, *unit;
	bool no_block;
	bool replaces_jobs; /* Without this, systemctl gets --job-mode=fail, so that the request never cancels a stop. */
	/* If this is set, it gets each line of --show-transaction and each error, as soon as systemctl prints it. It returns false
	 * to end the wait for the job. */
	bool (*follow)(void *arg, const char *line);
	void *arg;
};

int sync_port_systemctl(struct sync_port *port, const struct sync_request *request, struct sync_problem *problem);
/* Runs the operator's command. */
int sync_port_run_command(struct sync_port *port, struct sync_problem *problem);

#endif
