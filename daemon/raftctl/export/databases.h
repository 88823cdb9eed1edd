/*
 * The Redis databases 1 to 15 (kv/format/database.h) in exports and imports.
 *
 * A prefix's databases lie outside that prefix, and a declared cache is worth neither saving nor bringing back. So an export leaves out
 * both, and names them with the commands that export them.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_EXPORT_DATABASES_H
#define RAFT_KV_DAEMON_RAFTCTL_EXPORT_DATABASES_H

#include "daemon/raftctl/export/state_reader.h"
#include "daemon/raftctl/fixed_string.h"
#include "kv/format/database.h"

/* Returns the common start of the keys in the databases of this prefix and of all longer ones. It is "" if there can be no such databases,
 * or if the prefix itself covers them. */
struct fixed_string databases_folder_beside(const char *prefix);

bool databases_contain(struct line_word key);
/* Returns true if the key, which has the prefix, is in a declared cache, and the prefix covers more than that cache. */
bool databases_skips_cache(const struct kv_app_table *apps, struct line_word prefix, struct line_word key);

/* The databases that have keys, but that an export leaves out. */
struct omitted_databases {
	const char *prefix;
	struct fixed_string folder; /* This is databases_folder_beside(prefix). */
	struct omitted_owner *owners;
	size_t n_owners, capacity;
};

void omitted_databases_init(struct omitted_databases *omitted, const char *prefix);
void omitted_databases_free(struct omitted_databases *omitted);

/* Returns the key at which the reader must stand for omitted_databases_find. */
struct line_word omitted_databases_start(const struct omitted_databases *omitted);
/* Replaces the list with the databases beside the prefix, and moves the reader to the first key of the prefix. */
int omitted_databases_find(struct omitted_databases *omitted, struct state_reader *reader) __attribute__((warn_unused_result));
/* Adds the database in which the reader stands to the list, and moves the reader past that database. */
int omitted_databases_skip(struct omitted_databases *omitted, struct state_reader *reader) __attribute__((warn_unused_result));

/* Names the databases on standard error. `command` is what a user must type before a prefix to print its keys from the same source. */
void omitted_databases_report(const struct omitted_databases *omitted, const char *command);

#endif
