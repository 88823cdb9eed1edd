/* See stage.h. */
#include "bridge/raftctl/stage.h"
#include "bridge/raftctl/ports.h"

#include "daemon/base/assert.h"
#include "daemon/config/scan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SHIFT_STEP 10u

static void note_ports(const struct config *config, bool used[PORT_MAX + 1])
{
	for (unsigned k = 0; k < config->n_members; k++) {
		used[port_of(config->members[k].peer)] = true;
		used[port_of(config->members[k].client)] = true;
		used[config->members[k].metrics.port] = true;
	}
	used[config->bridge_metrics.port] = true;
}

unsigned stage_find_shift(const struct config *config)
{
	static bool used[PORT_MAX + 1];
	note_ports(config, used);
	for (unsigned shift = SHIFT_STEP; shift < PORT_MAX; shift += SHIFT_STEP) {
		bool free = true;
		for (unsigned k = 0; k < config->n_members; k++) {
			unsigned peer = port_of(config->members[k].peer), client = port_of(config->members[k].client);
			free = free && (peer == 0 || (peer + shift <= PORT_MAX && !used[peer + shift])) &&
			       (client == 0 || (client + shift <= PORT_MAX && !used[client + shift]));
		}
		if (free)
			return shift;
	}
	return 0;
}

bool stage_shift(const char *endpoint, unsigned shift, char ret[CONFIG_ENDPOINT_MAX + 1])
{
	unsigned port = port_of(endpoint);
	if (port == 0)
		return false;
	raft_assert(port + shift <= PORT_MAX);
	int host = (int)(strrchr(endpoint, ':') - endpoint);
	int len = snprintf(ret, CONFIG_ENDPOINT_MAX + 1, "%.*s:%u", host, endpoint, port + shift);
	return len > 0 && (size_t)len <= CONFIG_ENDPOINT_MAX;
}

/* The second ports of all members. */
static void print_keyed_ports(FILE *file, const struct config *config, unsigned shift)
{
	static struct ports keyed;
	for (unsigned k = 0; k < config->n_members; k++) {
		unsigned ports[] = {port_of(config->members[k].peer), port_of(config->members[k].client)};
		for (unsigned j = 0; j < 2; j++)
			if (ports[j] != 0)
				keyed.has[ports[j] + shift] = true;
	}
	fputs("keyed_ports = ", file);
	ports_write(&keyed, " ", " ", file);
	fputc('\n', file);
}

/* What follows this line. */
static void add_after(FILE *file, const struct scan_item *item, const struct config *config, unsigned shift)
{
	char endpoint[CONFIG_ENDPOINT_MAX + 1];
	if (item->key == NULL || item->section == NULL)
		return;
	if (strcmp(item->section, "cluster") == 0 && strcmp(item->key, "name") == 0)
		print_keyed_ports(file, config, shift);
	if (strncmp(item->section, "member ", strlen("member ")) == 0 &&
	    (strcmp(item->key, "peer") == 0 || strcmp(item->key, "client") == 0) &&
	    stage_shift(item->value, shift, endpoint))
		fprintf(file, "also_%s = %s\n", item->key, endpoint);
}

static void ignore_mistake(void *arg, const char *line)
{
	(void)arg;
	(void)line;
}

int stage_write(const char *text, size_t len, const struct config *config, unsigned shift, FILE *file)
{
	struct config_mistakes mistakes = {.path = "", .report = ignore_mistake};
	struct scan scan = {0};
	unsigned number = 0;
	size_t next = 0;
	if (scan_bytes(&mistakes, text, len, &scan) != 0)
		return -ENOMEM;
	for (const char *end = text + len; text < end;) {
		const char *newline = memchr(text, '\n', (size_t)(end - text));
		size_t size = newline != NULL ? (size_t)(newline + 1 - text) : (size_t)(end - text);
		(void)fwrite(text, 1, size, file); /* the owner of the file looks for errors */
		if (newline == NULL)
			fputc('\n', file);
		number++;
		for (; next < scan.n_items && scan.items[next].line <= number; next++)
			add_after(file, &scan.items[next], config, shift);
		text += size;
	}
	scan_fini(&scan);
	return 0;
}
