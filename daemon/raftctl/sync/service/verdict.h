/* Follows a service over time, and gives the one verdict on it that the status, the reload and the turn all use. This code is pure. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_VERDICT_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_VERDICT_H

#include "daemon/raftctl/sync/service/debt.h"

#define SYNC_SHORT_TRIAL_MS 5000U

enum sync_verdict {
	SYNC_UNKNOWN, /* systemd has not replied. */
	SYNC_MISSING,
	SYNC_JOB,	/* The unit only gets its files. */
	SYNC_STOPPED,	/* Somebody else has stopped it, or it is inactive without a debt or a trigger. */
	SYNC_IDLE,	/* It awaits its trigger, or its restart after a successful exit that did not come at once. */
	SYNC_FAILING,	/* It has failed or was restarted automatically, and has neither run for --trial nor become idle since. */
	SYNC_UNSETTLED, /* It is starting or stopping, or its trial is under way. */
	SYNC_STEADY,	/* It is active without a debt, or one invocation has lasted its trial or has ended idle with the present files. */
};

struct sync_service {
	/* The caller sets these fields. */
	uint64_t canary_ms;
	bool is_canary;	   /* The present files need a canary's trial, and not the short one. */
	bool needs_reload; /* The service has not loaded the present files yet. */

	enum sync_verdict verdict;
	struct sync_unit unit; /* This is the last observation that has succeeded. */
	struct sync_debt debt;
	/* At these times, the files were replaced, and the service had loaded them. A new process assumes the time of its own start. */
	uint64_t switched_ms, loaded_ms;
	bool has_failed_with_files; /* The service has failed since it loaded the current files. */
	/* The last automatic restart came after a life of some seconds, and sync has not seen how that ended. systemd forgets the exit
	 * status at the restart, so the service may be a healthy worker that replaces itself. */
	bool may_recycle;
	bool has_just_crashed; /* The last observation has found a new invocation after a failure. */
	bool expects_restart;  /* This invocation has ended idle, so the next one is no crash, however often systemd counts it. */
};

/* Updates the verdict and the debt. */
void sync_service_observe(struct sync_service *service, const struct sync_unit *unit, uint64_t now_ms);
/* Takes on the debt if the service runs or is failing. The caller stores it before it replaces the files or restarts the unit. */
void sync_service_disturb(struct sync_service *service);
void sync_service_record_switch(struct sync_service *service, uint64_t now_ms);
void sync_service_record_reload(struct sync_service *service, uint64_t now_ms);

/* Returns the time for which the service must run with its present files. */
uint64_t sync_service_trial_ms(const struct sync_service *service);
/* Returns true if the unit is active, and is not a daemon that has died. */
bool sync_service_is_up(const struct sync_service *service);
/* Returns true if the service has no process, and nothing is starting one now. */
bool sync_service_is_down(const struct sync_service *service);
/* Returns true if the dependent units can be started now, and have not been for this invocation. */
bool sync_service_owes_dependents(const struct sync_service *service);

#endif
