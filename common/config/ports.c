/*
 * Parses the setting keyed_ports, applies its default, and decides whether a TCP endpoint requires credentials.
 */
#include "common/config/parse.h"

#include "common/base/assert.h"
#include "common/config/scan.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

/* Parses "7401" or "7401-7405". */
static bool parse_range(char *word, struct config_port_range *ret)
{
	char *dash = strchr(word, '-');
	uint64_t first, last;

	if (dash != NULL)
		*dash = '\0';
	if (!config_parse_u64(word, 1, CONFIG_PORT_MAX, &first))
		return false;
	last = first;
	if (dash != NULL && !config_parse_u64(dash + 1, first, CONFIG_PORT_MAX, &last))
		return false;
	*ret = (struct config_port_range){.first = (uint16_t)first, .last = (uint16_t)last};
	return true;
}

const char *config_parse_ports(const char *text, struct config_ports *ret)
{
	static const char allowed[] = "expected all, none, or ports and port ranges separated by spaces, like 7411 7511-7515";
	struct config_ports ports = {.is_given = true};
	char copy[CONFIG_LINE_MAX + 1], *rest = NULL;

	if (strcasecmp(text, "none") == 0) {
		*ret = ports;
		return NULL;
	}
	(void)snprintf(copy, sizeof(copy), "%s", strcasecmp(text, "all") == 0 ? "1-65535" : text);
	for (char *word = strtok_r(copy, " \t", &rest); word != NULL; word = strtok_r(NULL, " \t", &rest)) {
		if (ports.n_ranges == CONFIG_PORT_RANGES_MAX)
			return "there are more than 32 ports and ranges; combine adjacent ports into one range";
		if (!parse_range(word, &ports.ranges[ports.n_ranges++]))
			return allowed;
	}
	if (ports.n_ranges == 0)
		return allowed;
	*ret = ports;
	return NULL;
}

/* Returns true if authorized_keys exists next to raft.conf, or if that cannot be determined. */
static bool has_authorized_keys(const char *config_path)
{
	const char *slash = strrchr(config_path, '/');
	int folder = slash != NULL ? (int)(slash - config_path) + 1 : 0;
	char *path;
	struct stat st;

	if (asprintf(&path, "%.*sauthorized_keys", folder, config_path) < 0)
		return true; /* Fail closed: running out of memory must not turn off authentication. */
	/*
	 * Authentication is turned off only if authorized_keys is certainly absent. A dangling symlink counts as present, because it means
	 * that the file existed and was lost.
	 */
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
	ports->ranges[0] = (struct config_port_range){.first = 1, .last = CONFIG_PORT_MAX};
}

unsigned config_port_of(const char *endpoint)
{
	uint64_t port;

	if (strncmp(endpoint, "tcp://", 6) != 0 || !config_parse_u64(strrchr(endpoint, ':') + 1, 1, CONFIG_PORT_MAX, &port))
		return 0;
	return (unsigned)port;
}

bool config_is_keyed(const struct config *config, const char *endpoint)
{
	unsigned port = config_port_of(endpoint);

	for (unsigned k = 0; k < config->keyed_ports.n_ranges; k++)
		if (port >= config->keyed_ports.ranges[k].first && port <= config->keyed_ports.ranges[k].last)
			return true;
	return false;
}
