/*
 * Gives the one verdict on a service that the status, the reload and the turn all use. It takes systemd's word on failures, and the
 * target's word on stops. The first row that fits applies. This code is pure.
 *
 *   The unit                 and                                                    Verdict          The debt
 *   is missing, or a job                                                            MISSING, JOB     ends
 *   is down                  is not wanted, or is masked                            STOPPED (1)      ends
 *   is down                  systemd reports a failure                              FAILING          stays
 *   is down                  its socket or timer is active                          IDLE             is paid (2)
 *   is down                  sync has a debt, so it has ended during its trial      FAILING          stays
 *   is down                                                                         ENDED
 *   waits for its restart    has ended well after a short trial, without the turn   IDLE             is paid (2)
 *   waits for its restart                                                           FAILING          stays
 *   is in any other state    has failed, and has not run for --trial since (3)      FAILING          stays
 *   is active                sync has no debt, or this invocation has lasted        STEADY           is paid (2)
 *                            its trial with the present files
 *   is in any other state                                                           UNSETTLED        stays
 *
 * (1) The verdict is IDLE if the unit is not masked, and its socket or timer is active.
 * (2) The debt stays while this host has the turn, or the service lacks its reload or its dependent units.
 * (3) systemd forgets the result of a run at an automatic restart. A restart that sync sees only afterwards is therefore a failure,
 *     unless the invocation before it had lasted --trial. So is the death of a daemon whose unit stays active.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_VERDICT_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_VERDICT_H

#include "bridge/sync/service/debt.h"

#define SYNC_SHORT_TRIAL_MS 5000U

enum sync_verdict {
	SYNC_UNKNOWN, /* systemd has not replied. */
	SYNC_MISSING,
	SYNC_JOB, /* The unit only gets its files. */
	SYNC_STOPPED,
	SYNC_ENDED,
	SYNC_IDLE,
	SYNC_FAILING,
	SYNC_UNSETTLED,
	SYNC_STEADY,
};

struct sync_service {
	/* The caller sets these fields. */
	uint64_t canary_ms;
	bool has_turn;	   /* This host had the turn when it last read it. */
	bool is_canary;	   /* The present files need a canary's trial, and not the short one. */
	bool needs_reload; /* The service has not loaded the present files yet. */

	enum sync_verdict verdict;
	struct sync_unit unit; /* This is the last observation that has succeeded. */
	struct sync_debt debt;
	uint64_t loaded_ms; /* At this time, the service had loaded the files. A new process assumes the time of its own start. */
	/* This invocation has run for --trial with the present files, or has ended idle, so its automatic restart is no failure. */
	bool has_lasted;
};

/* Updates the verdict and the debt. */
void sync_service_observe(struct sync_service *service, const struct sync_unit *unit, uint64_t now_ms);
/* Takes on the debt if the service runs or is failing. The caller stores it before it replaces the files or restarts the unit. */
void sync_service_disturb(struct sync_service *service);
void sync_service_record_reload(struct sync_service *service, uint64_t now_ms);

/* Returns the time for which the service must run with its present files. */
uint64_t sync_service_trial_ms(const struct sync_service *service);
/* Returns true if the unit is active, and is not a daemon that has died. */
bool sync_service_is_up(const struct sync_service *service);
/* Returns true if the service has no process, and neither a start job nor an automatic restart is pending. */
bool sync_service_is_dead(const struct sync_service *service);
/* Returns true if the service is failing, and not merely recovering from an earlier failure. */
bool sync_service_has_failed_with_files(const struct sync_service *service);
/* Returns true if the dependent units can be started now, and have not been for this invocation. */
bool sync_service_owes_dependents(const struct sync_service *service);

#endif
