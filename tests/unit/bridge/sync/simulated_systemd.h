/*
 * One service under a simulated systemd, with its jobs, its timestamps, and a unit that requires it. The end-to-end tests
 * test_kinds_of_units.py, test_stops.py and test_taking_turns.py confirm each kind of unit on a booted host.
 */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SIMULATED_SYSTEMD_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SIMULATED_SYSTEMD_H

#include "common/host/systemd/unit.h"

#define SERVICE_NAME "shop.service"
#define TARGET_NAME "raft-wanted@" SERVICE_NAME ".target"
#define RIVAL_NAME "sorry.service"
#define DEPENDENT_NAME "proxy.service"

/* This says what wrong files do to the service. */
enum service_failure {
	FAILURE_EXITS_WITH_ERROR,
	FAILURE_EXITS_WITH_SUCCESS,
	FAILURE_SHUTS_DOWN_IN_ORDER, /* It sends STOPPING=1, and then exits with 1. */
	FAILURE_NEVER_GETS_READY,
	FAILURE_DEPENDENCY_FAILS,  /* A job that it requires fails, so systemd does not start it. */
	FAILURE_CONDITION_REJECTS, /* ExecCondition= skips the start. */
	FAILURE_RELOAD_FAILS,	   /* ExecReload= fails, and the service runs on. It would not survive a restart. */
};

struct service_kind {
	const char *name, *type;
	enum service_failure failure;
	uint64_t fails_after_ms;
	uint64_t start_ms, stop_ms;
	uint64_t restart_ms; /* This is RestartSec= with Restart=always, or 0 for Restart=no. */
	uint64_t queued_ms;  /* The job of an automatic restart waits this long for other units. */
	uint64_t life_ms;    /* A healthy process exits with 0 after this time, unless it is 0. */
	uint64_t trial_ms;   /* A process that lives for less than the default trial needs this --trial. */
	int stop_status;     /* The process exits with this status when it is stopped. */
	bool can_reload, has_trigger, has_dependent;
	bool has_rival;		 /* When the service fails, a fallback unit starts, which has Conflicts= with it. */
	bool remains_after_exit; /* An init script has started the process, and systemd knows no main process. */
};

enum service_phase { PHASE_DEAD, PHASE_FAILED, PHASE_STARTING, PHASE_RUNNING, PHASE_EXITED, PHASE_STOPPING, PHASE_AUTO_RESTART };
enum service_job { JOB_NONE, JOB_START, JOB_RESTART, JOB_STOP };
enum job_outcome { JOB_PENDING, JOB_DONE, JOB_FAILED, JOB_CANCELED };

struct simulated_service {
	const struct service_kind *kind;
	bool has_wrong_files, is_sick; /* The host sets these. A sick service exits with 1 after three seconds, whatever its files are. */
	bool is_masked;
	bool is_wanted;	   /* TARGET_NAME is active. */
	bool lacks_target; /* The service's unit lacks Wants= for sync's raft-wanted@ target. */
	bool is_reverted;  /* `systemctl revert` has deleted raft-sync.conf and raft-wanted.conf. */

	enum service_phase phase;
	uint64_t phase_ends_ms, fails_ms, exits_ms; /* 0 means never. */
	uint64_t crashed_ms;
	bool fails_by_sickness, is_ending_by_itself;

	enum service_job job;
	enum job_outcome job_outcome; /* This belongs to the last job that service_enqueue has accepted. A stop only cancels it. */
	uint64_t job_runs_ms;
	bool dependent_runs, dependent_has_job, rival_runs;

	unsigned invocation, n_starts, n_restarts;
	const char *result;
	int exit_status;
	bool is_automatic_start;
	uint64_t last_us, active_enter_us, active_exit_us;
};

/* Forgets all that a reboot erases, and queues the start for that time. */
void service_boot(struct simulated_service *service, uint64_t starts_ms);
void service_advance(struct simulated_service *service, uint64_t now_ms);

/* These functions are the verbs of systemctl. */
void service_enqueue(struct simulated_service *service, enum service_job job, uint64_t now_ms);
void service_start_dependent(struct simulated_service *service, uint64_t now_ms);
bool service_reload(struct simulated_service *service, uint64_t now_ms);
void service_reset_failed(struct simulated_service *service);
void service_show(const struct simulated_service *service, struct systemd_unit *ret);
/* The other unit is the dependent one, the rival, a target, or the socket, which is always active. */
void service_show_other(const struct simulated_service *service, const char *name, struct systemd_unit *ret);

static inline bool service_has_target(const struct simulated_service *service)
{
	return !service->lacks_target && !service->is_reverted;
}

static inline bool service_is_inactive(const struct simulated_service *service)
{
	return service->phase == PHASE_DEAD || service->phase == PHASE_FAILED;
}

#endif
