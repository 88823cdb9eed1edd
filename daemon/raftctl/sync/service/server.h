/* The state of a sync that runs as a service. loop.c changes it, and status.c describes it. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_SERVER_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_SERVER_H

#include "daemon/raftctl/sync/service/pace.h"
#include "daemon/raftctl/sync/service/turn.h"
#include "daemon/raftctl/sync/settings.h"

/* A step that has succeeded is all zeros. */
struct sync_step {
	struct sync_problem problem;
	uint64_t backoff_ms, retry_ms;
};

struct sync_server {
	const struct sync_settings *settings;
	struct sync_port *port;
	struct sync_state state;
	struct sync_stage stage;
	struct sync_step read, update, reload, roll;
	uint64_t confirmed_ms; /* This is the time of the last state, or of the start. */
	uint64_t revision;     /* The files were last found equal to the state at this revision. */
	bool has_state, is_ready, needs_reload;

	/* The remaining fields need a unit. */
	struct sync_trial trial;
	uint64_t looked_ms; /* At this time, sync last looked at the unit and the turn. */
	struct sync_pace pace;
	bool is_paced, has_logged_failure;
	struct sync_turn turn;
	struct sync_turn_view turn_key;
};

static inline bool sync_step_has_failed(const struct sync_step *step)
{
	return step->problem.text[0] != '\0';
}

#endif
