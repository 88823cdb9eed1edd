/*
 * raftctl backup: writes the state of one member at one index to a file. The member keeps that state while it continues to work, and sends
 * it in chunks. The file gets its final name after it was synced and read back without an error.
 *
 * The header contains the checksum of the data that follows. A pipe cannot seek, so a backup for a pipe is collected in memory first.
 */
#include "daemon/raftctl/verbs/repair/backup.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/files/atomic_file.h"
#include "common/host/pause.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/disk_read.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/offline/backup_file.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/verbs/repair/commands.h"
#include "daemon/raftctl/verbs/repair/restore_files.h"
#include "kv/protocol/backup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define BACKUPS_PATH_SIZE (CONFIG_PATH_MAX + CONFIG_NAME_MAX + 40u)
#define TRIES 5u

struct backup {
	struct ctl *ctl;
	FILE *file;
	XXH3_state_t *hash;
	struct kv_backup_header header; /* header.applied identifies the state that the member keeps for this backup. */
	uint64_t offset;
};

/* Fetches the next chunk of the backup and writes it to the file. Sets *ret_state_dropped if the member has dropped the snapshot that is
 * being copied. */
static int fetch_chunk(struct backup *backup, bool *ret_state_dropped)
{
	uint8_t body[KV_BACKUP_BODY_SIZE];
	const struct kv_backup_request request = {.pin = backup->header.applied, .offset = backup->offset, .size = KV_PAGE_SIZE_MAX};
	const struct ctl_query query = {
		.member = backup->ctl->options.id, .type = KV_REQUEST_BACKUP, .body = body, .size = sizeof body, .handles_rejection = true};
	const struct kv_answer_body *answer = &backup->ctl->answer;
	kv_backup_encode(body, &request);
	CTL_TRY(ctl_ask(backup->ctl, &query));
	*ret_state_dropped = answer->answer == KV_ANSWER_NOT_FOUND;
	if (*ret_state_dropped)
		return CTL_OK;
	if (answer->answer != KV_ANSWER_OK)
		return ctl_rejected(backup->ctl);
	if (answer->size < KV_BACKUP_DATA_HEADER_SIZE)
		return ctl_unreadable_answer();
	const uint8_t *bytes = answer->data + KV_BACKUP_DATA_HEADER_SIZE;
	size_t size = answer->size - KV_BACKUP_DATA_HEADER_SIZE;
	backup->header.applied = answer->number;
	backup->header.size = get_le64(answer->data);
	if (size > backup->header.size - backup->offset || (size == 0 && backup->offset < backup->header.size))
		return ctl_unreadable_answer();
	backup->offset += size;
	hash_add(backup->hash, bytes, size);
	if (fwrite(bytes, 1, size, backup->file) != size)
		return ctl_fail(CTL_FAILED, "cannot write the file: %s", strerror(errno));
	return CTL_OK;
}

static int fetch_from_start(struct backup *backup, bool *ret_state_dropped)
{
	uint8_t header[KV_BACKUP_HEADER_SIZE] = {0};
	backup->header.applied = backup->offset = backup->header.size = 0;
	(void)XXH3_64bits_reset(backup->hash);
	if (fseek(backup->file, 0, SEEK_SET) != 0 || ftruncate(fileno(backup->file), 0) < 0 ||
	    fwrite(header, 1, sizeof header, backup->file) != sizeof header)
		return ctl_fail(CTL_FAILED, "cannot write the file: %s", strerror(errno));
	do {
		CTL_TRY(fetch_chunk(backup, ret_state_dropped));
		if (*ret_state_dropped)
			return CTL_OK;
	} while (backup->offset < backup->header.size);
	return CTL_OK;
}

/* The header is written last, so that an incomplete file is never taken for a backup. */
static int write_header(struct backup *backup)
{
	uint8_t buf[KV_BACKUP_HEADER_SIZE];
	struct kv_member_status status;
	/* raftctl asks for the member's status after the last chunk, so that the time in the status is not earlier than any entry in the
	 * backup. */
	CTL_TRY(ctl_ask_status(backup->ctl, &status));
	backup->header.identity = status.identity;
	backup->header.time_ms = status.time_ms;
	backup->header.checksum = XXH3_64bits_digest(backup->hash);
	kv_backup_header_encode(buf, &backup->header);
	if (fseek(backup->file, 0, SEEK_SET) != 0 || fwrite(buf, 1, sizeof buf, backup->file) != sizeof buf || fflush(backup->file) != 0 ||
	    fsync(fileno(backup->file)) < 0)
		return ctl_fail(CTL_FAILED, "cannot write the file: %s", strerror(errno));
	return CTL_OK;
}

