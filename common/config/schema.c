/*
 * See schema.h. A new key is one line in the table, its default in schema_set_defaults, and its field in config.h.
 */
#include "common/config/schema.h"

#include "common/base/assert.h"
#include "common/base/entry.h"
#include "common/config/mistake.h"
#include "common/config/parse.h"

#include <stdio.h>
#include <string.h>

enum field_kind {
	FIELD_NAME,
	FIELD_ENDPOINT,
	FIELD_PATH,
	FIELD_SOCKET_PATH,
	FIELD_NUMBER, /* uint32_t */
	FIELD_OCTAL,  /* uint32_t */
	FIELD_SIZE32,
	FIELD_SIZE64,
	FIELD_LEVEL,
	FIELD_LISTEN,
	FIELD_READ_MODE,
	FIELD_PORTS,
	FIELD_PREFIX,
	FIELD_ACCESS,
	FIELD_SWITCH, /* uint32_t: 0 or 1 */
	FIELD_LOCAL_SOCKETS,
	FIELD_ADDRESS,
};

_Static_assert(sizeof(enum config_log_level) == sizeof(uint32_t), "enums are stored and compared as uint32_t");

struct schema_field {
	enum schema_section section;
	const char *key;
	unsigned release; /* N: version 0.N was the first to know the key in this section */
	enum field_kind kind;
	size_t offset; /* in struct config, or in the struct of the member or socket */
	uint64_t min, max;
	const char *allowed; /* NULL: the parser of the kind says what is wrong */
};

#define KIB ((uint64_t)1024)
#define MIB (1024 * KIB)
#define GIB (1024 * MIB)
#define TIMEOUT_MS_MAX 600000 /* longer than any election needs, short enough to be no typing error */
#define ADDRESS_ONLY 1	      /* max of a FIELD_LISTEN that cannot be a path */
#define SEGMENT_MULTIPLE 4096u

#define IN_CONFIG(member) offsetof(struct config, member)
#define IN_MEMBER(member) offsetof(struct config_member, member)
#define IN_SOCKET(member) offsetof(struct config_socket, member)

