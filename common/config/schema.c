/*
 * See schema.h. A new setting is one row in settings.def, and its field in config.h.
 */
#include "common/config/schema.h"

#include "common/base/assert.h"
#include "common/base/entry.h"
#include "common/config/mistake.h"
#include "common/config/parse.h"
#include "common/config/release.h"

#include <stdio.h>
#include <string.h>

enum field_kind {
	FIELD_NAME,
	FIELD_ENDPOINT,
	FIELD_PATH,
	FIELD_SOCKET_PATH,
	FIELD_NUMBER, /* uint32_t */
	FIELD_TIMING, /* uint32_t; it stays 0 if the file omits it, because timing.c chooses the defaults together */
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
	FIELD_ADDRESS,
};

_Static_assert(sizeof(enum config_log_level) == sizeof(uint32_t), "enums are stored and compared as uint32_t");

struct schema_field {
	enum schema_section section;
	const char *key;
	const char *release; /* This release introduced the setting. */
	const char *default_value;
	unsigned reloaded_by; /* bits of enum config_program */
	enum field_kind kind;
	size_t offset, size; /* in struct config, or in the struct of the member or socket */
	uint64_t min, max;
	const char *allowed; /* NULL: the parser of the kind says what is wrong */
};

#define KIB ((uint64_t)1024)
#define MIB (1024 * KIB)
#define GIB (1024 * MIB)
#define TIMEOUT_MS_MAX 600000 /* longer than any election needs, short enough to be no typing error */
#define ADDRESS_ONLY 1	      /* max of a FIELD_LISTEN that cannot be a path */
#define APP_ADDRESS 2	      /* max of the FIELD_LISTEN that is the applications' port */
#define SEGMENT_MULTIPLE 4096u

#define IN_STRUCT(type, member) offsetof(type, member), sizeof(((type *)NULL)->member)
#define IN_CONFIG(member) IN_STRUCT(struct config, member)
#define IN_MEMBER(member) IN_STRUCT(struct config_member, member)
#define IN_SOCKET(member) IN_STRUCT(struct config_socket, member)
#define NO_FIELD 0, 0
#define RESTART 0

static const struct schema_field fields[] = {
#include "common/config/settings.def"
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

const char *schema_first_release(enum schema_section section, const char *key)
{
	const char *first = NULL;

	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		bool counts = fields[i].section == section && (key == NULL || strcmp(fields[i].key, key) == 0);
		if (counts && (first == NULL || config_release_number(fields[i].release) < config_release_number(first)))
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
	if (field->kind == FIELD_NUMBER || field->kind == FIELD_TIMING)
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
	if (why == config_not_loopback && field->max == APP_ADDRESS)
		return "this is not a loopback address, so passwords and data would cross the network unencrypted. If you intend that, "
		       "write: open-to-network tcp://address:port";
	if (why == NULL && field->max == APP_ADDRESS && target->path[0] != '\0')
		return "it must be an address, like tcp://127.0.0.1:6381";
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
	case FIELD_TIMING:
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
		break;
	}
	return config_parse_prefix(value, target);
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
	return field->size == 0;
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
	case FIELD_TIMING:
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

/* Returns true if the program reloads the key, or with NULL any key of the section. */
static bool reloads(enum config_program program, enum schema_section section, const char *key)
{
	for (const struct schema_field *field = fields; field < fields + sizeof(fields) / sizeof(fields[0]); field++)
		if (field->section == section && (field->reloaded_by & program) != 0 && (key == NULL || strcmp(field->key, key) == 0))
			return true;
	return false;
}

bool config_reloads(enum config_program program, const char *name)
{
	char section[2 * CONFIG_NAME_MAX];
	const char *end = strchr(name, ']');

	raft_assert(name[0] == '[' && end != NULL);
	(void)snprintf(section, sizeof(section), "%.*s", (int)(end - name - 1), name + 1);
	return reloads(program, schema_read_heading(section).section, end[1] == ' ' ? end + 2 : NULL);
}

void config_reload(enum config_program program, struct config *config, const struct config *fresh)
{
	for (const struct schema_field *field = fields; field < fields + sizeof(fields) / sizeof(fields[0]); field++)
		if ((field->reloaded_by & program) != 0 && !is_part(field->section))
			memcpy((char *)config + field->offset, (const char *)fresh + field->offset, field->size);
	if (reloads(program, SCHEMA_MEMBER, NULL)) {
		config->n_members = fresh->n_members;
		memcpy(config->members, fresh->members, sizeof(config->members));
	}
	if (reloads(program, SCHEMA_SOCKET, NULL)) {
		config->n_sockets = fresh->n_sockets;
		memcpy(config->sockets, fresh->sockets, sizeof(config->sockets));
	}
}

const char *schema_default(enum schema_section section, const char *key)
{
	const struct schema_field *field = schema_find_field(section, key);

	raft_assert(field != NULL && field->default_value != NULL);
	return field->default_value;
}

/* `values` is the struct that has the fields of the section. */
static void set_defaults(enum schema_section section, void *values)
{
	for (const struct schema_field *field = fields; field < fields + sizeof(fields) / sizeof(fields[0]); field++) {
		raft_assert(field->section != SCHEMA_MEMBER || field->default_value == NULL); /* Members inherit from [raft] instead. */
		if (field->section != section || field->default_value == NULL || field->kind == FIELD_TIMING)
			continue;
		const char *why = set_field(field, field->default_value, values, (char *)values + field->offset);
		raft_assert(why == NULL);
	}
}

void schema_set_defaults(struct config *config)
{
	raft_assert(config != NULL);
	memset(config, 0, sizeof(*config));
	set_defaults(SCHEMA_CLUSTER, config);
	set_defaults(SCHEMA_RAFT, config);
	set_defaults(SCHEMA_BRIDGE, config);
	config->redis_flush = CONFIG_FLUSH_OWN_KEYS;
}

void schema_set_socket_defaults(struct config_socket *socket, const char *name)
{
	raft_assert(config_parse_name(name));
	*socket = (struct config_socket){.redis_flush = CONFIG_AS_IN_BRIDGE};
	set_defaults(SCHEMA_SOCKET, socket);
	memcpy(socket->name, name, strlen(name) + 1);
	int n = snprintf(socket->path, sizeof(socket->path), "/run/raft/%s.sock", name);
	raft_assert(n > 0 && (size_t)n < sizeof(socket->path));
}
