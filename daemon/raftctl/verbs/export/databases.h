/*
 * The Redis databases 1 to 15 (kv/format/database.h) in exports and imports.
 *
 * A prefix's databases lie outside that prefix, so an export reads two ranges of keys. A declared cache is worth neither saving nor
 * bringing back, so an export leaves it out, and names the command that exports it.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_DATABASES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_DATABASES_H

#include "common/base/byte_slice.h"
#include "common/base/fixed_string.h"
#include "daemon/raftctl/verbs/export/state_reader.h"
#include "kv/format/app_table.h"
#include "kv/format/database.h"

/* Returns the common start of the keys in the databases of this prefix and of all longer ones. It is "" if there can be no such databases,
 * or if the prefix itself covers them. */
struct fixed_string databases_folder_beside(const char *prefix);

bool databases_contain(struct bytes key);
/* Returns true if the key, which has the prefix, is in a declared cache, and the prefix covers more than that cache. */
bool databases_skips_cache(const struct kv_app_table *apps, struct bytes prefix, struct bytes key);

/* The keys of a prefix and of its databases. The structure points into itself, so it cannot be copied. */
struct key_ranges {
	struct fixed_string folder;
	struct bytes prefixes[2]; /* The ranges are in key order, and do not overlap. */
	size_t n;
};
void key_ranges_init(struct key_ranges *ranges, const char *prefix);

/* The caches that have keys, but that an export leaves out. */
struct omitted_caches {
	char owners[KV_APPS_MAX][KV_DATABASE_OWNER_MAX + 1];
	size_t n;
};

/* Adds the cache in which the reader stands to the list, and moves the reader past that cache. */
int omitted_caches_skip(struct omitted_caches *omitted, struct state_reader *reader) __attribute__((warn_unused_result));
/* Names the caches on standard error. `command` is what a user must type before a prefix to print its keys from the same source. */
void omitted_caches_report(const struct omitted_caches *omitted, const char *command);

#endif
