/*
 * Collects a member's status, alarms, health checks and recent events for raftctl and monitoring. It only reads the other parts of
 * raftd.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_HEALTH_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_HEALTH_H

#include "daemon/raftd/state_machine.h"
#include "daemon/raftd/operations/backup_record.h"
#include "daemon/raftd/operations/reload.h"
#include "kv/protocol/event_log.h"

struct health {
	struct member *member;
	const struct clients *clients;
	const struct access *access;
	const struct limit *limit;
	const struct writes *writes;
	const struct reads *reads;
	const struct machine *machine;
	struct reload *reload;
	struct kv_event_log event_log; /* the event log: the journal's last lines about elections, alarms and members */
	uint64_t leader, leader_term, leader_since_us;
	struct metrics_histogram iterations; /* durations of the event loop's iterations */
	uint64_t turn_us_max, turn_work_max, total_work;
	struct backup_record backups;
};

/* Starts copying journal lines into the event log. */
void health_begin_event_log(struct health *health);
void health_record_iteration(struct health *health, uint64_t began_us);
/* Refreshes the member's status. Returns the status fields that facts.def lists, and the replicator's metrics. */
void health_get_status(struct health *health, struct replicator_metrics *ret_metrics, struct kv_member_status *ret_status);
/* Writes a line for each check of /healthz, or of /readyz if `ready` is set. Returns false if a check failed. */
bool health_check(struct health *health, bool ready, struct metrics_text *text);

#endif
