/*
 * Each connected sync keeps a record in the store, from which `connect --list` tells whether a change has arrived. The key ends with the
 * sync's name. The value has pairs of a field's name and its value, as words of the line protocol, and readers ignore unknown fields.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_RECORD_H
#define RAFT_KV_BRIDGE_SYNC_HOST_RECORD_H

#include "bridge/sync/layout.h"
#include "bridge/sync/problem.h"
#include "bridge/sync/settings.h"
#include "common/base/byte_slice.h"
#include "common/host/files.h"
#include "kv/client/blocking/bridge_connection.h"
#include "kv/client/blocking/bridge_settings.h"
#include "kv/format/limits.h"

/* A stored record from release 1.0 does not say whether its sync ran with --rolling. */
enum sync_rolling { SYNC_ROLLING_UNKNOWN, SYNC_ROLLING_NO, SYNC_ROLLING_YES };

struct sync_record {
	char prefix[KV_KEY_SIZE_MAX + 1];
	uint64_t hash; /* The status is about the state of the prefix with this hash. */
	bool is_up_to_date;
	enum sync_rolling rolling;
	struct sync_problem status;
};

/* Returns false if the value is no record. */
bool sync_record_decode(struct bytes value, struct sync_record *ret);

struct sync_reporter {
	const struct sync_settings *settings;
	struct bridge_connection connection;
	enum { SYNC_REPORTER_IDLE, SYNC_REPORTER_READING, SYNC_REPORTER_WRITING } state;
	struct file_text written; /* This is the record that sync sent last. Its bytes are NULL if it must be sent again. */
	uint64_t due_ms;	  /* At this time, the request has timed out, or the next one is due. */
	bool has_failed;
};

void sync_reporter_init(struct sync_reporter *reporter, const struct sync_settings *settings);
/* Rewrites the record when it is missing or different. The caller calls this about once a second, and it hardly waits for the store,
 * because a record must never hold a delivery back. */
void sync_reporter_update(struct sync_reporter *reporter, const struct sync_record *record, uint64_t store_revision);

/* Deletes the record of this host's sync for the service. If that fails, it prints how to do it later. */
void sync_record_delete(struct bridge_settings bridge, const char *service);

#endif
