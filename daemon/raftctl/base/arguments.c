/* Checks the keys and prefixes on a command line. */
#include "daemon/raftctl/base/arguments.h"

#include "common/host/fail.h"
#include "kv/format/limits.h"

#include <string.h>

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
