/* Parses --owner and --mode into the permissions of the files. */
#include "bridge/sync/permissions.h"

#include "common/base/fixed_string.h"
#include "common/config/config.h"
#include "common/host/fail.h"
#include "kv/client/blocking/quoting.h"

#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/stat.h>

#define ID_MAX (UINT32_MAX - 1U) /* For chown, the next number means no change. */
#define MODE_MAX 0755U

/* The users of a container often have only numbers on its host. */
static int read_user(const char *name, bool needs_group, struct sync_permissions *ret)
{
	uint64_t id = 0;
	const bool is_number = config_parse_u64(name, 0, ID_MAX, &id);
	const struct passwd *user = is_number ? getpwuid((uid_t)id) : getpwnam(name);
	if (user == NULL && (needs_group || !is_number))
		return ctl_fail(CTL_USAGE, "this host has no user %s. Give --owner a name, or numbers as in 999:999",
				key_quote(bytes_of(name)).text);
	ret->owner = user != NULL ? user->pw_uid : (uid_t)id;
	ret->group = user != NULL ? user->pw_gid : 0;
	return CTL_OK;
}

static int read_group(const char *name, gid_t *ret)
{
	uint64_t id = 0;
	const struct group *group = getgrnam(name);
	if (group == NULL && !config_parse_u64(name, 0, ID_MAX, &id))
		return ctl_fail(CTL_USAGE, "this host has no group %s", key_quote(bytes_of(name)).text);
	*ret = group != NULL ? group->gr_gid : (gid_t)id;
	return CTL_OK;
}

/* Without a group, the files are private, because the user's primary group may have other members. */
static int read_owner(const char *text, struct sync_permissions *ret)
{
	const size_t size = strcspn(text, ":");
	const bool names_group = text[size] == ':';
	if (size == 0 || (names_group && text[size + 1] == '\0') || strlen(text) > KV_KEY_SIZE_MAX)
		return ctl_fail(CTL_USAGE, "--owner must be USER or USER:GROUP, such as postgres or root:www-data");
	ret->has_owner = ret->has_group = ret->is_strict = true;
	ret->file_mode = names_group ? 0640 : 0600;
	CTL_TRY(read_user(string_format("%.*s", (int)size, text).text, !names_group, ret));
	return names_group ? read_group(text + size + 1, &ret->group) : CTL_OK;
}

static int read_mode(const char *text, struct sync_permissions *ret)
{
	const unsigned long mode = strtoul(text, NULL, 8);
	const bool is_octal = text[strspn(text, "01234567")] == '\0';
	if (!is_octal || (mode & ~(unsigned long)MODE_MAX) != 0 || (mode & S_IRUSR) == 0)
		return ctl_fail(CTL_USAGE, "--mode must be an octal mode such as 600 or 755, with which the owner can read and no other "
					   "user can write");
	ret->is_strict = true;
	ret->file_mode = (mode_t)mode;
	if ((mode & S_IROTH) != 0)
		ret->folder_mode = 0755;
	return CTL_OK;
}

int sync_permissions_read(const char *owner, const char *mode, struct sync_permissions *ret)
{
	*ret = (struct sync_permissions){.file_mode = 0640, .folder_mode = 0750};
	if (owner != NULL)
		CTL_TRY(read_owner(owner, ret));
	return mode != NULL ? read_mode(mode, ret) : CTL_OK;
}
