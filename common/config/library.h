/* The settings that libreplicator applies. It rejects all others, so that no setting is silently ignored. */
#ifndef RAFT_KV_COMMON_CONFIG_LIBRARY_H
#define RAFT_KV_COMMON_CONFIG_LIBRARY_H

#include "common/config/schema.h"

/* Returns the keys that the library accepts in the section, separated by commas. NULL means that the section has its usual keys. is_file
 * is false for the text that the library makes of a struct replicator_config. */
const char *config_library_keys(enum schema_section section, bool is_file);

/* As schema_find_field, but returns NULL for a setting that the library does not accept. */
const struct schema_field *config_library_field(enum schema_section section, const char *key, bool is_file);

#endif
