/* See directory.h. */
#include "daemon/storage/offline/directory.h"

#include "common/base/fixed_string.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* The lock is shared, so that several commands can read at once. A member takes an exclusive lock. */
bool directory_try_hold(const char *directory, int *ret_fd)
{
	*ret_fd = -1;
	int fd = open(string_format("%s/lock", directory).text, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		/* No member has used the directory, or it is unreadable. Opening the disk reports the second case. */
		return true;
	if (flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
		(void)close(fd); /* Nothing was written, so errors do not matter. */
		return false;
	}
	*ret_fd = fd;
	return true;
}

/* The lock is released at once, because holding it could keep a member from starting. */
bool directory_is_in_use(const char *directory)
{
	int fd;
	bool used = !directory_try_hold(directory, &fd);
	if (fd >= 0)
		(void)close(fd); /* Closing releases the lock. */
	return used;
}

int directory_lock(const char *directory)
{
	struct stat owner;
	int fd = open(string_format("%s/lock", directory).text, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	if (flock(fd, LOCK_EX | LOCK_NB) == 0 && stat(directory, &owner) == 0 &&
	    (geteuid() != 0 || fchown(fd, owner.st_uid, owner.st_gid) == 0))
		return fd;
	int r = -errno;
	(void)close(fd); /* Nothing was written, so errors do not matter. */
	return r;
}

/* The patterns are narrow, because a program that embeds the library may keep files of its own in the directory. */
bool directory_is_member_file(const char *name)
{
	static const char *const whole[] = {"lock", "promise", "fenced", "conflict"};
	static const char *const numbered[] = {"segment-", "snapshot-", "spare-", "removed-", "reserve-", "newest-"};
	for (size_t k = 0; k < sizeof whole / sizeof *whole; k++)
		if (strcmp(name, whole[k]) == 0 || strcmp(name, string_format("%s" DISK_TEMPORARY_SUFFIX, whole[k]).text) == 0)
			return true;
	for (size_t k = 0; k < sizeof numbered / sizeof *numbered; k++)
		if (strncmp(name, numbered[k], strlen(numbered[k])) == 0)
			return true;
	return false;
}

int directory_give_to_owner(const char *directory)
{
	struct stat owner;
	struct dirent *entry;
	DIR *dir = opendir(directory);
	if (dir == NULL)
		return -errno;
	int r = fstat(dirfd(dir), &owner) < 0 ? -errno : 0;
	while (r == 0 && owner.st_uid != geteuid() && (entry = readdir(dir)) != NULL)
		if (entry->d_name[0] != '.' && fchownat(dirfd(dir), entry->d_name, owner.st_uid, owner.st_gid, AT_SYMLINK_NOFOLLOW) < 0)
			r = -errno;
	(void)closedir(dir); /* Nothing was written, so errors do not matter. */
	return r;
}
