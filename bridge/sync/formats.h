/* Turns keys into the contents of files, and rejects the keys that a format cannot carry exactly. */
#ifndef RAFT_KV_BRIDGE_SYNC_FORMATS_H
#define RAFT_KV_BRIDGE_SYNC_FORMATS_H

#include "bridge/sync/keys.h"
#include "bridge/sync/problem.h"
#include "common/host/files.h"

#define SYNC_ENV_FILE "env"
#define SYNC_JSON_FILE "config.json"

enum sync_format { SYNC_FORMAT_FILES, SYNC_FORMAT_ENV, SYNC_FORMAT_JSON };

struct sync_contents {
	struct sync_list keys;
	struct sync_list files; /* These are the keys again, or the document. Their names are safe as relative paths. */
	struct sync_entry document;
	struct file_text text;
};

/* The contents are valid until the keys change. The caller frees them in any case. The prefix is only for messages. */
int sync_contents_make(struct sync_contents *ret, enum sync_format format, const struct sync_keys *keys, const char *prefix,
		       struct sync_problem *problem) __attribute__((warn_unused_result));
void sync_contents_free(struct sync_contents *contents);

#endif