static const struct schema_field fields[] = {
	{SCHEMA_CLUSTER, "name", 1, FIELD_NAME, IN_CONFIG(cluster_name), 0, 0,
	 "1 to 64 letters, digits, '-', '_' or '.'"},
	{SCHEMA_CLUSTER, "keyed_ports", 3, FIELD_PORTS, IN_CONFIG(keyed_ports), 0, 0, NULL},
	{SCHEMA_CLUSTER, "bootstrap", 6, FIELD_SWITCH, IN_CONFIG(bootstrap), 0, 0, "yes or no"},
	{SCHEMA_MEMBER, "peer", 1, FIELD_ENDPOINT, IN_MEMBER(peer), 0, 0, NULL},
	{SCHEMA_MEMBER, "client", 1, FIELD_ENDPOINT, IN_MEMBER(client), 0, 0, NULL},
	{SCHEMA_MEMBER, "data", 1, FIELD_PATH, IN_MEMBER(data), 0, CONFIG_PATH_MAX, NULL},
	{SCHEMA_MEMBER, "metrics_listen", 1, FIELD_LISTEN, IN_MEMBER(metrics), 0, 0, NULL},
	{SCHEMA_MEMBER, "also_peer", 3, FIELD_ENDPOINT, IN_MEMBER(also_peer), 0, 0, NULL},
	{SCHEMA_MEMBER, "also_client", 3, FIELD_ENDPOINT, IN_MEMBER(also_client), 0, 0, NULL},
	{SCHEMA_MEMBER, "listen", 6, FIELD_ADDRESS, IN_MEMBER(listen), 0, 0, NULL},
	{SCHEMA_RAFT, "data_root", 1, FIELD_PATH, 0, 0, CONFIG_PATH_MAX - 20, NULL}, /* room for "/" and an id */
	{SCHEMA_RAFT, "heartbeat_ms", 1, FIELD_NUMBER, IN_CONFIG(heartbeat_ms), 1, 10000,
	 "a whole number from 1 to 10000 (milliseconds)"},
	{SCHEMA_RAFT, "election_timeout_min_ms", 1, FIELD_NUMBER, IN_CONFIG(election_timeout_min_ms), 2, TIMEOUT_MS_MAX,
	 "a whole number from 2 to 600000 (milliseconds), more than heartbeat_ms"},
	{SCHEMA_RAFT, "election_timeout_max_ms", 1, FIELD_NUMBER, IN_CONFIG(election_timeout_max_ms), 3, TIMEOUT_MS_MAX,
	 "a whole number from 3 to 600000 (milliseconds), more than election_timeout_min_ms"},
	{SCHEMA_RAFT, "read_mode", 2, FIELD_READ_MODE, IN_CONFIG(read_mode), 0, 0, "index or lease"},
	{SCHEMA_RAFT, "clock_drift_percent", 2, FIELD_NUMBER, IN_CONFIG(clock_drift_percent), 1, 25,
	 "a whole number from 1 to 25 (percent)"},
	{SCHEMA_RAFT, "segment_size", 1, FIELD_SIZE32, IN_CONFIG(segment_size), 4 * MIB, GIB,
	 "a size from 4MiB to 1GiB, a multiple of 4096 bytes, written like 4194304, 4096KiB, 16MiB or 1GiB"},
	{SCHEMA_RAFT, "log_cache_size", 1, FIELD_SIZE64, IN_CONFIG(log_cache_size), MIB, 64 * GIB,
	 "a size from 1MiB to 64GiB, written like 1048576, 1024KiB, 32MiB or 1GiB"},
	{SCHEMA_RAFT, "snapshot_log_size", 1, FIELD_SIZE64, IN_CONFIG(snapshot_log_size), 64 * KIB, 64 * GIB,
	 "a size from 64KiB to 64GiB, written like 65536, 64KiB, 32MiB or 1GiB"},
	{SCHEMA_RAFT, "snapshot_log_percent", 1, FIELD_NUMBER, IN_CONFIG(snapshot_log_percent), 10, 10000,
	 "a whole number from 10 to 10000 (percent)"},
	{SCHEMA_RAFT, "store_max", 3, FIELD_SIZE64, IN_CONFIG(store_max), MIB, 65536 * GIB,
	 "a size from 1MiB to 65536GiB, written like 1048576, 512MiB or 4GiB"},
	{SCHEMA_RAFT, "feature_level_max", 3, FIELD_NUMBER, IN_CONFIG(feature_level_max), RAFT_LEVEL_MIN,
	 RAFT_LEVEL_MAX, "a feature level that this version supports: a whole number of at least 1, see 'raftctl status'"},
	{SCHEMA_RAFT, "log_level", 1, FIELD_LEVEL, IN_CONFIG(log_level), 0, 0, "error, warning, notice, info or debug"},
	{SCHEMA_RAFT, "metrics_listen", 1, FIELD_LISTEN, 0, 0, 0, NULL}, /* config.c gives it to the members */
	{SCHEMA_RAFT, "local_sockets", 4, FIELD_LOCAL_SOCKETS, IN_CONFIG(local_sockets), 0, 0, NULL},
	{SCHEMA_BRIDGE, "socket", 1, FIELD_SOCKET_PATH, IN_CONFIG(bridge_socket), 0, 0, NULL},
	{SCHEMA_BRIDGE, "socket_mode", 1, FIELD_OCTAL, IN_CONFIG(bridge_socket_mode), 0, 0777,
	 "an octal number from 0 to 0777, like 0660"},
	{SCHEMA_BRIDGE, "request_timeout_ms", 1, FIELD_NUMBER, IN_CONFIG(request_timeout_ms), 10, 3600000,
	 "a whole number from 10 to 3600000 (milliseconds)"},
	{SCHEMA_BRIDGE, "redis_timeout_ms", 6, FIELD_NUMBER, IN_CONFIG(redis_timeout_ms), 10, 3600000,
	 "a whole number from 10 to 3600000 (milliseconds)"},
	{SCHEMA_BRIDGE, "connections_max", 1, FIELD_NUMBER, IN_CONFIG(connections_max), 1, 1000000,
	 "a whole number from 1 to 1000000"},
	{SCHEMA_BRIDGE, "metrics_listen", 1, FIELD_LISTEN, IN_CONFIG(bridge_metrics), 0, 0, NULL},
	{SCHEMA_BRIDGE, "redis_listen", 3, FIELD_LISTEN, IN_CONFIG(redis_listen), 0, ADDRESS_ONLY, NULL},
	{SCHEMA_BRIDGE, "redis_flush", 3, FIELD_SWITCH, IN_CONFIG(redis_flush), 0, 0, "yes or no"},
	{SCHEMA_SOCKET, "prefix", 3, FIELD_PREFIX, IN_SOCKET(prefix), 0, 0, NULL},
	{SCHEMA_SOCKET, "access", 3, FIELD_ACCESS, IN_SOCKET(access), 0, 0, "read or write"},
	{SCHEMA_SOCKET, "max", 5, FIELD_SIZE64, IN_SOCKET(max), 64 * KIB, 65536 * GIB,
	 "a size from 64KiB to 65536GiB, written like 65536, 64MiB or 4GiB"},
	{SCHEMA_SOCKET, "connections_max", 3, FIELD_NUMBER, IN_SOCKET(connections_max), 1, 1000000,
	 "a whole number from 1 to 1000000"},
	{SCHEMA_SOCKET, "path", 3, FIELD_SOCKET_PATH, IN_SOCKET(path), 0, 0, NULL},
	{SCHEMA_SOCKET, "mode", 3, FIELD_OCTAL, IN_SOCKET(mode), 0, 0777, "an octal number from 0 to 0777, like 0660"},
	{SCHEMA_SOCKET, "redis_flush", 4, FIELD_SWITCH, IN_SOCKET(redis_flush), 0, 0, "yes or no"},
};

