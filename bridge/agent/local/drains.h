/*
 * The drained instances of this host, which Consul's API calls "in maintenance". They are saved in the state folder, so a drain outlasts a
 * reboot. The agent's README describes the file, and the registry decides when a drain ends.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_DRAINS_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_DRAINS_H

#include "bridge/agent/local/state_file.h"

struct drain {
	const char *reason;	 /* The reason is NULL if the ID is not drained. */
	const char *application; /* This application has set the drain. It is "" for the operator, and for a drain that 0.8 has saved. */
	bool is_from_raftctl;
};

struct drains *drains_load(const char *state_folder); /* The folder's name must outlive the result. */
void drains_free(struct drains *drains);	      /* Waits until the last change is saved. */
/* Returns what the operator must do about a file that could not be read, or an empty message. A restart does not end this report. */
struct error_message drains_problem(struct drains *drains);

struct drain drains_get(const struct drains *drains, const char *id); /* Its strings are valid until the next change. */
const char *drains_reason(const struct drains *drains, const char *id);
void drains_set(struct drains *drains, const char *id, struct drain drain);
void drains_end(struct drains *drains, const char *id);
/* Returns a new object, which has the form {ID: {"reason", "application", "raftctl"}}. */
json_t *drains_describe(const struct drains *drains);

struct state_file *drains_file(struct drains *drains);

#endif
