/*
 * Parses the setting keyed_ports, applies its default, and decides whether a TCP endpoint requires access keys.
 */
#include "daemon/config/parse.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#define PORT_MAX 65535u

static const struct config_port_range all_ports = {.first = 1, .last = PORT_MAX};

/* Parses "7401" or "7401-7405". */
static bool parse_range(char *word, struct config_port_range *ret)
{
	char *dash = strchr(word, '-');
	uint64_t first, last;

	if (dash != NULL)
		*dash = '\0';
	if (!config_parse_u64(word, 1, PORT_MAX, &first))
		return false;
	last = first;
	if (dash != NULL && !config_parse_u64(dash + 1, first, PORT_MAX, &last))
		return false;
	*ret = (struct config_port_range){.first = (uint16_t)first, .last = (uint16_t)last};
	return true;
}

bool config_parse_ports(const char *text, struct config_ports *ret, const char **ret_why)
{
	raft_assert(text != NULL && ret != NULL && ret_why != NULL);
	struct config_ports ports = {.is_given = true};
	char copy[CONFIG_PORTS_TEXT_MAX + 1], *rest = NULL;

	*ret_why = "allowed is all, none, or ports and ranges of ports with spaces between, like 7411 7511-7515";
	if (strlen(text) > CONFIG_PORTS_TEXT_MAX)
		return false;
	if (strcasecmp(text, "none") == 0) {
		*ret = ports;
		return true;
	}
	if (strcasecmp(text, "all") == 0) {
		ports.ranges[ports.n_ranges++] = all_ports;
		*ret = ports;
		return true;
	}
	memcpy(copy, text, strlen(text) + 1);
	for (char *word = strtok_r(copy, " \t", &rest); word != NULL; word = strtok_r(NULL, " \t", &rest)) {
		if (ports.n_ranges == CONFIG_PORT_RANGES_MAX) {
			*ret_why = "there are more than 32 ports and ranges; write neighbours as one range";
			return false;
		}
		if (!parse_range(word, &ports.ranges[ports.n_ranges++]))
			return false;
	}
	if (ports.n_ranges == 0)
		return false;
	*ret = ports;
	return true;
}

/* Returns true if authorized_keys exists next to raft.conf, or if that cannot be determined. */
static bool has_authorized_keys(const char *config_path)
{
	static const char name[] = "authorized_keys";
	const char *slash = strrchr(config_path, '/');
	size_t folder = slash != NULL ? (size_t)(slash - config_path) + 1 : 0;
	char *path = malloc(folder + sizeof(name));
	struct stat st;

	if (path == NULL)
		return true; /* Fail closed: running out of memory must not turn off authentication. */
	memcpy(path, config_path, folder);
	memcpy(path + folder, name, sizeof(name));
	/* Access keys are turned off only if authorized_keys is certainly absent. A dangling symlink counts as present, because it means
	 * that the file existed and was lost. */
	bool absent = lstat(path, &st) != 0 && (errno == ENOENT || errno == ENOTDIR);
	free(path);
	return !absent;
}

void config_set_default_ports(const char *config_path, struct config_ports *ports)
{
	raft_assert(config_path != NULL && ports != NULL);
	if (ports->is_given || !has_authorized_keys(config_path))
		return;
	ports->n_ranges = 1;
	ports->ranges[0] = all_ports;
}

bool config_is_keyed(const struct config *config, const char *endpoint)
{
	raft_assert(config != NULL && endpoint != NULL);
	const char *colon = strrchr(endpoint, ':');
	uint64_t port;

	if (strncmp(endpoint, "tcp://", 6) != 0 || !config_parse_u64(colon + 1, 1, PORT_MAX, &port))
		return false;
	for (unsigned k = 0; k < config->keyed_ports.n_ranges; k++)
		if (port >= config->keyed_ports.ranges[k].first && port <= config->keyed_ports.ranges[k].last)
			return true;
	return false;
}