static bool is_part(enum schema_section section)
{
	return section == SCHEMA_MEMBER || section == SCHEMA_SOCKET;
}

struct schema_heading schema_read_heading(const char *name)
{
	struct schema_heading heading = {.section = SCHEMA_CLUSTER};

	if (strcmp(name, "raft") == 0) {
		heading.section = SCHEMA_RAFT;
	} else if (strcmp(name, "bridge") == 0) {
		heading.section = SCHEMA_BRIDGE;
	} else if (strncmp(name, "member", 6) == 0) {
		heading.section = SCHEMA_MEMBER;
		if (name[6] != ' ' || !config_parse_u64(name + 7, 1, INT64_MAX, &heading.id))
			heading.mistake = "a member's section is [member N], with one space, and N from 1 to 9223372036854775807 without "
					  "a sign or leading zeros";
	} else if (strncmp(name, SCHEMA_SOCKET_START, 6) == 0) {
		heading.section = SCHEMA_SOCKET;
		if (name[6] != ' ' || !config_parse_name(name + 7))
			heading.mistake = "a socket's section is [socket NAME], with one space, and a NAME of 1 to 64 letters, digits, "
					  "'-', '_' or '.'";
	} else if (strcmp(name, "cluster") != 0) {
		heading.mistake = "there is no such section; expected [cluster], [member N], [raft], [bridge] or [socket NAME]";
	}
	return heading;
}

const struct schema_field *schema_find_field(enum schema_section section, const char *key)
{
	raft_assert(key != NULL);
	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		if (fields[i].section == section && strcmp(fields[i].key, key) == 0)
			return &fields[i];
	}
	return NULL;
}

unsigned schema_first_release(enum schema_section section, const char *key)
{
	unsigned first = 0;

	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		bool counts = fields[i].section == section && (key == NULL || strcmp(fields[i].key, key) == 0);
		if (counts && (first == 0 || fields[i].release < first))
			first = fields[i].release;
	}
	return first;
}

const char *schema_list_keys(enum schema_section section, char *ret, size_t ret_size)
{
	size_t len = 0;

	raft_assert(ret != NULL && ret_size > 0);
	ret[0] = '\0';
	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		if (fields[i].section != section)
			continue;
		int n = snprintf(ret + len, ret_size - len, "%s%s", len > 0 ? ", " : "", fields[i].key);
		raft_assert(n > 0 && (size_t)n < ret_size - len);
		len += (size_t)n;
	}
	return ret;
}

static bool set_number(const struct schema_field *field, const char *value, void *target)
{
	uint64_t number;
	uint32_t small;
	bool valid;

	raft_assert(field->min <= field->max);
	if (field->kind == FIELD_OCTAL)
		return config_parse_octal(value, (uint32_t)field->max, target);
	if (field->kind == FIELD_NUMBER)
		valid = config_parse_u64(value, field->min, field->max, &number);
	else
		valid = config_parse_size(value, field->min, field->max, &number);
	if (!valid)
		return false;
	if (field->kind == FIELD_SIZE64) {
		memcpy(target, &number, sizeof(number));
		return true;
	}
	raft_assert(number <= UINT32_MAX);
	small = (uint32_t)number;
	if (field->kind == FIELD_SIZE32 && small % SEGMENT_MULTIPLE != 0)
		return false;
	memcpy(target, &small, sizeof(small));
	return true;
}

