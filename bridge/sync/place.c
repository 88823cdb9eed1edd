/* Opens the directory of a sync without letting the owner of a parent folder redirect it. */
#include "bridge/sync/place.h"

#include "common/files/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINKS_MAX 40U /* The kernel has the same limit. */
#define OPEN_FLAGS (O_PATH | O_NOFOLLOW | O_CLOEXEC)

/* Resolves a path one name at a time, so that no name can change between its inspection and its use. */
struct path_walk {
	int fd;			  /* The walk has reached this file. */
	struct fixed_string rest; /* This part of the path remains. */
	unsigned n_links;
	bool has_created, has_foreign_link, has_foreign_folder;
};

static bool has_trusted_owner(const struct stat *status)
{
	return status->st_uid == 0 || status->st_uid == geteuid();
}

static bool others_can_rename_in(int folder)
{
	struct stat status;
	if (fstat(folder, &status) < 0 || !has_trusted_owner(&status))
		return true;
	return (status.st_mode & (S_IWGRP | S_IWOTH)) != 0 && (status.st_mode & S_ISVTX) == 0;
}

static int move_to(struct path_walk *walk, int fd)
{
	if (fd < 0)
		return -errno;
	(void)close(walk->fd);
	walk->fd = fd;
	return 0;
}

static int follow_link(struct path_walk *walk, int link, const struct stat *status)
{
	struct fixed_string target = {""};
	walk->has_foreign_link = !has_trusted_owner(status);
	if (walk->has_foreign_link || ++walk->n_links > LINKS_MAX)
		return -ELOOP;
	if (readlinkat(link, "", target.text, sizeof target.text - 1) < 0)
		return -errno;
	walk->rest = string_format("%s/%s", target.text, walk->rest.text);
	return 0;
}

/* Only its owner can read a new directory, because the user's primary group may have other members. */
static int enter(struct path_walk *walk, const char *name, bool is_last)
{
	struct stat status;
	walk->has_foreign_folder |= others_can_rename_in(walk->fd);
	if (is_last)
		walk->has_created = mkdirat(walk->fd, name, 0700) == 0;
	if (is_last && !walk->has_created && errno != EEXIST)
		return -errno;
	int fd = openat(walk->fd, name, OPEN_FLAGS);
	if (fd < 0 || fstat(fd, &status) < 0 || !S_ISLNK(status.st_mode))
		return move_to(walk, fd);
	int r = follow_link(walk, fd, &status);
	(void)close(fd);
	return r;
}

static int take_step(struct path_walk *walk)
{
	const struct fixed_string path = walk->rest;
	const size_t size = strcspn(path.text, "/");
	if (strlen(path.text) >= PATH_MAX)
		return -ENAMETOOLONG;
	walk->rest = string_format("%s", path.text + size + strspn(path.text + size, "/"));
	if (size == 0)
		return move_to(walk, open("/", OPEN_FLAGS));
	return enter(walk, string_format("%.*s", (int)size, path.text).text, walk->rest.text[0] == '\0');
}

int sync_place_open(struct sync_place *ret, const char *path, struct sync_problem *problem)
{
	struct path_walk walk = {.fd = open(path[0] == '/' ? "/" : ".", OPEN_FLAGS), .rest = string_format("%s", path)};
	int r = walk.fd < 0 ? -errno : 0;
	while (r == 0 && walk.rest.text[0] != '\0')
		r = take_step(&walk);
	*ret = (struct sync_place){.fd = walk.fd, .pinned = string_format("/proc/self/fd/%d", walk.fd)};
	if (walk.has_foreign_link)
		return sync_fail(problem, CTL_USAGE, "%s leads through a symbolic link of another user. Name the directory itself", path);
	if (r == 0 && realpath(path, ret->path.text) == NULL)
		r = -errno;
	if (r == 0 && walk.has_created)
		r = atomic_file_sync_parent(ret->path.text);
	if (r < 0)
		return sync_fail(problem, CTL_FAILED, "cannot create the directory %s: %s", path, strerror(-r));
	if (sync_place_is_at(ret, ret->pinned.text))
		return CTL_OK;
	ret->pinned = ret->path;
	return walk.has_foreign_folder ? sync_fail(problem, CTL_FAILED, "other users can replace %s, so sync needs /proc", path) : CTL_OK;
}

void sync_place_close(struct sync_place *place)
{
	if (place->fd >= 0)
		(void)close(place->fd);
	place->fd = -1;
	place->pinned = string_format("/dev/null"); /* No operation succeeds below a path that is not a folder. */
}

bool sync_place_is_at(const struct sync_place *place, const char *path)
{
	struct stat ours, found;
	return fstat(place->fd, &ours) == 0 && stat(path, &found) == 0 && ours.st_dev == found.st_dev && ours.st_ino == found.st_ino;
}
