/*
 * Which sections and keys raft.conf has, and what each value may be: one table, from which reading, messages and the
 * check for unknown keys follow.
 *
 * What this must not know: files, line numbers, iniparser, how values relate to one another.
 */
#ifndef RAFT_KV_CONFIG_SCHEMA_H
#define RAFT_KV_CONFIG_SCHEMA_H

#include "common/config/config.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SCHEMA_WHY_MAX 400u

enum schema_section { SCHEMA_CLUSTER, SCHEMA_MEMBER, SCHEMA_RAFT, SCHEMA_BRIDGE, SCHEMA_SOCKET };

struct schema_field;

/* The section of a socket begins with this. */
#define SCHEMA_SOCKET_START "socket "

/* What the name of a section stands for. */
struct schema_heading {
	enum schema_section section;
	uint64_t id;	     /* N for [member N], otherwise 0 */
	const char *mistake; /* NULL, or a static text that says which names are allowed */
};
struct schema_heading schema_read_heading(const char *name);

/* The field of this name, or NULL. */
const struct schema_field *schema_find_field(enum schema_section section, const char *key);

/* Returns the release that introduced the setting, or NULL if there is no such setting. If `key` is NULL, it returns the release that
 * introduced the section. */
const char *schema_first_release(enum schema_section section, const char *key);

/* The keys of a section, separated by commas. Returns ret. */
const char *schema_list_keys(enum schema_section section, char *ret, size_t ret_size);

/* Puts the value into *config, or into *part: the struct config_member of [member N], the struct config_socket of [socket NAME].
 * NULL for other sections. False: ret_why says what is wrong and what is allowed; nothing changed. */
bool schema_set(const struct schema_field *field, const char *value, struct config *config, void *part,
		char ret_why[SCHEMA_WHY_MAX]);

/* Reports "[name] key" for every key of the section whose value differs, or "[name]" if a or b is NULL. a, b: two struct config_member
 * for [member N], two struct config_socket for [socket NAME], otherwise two struct config. */
void schema_compare(const char *name, const void *a, const void *b, void (*report)(void *arg, const char *name),
		    void *arg);

/* Returns the default of a setting that has one, as the file would give it. */
const char *schema_default(enum schema_section section, const char *key);

/* The values of keys that are not given. */
void schema_set_defaults(struct config *config);
void schema_set_socket_defaults(struct config_socket *socket, const char *name);

#endif