/* Fetches a complete backup from a member and writes it to `file`, which must be empty. */
static int fetch(struct ctl *ctl, FILE *file, struct kv_backup_header *ret_header)
{
	struct backup backup = {
		.ctl = ctl, .file = file, .hash = XXH3_createState(), .header.cluster = kv_cluster_id(ctl->config.cluster_name)};
	int code = backup.hash != NULL ? CTL_OK : ctl_out_of_memory();
	bool state_dropped = true;
	for (unsigned tries = 0; code == CTL_OK && state_dropped && tries < TRIES; tries++)
		code = fetch_from_start(&backup, &state_dropped);
	if (code == CTL_OK && state_dropped)
		code = ctl_too_slow("backup", TRIES);
	if (code == CTL_OK)
		code = write_header(&backup);
	(void)XXH3_freeState(backup.hash);
	*ret_header = backup.header;
	return code;
}

/* Every member that can be reached learns of the backup, so that the cluster still knows of it after its source is replaced. This closes
 * the link to the source. */
static void report_to_all(struct ctl *ctl, const uint8_t body[KV_BACKUP_BODY_SIZE])
{
	if (ctl_connect(ctl, 0) != CTL_OK)
		return;
	links_ask_all_with(&ctl->links, KV_REQUEST_BACKUP, body, KV_BACKUP_BODY_SIZE, ctl->links.connect_us,
			   ctl->links.connect_us + LINKS_REPLY_US);
	while (links_next_answer(&ctl->links) != NULL)
		;
	links_close(&ctl->links);
}

/* Tells the members that the backup is stored, for `raftctl health` and their metrics. The backup's source cannot conclude that from the
 * last chunk, because writing or verifying the file can still fail. */
static void report_stored(struct ctl *ctl, const struct kv_backup_header *header)
{
	uint8_t body[KV_BACKUP_BODY_SIZE];
	const struct ctl_query query = {.member = ctl->options.id, .type = KV_REQUEST_BACKUP, .body = body, .size = sizeof body};
	kv_backup_encode(body, &(struct kv_backup_request){.pin = header->applied, .offset = KV_BACKUP_OFFSET_STORED, .size = 1});
	if (ctl_ask(ctl, &query) == CTL_OK)
		report_to_all(ctl, body);
	else
		ctl_note("the backup is complete, but the member's metrics do not show it");
}

static void print_result(FILE *to, const struct kv_backup_header *header, const char *path)
{
	ctl_print_text(to, "OK revision %" PRIu64 ", %" PRIu64 " bytes, %s\n", header->applied, header->size + KV_BACKUP_HEADER_SIZE, path);
}

/* Backup into a file ---------------------------------------------------------------------------------- */

/* Renames a file unless the target exists. Returns 0 or a negative errno.
 * NFS and cloud storage lack RENAME_NOREPLACE, so the fallback is lstat and then rename. Two backups cannot race between these calls,
 * because only one backup can create the temporary file. */
static int rename_new(const char *from, const char *to)
{
	struct stat status;
	if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0)
		return 0;
	if (lstat(to, &status) == 0)
		return -EEXIST;
	return errno == ENOENT && rename(from, to) == 0 ? 0 : -errno;
}

static int publish_backup(const struct ctl *ctl, const char *temporary, const char *path)
{
	int r = !ctl->options.force ? rename_new(temporary, path) : rename(temporary, path) < 0 ? -errno : 0;
	if (r == 0)
		r = atomic_file_sync_parent(path);
	return r == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot create %s: %s", path, strerror(-r));
}

