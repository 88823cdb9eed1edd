/*
 * The member's own endpoints before they are opened: can this host listen there, and can other hosts reach them? Installers of Debian and
 * Ubuntu write the host's own name with the address 127.0.1.1 into /etc/hosts: then nobody else reaches a member by that name.
 */
#include "daemon/server.h"

#include "daemon/transport/endpoint.h"
#include "daemon/transport/lookup.h"
#include "daemon/wait.h"

#include <errno.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#define LOOKUP_MS 8000 /* for the host's own name, in one attempt: the resolver asks again after five seconds */

/* By what the file says: names of other hosts are not looked up. */
static bool has_members_elsewhere(const struct server *server, const char *own_host)
{
	char host[ENDPOINT_TEXT_SIZE];
	for (unsigned k = 0; k < server->config->n_members; k++) {
		endpoint_get_host(server->config->members[k].peer, host);
		if (!endpoint_host_is_loopback(host) && strcmp(host, own_host) != 0)
			return true;
	}
	return false;
}

static void note_loopback(struct server *server, const char *endpoint, const struct endpoint_addresses *addresses)
{
	char host[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(endpoint, host);
	if (server->loopback_host[0] != '\0' || !endpoint_is_loopback(addresses) ||
	    !has_members_elsewhere(server, host))
		return;
	memcpy(server->loopback_host, host, strlen(host) + 1);
	endpoint_get_host(addresses->endpoints[0], server->loopback_address);
}

/* A resolver whose server is gone would keep this thread from the watchdog. */
static int wait_for_name(const char *endpoint)
{
	struct lookup *lookup;
	int r = lookup_new(endpoint, &lookup);
	if (r < 0)
		return r;
	struct pollfd found = {.fd = lookup_fd(lookup), .events = POLLIN};
	char address[ENDPOINT_TEXT_SIZE];
	(void)poll(&found, 1, LOOKUP_MS); /* after a signal it is tried again */
	enum lookup_news news = lookup_take(lookup, address);
	lookup_free(lookup);
	return news == LOOKUP_ADDRESS ? 0 : -EAGAIN;
}

static void note_open(struct server *server, const char *endpoint, const struct endpoint_addresses *addresses)
{
	size_t used = strlen(server->open_endpoints);
	if (strncmp(endpoint, "tcp://", 6) != 0 || endpoint_is_loopback(addresses) ||
	    config_is_keyed(server->config, endpoint))
		return;
	server->n_open_endpoints++;
	(void)snprintf(server->open_endpoints + used, sizeof server->open_endpoints - used, "%s%s",
		       used > 0 ? ", " : "", endpoint);
}

static int check_endpoint(struct server *server, const char *endpoint)
{
	struct endpoint_addresses addresses;
	char host[ENDPOINT_TEXT_SIZE];
	int r = endpoint_check(endpoint);
	endpoint_get_host(r == 0 ? endpoint : "", host);
	if (r == 0 && endpoint_has_name(endpoint) && if_nametoindex(host) == 0)
		r = wait_for_name(endpoint);
	if (r == 0)
		r = endpoint_resolve_local(endpoint, &addresses);
	if (r < 0)
		wait_note(server->wait, "bind-failed", "cannot listen on %s: %s", endpoint, endpoint_explain(r));
	if (r == 0) {
		note_loopback(server, endpoint, &addresses);
		note_open(server, endpoint, &addresses);
	}
	return r;
}

int server_check_endpoints(struct server *server)
{
	const struct config_member *member = server->member;
	const char *const endpoints[] = {member->peer, member->client, member->also_peer, member->also_client};
	int r = 0;
	for (unsigned k = 0; k < sizeof endpoints / sizeof endpoints[0] && r == 0; k++)
		if (endpoints[k][0] != '\0')
			r = check_endpoint(server, endpoints[k]);
	wait_begin_attempt(server->wait); /* a slow resolver is no reason to try less often */
	return r;
}

void server_warn_of_loopback(const struct server *server)
{
	if (server->loopback_host[0] == '\0')
		return;
	if (strcmp(server->loopback_host, server->loopback_address) == 0)
		service_log(4, "loopback-only",
			    "other hosts cannot reach this member: its address in %s, %s, is a loopback address. Write "
			    "the host's own address there, on all hosts, and restart the member",
			    server->config_path, server->loopback_address);
	else
		service_log(4, "loopback-only",
			    "other hosts cannot reach this member: the name %s leads to %s here. Write the host's own "
			    "address beside the name in /etc/hosts, and restart the member",
			    server->loopback_host, server->loopback_address);
}

void server_warn_of_open(const struct server *server)
{
	if (server->n_open_endpoints > 0)
		service_log(4, "open-to-network",
			    "every user of every host that reaches %s can read and write everything: no keys are used "
			    "there. raft-kv(7), \"Access keys\", has the steps that close it",
			    server->open_endpoints);
}
