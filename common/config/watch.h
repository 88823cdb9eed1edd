/*
 * Detects changes of the configuration file, for programs that reload it automatically.
 */
#ifndef RAFT_KV_COMMON_CONFIG_WATCH_H
#define RAFT_KV_COMMON_CONFIG_WATCH_H

#include <stdbool.h>
#include <stdint.h>

struct config_watch {
	uint64_t read_ns, seen_ns; /* the configuration file's ctime at the last read, and at the last poll */
	uint64_t due_ms;	   /* time of the next poll */
};

/* Starts watching the configuration file. Call this before reading the file, so that no later change is missed. */
void config_watch_begin(struct config_watch *watch, const char *path);

/* Returns true when the file should be reloaded. Polls once a second, and waits until a change is a second old, because the file may be
 * half written. now_ms is monotonic time. */
bool config_watch_changed(struct config_watch *watch, const char *path, uint64_t now_ms);

#endif
