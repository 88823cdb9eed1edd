/* Keeps the registry in line with the folder of definitions. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_FILES_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_FILES_H

#include "bridge/agent/local/registry.h"

/* The owner sets the first two fields, and then calls service_files_reload. */
struct service_files {
	const char *folder;
	struct registry *registry;
	json_t *problems; /* This object maps the name of each file that the last reload rejected to the reason. */
};

/* Reads all definitions, and removes the instances whose names their applications may no longer use. What a rejected file defined before
 * stays registered, so that a typing error takes no service out of DNS. The function fails only if such a removal cannot be saved. */
int service_files_reload(struct service_files *files, uint64_t now_ms, struct error_message *problem);

#endif