static int backup_file(struct ctl *ctl, const char *path, struct kv_backup_header *ret_header)
{
	char temporary[BACKUPS_PATH_SIZE + 8];
	if (snprintf(temporary, sizeof temporary, "%s.partial", path) >= (int)sizeof temporary)
		return ctl_fail(CTL_USAGE, "the file name is too long");
	if (!ctl->options.force && access(path, F_OK) == 0)
		return ctl_fail(CTL_FAILED, "%s already exists. Add --force to replace it", path);
	int fd = open(temporary, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	FILE *file = fd < 0 ? NULL : fdopen(fd, "w+");
	if (file == NULL)
		return ctl_fail(CTL_FAILED, "cannot create %s: %s%s", temporary, strerror(errno),
				errno == EEXIST ? ". It belongs to another backup. If that backup was interrupted and is no longer "
						  "running, delete the file"
						: "");
	int code = fetch(ctl, file, ret_header);
	if (fclose(file) != 0 && code == CTL_OK)
		code = ctl_fail(CTL_FAILED, "cannot write the file: %s", strerror(errno));
	if (code == CTL_OK)
		code = ctl_read_backup(temporary, &(struct kv_backup_header){0}, NULL);
	if (code == CTL_OK)
		code = publish_backup(ctl, temporary, path);
	if (code != CTL_OK) {
		(void)unlink(temporary); /* If this fails, the next backup reports the leftover file. */
		return code;
	}
	print_result(stdout, ret_header, path);
	restore_files_update_keys(ctl);
	report_stored(ctl, ret_header);
	return CTL_OK;
}

/* Backup into a pipe ---------------------------------------------------------------------------------- */

static bool is_standard_output(const char *path)
{
	return strcmp(path, "-") == 0 || strcmp(path, "/dev/stdout") == 0;
}

/* Returns true for a pipe, a device or an open descriptor. A backup is written into such a path and must not replace it. */
static bool is_stream(const char *path)
{
	struct stat status;
	if (is_standard_output(path) || (stat(path, &status) == 0 && !S_ISREG(status.st_mode)))
		return true;
	if (strncmp(path, "/dev/shm/", 9) == 0)
		return false; /* A path in /dev/shm names an ordinary file, unlike the other paths in /dev. */
	return (strncmp(path, "/dev/", 5) == 0 || strncmp(path, "/proc/", 6) == 0) && lstat(path, &status) == 0 && S_ISLNK(status.st_mode);
}

static int copy_out(FILE *from, FILE *to, const char *path)
{
	uint8_t buf[65536];
	size_t size;
	if (fseek(from, 0, SEEK_SET) != 0)
		return ctl_fail(CTL_FAILED, "cannot read the backup from memory: %s", strerror(errno));
	while ((size = fread(buf, 1, sizeof buf, from)) > 0 && fwrite(buf, 1, size, to) == size)
		;
	if (ferror(from) != 0 || ferror(to) != 0 || fflush(to) != 0)
		return ctl_fail(CTL_FAILED, "cannot write to %s: %s", path, strerror(errno));
	return CTL_OK;
}

static int backup_stream(struct ctl *ctl, FILE *to, const char *path)
{
	struct kv_backup_header header = {0};
	if (isatty(fileno(to)))
		return ctl_fail(CTL_FAILED, "%s is a terminal. Name a file, or write into a pipe", path);
	int fd = memfd_create("backup", MFD_CLOEXEC);
	FILE *memory = fd < 0 ? NULL : fdopen(fd, "w+");
	if (memory == NULL)
		return ctl_fail(CTL_FAILED, "cannot collect the backup in memory: %s", strerror(errno));
	int code = fetch(ctl, memory, &header);
	if (code == CTL_OK)
		code = copy_out(memory, to, path);
	(void)fclose(memory);
	if (code != CTL_OK)
		return code;
	print_result(stderr, &header, path);
	restore_files_update_keys(ctl);
	report_stored(ctl, &header);
	return CTL_OK;
}

/* Opens the path for writing, and waits until a named pipe has a reader. Returns a descriptor, or -1 with errno set. */
static int open_for_reader(const struct ctl *ctl, const char *path)
{
	uint64_t deadline_us = ctl_deadline_us(ctl);
	int fd;
	while ((fd = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)) < 0 && errno == ENXIO && ctl_pause(deadline_us))
		;
	if (fd >= 0)
		(void)fcntl(fd, F_SETFL, O_APPEND); /* This clears O_NONBLOCK. */
	return fd;
}

