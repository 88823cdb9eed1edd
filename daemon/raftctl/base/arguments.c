/* Checks the keys, prefixes and durations on a command line. */
#include "daemon/raftctl/base/arguments.h"

#include "common/host/fail.h"
#include "kv/client/base/line.h"
#include "kv/format/limits.h"

#include <string.h>

#define DURATION_MS_MAX (24U * 3600000U)

int ctl_check_key(const char *key)
{
	size_t size = strlen(key);
	if (size >= 1 && size <= KV_KEY_SIZE_MAX)
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "the key has %zu bytes, but 1 to %u are allowed", size, KV_KEY_SIZE_MAX);
}

int ctl_check_prefix(const char *prefix)
{
	return strlen(prefix) <= KV_KEY_SIZE_MAX ? CTL_OK : ctl_fail(CTL_USAGE, "a prefix has at most %u bytes", KV_KEY_SIZE_MAX);
}

bool ctl_read_duration(const char *text, uint64_t min_ms, uint64_t *ret_ms)
{
	uint8_t kind = KV_DEADLINE_NONE;
	bool is_duration =
		line_read_ttl(&(struct bytes){(const uint8_t *)text, strlen(text)}, &kind, ret_ms) == NULL && kind == KV_DEADLINE_AFTER;
	return is_duration && *ret_ms >= min_ms && *ret_ms <= DURATION_MS_MAX;
}
