/* The state of a sync that runs as a service. loop.c and rollout.c change it, and status.c describes it. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_SERVER_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_SERVER_H

#include "bridge/sync/problem.h"
#include "bridge/sync/service/care.h"
#include "bridge/sync/service/pace.h"
#include "bridge/sync/service/port.h"
#include "bridge/sync/service/rollout.h"
#include "bridge/sync/settings.h"

/* A step that has succeeded is all zeros. */
struct sync_step {
	struct sync_problem problem;
	uint64_t backoff_ms, retry_ms;
};

/* Sync looks for local edits of the files, and repairs them. */
struct sync_edits {
	uint64_t checked_ms;
	uint64_t repaired_hash; /* The repairs are counted for the state with this hash. */
	unsigned n_repairs;
	bool are_kept; /* The files are edited, and sync has given up repairing them. */
};

struct sync_server {
	const struct sync_settings *settings;
	struct sync_port *port;
	struct sync_step read, update, reload, roll;
	struct sync_state state;
	uint64_t confirmed_ms; /* This is the time of the last state, or of the start. */
	struct sync_stage stage;
	struct sync_state files; /* The files were last found equal to this state. Its revision is 0 until then. */
	struct sync_edits edits;
	struct sync_care care;
	bool has_state, is_ready;

	/* These fields need a unit. */
	uint64_t polled_ms; /* At this time, sync last polled the unit and the turn. */
	struct sync_pace pace;
	bool is_paced, has_logged_failure;

	struct sync_rollout rollout; /* This is used only with --rolling. */
};

static inline bool sync_step_has_failed(const struct sync_step *step)
{
	return step->problem.text[0] != '\0';
}

/* Stores the problem in the step, and schedules the retry. Returns true if the problem differs from that of the last attempt. */
bool sync_server_record_failure(const struct sync_server *server, struct sync_step *step, const struct sync_problem *problem,
				uint64_t backoff_max_ms);
/* Asks systemd about the unit, updates the verdict, and logs a new failure of the service. */
void sync_server_observe(struct sync_server *server);

#endif
