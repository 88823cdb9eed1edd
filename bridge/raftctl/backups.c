/* See backups.h. */
#include "bridge/raftctl/backups.h"

#include "bridge/raftctl/fail.h"

#include "daemon/base/assert.h"
#include "kv/protocol/backup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define SUFFIX ".backup"
#define PARTIAL_SUFFIX SUFFIX ".partial"
#define TIME_FORMAT "%Y%m%d-%H%M%S"
#define TIME_SIZE 15u

/* As in raft-backup.service. */
#define DIRECTORY "/var/lib/raft-backup"
/* `systemctl enable raft-backup.timer` makes this link. */
#define ENABLED "/etc/systemd/system/timers.target.wants/raft-backup.timer"
/* The timer runs once a day. */
#define AGE_MAX_S (2 * 86400)
#define PARTIAL_AGE_MAX_S 86400

/* The clock of a file server may be this far ahead. A file with a later date was written while a clock was wrong. */
#define AHEAD_MAX_S 3600

struct old_backup {
	struct kv_backup_header header;
	char name[NAME_MAX + 1];
};

struct old_backups {
	struct old_backup *items;
	size_t n;
	size_t n_unnamed; /* backups without an identity; they are not among the items */
};

void backups_name(const char *directory, const char *cluster, char ret[BACKUPS_PATH_SIZE])
{
	char text[TIME_SIZE + 1];
	struct tm tm;
	time_t now = time(NULL);
	bool known = gmtime_r(&now, &tm) != NULL && strftime(text, sizeof text, TIME_FORMAT, &tm) == TIME_SIZE;
	raft_assert(known);
	int n = snprintf(ret, BACKUPS_PATH_SIZE, "%s/%s-%s" SUFFIX, directory, cluster, text);
	raft_assert(n > 0 && (size_t)n < BACKUPS_PATH_SIZE);
}

/* Whether backups_name made this name, with another suffix perhaps. */
static bool is_ours(const char *name, const char *cluster, const char *suffix)
{
	size_t prefix = strlen(cluster);
	if (strncmp(name, cluster, prefix) != 0 || name[prefix] != '-')
		return false;
	const char *at = name + prefix + 1;
	return strspn(at, "0123456789-") == TIME_SIZE && strcmp(at + TIME_SIZE, suffix) == 0;
}

static void remove_if_old(int directory, const char *name)
{
	struct stat info;
	if (fstatat(directory, name, &info, 0) == 0 && info.st_mtime < time(NULL) - PARTIAL_AGE_MAX_S)
		(void)unlinkat(directory, name, 0); /* if it stays, the next backup tries again */
}

