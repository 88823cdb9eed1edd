/*
 * Reads raft.conf: see config.h for the promise, README.md for the order of the steps.
 *
 * The only file of the project that includes iniparser, and of it only loading, iniparser_getstring and freeing: its typed
 * getters crash on a section's name and turn `12abc` into 12. The scan is the source of the values and their line numbers.
 * A value is used only if iniparser's dictionary agrees with it.
 */
#include "common/config/config.h"

#include "common/base/assert.h"
#include "common/config/address.h"
#include "common/config/library.h"
#include "common/config/mistake.h"
#include "common/config/parse.h"
#include "common/config/scan.h"
#include "common/config/schema.h"
#include "common/config/timing.h"

#if __has_include(<iniparser/iniparser.h>)
#include <iniparser/iniparser.h>
#else
#include <iniparser.h> /* Fedora */
#endif

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* A configuration on its way: complete only when mistakes.count stays 0. */
struct reading {
	struct config_mistakes mistakes;
	struct scan scan;
	dictionary *dictionary;
	struct config config;
	bool is_for_library, is_file;
};

static const struct schema_field *find_field(const struct reading *reading, enum schema_section section, const char *key)
{
	return reading->is_for_library ? config_library_field(section, key, reading->is_file) : schema_find_field(section, key);
}

/* Returns the struct of a [member N] or a [socket NAME]. Returns NULL for another section, or if there were too many. */
static void *find_part(struct config *config, const char *section)
{
	struct schema_heading heading = schema_read_heading(section);

	for (unsigned i = 0; heading.section == SCHEMA_MEMBER && i < config->n_members; i++) {
		if (config->members[i].id == heading.id)
			return &config->members[i];
	}
	for (unsigned i = 0; heading.section == SCHEMA_SOCKET && i < config->n_sockets; i++) {
		if (strcmp(config->sockets[i].name, section + strlen(SCHEMA_SOCKET_START)) == 0)
			return &config->sockets[i];
	}
	return NULL;
}

/* The first item before `end` with this section and key (NULL: the section itself). */
static struct scan_item *find_item(const struct scan *scan, size_t end, const char *section, const char *key)
{
	raft_assert(end <= scan->n_items && section != NULL);
	for (size_t i = 0; i < end; i++) {
		struct scan_item *item = &scan->items[i];
		if (item->section == NULL || strcmp(item->section, section) != 0)
			continue;
		if (key == NULL ? item->key == NULL : item->key != NULL && strcmp(item->key, key) == 0)
			return item;
	}
	return NULL;
}

/* 0: not given, the default holds. */
static unsigned line_of(const struct reading *reading, const char *section, const char *key)
{
	const struct scan_item *item = find_item(&reading->scan, reading->scan.n_items, section, key);

	return item != NULL ? item->line : 0;
}

/* First step: names ------------------------------------------------------------------------------------ */

/* A struct for the member or the socket. False: there is no room for one more. */
static bool add_part(struct reading *reading, const struct scan_item *item, enum schema_section section, uint64_t id)
{
	struct config *config = &reading->config;

	if (section == SCHEMA_MEMBER) {
		if (config->n_members == RAFT_MEMBERS_MAX) {
			config_mistake(&reading->mistakes, item->line, item->section, NULL,
				       "too many members; a cluster has at most %u", RAFT_MEMBERS_MAX);
			return false;
		}
		config->members[config->n_members++].id = id;
	} else if (section == SCHEMA_SOCKET) {
		if (config->n_sockets == CONFIG_SOCKETS_MAX) {
			config_mistake(&reading->mistakes, item->line, item->section, NULL,
				       "too many sockets; at most %u are allowed", CONFIG_SOCKETS_MAX);
			return false;
		}
		schema_set_socket_defaults(&config->sockets[config->n_sockets++],
					   item->section + strlen(SCHEMA_SOCKET_START));
	}
	return true;
}

static void check_section(struct reading *reading, size_t index)
{
	struct scan_item *item = &reading->scan.items[index];
	char quoted[CONFIG_QUOTED_MAX];

	raft_assert(item->key == NULL && item->section != NULL);
	(void)config_quote(item->section, quoted);
	item->dropped = true;
	struct schema_heading heading = schema_read_heading(item->section);
	if (heading.mistake != NULL) {
		config_mistake(&reading->mistakes, item->line, quoted, NULL, "%s", heading.mistake);
		return;
	}
	const struct scan_item *first = find_item(&reading->scan, index, item->section, NULL);
	if (first != NULL) {
		config_mistake(&reading->mistakes, item->line, quoted, NULL,
			       "the section already appears in line %u; each section may appear only once", first->line);
		item->dropped = false; /* its keys are still those of the section */
		return;
	}
	item->dropped = !add_part(reading, item, heading.section, heading.id);
}

