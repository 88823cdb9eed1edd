/* Chooses the setting `listen` for a new member, and warns if a member lacks it. */
#include "daemon/raftctl/local/listen.h"

#include "common/host/fail.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/nat.h"
#include "kv/client/links/membership.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define DEBIAN_OWN_ADDRESS "127.0.1.1"

/* Domains are ignored, because the kernel's host name may have one or not. */
static bool has_same_first_label(const char *a, const char *b)
{
	size_t size = strcspn(a, ".");
	return size == strcspn(b, ".") && strncasecmp(a, b, size) == 0;
}

/* Other names of the loopback interface, such as ip6-localhost, are chosen to keep a member private, so they do not count. */
static bool is_own_name_on_loopback(const char *endpoint)
{
	static struct endpoint_addresses addresses;
	char name[ENDPOINT_TEXT_SIZE], address[ENDPOINT_TEXT_SIZE], own_name[HOST_NAME_MAX + 1];
	endpoint_get_host(endpoint, name);
	if (!endpoint_has_name(endpoint) || has_same_first_label(name, "localhost"))
		return false;
	if (endpoint_resolve(endpoint, &addresses) != 0 || !endpoint_is_loopback(&addresses))
		return false;
	for (unsigned k = 0; k < addresses.n; k++) {
		endpoint_get_host(addresses.endpoints[k], address);
		if (strcmp(address, DEBIAN_OWN_ADDRESS) == 0)
			return true;
	}
	return gethostname(own_name, sizeof own_name) == 0 && has_same_first_label(name, own_name);
}

/* Members at different addresses of one host may have the same ports, and then none of them can listen on all addresses. */
static bool shares_host_with_other_address(const struct kv_membership *members, const struct kv_member *member)
{
	char name[ENDPOINT_TEXT_SIZE], other_name[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(member->client, name);
	for (uint32_t k = 0; k < members->count; k++) {
		endpoint_get_host(members->members[k].client, other_name);
		if (strcmp(name, other_name) != 0 && hosts_is_here(members->members[k].client))
			return true;
	}
	return false;
}

const char *listen_all_addresses(const char *endpoint)
{
	bool kernel_has_ipv6 = hosts_is_here(listen_bound_endpoint(LISTEN_ALL, endpoint).text);
	return kernel_has_ipv6 ? LISTEN_ALL : LISTEN_ALL_IPV4;
}

static const char *choose_for_member(const struct kv_membership *members, const struct kv_member *member)
{
	if (!is_own_name_on_loopback(member->client) || shares_host_with_other_address(members, member))
		return NULL;
	return listen_all_addresses(member->client);
}

const char *listen_choose(const struct kv_membership *members)
{
	const char *listen = NULL;
	for (uint32_t k = 0; k < members->count && listen == NULL; k++)
		listen = choose_for_member(members, &members->members[k]);
	return listen;
}

int listen_choose_own(const struct kv_member *member, const char **ret)
{
	static struct fixed_string behind_nat;
	*ret = listen_choose(&(struct kv_membership){.count = 1, .members = {*member}});
	if (*ret != NULL || !nat_is_needed(member->peer))
		return CTL_OK;
	*ret = behind_nat.text;
	return nat_find_listen(member->peer, member->client, &behind_nat);
}

const char *listen_of(const struct config_member *member)
{
	return member->listen[0] != '\0' ? member->listen : NULL;
}

struct fixed_string listen_bound_endpoint(const char *listen, const char *endpoint)
{
	if (listen == NULL)
		return string_format("%s", endpoint);
	return string_format(strchr(listen, ':') != NULL ? "tcp://[%s]:%u" : "tcp://%s:%u", listen, config_port_of(endpoint));
}

void listen_report(const char *listen)
{
	if (listen != NULL)
		printf("This host maps its own name to a loopback address, which other hosts cannot reach. So each new member with a host "
		       "name has 'listen = %s' in raft.conf. It listens on all addresses of its host, and requires credentials.\n",
		       listen);
}

void listen_report_own(const char *listen, const char *peer)
{
	if (listen != NULL && nat_is_needed(peer))
		printf("This host is behind NAT, so its member has 'listen = %s' in raft.conf.\n", listen);
	else
		listen_report(listen);
}

void listen_report_for_other_host(const char *listen)
{
	listen_report(listen);
	if (listen == NULL)
		puts("If a host maps its own name to a loopback address, as Debian does, add 'listen = " LISTEN_ALL
		     "' to the section of its member in its raft.conf.");
}

static bool requires_credentials(const struct config *config, const struct config_member *member)
{
	const char *const endpoints[] = {member->peer, member->client, member->also_peer, member->also_client};
	for (size_t k = 0; k < sizeof endpoints / sizeof endpoints[0]; k++)
		if (config_port_of(endpoints[k]) != 0 && !config_is_keyed(config, endpoints[k]))
			return false;
	return true;
}

void listen_warn_if_missing(const char *config_path)
{
	static struct config config;
	struct kv_membership members;
	if (config_read(config_path, &config, ctl_ignore_error, NULL) != 0)
		return;
	membership_from_config(&config, &members);
	for (unsigned k = 0; k < config.n_members; k++) {
		const struct config_member *member = &config.members[k];
		if (member->listen[0] != '\0' || !requires_credentials(&config, member))
			continue;
		const char *listen = choose_for_member(&members, kv_membership_find(&members, member->id));
		if (listen != NULL)
			ctl_note("warning: member %" PRIu64
				 " listens only on the loopback interface, because the name in %s leads there on "
				 "this host. To let other hosts reach it, add 'listen = %s' to [member %" PRIu64
				 "] in %s, and restart the member",
				 member->id, member->client, listen, member->id, config_path);
	}
}