static int open_stream(struct ctl *ctl, const char *path)
{
	struct stat status;
	if (is_standard_output(path))
		return backup_stream(ctl, stdout, path);
	if (stat(path, &status) == 0 && S_ISBLK(status.st_mode))
		return ctl_fail(CTL_FAILED, "%s is a disk, and a backup would overwrite it. Name a file", path);
	int fd = open_for_reader(ctl, path);
	FILE *to = fd < 0 ? NULL : fdopen(fd, "a");
	if (to == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, errno == ENXIO ? "no program reads from it" : strerror(errno));
	int code = backup_stream(ctl, to, path);
	(void)fclose(to); /* copy_out has flushed the stream and checked for errors. */
	return code;
}

/* A directory with the newest backups ----------------------------------------------------------------- */

#define SUFFIX ".backup"
#define PARTIAL_SUFFIX SUFFIX ".partial"
#define TIME_FORMAT "%Y%m%d-%H%M%S"
#define TIME_SIZE 15u

/* raft-backup.service writes to this directory. */
#define TIMER_DIRECTORY "/var/lib/raft-backup"
/* `systemctl enable raft-backup.timer` makes this link. */
#define TIMER_ENABLED_LINK "/etc/systemd/system/timers.target.wants/raft-backup.timer"
#define TIMER_DROP_INS "/etc/systemd/system/raft-backup.timer.d/*.conf"
/* A backup is overdue when the timer should have run twice since. */
#define DAILY_AGE_MAX_S (2 * 86400)
#define HOURLY_AGE_MAX_S (2 * 3600)
#define PARTIAL_AGE_MAX_S 86400

/* The clock of a file server may be up to an hour ahead. A file date further in the future comes from a wrong clock. */
#define CLOCK_AHEAD_MAX_S 3600

struct old_backup {
	struct kv_backup_header header;
	char name[NAME_MAX + 1];
};

struct old_backups {
	struct old_backup *items;
	size_t n;
	size_t n_without_identity; /* Backups without a cluster identity are only counted, and never deleted. */
};

/* Makes the path for a new backup: DIRECTORY/CLUSTER-YYYYMMDD-HHMMSS.backup, in UTC. */
static void backups_name(const char *directory, const char *cluster, char ret[BACKUPS_PATH_SIZE])
{
	char text[TIME_SIZE + 1];
	struct tm tm;
	time_t now = time(NULL);
	bool known = gmtime_r(&now, &tm) != NULL && strftime(text, sizeof text, TIME_FORMAT, &tm) == TIME_SIZE;
	raft_assert(known);
	int n = snprintf(ret, BACKUPS_PATH_SIZE, "%s/%s-%s" SUFFIX, directory, cluster, text);
	raft_assert(n > 0 && (size_t)n < BACKUPS_PATH_SIZE);
}

/* Returns whether the name has the form CLUSTER-YYYYMMDD-HHMMSS, followed by the suffix. */
static bool has_backup_name(const char *name, const char *cluster, const char *suffix)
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
		(void)unlinkat(directory, name, 0); /* If the deletion fails, the next backup run tries again. */
}

