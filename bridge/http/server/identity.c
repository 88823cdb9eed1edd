#include "bridge/http/server/identity.h"

#include <limits.h>
#include <strings.h>
#include <unistd.h>

#define DATACENTER_SIZE_MAX 64u
#define NODE_SIZE_MAX 253u

static const char *datacenter = "dc1";
static const char *node; /* It is NULL unless the operator has configured a name. */

bool identity_set_datacenter(const char *name)
{
	size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_");
	datacenter = name;
	return size > 0 && size <= DATACENTER_SIZE_MAX && name[size] == '\0';
}

const char *identity_datacenter(void)
{
	return datacenter;
}

struct http_problem identity_check_datacenter(struct http_call *call)
{
	char text[128 + DATACENTER_SIZE_MAX];
	struct bytes wanted = target_option(&call->target, "dc");
	/* The case of the name does not matter, as in raft-agent and in DNS. */
	if (wanted.size == 0 || (wanted.size == strlen(datacenter) && strncasecmp((const char *)wanted.data, datacenter, wanted.size) == 0))
		return NO_PROBLEM;
	(void)snprintf(text, sizeof text, "No path to datacenter: this gateway serves only dc=%s; see its option --datacenter", datacenter);
	return (struct http_problem){500, (const char *)arena_copy(&call->arena, bytes_of(text)).data};
}

bool identity_set_node(const char *name)
{
	node = name;
	return name[0] != '\0' && strlen(name) <= NODE_SIZE_MAX;
}

const char *identity_node(void)
{
	static char name[HOST_NAME_MAX + 1];
	if (node != NULL)
		return node;
	(void)gethostname(name, sizeof name - 1);
	return name;
}
