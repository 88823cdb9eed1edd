/* See ports.h. */
#include "bridge/raftctl/ports.h"

#include "daemon/base/assert.h"

#include <string.h>

unsigned port_of(const char *endpoint)
{
	const char *colon = strrchr(endpoint, ':');
	uint64_t port = 0;
	if (strncmp(endpoint, "tcp://", strlen("tcp://")) != 0 || !config_parse_u64(colon + 1, 1, PORT_MAX, &port))
		return 0;
	return (unsigned)port;
}

unsigned port_of_clients(const struct config *config)
{
	for (unsigned k = 0; k < config->n_members; k++)
		if (port_of(config->members[k].client) != 0)
			return port_of(config->members[k].client);
	return 7501;
}

void ports_add(struct ports *ports, const char *endpoint)
{
	unsigned port = port_of(endpoint);
	if (port != 0)
		ports->has[port] = true;
}

/* The last port of the range that begins here. */
static unsigned end_of(const struct ports *ports, unsigned port)
{
	while (ports->has[port + 1])
		port++;
	return port;
}

/* The first port from here on; 0: there is none. */
static unsigned next_of(const struct ports *ports, unsigned port)
{
	while (port <= PORT_MAX && !ports->has[port])
		port++;
	return port <= PORT_MAX ? port : 0;
}

void ports_write(const struct ports *ports, const char *between, const char *before_last, FILE *file)
{
	raft_assert(!ports->has[PORT_MAX + 1]);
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
