/* Derives the names of the units, the directory and the group of a connected service. */
#include "bridge/sync/host/names.h"

#include "bridge/sync/layout.h"
#include "common/base/hash.h"
#include "common/host/units.h"

#include <ctype.h>
#include <grp.h>
#include <inttypes.h>
#include <string.h>

#define GROUP_PREFIX "raft-sync-"
#define GROUP_SIZE_MAX 31U
#define GROUP_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_-"
#define UNIT_CHARACTERS GROUP_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ.:@"

/* Fewer names are valid for groups than for units. */
static struct fixed_string group_of(const char *name)
{
	size_t size = strlen(name);
	if (strspn(name, GROUP_CHARACTERS) == size && strlen(GROUP_PREFIX) + size <= GROUP_SIZE_MAX)
		return string_format(GROUP_PREFIX "%s", name);
	return string_format(GROUP_PREFIX "%016" PRIx64, hash_bytes(name, size));
}

bool sync_names_of_service(const char *name, struct sync_names *ret)
{
	struct fixed_string stem = string_format("%s", name);
	char *suffix = strrchr(stem.text, '.');
	if (suffix != NULL && strcmp(suffix, ".service") == 0)
		*suffix = '\0';
	*ret = (struct sync_names){.service = string_format("%s.service", stem.text),
				   .sync_unit = string_format(SYNC_UNIT_PREFIX "%s.service", stem.text),
				   .directory = string_format(SYNC_ROOT "/%s", stem.text),
				   .group = group_of(stem.text)};
	size_t size = strlen(stem.text);
	return isalnum((unsigned char)stem.text[0]) && strspn(stem.text, UNIT_CHARACTERS) == size && stem.text[size - 1] != '@';
}

bool sync_names_of_directory(const char *directory, struct sync_names *ret)
{
	const size_t size = strlen(SYNC_ROOT "/");
	if (strncmp(directory, SYNC_ROOT "/", size) != 0 || !sync_names_of_service(string_format("%s.service", directory + size).text, ret))
		return false;
	return units_read_drop_in(ret->sync_unit.text, SYNC_DROP_IN).text[0] != '\0';
}

void sync_names_set_group(const struct sync_names *names, struct sync_permissions *permissions)
{
	const struct group *group = permissions->has_owner ? NULL : getgrnam(names->group.text);
	if (group == NULL)
		return;
	permissions->group = group->gr_gid;
	permissions->has_group = true;
}