static void check_key(struct reading *reading, size_t index)
{
	struct scan_item *item = &reading->scan.items[index];
	char quoted[CONFIG_QUOTED_MAX], list[512];

	raft_assert(item->key != NULL);
	bool malformed = item->dropped;
	item->dropped = true;
	(void)config_quote(item->key, quoted);
	if (item->section == NULL) {
		config_mistake(
			&reading->mistakes, item->line, NULL, quoted,
			"the setting comes before the first section; put [cluster], [member N], [raft], [bridge] or [socket NAME] above "
			"it");
		return;
	}
	struct schema_heading heading = schema_read_heading(item->section);
	enum schema_section section = heading.section;
	if (heading.mistake != NULL)
		return; /* reported at the section */
	if ((section == SCHEMA_MEMBER || section == SCHEMA_SOCKET) &&
	    find_part(&reading->config, item->section) == NULL)
		return; /* one too many, likewise */
	if (section == SCHEMA_RAFT && strcmp(item->key, "local_sockets") == 0) {
		config_mistake(&reading->mistakes, item->line, item->section, quoted,
			       "this setting had no effect, and no longer exists. Delete the line");
		return;
	}
	if (find_field(reading, section, item->key) == NULL) {
		const char *keys = reading->is_for_library ? config_library_keys(section, reading->is_file) : NULL;
		config_mistake(&reading->mistakes, item->line, item->section, quoted, "%s no such setting; this section accepts %s",
			       keys != NULL ? "the library has" : "there is",
			       keys != NULL ? keys : schema_list_keys(section, list, sizeof(list)));
		return;
	}
	const struct scan_item *first = find_item(&reading->scan, index, item->section, item->key);
	if (first != NULL) {
		config_mistake(&reading->mistakes, item->line, item->section, quoted,
			       "the setting already appears in line %u; each setting may appear only once", first->line);
		return;
	}
	item->dropped = malformed;
}

static void check_names(struct reading *reading)
{
	/* More items than any valid file has: looking for each one's predecessor would take quadratic time. */
	const size_t items_max = 512;

	for (size_t i = 0; i < reading->scan.n_items; i++) {
		if (i >= items_max)
			reading->scan.items[i].dropped = true;
		else if (reading->scan.items[i].key == NULL)
			check_section(reading, i);
		else
			check_key(reading, i);
	}
	if (reading->scan.n_items > items_max)
		config_mistake(&reading->mistakes, reading->scan.items[items_max].line, NULL, NULL,
			       "the file has more than %zu sections and settings", items_max);
}

/* Second step: values ----------------------------------------------------------------------------------- */

/* iniparser prints its complaints to stderr by itself; whatever it dislikes shows in what it returns. */
static int ignore_complaint(const char *format, ...)
{
	(void)format;
	return 0;
}

