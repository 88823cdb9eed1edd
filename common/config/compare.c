/*
 * In what two configurations differ, key by key: for a process that reads its file again while it runs.
 */
#include "common/config/config.h"
#include "common/config/schema.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct comparison {
	const struct config *a, *b;
	void (*report)(void *arg, const char *name);
	void *arg;
};

static void compare_member(const struct comparison *comparison, uint64_t id)
{
	char section[32];
	(void)snprintf(section, sizeof section, "member %" PRIu64, id);
	schema_compare(section, config_find_member(comparison->a, id), config_find_member(comparison->b, id),
		       comparison->report, comparison->arg);
}

static const struct config_socket *find_socket(const struct config *config, const char *name)
{
	for (unsigned k = 0; k < config->n_sockets; k++)
		if (strcmp(config->sockets[k].name, name) == 0)
			return &config->sockets[k];
	return NULL;
}

static void compare_socket(const struct comparison *comparison, const char *name)
{
	char section[sizeof SCHEMA_SOCKET_START + CONFIG_NAME_MAX];
	(void)snprintf(section, sizeof section, SCHEMA_SOCKET_START "%s", name);
	schema_compare(section, find_socket(comparison->a, name), find_socket(comparison->b, name), comparison->report,
		       comparison->arg);
}

void config_compare(const struct config *a, const struct config *b, void (*report)(void *arg, const char *name),
		    void *arg)
{
	const struct comparison comparison = {a, b, report, arg};
	schema_compare("cluster", a, b, report, arg);
	for (unsigned k = 0; k < a->n_members; k++)
		compare_member(&comparison, a->members[k].id);
	for (unsigned k = 0; k < b->n_members; k++)
		if (config_find_member(a, b->members[k].id) == NULL)
			compare_member(&comparison, b->members[k].id);
	schema_compare("raft", a, b, report, arg);
	schema_compare("bridge", a, b, report, arg);
	for (unsigned k = 0; k < a->n_sockets; k++)
		compare_socket(&comparison, a->sockets[k].name);
	for (unsigned k = 0; k < b->n_sockets; k++)
		if (find_socket(a, b->sockets[k].name) == NULL)
			compare_socket(&comparison, b->sockets[k].name);
}
