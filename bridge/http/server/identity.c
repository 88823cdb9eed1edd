#include "bridge/http/server/identity.h"

#include <limits.h>
#include <unistd.h>

#define DATACENTER_DEFAULT "dc1"
#define DATACENTER_SIZE_MAX 64u
#define NODE_SIZE_MAX 253u

static const char *datacenter, *node; /* Each is NULL unless the operator has configured a name. */

bool identity_set_datacenter(const char *name)
{
	size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_");
	datacenter = name;
	return size > 0 && size <= DATACENTER_SIZE_MAX && name[size] == '\0';
}

const char *identity_datacenter(void)
{
	return datacenter != NULL ? datacenter : DATACENTER_DEFAULT;
}

struct http_problem identity_check_datacenter(struct http_call *call)
{
	char text[128 + DATACENTER_SIZE_MAX];
	struct line_word wanted = target_option(&call->target, "dc");
	if (datacenter == NULL || wanted.size == 0 || line_word_is(&wanted, datacenter))
		return NO_PROBLEM;
	(void)snprintf(text, sizeof text, "No path to datacenter: this gateway serves only dc=%s", datacenter);
	return (struct http_problem){500, (const char *)arena_copy(&call->arena, word_of(text)).data};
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
