/*
 * The applications of a cluster as one member knows them: their quotas from raft.conf, and what the bridges report of their connections and
 * requests. A quota is a limit of admission.h for the keys with one prefix. Only the leader's raft.conf decides.
 *
 * What this must not know: clients, sockets, the event loop.
 */
#ifndef RAFT_KV_DAEMON_APPLICATIONS_H
#define RAFT_KV_DAEMON_APPLICATIONS_H

#include "daemon/admission.h"

#include "daemon/config/config.h"
#include "kv/protocol/applications.h"

#define APPLICATIONS_BRIDGES_MAX 128U /* with more bridges, the oldest report is dropped */

struct quota {
	char name[CONFIG_NAME_MAX + 1];
	char prefix[CONFIG_PREFIX_MAX + 1];
	struct admission_limit limit;
	struct admission admission;
	uint64_t counted_at; /* the store's applied index plus 1 when limit.used was counted; 0: never */
	uint64_t crowded_us; /* the time of the last frame in which a write had to wait for this quota */
	uint64_t refused;    /* writes, since the quota was set */
};

struct usage_report {
	uint64_t bridge;
	uint64_t until_us; /* the report counts until then */
	uint8_t *rows;	   /* owned; as on the wire */
	size_t size;
};

/* Zero-initialise. */
struct applications {
	const struct config *config;
	struct quota *quotas;
	unsigned n_quotas;
	struct usage_report reports[APPLICATIONS_BRIDGES_MAX];
};

/* At the start, and after the sockets in *config have changed. False: no memory, and the quotas stay as they were. */
bool applications_configure(struct applications *applications, const struct config *config)
	__attribute__((warn_unused_result));
void applications_fini(struct applications *applications);

/* As admission_update. */
void applications_update(struct applications *applications, uint64_t term, uint64_t last_index, uint64_t applied);
/* As admission_judge, for all quotas. A write that must wait for another reason (`waits`) reserves nothing.
 * With ADMISSION_FULL, *ret_name is the application whose quota is too small. With ADMISSION_WAIT it is set if this write, or an earlier
 * one of the same frame (`now_us`), waits for room in the quota of this application. */
enum admission_verdict applications_judge(struct applications *applications, const struct kv_store *store,
					  const struct kv_command *command, bool waits, uint64_t now_us,
					  const char **ret_name);

/* Takes the body of KV_REQUEST_USAGE in place of that bridge's last one. False: it is malformed, or there is no memory. */
bool applications_take_report(struct applications *applications, uint64_t bridge, const uint8_t *body, size_t size,
			      uint64_t now_us);
/* The applications of raft.conf, then those that only bridges know. */
void applications_list(const struct applications *applications, const struct kv_store *store, uint64_t now_us,
		       struct kv_applications *ret_list);

#endif
