/*
 * Notices the services that were registered over HTTP before a reboot, and have not registered again. It compares names instead of IDs,
 * because many programs choose a new ID at each start.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_LOST_SERVICES_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_LOST_SERVICES_H

#include "bridge/agent/local/registry.h"
#include "common/files/background_file.h"

/* The two sets are JSON objects whose keys are the names of services. */
struct lost_services {
	const struct registry *registry;
	json_t *registered, *lost;
	char registered_path[PATH_MAX], lost_path[PATH_MAX];
	struct background_file writer;
};

/* The registry must already have the services of the definition files. */
void lost_services_load(struct lost_services *services, const struct registry *registry, const char *state_folder,
			const char *runtime_folder, bool has_booted);
/* Saves the names of the present registrations if they have changed. */
void lost_services_tick(struct lost_services *services);
void lost_services_flush(struct lost_services *services);
/* Returns an empty message if no service is missing. */
struct error_message lost_services_problem(struct lost_services *services);

#endif