static bool read_header(int directory, const char *name, struct kv_backup_header *ret_header)
{
	uint8_t buf[KV_BACKUP_HEADER_SIZE];
	int fd = openat(directory, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	ssize_t size = read(fd, buf, sizeof buf);
	(void)close(fd); /* The file was only read, so an error of close() does not matter. */
	return size > 0 && kv_backup_header_decode(buf, (size_t)size, ret_header) == KV_BACKUP_OK;
}

/* Adds the backup file `name` to `old` if it belongs to the cluster with this identity. Returns false if out of memory. */
static bool add_old_backup(struct old_backups *old, int directory, const char *name, uint64_t identity)
{
	struct old_backup backup;
	if (!read_header(directory, name, &backup.header)) {
		ctl_note("warning: %s cannot be read as a backup, so it is neither counted nor deleted", name);
		return true;
	}
	old->n_without_identity += backup.header.identity == 0;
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

static int delete_oldest(struct old_backups *old, const char *directory, uint64_t n_kept)
{
	if (old->n > 0)
		qsort(old->items, old->n, sizeof *old->items, oldest_first);
	for (size_t k = 0; old->n - k > n_kept; k++) {
		const char *name = old->items[k].name;
		if (file_remove(string_format("%s/%s", directory, name).text) != CTL_OK)
			return CTL_FAILED;
		ctl_print_text(stdout, "deleted %s/%s\n", directory, name);
	}
	return CTL_OK;
}

/* Deletes the oldest backups of the cluster with this identity, until `keep` backups are left, counting the new one. The oldest backup
 * is the one with the lowest revision, whatever its date. Also deletes the files that interrupted backups have left. */
static int backups_prune(const char *directory, const char *new_path, const char *cluster, uint64_t identity, uint64_t keep)
{
	struct old_backups old = {0};
	const struct dirent *entry;
	const char *new_name = strrchr(new_path, '/') + 1;
	int code = CTL_OK;
	DIR *dir = opendir(directory);
	if (dir == NULL)
		return ctl_fail(CTL_FAILED, "cannot read %s: %s", directory, strerror(errno));
	while (code == CTL_OK && (entry = readdir(dir)) != NULL) {
		if (has_backup_name(entry->d_name, cluster, PARTIAL_SUFFIX))
			remove_if_old(dirfd(dir), entry->d_name);
		else if (has_backup_name(entry->d_name, cluster, SUFFIX) && strcmp(entry->d_name, new_name) != 0 &&
			 !add_old_backup(&old, dirfd(dir), entry->d_name, identity))
			code = ctl_out_of_memory();
	}
	if (code == CTL_OK)
		code = delete_oldest(&old, directory, keep - 1);
	if (code == CTL_OK && old.n_without_identity > 0)
		ctl_note("kept %zu backups in %s that have no cluster ID, because they may belong to another cluster with "
			 "this name. Delete them when you no longer need them",
			 old.n_without_identity, directory);
	free(old.items);
	(void)closedir(dir);
	return code;
}

/* Returns the date of the newest backup, or 0 if there is no backup. Dates in the future are ignored. File dates are used because they are
 * visible to users who may not read the backups. */
static time_t newest_date(const char *cluster, time_t now)
{
	const struct dirent *entry;
	struct stat info;
	time_t newest = 0;
	DIR *dir = opendir(TIMER_DIRECTORY);
	if (dir == NULL)
		return 0;
	while ((entry = readdir(dir)) != NULL)
		if (has_backup_name(entry->d_name, cluster, SUFFIX) && fstatat(dirfd(dir), entry->d_name, &info, 0) == 0 &&
		    info.st_mtime > newest && info.st_mtime <= now + CLOCK_AHEAD_MAX_S)
			newest = info.st_mtime;
	(void)closedir(dir);
	return newest;
}

/* Follows the lines OnCalendar= of one drop-in. They add up, and an empty one clears the earlier ones. */
static void read_schedule(const char *path, bool *is_hourly)
{
	char line[256], value[16];
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return;
	while (fgets(line, sizeof line, file) != NULL) {
		int value_at = 0;
		const int n_values = sscanf(line, " OnCalendar =%n %15s", &value_at, value);
		if (value_at > 0)
			*is_hourly = n_values == 1 && (*is_hourly || strcmp(value, "hourly") == 0);
	}
	(void)fclose(file);
}

static bool timer_is_hourly(void)
{
	glob_t found;
	bool is_hourly = false;
	if (glob(TIMER_DROP_INS, 0, NULL, &found) != 0)
		return false;
	for (size_t k = 0; k < found.gl_pathc; k++)
		read_schedule(found.gl_pathv[k], &is_hourly);
	globfree(&found);
	return is_hourly;
}

static void print_age(struct json *json, bool any, uint64_t age_s, bool fresh, bool is_hourly)
{
	if (json != NULL) {
		json_begin_object(json, "backups");
		json_bool(json, "fresh", fresh);
		json_u64_or_null(json, "age_seconds", any, age_s);
		json_end_object(json);
		return;
	}
	if (any)
		printf("backups: the newest one in " TIMER_DIRECTORY " is %" PRIu64 " hours old\n", age_s / 3600u);
	else
		printf("backups: none yet in " TIMER_DIRECTORY "\n");
	if (!fresh)
		printf("  [-]too old: the timer should run %s. See 'journalctl -u raft-backup'\n", is_hourly ? "hourly" : "daily");
}

struct newest_backup {
	const char *cluster;
	time_t now, date;
};

static void find_newest(void *data)
{
	struct newest_backup *newest = data;
	newest->date = newest_date(newest->cluster, newest->now);
}

static void print_hang(struct json *json)
{
	if (json != NULL)
		print_age(json, false, 0, false, false);
	else
		puts("backups: [-]unknown: " TIMER_DIRECTORY " does not respond. Check its disk or file server");
}

bool backups_report(const struct ctl *ctl, struct json *json)
{
	struct stat enabled;
	if (lstat(TIMER_ENABLED_LINK, &enabled) < 0)
		return true;
	time_t now = time(NULL);
	struct newest_backup found = {.cluster = ctl->config.cluster_name, .now = now};
	if (!disk_read_run(find_newest, &found, sizeof found, ctl_local_wait_ms(ctl))) {
		print_hang(json);
		return false;
	}
	time_t newest = found.date;
	const bool is_hourly = timer_is_hourly();
	const time_t age_max_s = is_hourly ? HOURLY_AGE_MAX_S : DAILY_AGE_MAX_S;
	bool just_enabled = enabled.st_mtime <= now + CLOCK_AHEAD_MAX_S && now - enabled.st_mtime <= age_max_s;
	bool fresh = just_enabled || now - newest <= age_max_s;
	print_age(json, newest != 0, now > newest ? (uint64_t)(now - newest) : 0, fresh, is_hourly);
	return fresh;
}

/* raft-backup.service gets only operator.key from systemd. If the host has no valid one, raftctl turns to bridge.key, and fails to read it.
 * The usual advice to run as root would not help, because the bridge's credential cannot take a backup. */
static bool service_lacks_credential(const struct ctl *ctl)
{
	const bool runs_as_service = getenv("CREDENTIALS_DIRECTORY") != NULL && geteuid() != 0;
	return runs_as_service && ctl->options.key_path == NULL && strstr(ctl->access.why, "/bridge.key") != NULL;
}

int ctl_backup(struct ctl *ctl)
{
	char path[BACKUPS_PATH_SIZE];
	struct kv_backup_header header = {0};
	const char *target = ctl->arguments[0];
	struct stat status;
	if (service_lacks_credential(ctl))
		return ctl_fail(CTL_FAILED,
				"a backup needs an operator's credential, and this host has no valid one. If it is a client host, "
				"run 'systemctl disable --now raft-backup.timer' and 'systemctl reset-failed raft-backup', and enable the "
				"timer on a host with a member");
	if (ctl->options.keep == 0 && stat(target, &status) == 0 && S_ISDIR(status.st_mode))
		return ctl_fail(CTL_FAILED,
				"%s is a directory. Name a new file in it, or add --keep N to write a dated file there and keep the "
				"newest N backups",
				target);
	/* Without --id, the backup comes from the leader, because the leader has applied every acknowledged write. */
	const int code = ctl->options.id != 0 ? CTL_OK : ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_LEADER});
	if (code == CTL_TIMEOUT)
		ctl_note("without a leader, add --id N to back up the copy of a running member. It may lack the newest writes");
	if (code != CTL_OK)
		return code;
	if (ctl->options.id == 0)
		ctl->options.id = ctl->answerer_id;
	if (ctl->options.keep == 0)
		return is_stream(target) ? open_stream(ctl, target) : backup_file(ctl, target, &header);
	if (strlen(target) > CONFIG_PATH_MAX)
		return ctl_fail(CTL_USAGE, "the directory name is too long");
	backups_name(target, ctl->config.cluster_name, path);
	if (access(path, F_OK) == 0) { /* Another backup was made in this second. */
		(void)sleep(1);
		backups_name(target, ctl->config.cluster_name, path);
	}
	CTL_TRY(backup_file(ctl, path, &header));
	return backups_prune(target, path, ctl->config.cluster_name, header.identity, ctl->options.keep);
}
