#include "common/config/library.h"

#include <string.h>

#define RAFT_KEYS                                                                                                                          \
	"heartbeat_ms, election_timeout_min_ms, election_timeout_max_ms, read_mode, clock_drift_percent, segment_size, log_cache_size, "   \
	"snapshot_log_size, snapshot_log_percent, feature_level_max"

/* A file may have sections for a bridge, which belong to that program. The settings of a struct all stand in [raft]. */
const char *config_library_keys(enum schema_section section, bool is_file)
{
	switch (section) {
	case SCHEMA_MEMBER:
		return is_file ? "peer, client, data, also_peer, listen" : "peer, client";
	case SCHEMA_RAFT:
		return is_file ? "data_root, " RAFT_KEYS : "bootstrap, " RAFT_KEYS;
	case SCHEMA_BRIDGE:
	case SCHEMA_SOCKET:
		return is_file ? NULL : "nothing";
	case SCHEMA_CLUSTER:
		break;
	}
	return NULL;
}

static bool lists(const char *keys, const char *key)
{
	for (size_t len = 0; *keys != '\0'; keys += len + strspn(keys + len, ", ")) {
		len = strcspn(keys, ",");
		if (len == strlen(key) && strncmp(keys, key, len) == 0)
			return true;
	}
	return false;
}

const struct schema_field *config_library_field(enum schema_section section, const char *key, bool is_file)
{
	const char *keys = config_library_keys(section, is_file);

	if (keys != NULL && !lists(keys, key))
		return NULL;
	return schema_find_field(section == SCHEMA_RAFT && strcmp(key, "bootstrap") == 0 ? SCHEMA_CLUSTER : section, key);
}
