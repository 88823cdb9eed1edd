/* Explains files with the wrong owner, which a member leaves when it is started by hand as root. */
#include "daemon/storage/disk/disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct user {
	char name[64]; /* the user's name, or the uid in decimal if the user has no name */
};

static struct user find_user(uid_t uid)
{
	struct user user;
	struct passwd entry, *found = NULL;
	char buf[4096];

	if (getpwuid_r(uid, &entry, buf, sizeof buf, &found) == 0 && found != NULL)
		(void)snprintf(user.name, sizeof user.name, "%s", entry.pw_name);
	else
		(void)snprintf(user.name, sizeof user.name, "%lu", (unsigned long)uid);
	return user;
}

static bool is_foreign(int directory, const char *name, struct stat *ret_stat)
{
	return fstatat(directory, name, ret_stat, AT_SYMLINK_NOFOLLOW) == 0 && ret_stat->st_uid != geteuid();
}

static void describe_owner(const char *directory, const char *name, const struct stat *found, char *ret_text, size_t size)
{
	struct user owner = find_user(found->st_uid), self = find_user(geteuid());

	(void)snprintf(
		ret_text, size,
		"%s%s%s belongs to user %s, but this member runs as user %s. Was it started by hand? Change the owner: chown -R %s: %s",
		directory, name[0] != '\0' ? "/" : "", name, owner.name, self.name, self.name, directory);
}

bool disk_posix_explain_owner(const char *directory, char *ret_text, size_t size)
{
	struct stat found;
	bool foreign = false;

	if (is_foreign(AT_FDCWD, directory, &found)) {
		describe_owner(directory, "", &found, ret_text, size);
		return true;
	}
	DIR *entries = opendir(directory);
	for (const struct dirent *entry; !foreign && entries != NULL && (entry = readdir(entries)) != NULL;) {
		if (strcmp(entry->d_name, "..") == 0 || strcmp(entry->d_name, "lost+found") == 0)
			continue; /* ".." and lost+found are skipped, because they usually belong to root */
		foreign = is_foreign(dirfd(entries), entry->d_name, &found);
		if (foreign)
			describe_owner(directory, entry->d_name, &found, ret_text, size);
	}
	if (entries != NULL)
		(void)closedir(entries); /* nothing was written, so errors do not matter */
	return foreign;
}
