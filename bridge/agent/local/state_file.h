/*
 * A JSON file in the state folder, which has the latest state of its owner. A change applies at once and is saved in the background, so
 * that a slow disk delays no DNS answer. A request that must be durable before its reply polls for the result.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_STATE_FILE_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_STATE_FILE_H

#include "common/base/error_message.h"
#include "common/files/background_file.h"

#include <jansson.h>
#include <stdint.h>

/* The owner sets the first four fields, and zeroes the others. */
struct state_file {
	char path[PATH_MAX];
	const char *thread_name;
	/* This function runs before each write. It returns 0 and a new value with the contents, or a negative errno. */
	int (*prepare)(void *arg, json_t **ret_contents);
	void *arg;

	uint64_t version, started_version, finished_version, durable_version; /* Each change creates a new version. */
	struct error_message failure;
	struct background_file writer;
};

void state_file_save(struct state_file *file);	/* The owner calls this function after each change. */
void state_file_tick(struct state_file *file);	/* Starts the write that is due, which may repeat a failed one. */
void state_file_flush(struct state_file *file); /* Waits until the last change is saved. */
/* Returns the version that has all changes up to now. If their write has failed, it is repeated. */
uint64_t state_file_version(struct state_file *file);
/* Returns 0 if this version or a later one is on the disk, -EINPROGRESS, or -EIO with a problem. */
int state_file_result(struct state_file *file, uint64_t version, struct error_message *problem);

#endif
