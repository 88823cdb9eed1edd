/* Detects an agent that publishes a loopback address to other hosts. No name is resolved here, because `health` must also work while DNS is
 * down. */
#include "daemon/raftctl/verbs/services/agent_address.h"

#include "common/transport/endpoint.h"
#include "daemon/raftctl/verbs/services/agent_client.h"

#include <string.h>

static bool is_literal_loopback(const char *endpoint)
{
	char host[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(endpoint, host);
	return endpoint_host_is_loopback(host);
}

/* A single host name proves nothing, because it may lead to the loopback interface on purpose. */
static bool is_for_other_hosts(const struct config *config)
{
	char first_name[ENDPOINT_TEXT_SIZE] = "", name[ENDPOINT_TEXT_SIZE], bound[CONFIG_ENDPOINT_MAX + 1];
	for (const struct config_member *member = config->members; member < config->members + config->n_members; member++) {
		if (is_literal_loopback(member->client))
			continue;
		endpoint_get_host(member->client, name);
		bool is_second_host = first_name[0] != '\0' && strcmp(name, first_name) != 0;
		bool listens_beyond_loopback =
			member->listen[0] != '\0' && !is_literal_loopback(config_bound_endpoint(member, member->client, bound));
		if (!endpoint_has_name(member->client) || listens_beyond_loopback || is_second_host)
			return true;
		memcpy(first_name, name, strlen(name) + 1);
	}
	return false;
}

/* For `health`, ctl->config has the cluster's present members, including those that have joined since raft.conf was written. */
struct fixed_string agent_address_warning(const struct ctl *ctl, const json_t *status)
{
	const char *address = agent_text(status, "address");
	bool has_instances = json_integer_value(json_object_get(status, "local_instances")) > 0;
	if (!has_instances || !endpoint_host_is_loopback(address) || !is_for_other_hosts(&ctl->config))
		return (struct fixed_string){""};
	return string_format("it publishes this host as %s, so other hosts resolve its services to themselves. Give it this "
			     "host's IP address with --address; see \"Options\" in raft-agent(8)",
			     address);
}
