/*
 * Tracks the cluster's applications (tenants): their quotas, and the connection and request counts that bridges report. A quota is an
 * admission limit (admission.h) for the keys of one scope (kv/store/scope.h). Quotas come from the store's table and from the leader's
 * raft.conf, and all of them apply. No quota counts the keys of a declared cache (caches.h).
 *
 * This module must not depend on clients, sockets or the event loop.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_APPLICATIONS_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_APPLICATIONS_H

#include "daemon/raftd/limits/admission.h"
#include "daemon/raftd/limits/bridges.h"
#include "daemon/raftd/limits/caches.h"

#include "common/config/config.h"
#include "kv/protocol/applications.h"
#include "kv/store/scope.h"

/* Usage reports are kept for this many bridges. With more bridges, the oldest report is dropped. */
#define APPLICATIONS_BRIDGES_MAX BRIDGES_MAX

struct quota {
	char name[CONFIG_NAME_MAX + 1];
	char prefix[CONFIG_PREFIX_MAX + 1];
	struct admission_limit limit;
	struct kv_scope scope;
	struct admission admission;
	uint64_t counted_at; /* the store's applied index when limit.used was last computed, plus 1; 0 if it was never computed */
	/* A write last had to wait for capacity in this quota at this time, which also identifies the frame that carried the write. */
	uint64_t waited_us;
	uint64_t rejected; /* writes rejected since the quota was set */
};

struct usage_report {
	uint64_t bridge;
	uint64_t until_us; /* the bridge's usage report expires at this time */
	uint8_t *rows;	   /* an allocated copy of the report, in wire format */
	size_t size;
};

/* Zero-initialise. */
struct applications {
	const struct config *config;
	struct kv_app_table table; /* the table from which the quotas were made */
	struct quota *quotas;
	unsigned n_quotas;
	struct caches caches;
	unsigned visits_per_operation; /* the cost of checking one operation of a write against all quotas */
	uint64_t effort;	       /* the cost of counting the usage, in the units of kv_store_effort; the caller resets it */
	struct usage_report reports[APPLICATIONS_BRIDGES_MAX];
};

/* Loads the applications' quotas from *config. Call this function at startup, and after the sockets in *config have changed. If memory runs
 * out, it keeps the old quotas and returns false. */
bool applications_configure(struct applications *applications, const struct config *config) __attribute__((warn_unused_result));
/* Loads the quotas of the store's table if it has changed. If memory runs out, the next call tries again. */
void applications_follow(struct applications *applications, const struct kv_app_table *table);
/* Returns the number of writes that the quotas with this name have rejected. */
uint64_t applications_rejected(const struct applications *applications, const char *name);
/* Makes the scope that a quota on this prefix would have. It is valid until the quotas are loaded again. */
void applications_scope(const struct applications *applications, const char *prefix, struct kv_scope *ret_scope);
void applications_fini(struct applications *applications);

/* Calls admission_update for each quota. */
void applications_update(struct applications *applications, uint64_t term, uint64_t last_index, uint64_t applied);
/* Checks a write against each quota with admission_check. `whole` is the admission of the whole store. The caller sets `waits` if the write
 * must wait anyway; the write then reserves no memory. `now_us` must be the same for all writes of a frame, because that time identifies
 * the frame.
 *
 * With ADMISSION_FULL, *ret_quota is the quota that is exceeded. With ADMISSION_WAIT, *ret_quota is set only if a write of this frame waits
 * for capacity in that quota. */
enum admission_verdict applications_check(struct applications *applications, struct admission *whole, const struct kv_store *store,
					  const struct kv_command *command, bool waits, uint64_t now_us, const struct quota **ret_quota);

/* Stores the body of a KV_REQUEST_USAGE, replacing the bridge's previous report. Returns false if the body is malformed or memory runs
 * out. */
bool applications_receive_report(struct applications *applications, uint64_t bridge, const uint8_t *body, size_t size, uint64_t now_us);
/* Lists the applications of the table, of raft.conf and of the reports, in this order. Each name appears once, as far as it fits. A row
 * has the keys and bytes that a quota on its prefix counts, whether it has a quota or not. */
void applications_list(const struct applications *applications, const struct kv_store *store, uint64_t now_us,
		       struct kv_applications *ret_list);

#endif