/* Hands iniparser the accepted lines in their plainest form, not the file again, which may have changed meanwhile. */
static dictionary *load(const struct scan *scan)
{
	char path[64];
	dictionary *loaded = NULL;
	int fd = memfd_create("raft.conf", MFD_CLOEXEC), written = 0;

	if (fd < 0)
		return NULL;
	for (size_t i = 0; i < scan->n_items && written >= 0; i++) {
		const struct scan_item *item = &scan->items[i];
		/* In double quotes iniparser takes a value as it is; the scan made sure that it holds none itself. */
		if (!item->dropped)
			written = item->key == NULL ? dprintf(fd, "[%s]\n", item->section)
						    : dprintf(fd, "%s = \"%s\"\n", item->key, item->value);
	}
	if (written >= 0) {
		(void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
		iniparser_set_error_callback(ignore_complaint);
		loaded = iniparser_load(path);
		iniparser_set_error_callback(NULL);
	}
	(void)close(fd); /* memory only */
	return loaded;
}

static void set_value(struct reading *reading, struct scan_item *item)
{
	char name[128], why[SCHEMA_WHY_MAX];

	raft_assert(item->value != NULL);
	int len = snprintf(name, sizeof(name), "%s:%s", item->section, item->key);
	raft_assert(len > 0 && (size_t)len < sizeof(name));
	const char *value = iniparser_getstring(reading->dictionary, name, NULL);
	if (value == NULL || strcmp(value, item->value) != 0) {
		config_mistake(
			&reading->mistakes, item->line, item->section, item->key,
			"iniparser reads this value differently; write it in double quotes, with no other quote in it");
		return;
	}
	const struct schema_field *field = find_field(reading, schema_read_heading(item->section).section, item->key);
	if (schema_set(field, value, &reading->config, find_part(&reading->config, item->section), why))
		return;
	config_mistake(&reading->mistakes, item->line, item->section, item->key, "%s", why);
	item->dropped = true;
}

static void set_values(struct reading *reading)
{
	reading->dictionary = load(&reading->scan);
	if (reading->dictionary == NULL) {
		config_mistake(&reading->mistakes, 0, NULL, NULL,
			       "iniparser cannot load it: out of memory, or /proc is not mounted");
		return;
	}
	for (size_t i = 0; i < reading->scan.n_items; i++) {
		struct scan_item *item = &reading->scan.items[i];
		if (item->key != NULL && !item->dropped)
			set_value(reading, item);
	}
}

/* Third step: what must be there, and what must fit together --------------------------------------------- */

static void check_present(struct reading *reading, const char *section, const char *key, const char *what)
{
	if (line_of(reading, section, key) == 0)
		config_mistake(&reading->mistakes, line_of(reading, section, NULL), section, key,
			       "the setting is missing; expected %s", what);
}

static void set_data(struct reading *reading, struct config_member *member, const char *section)
{
	const char *root = schema_default(SCHEMA_RAFT, "data_root");
	const struct scan_item *item = find_item(&reading->scan, reading->scan.n_items, "raft", "data_root");

	if (line_of(reading, section, "data") != 0)
		return;
	if (item != NULL && item->value != NULL)
		root = item->value;
	int len = snprintf(member->data, sizeof(member->data), "%s/%llu", strcmp(root, "/") == 0 ? "" : root,
			   (unsigned long long)member->id);
	/* A line holds less than CONFIG_PATH_MAX bytes. */
	raft_assert(len > 0 && (size_t)len < sizeof(member->data));
}

/* The value of [raft] for a member that has none of its own. */
static void set_metrics(struct reading *reading, struct config_member *member, const char *section)
{
	const struct scan_item *item = find_item(&reading->scan, reading->scan.n_items, "raft", "metrics_listen");
	char quoted[CONFIG_QUOTED_MAX];

	if (line_of(reading, section, "metrics_listen") != 0 || item == NULL || item->value == NULL || item->dropped)
		return;
	const char *why = config_parse_listen(item->value, member->id, &member->metrics);
	if (why == NULL)
		return;
	(void)config_quote(item->value, quoted);
	config_mistake(&reading->mistakes, item->line, "raft", "metrics_listen", "'%s', for member %llu: %s", quoted,
		       (unsigned long long)member->id, why);
}

static void check_members(struct reading *reading)
{
	char section[32];

	if (reading->config.n_members == 0)
		config_mistake(&reading->mistakes, 0, NULL, NULL,
			       "there is no member; expected 1 to %u sections [member N], each with peer and client",
			       RAFT_MEMBERS_MAX);
	for (unsigned i = 0; i < reading->config.n_members; i++) {
		struct config_member *member = &reading->config.members[i];
		(void)snprintf(section, sizeof(section), "member %llu", (unsigned long long)member->id);
		check_present(reading, section, "peer",
			      "an endpoint like tcp://host:7401, where the other members reach it");
		if (!reading->is_for_library)
			check_present(reading, section, "client",
				      "an endpoint like tcp://host:7501, where bridges reach it");
		set_data(reading, member, section);
		set_metrics(reading, member, section);
	}
}

/* Where the program listens without systemd. */
static void check_socket_path(struct reading *reading, unsigned k, const char *section)
{
	const struct config *config = &reading->config;
	unsigned line = line_of(reading, section, "path");

	if (strcmp(config->sockets[k].path, config->bridge_socket) == 0)
		config_mistake(&reading->mistakes, line != 0 ? line : line_of(reading, section, NULL), section, "path",
			       "'%s' is already the socket of [bridge]", config->bridge_socket);
	for (unsigned j = 0; j < k; j++) {
		if (strcmp(config->sockets[k].path, config->sockets[j].path) == 0)
			config_mistake(&reading->mistakes, line != 0 ? line : line_of(reading, section, NULL), section,
				       "path", "'%s' is already the path of [socket %s]", config->sockets[j].path,
				       config->sockets[j].name);
	}
}

static void check_sockets(struct reading *reading)
{
	char section[sizeof(SCHEMA_SOCKET_START) + CONFIG_NAME_MAX];

	for (unsigned k = 0; k < reading->config.n_sockets; k++) {
		(void)snprintf(section, sizeof(section), SCHEMA_SOCKET_START "%s", reading->config.sockets[k].name);
		check_present(reading, section, "prefix",
			      "the prefix of this socket's keys, like billing/, or * for all keys");
		check_socket_path(reading, k, section);
	}
}

#define ENDPOINT_KEYS 4u
static const char *const endpoint_keys[ENDPOINT_KEYS] = {"peer", "client", "also_peer", "also_client"};

/* The k-th endpoint of all: those of member 0 in the order of endpoint_keys, those of member 1, ... */
static const char *endpoint_at(const struct config *config, unsigned k)
{
	raft_assert(k / ENDPOINT_KEYS < config->n_members);
	const struct config_member *member = &config->members[k / ENDPOINT_KEYS];
	const char *const endpoints[ENDPOINT_KEYS] = {member->peer, member->client, member->also_peer,
						      member->also_client};
	return endpoints[k % ENDPOINT_KEYS];
}

static void check_endpoints(struct reading *reading)
{
	char here[CONFIG_ENDPOINT_MAX + 64], there[CONFIG_ENDPOINT_MAX + 64], section[32], first[32];
	const struct config *config = &reading->config;

	for (unsigned k = 0; k < ENDPOINT_KEYS * config->n_members; k++) {
		if (endpoint_at(config, k)[0] == '\0')
			continue; /* optional; or missing or malformed, and reported as that */
		config_endpoint_normal(endpoint_at(config, k), here);
		for (unsigned j = 0; j < k; j++) {
			config_endpoint_normal(endpoint_at(config, j), there);
			if (strcmp(here, there) != 0)
				continue;
			(void)snprintf(section, sizeof(section), "member %llu",
				       (unsigned long long)config->members[k / ENDPOINT_KEYS].id);
			(void)snprintf(first, sizeof(first), "member %llu",
				       (unsigned long long)config->members[j / ENDPOINT_KEYS].id);
			const char *key = endpoint_keys[k % ENDPOINT_KEYS], *other = endpoint_keys[j % ENDPOINT_KEYS];
			config_mistake(&reading->mistakes, line_of(reading, section, key), section, key,
				       "'%s' is already %s of [%s] in line %u; every endpoint must be different",
				       endpoint_at(config, k), other, first, line_of(reading, first, other));
			break;
		}
	}
}

static void report_app_conflict(struct reading *reading, const char *section, const char *key)
{
	config_mistake(&reading->mistakes, line_of(reading, "bridge", "app_listen"), "bridge", "app_listen",
		       "'%s' is already used by %s of [%s] in line %u; choose another port",
		       config_address_format(&reading->config.app_listen).text, key, section, line_of(reading, section, key));
}

/* The bridge could otherwise take the port of a member that is restarting, or of one of its own listeners. */
static void check_app_listen(struct reading *reading)
{
	const struct config *config = &reading->config;
	char section[32];

	if (config_address_overlaps(&config->app_listen, &config->redis_listen))
		report_app_conflict(reading, "bridge", "redis_listen");
	if (config_address_overlaps(&config->app_listen, &config->bridge_metrics))
		report_app_conflict(reading, "bridge", "metrics_listen");
	for (unsigned k = 0; k < config->n_members; k++) {
		(void)snprintf(section, sizeof(section), "member %llu", (unsigned long long)config->members[k].id);
		for (unsigned j = 0; j < ENDPOINT_KEYS; j++)
			if (config_address_overlaps_endpoint(&config->app_listen, endpoint_at(config, k * ENDPOINT_KEYS + j)))
				report_app_conflict(reading, section, endpoint_keys[j]);
		if (config_address_overlaps(&config->app_listen, &config->members[k].metrics))
			report_app_conflict(reading, line_of(reading, section, "metrics_listen") != 0 ? section : "raft", "metrics_listen");
	}
}

/* larger must exceed smaller; the mistake is shown at whichever was given. */
static void check_exceeds(struct reading *reading, const char *larger, uint32_t larger_ms, const char *smaller,
			  uint32_t smaller_ms)
{
	const struct scan_item *above = find_item(&reading->scan, reading->scan.n_items, "raft", larger);
	const struct scan_item *below = find_item(&reading->scan, reading->scan.n_items, "raft", smaller);

	if (larger_ms > smaller_ms)
		return;
	/* What was refused left its default behind, which nobody asked for. */
	if ((above != NULL && above->dropped) || (below != NULL && below->dropped))
		return;
	raft_assert(above != NULL || below != NULL); /* the defaults fit together */
	if (above != NULL)
		config_mistake(&reading->mistakes, above->line, "raft", larger, "%u is not more than %s, which is %u%s",
			       larger_ms, smaller, smaller_ms, below == NULL ? " by default" : "");
	else
		config_mistake(&reading->mistakes, below->line, "raft", smaller,
			       "%u is not less than %s, which is %u by default", smaller_ms, larger, larger_ms);
}

/* A lease that ends before the next heartbeat renews it is none. */
static void check_lease(struct reading *reading)
{
	const struct config *config = &reading->config;
	const struct scan_item *mode = find_item(&reading->scan, reading->scan.n_items, "raft", "read_mode");
	uint64_t lease_ms = (uint64_t)config->election_timeout_min_ms * (100 - config->clock_drift_percent) /
			    (100 + config->clock_drift_percent);

	if (config->read_mode != CONFIG_READ_LEASE || lease_ms > config->heartbeat_ms ||
	    config->election_timeout_min_ms <= config->heartbeat_ms) /* which is reported as that */
		return;
	raft_assert(mode != NULL); /* it is not the default */
	config_mistake(
		&reading->mistakes, mode->line, "raft", "read_mode",
		"with clock_drift_percent = %u a lease lasts %u ms of the %u of election_timeout_min_ms, which must be "
		"more than heartbeat_ms, %u",
		config->clock_drift_percent, (uint32_t)lease_ms, config->election_timeout_min_ms, config->heartbeat_ms);
}

static void check_relations(struct reading *reading)
{
	const struct config *config = &reading->config;

	check_exceeds(reading, "election_timeout_min_ms", config->election_timeout_min_ms, "heartbeat_ms",
		      config->heartbeat_ms);
	check_exceeds(reading, "election_timeout_max_ms", config->election_timeout_max_ms, "election_timeout_min_ms",
		      config->election_timeout_min_ms);
	check_lease(reading);
}

/* ------------------------------------------------------------------------------------------------------ */

static int compare_members(const void *a, const void *b)
{
	const struct config_member *left = a, *right = b;

	raft_assert(left->id != 0 && right->id != 0);
	return (left->id > right->id) - (left->id < right->id);
}

/* text: NULL to read the file. */
static int read_config(const char *path, const char *text, bool is_for_library, struct config *ret_config,
		       void (*report)(void *arg, const char *line), void *arg)
{
	raft_assert(path != NULL && ret_config != NULL && report != NULL);
	struct config_mistakes failed = {.path = path, .report = report, .arg = arg};
	struct reading *reading = calloc(1, sizeof(*reading)); /* some 70 KiB: too much for a small thread's stack */

	if (reading == NULL) {
		config_mistake(&failed, 0, NULL, NULL, "not enough memory to read it");
		return failed.count;
	}
	reading->mistakes = failed;
	schema_set_defaults(&reading->config);
	reading->is_for_library = is_for_library;
	reading->is_file = text == NULL;
	int scanned = text != NULL ? scan_bytes(&reading->mistakes, text, strlen(text), &reading->scan)
				   : scan_file(&reading->mistakes, &reading->scan);
	if (scanned == 0) {
		check_names(reading);
		set_values(reading);
		check_present(reading, "cluster", "name", "the name of the cluster, the same for all members");
		check_members(reading);
		check_endpoints(reading);
		check_app_listen(reading);
		check_sockets(reading);
		config_complete_timing(&reading->config);
		check_relations(reading);
	}
	int count = reading->mistakes.count;
	if (count == 0) {
		config_set_default_ports(path, &reading->config.keyed_ports);
		raft_assert(reading->config.n_members >= 1 && reading->config.n_members <= RAFT_MEMBERS_MAX);
		qsort(reading->config.members, reading->config.n_members, sizeof(reading->config.members[0]),
		      compare_members);
		*ret_config = reading->config;
	}
	scan_fini(&reading->scan);
	if (reading->dictionary != NULL)
		iniparser_freedict(reading->dictionary);
	free(reading);
	return count;
}

int config_read(const char *path, struct config *ret_config, void (*report)(void *arg, const char *line), void *arg)
{
	return read_config(path, NULL, false, ret_config, report, arg);
}

int config_read_for_library(const char *path, const char *text, struct config *ret_config,
			    void (*report)(void *arg, const char *line), void *arg)
{
	return read_config(path, text, true, ret_config, report, arg);
}

const struct config_member *config_find_member(const struct config *config, uint64_t id)
{
	raft_assert(config != NULL && config->n_members <= RAFT_MEMBERS_MAX);
	for (unsigned i = 0; i < config->n_members; i++) {
		if (config->members[i].id == id)
			return &config->members[i];
	}
	return NULL;
}