/* Without regard to capitals, and to the locale. b is in small letters. */
static bool is_word(const char *a, const char *b)
{
	for (; *a != '\0' && *b != '\0'; a++, b++)
		if ((*a >= 'A' && *a <= 'Z' ? *a - 'A' + 'a' : *a) != *b)
			return false;
	return *a == *b;
}

/* Parses a setting that is one of `words` (ended by NULL). Stores `first` plus the word's position in the enum at `target`. */
static bool set_word(const char *value, const char *const *words, uint32_t first, void *target)
{
	for (uint32_t number = first; *words != NULL; words++, number++) {
		if (is_word(value, *words)) {
			memcpy(target, &number, sizeof(number));
			return true;
		}
	}
	return false;
}

/* Copies the value unless its check has found a mistake. Returns the mistake. */
static const char *set_text(const char *value, const char *mistake, char *target)
{
	if (mistake == NULL)
		memcpy(target, value, strlen(value) + 1);
	return mistake;
}

/* A bridge has no number to put for %i. In [raft] it depends on the member: config.c checks the value for each. */
static const char *set_listen(const struct schema_field *field, const char *value, const struct config_member *member,
			      struct config_listen *target)
{
	if (field->section == SCHEMA_RAFT)
		return NULL;
	const char *why = config_parse_listen(value, field->section == SCHEMA_MEMBER ? member->id : 0, target);
	if (why == NULL && field->max == ADDRESS_ONLY && target->path[0] != '\0')
		return "it must be an address, like tcp://127.0.0.1:6380; Redis clients can also use the bridge's own "
		       "socket";
	return why;
}

/* Returns NULL, field->allowed, or what the parser has found wrong. */
static const char *set_field(const struct schema_field *field, const char *value, const void *part, void *target)
{
	static const char *const levels[] = {"error", "warning", "notice", "info", "debug", NULL};
	static const char *const read_modes[] = {"index", "lease", NULL}, *const accesses[] = {"read", "write", NULL};
	const char *why = NULL;

	switch (field->kind) {
	case FIELD_NAME:
		return set_text(value, config_parse_name(value) ? NULL : field->allowed, target);
	case FIELD_ENDPOINT:
		return set_text(value, config_parse_endpoint(value, &why) ? NULL : why, target);
	case FIELD_ADDRESS:
		return config_parse_address(value, target);
	case FIELD_PATH: /* data_root is only checked here. config.c makes the members' directories from it. */
		why = config_check_path(value, (uint32_t)field->max);
		return field->section == SCHEMA_RAFT ? why : set_text(value, why, target);
	case FIELD_SOCKET_PATH:
		return set_text(value, config_check_socket_path(value), target);
	case FIELD_NUMBER:
	case FIELD_OCTAL:
	case FIELD_SIZE32:
	case FIELD_SIZE64:
		return set_number(field, value, target) ? NULL : field->allowed;
	case FIELD_LEVEL:
		return set_word(value, levels, CONFIG_LOG_ERROR, target) ? NULL : field->allowed;
	case FIELD_READ_MODE:
		return set_word(value, read_modes, CONFIG_READ_INDEX, target) ? NULL : field->allowed;
	case FIELD_ACCESS:
		return set_word(value, accesses, CONFIG_ACCESS_READ, target) ? NULL : field->allowed;
	case FIELD_SWITCH:
		if (strcmp(value, "yes") != 0 && strcmp(value, "no") != 0)
			return field->allowed;
		*(uint32_t *)target = strcmp(value, "yes") == 0;
		return NULL;
	case FIELD_LISTEN:
		return set_listen(field, value, part, target);
	case FIELD_PORTS:
		return config_parse_ports(value, target);
	case FIELD_PREFIX:
		return config_parse_prefix(value, target);
	case FIELD_LOCAL_SOCKETS:
		break;
	}
	return config_parse_local_sockets(value, target);
}