static bool read_header(int directory, const char *name, struct kv_backup_header *ret_header)
{
	uint8_t buf[KV_BACKUP_HEADER_SIZE];
	int fd = openat(directory, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	ssize_t size = read(fd, buf, sizeof buf);
	(void)close(fd); /* only read */
	return size > 0 && kv_backup_header_decode(buf, (size_t)size, ret_header) == KV_BACKUP_OK;
}

/* False: no memory. */
static bool note(struct old_backups *old, int directory, const char *name, uint64_t identity)
{
	struct old_backup backup;
	if (!read_header(directory, name, &backup.header))
		return true;
	old->n_unnamed += backup.header.identity == 0;
	if (backup.header.identity == 0 || backup.header.identity != identity)
		return true;
	struct old_backup *items = reallocarray(old->items, old->n + 1, sizeof *items);
	if (items == NULL)
		return false;
	(void)snprintf(backup.name, sizeof backup.name, "%s", name);
	old->items = items;
	items[old->n++] = backup;
	return true;
}

static int oldest_first(const void *first, const void *second)
{
	const struct kv_backup_header *a = &((const struct old_backup *)first)->header;
	const struct kv_backup_header *b = &((const struct old_backup *)second)->header;
	if (a->applied != b->applied)
		return a->applied < b->applied ? -1 : 1;
	return (a->time_ms > b->time_ms) - (a->time_ms < b->time_ms);
}

static int delete_oldest(struct old_backups *old, int fd, const char *directory, uint64_t n_kept)
{
	if (old->n > 0)
		qsort(old->items, old->n, sizeof *old->items, oldest_first);
	for (size_t k = 0; old->n - k > n_kept; k++) {
		const char *name = old->items[k].name;
		if (unlinkat(fd, name, 0) < 0 && errno != ENOENT)
			return ctl_fail(CTL_FAILED, "cannot delete the old backup %s/%s: %s", directory, name,
					strerror(errno));
		printf("deleted %s/%s\n", directory, name);
	}
	return CTL_OK;
}

int backups_prune(const char *new_path, const char *cluster, uint64_t identity, uint64_t keep)
{
	char directory[BACKUPS_PATH_SIZE];
	struct old_backups old = {0};
	const struct dirent *entry;
	const char *new_name = strrchr(new_path, '/') + 1;
	int code = CTL_OK;
	(void)snprintf(directory, sizeof directory, "%.*s", (int)(new_name - 1 - new_path), new_path);
	DIR *dir = opendir(directory);
	if (dir == NULL)
		return ctl_fail(CTL_FAILED, "cannot read %s: %s", directory, strerror(errno));
	while (code == CTL_OK && (entry = readdir(dir)) != NULL) {
		if (is_ours(entry->d_name, cluster, PARTIAL_SUFFIX))
			remove_if_old(dirfd(dir), entry->d_name);
		else if (is_ours(entry->d_name, cluster, SUFFIX) && strcmp(entry->d_name, new_name) != 0 &&
			 !note(&old, dirfd(dir), entry->d_name, identity))
			code = ctl_fail(CTL_FAILED, "out of memory");
	}
	if (code == CTL_OK)
		code = delete_oldest(&old, dirfd(dir), directory, keep - 1);
	if (code == CTL_OK && old.n_unnamed > 0)
		(void)ctl_fail(CTL_OK,
			       "kept %zu backups in %s that were made below feature level 5: they may be those of "
			       "another cluster with this name. Delete them when you do not need them",
			       old.n_unnamed, directory);
	free(old.items);
	(void)closedir(dir); /* only read */
	return code;
}

/* The latest date of a backup that is not in the future; 0: there is none. Users who may not read backups can see their dates. */
static time_t newest_date(const char *cluster, time_t now)
{
	const struct dirent *entry;
	struct stat info;
	time_t newest = 0;
	DIR *dir = opendir(DIRECTORY);
	if (dir == NULL)
		return 0;
	while ((entry = readdir(dir)) != NULL)
		if (is_ours(entry->d_name, cluster, SUFFIX) && fstatat(dirfd(dir), entry->d_name, &info, 0) == 0 &&
		    info.st_mtime > newest && info.st_mtime <= now + AHEAD_MAX_S)
			newest = info.st_mtime;
	(void)closedir(dir); /* only read */
	return newest;
}

static void print(struct json *json, bool any, uint64_t age_s, bool fresh)
{
	if (json != NULL) {
		json_begin_object(json, "backups");
		json_bool(json, "fresh", fresh);
		if (any)
			json_u64(json, "age_seconds", age_s);
		else
			json_null(json, "age_seconds");
		json_end_object(json);
		return;
	}
	if (any)
		printf("backups: the newest one in " DIRECTORY " is %" PRIu64 " hours old\n", age_s / 3600u);
	else
		printf("backups: none yet in " DIRECTORY "\n");
	if (!fresh)
		printf("  [-]too old: the timer runs daily. See: journalctl -u raft-backup\n");
}

bool backups_report(const char *cluster, struct json *json)
{
	struct stat enabled;
	if (lstat(ENABLED, &enabled) < 0)
		return true;
	time_t now = time(NULL);
	time_t newest = newest_date(cluster, now);
	bool just_enabled = enabled.st_mtime <= now + AHEAD_MAX_S && now - enabled.st_mtime <= AGE_MAX_S;
	bool fresh = just_enabled || now - newest <= AGE_MAX_S;
	print(json, newest != 0, now > newest ? (uint64_t)(now - newest) : 0, fresh);
	return fresh;
}
