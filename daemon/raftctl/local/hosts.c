/* Finds out which members share a host, and which host is this one. */
#include "daemon/raftctl/local/hosts.h"

#include "common/base/assert.h"
#include "daemon/raftctl/base/disk_read.h"
#include "daemon/raftctl/local/listen.h"
#include "install_paths.inc"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DISK_WAIT_MS 2000U

bool hosts_is_here(const char *endpoint)
{
	static struct endpoint_addresses addresses;
	int r = endpoint_resolve_local(endpoint, &addresses);
	return r == 0 || r == -EADDRINUSE || r == -EACCES || r == -EEXIST;
}

int hosts_connect(const char *endpoint, int type, unsigned timeout_s, const char **ret_why)
{
	const struct timeval timeout = {.tv_sec = timeout_s};
	char host[ENDPOINT_TEXT_SIZE];
	struct addrinfo *found = NULL;
	endpoint_get_host(endpoint, host);
	if (getaddrinfo(host, strrchr(endpoint, ':') + 1, &(struct addrinfo){.ai_socktype = type}, &found) != 0) {
		*ret_why = "its name cannot be resolved";
		return -1;
	}
	int fd = socket(found->ai_family, type | SOCK_CLOEXEC, 0);
	bool failed = fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
		      TEMP_FAILURE_RETRY(connect(fd, found->ai_addr, found->ai_addrlen)) != 0;
	if (failed)
		*ret_why = errno == EINPROGRESS || errno == EALREADY ? "Connection timed out" : strerror(errno);
	if (failed && fd >= 0)
		(void)close(fd);
	freeaddrinfo(found);
	return failed ? -1 : fd;
}

/* Connecting a UDP socket sends nothing, and makes the kernel choose the source address. */
bool hosts_find_own_address(const char *endpoint, char *ret, unsigned ret_size, const char **ret_why)
{
	struct sockaddr_storage address;
	socklen_t size = sizeof address;
	int fd = hosts_connect(endpoint, SOCK_DGRAM, 0, ret_why);
	if (fd < 0)
		return false;
	bool found = getsockname(fd, (struct sockaddr *)&address, &size) == 0 &&
		     getnameinfo((struct sockaddr *)&address, size, ret, ret_size, NULL, 0, NI_NUMERICHOST) == 0;
	(void)close(fd);
	return found;
}

struct data_directory {
	const char *path;
	bool exists;
};

static void test_existence(void *data)
{
	struct data_directory *directory = data;
	directory->exists = access(directory->path, F_OK) == 0;
}

/* A directory that does not respond is on a disk of this host, so it counts as existing. */
static bool has_data_directory(const struct config_member *member)
{
	struct data_directory directory = {.path = member->data};
	return !disk_read_run(test_existence, &directory, sizeof directory, DISK_WAIT_MS) || directory.exists;
}

static bool has_endpoint_here(const struct config *config)
{
	for (unsigned k = 0; k < config->n_members; k++)
		if (hosts_is_here(config->members[k].client))
			return true;
	return false;
}

static bool listens_here(const struct config_member *member)
{
	char bound[CONFIG_ENDPOINT_MAX + 1];
	return hosts_is_here(config_bound_endpoint(member, member->client, bound));
}

/* Returns true if `listen` names one address, and no other member could listen on this host. */
static bool is_only_listener(const struct config *config, const struct config_member *member)
{
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != member->id && listens_here(&config->members[k]))
			return false;
	return strcmp(member->listen, LISTEN_ALL) != 0 && strcmp(member->listen, LISTEN_ALL_IPV4) != 0;
}

/* The address of `listen` may not identify a host, because several hosts may have the same private address, and all have 0.0.0.0. So the
 * member's endpoint decides, provided that any endpoint leads to this host. Behind NAT no endpoint does. If `listen` is ambiguous there,
 * the member's data directory decides, although it may be a leftover. */
bool hosts_has_member(const struct config *config, const struct config_member *member)
{
	if (member->listen[0] == '\0')
		return hosts_is_here(member->client);
	if (!listens_here(member))
		return false;
	if (has_endpoint_here(config))
		return hosts_is_here(member->client);
	return is_only_listener(config, member) || has_data_directory(member);
}

static struct host_entry *find_host(struct host_list *host_list, const struct config *config, const struct config_member *member)
{
	char host[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(member->client, host);
	for (unsigned k = 0; k < host_list->n; k++)
		if (strcmp(host_list->entries[k].host, host) == 0)
			return &host_list->entries[k];
	bool here = hosts_has_member(config, member);
	for (unsigned k = 0; here && k < host_list->n; k++)
		if (host_list->entries[k].here)
			return &host_list->entries[k]; /* This host is already listed under another name. */
	raft_assert(host_list->n < RAFT_MEMBERS_MAX);
	struct host_entry *host_entry = &host_list->entries[host_list->n++];
	*host_entry = (struct host_entry){.here = here};
	memcpy(host_entry->host, host, strlen(host) + 1);
	return host_entry;
}

void hosts_find(const struct config *config, struct host_list *ret)
{
	ret->n = 0;
	for (unsigned k = 0; k < config->n_members; k++) {
		struct host_entry *host_entry = find_host(ret, config, &config->members[k]);
		host_entry->member_ids[host_entry->n_members++] = config->members[k].id;
	}
}

bool config_is_installed(const char *config_path)
{
	return INSTALL_OWNS_UNITS && strcmp(config_path, INSTALL_CONFIG_PATH) == 0;
}

void hosts_print_unusual(const char *config_path)
{
	if (!config_is_installed(config_path))
		printf("The systemd units do not use this file. On this host, run 'raftd --config "
		       "%s --id N' in place of a unit, and add '--config %s' to raftctl.\n",
		       config_path, config_path);
}

struct fixed_string hosts_target(const char *host)
{
	return string_format(strchr(host, ':') != NULL ? "'root@[%s]'" : "root@%s", host);
}

/* Ports ----------------------------------------------------------------------------------------------- */

unsigned port_of_clients(const struct config *config)
{
	for (unsigned k = 0; k < config->n_members; k++)
		if (config_port_of(config->members[k].client) != 0)
			return config_port_of(config->members[k].client);
	return 7501;
}

void ports_add(struct ports *ports, const char *endpoint)
{
	unsigned port = config_port_of(endpoint);
	if (port != 0)
		ports->has[port] = true;
}

/* Returns the last port of the consecutive range that begins at `port`. */
static unsigned end_of(const struct ports *ports, unsigned port)
{
	while (ports->has[port + 1])
		port++;
	return port;
}

/* Returns the first port in the set at or above `port`, or 0 if there is no such port. */
static unsigned next_of(const struct ports *ports, unsigned port)
{
	while (port <= CONFIG_PORT_MAX && !ports->has[port])
		port++;
	return port <= CONFIG_PORT_MAX ? port : 0;
}

void ports_write(const struct ports *ports, const char *between, const char *before_last, FILE *file)
{
	raft_assert(!ports->has[CONFIG_PORT_MAX + 1]);
	for (unsigned first = next_of(ports, 1); first != 0;) {
		unsigned last = end_of(ports, first);
		unsigned next = next_of(ports, last + 1);
		fprintf(file, first == last ? "%u" : "%u-%u", first, last);
		if (next != 0)
			fputs(next_of(ports, end_of(ports, next) + 1) != 0 ? between : before_last, file);
		first = next;
	}
}

void ports_print(const struct ports *ports)
{
	unsigned first = next_of(ports, 1);
	printf("TCP port%s ", first != 0 && next_of(ports, first + 1) != 0 ? "s" : "");
	ports_write(ports, ", ", " and ", stdout);
}