bool schema_set(const struct schema_field *field, const char *value, struct config *config, void *part,
		char ret_why[SCHEMA_WHY_MAX])
{
	raft_assert(field != NULL && value != NULL && config != NULL);
	raft_assert(!is_part(field->section) || part != NULL);
	void *target = (char *)(is_part(field->section) ? part : config) + field->offset;
	const char *why = set_field(field, value, part, target);
	char quoted[CONFIG_QUOTED_MAX];

	if (why != NULL)
		(void)snprintf(ret_why, SCHEMA_WHY_MAX,
			       field->allowed != NULL ? "'%s' is not allowed; expected %s" : "'%s': %s",
			       config_quote(value, quoted), why);
	return why == NULL;
}

/* They have no place of their own: the members' keys follow from them. */
static bool is_derived(const struct schema_field *field)
{
	return field->section == SCHEMA_RAFT && (field->kind == FIELD_PATH || field->kind == FIELD_LISTEN);
}

static bool is_same_listen(const struct config_listen *a, const struct config_listen *b)
{
	return strcmp(a->path, b->path) == 0 && strcmp(a->host, b->host) == 0 && a->port == b->port;
}

/* What decides is compared, not whether the file says it. */
static bool is_same_ports(const struct config_ports *a, const struct config_ports *b)
{
	return a->n_ranges == b->n_ranges && memcmp(a->ranges, b->ranges, a->n_ranges * sizeof(a->ranges[0])) == 0;
}

static bool is_same(const struct schema_field *field, const void *a, const void *b)
{
	switch (field->kind) {
	case FIELD_NUMBER:
	case FIELD_OCTAL:
	case FIELD_SIZE32:
	case FIELD_SWITCH:
	case FIELD_LEVEL:
	case FIELD_READ_MODE:
	case FIELD_ACCESS:
		return memcmp(a, b, sizeof(uint32_t)) == 0;
	case FIELD_SIZE64:
		return memcmp(a, b, sizeof(uint64_t)) == 0;
	case FIELD_LISTEN:
		return is_same_listen(a, b);
	case FIELD_PORTS:
		return is_same_ports(a, b);
	case FIELD_NAME:
	case FIELD_ENDPOINT:
	case FIELD_PATH:
	case FIELD_SOCKET_PATH:
	case FIELD_PREFIX:
	case FIELD_LOCAL_SOCKETS:
	case FIELD_ADDRESS:
		break;
	}
	return strcmp(a, b) == 0;
}

void schema_compare(const char *name, const void *a, const void *b, void (*report)(void *arg, const char *name),
		    void *arg)
{
	enum schema_section section = schema_read_heading(name).section;
	char text[2 * CONFIG_NAME_MAX];

	if (a == NULL || b == NULL) {
		(void)snprintf(text, sizeof(text), "[%s]", name);
		report(arg, text);
		return;
	}
	for (const struct schema_field *field = fields; field < fields + sizeof(fields) / sizeof(fields[0]); field++) {
		if (field->section != section || is_derived(field) ||
		    is_same(field, (const char *)a + field->offset, (const char *)b + field->offset))
			continue;
		(void)snprintf(text, sizeof(text), "[%s] %s", name, field->key);
		report(arg, text);
	}
}

void schema_set_defaults(struct config *config)
{
	static const char socket[] = "/run/raft/kv.sock";

	raft_assert(config != NULL);
	_Static_assert(sizeof(socket) - 1 <= CONFIG_SOCKET_PATH_MAX, "the default must be allowed");
	memset(config, 0, sizeof(*config));
	config->bootstrap = 1;
	config->read_mode = CONFIG_READ_INDEX;
	config->clock_drift_percent = 10;
	config->segment_size = 16 * MIB;
	config->log_cache_size = 16 * MIB;
	config->snapshot_log_size = 128 * MIB;
	config->snapshot_log_percent = 100;
	config->log_level = CONFIG_LOG_INFO;
	memcpy(config->bridge_socket, socket, sizeof(socket));
	config->bridge_socket_mode = 0660;
	config->request_timeout_ms = 5000;
	config->redis_timeout_ms = 1500;
	config->connections_max = 16384;
}

void schema_set_socket_defaults(struct config_socket *socket, const char *name)
{
	raft_assert(config_parse_name(name));
	*socket = (struct config_socket){.access = CONFIG_ACCESS_WRITE,
					 .connections_max = 1000000,
					 .mode = 0660,
					 .redis_flush = CONFIG_AS_IN_BRIDGE};
	memcpy(socket->name, name, strlen(name) + 1);
	int n = snprintf(socket->path, sizeof(socket->path), "/run/raft/%s.sock", name);
	raft_assert(n > 0 && (size_t)n < sizeof(socket->path));
}
