/*
 * Loads the state from which a replay starts, if this host has the memory for it. See replay.h.
 *
 * The member keeps running, so its snapshot is read as a plain file, without opening its storage. The checksums of the blocks show if the
 * member removes the file in the meantime.
 */
#include "common/base/fixed_string.h"
#include "common/base/minmax.h"
#include "common/host/progress.h"
#include "common/service/memory.h"
#include "daemon/raft/snapshot_meta.h"
#include "daemon/raftctl/local/replay.h"
#include "daemon/raftctl/offline/backup_file.h"
#include "daemon/storage/snapshots/snapshot.h"
#include "kv/protocol/backup.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define MIB (UINT64_C(1) << 20)
#define SNAPSHOT_PREFIX "snapshot-"

/* read_snapshot returns this very pointer, because the problem needs other advice than the rest. */
static const char newer_release[] = "a newer release wrote it";

/* Memory ---------------------------------------------------------------------------------------------- */

static uint64_t available_memory(void)
{
	char line[128];
	uint64_t kib = UINT64_MAX / 1024;
	FILE *file = fopen("/proc/meminfo", "re");
	while (file != NULL && fgets(line, sizeof line, file) != NULL && sscanf(line, "MemAvailable: %" SCNu64, &kib) != 1)
		;
	if (file != NULL)
		(void)fclose(file);
	return kib * 1024;
}

static uint64_t subtract(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

uint64_t replay_memory_max(uint64_t member_bytes)
{
	struct rlimit address_space;
	uint64_t bytes = min_u64(available_memory(), subtract(service_memory(1, SERVICE_MEMORY_FAST), member_bytes));
	if (getrlimit(RLIMIT_AS, &address_space) == 0)
		bytes = min_u64(bytes, subtract(address_space.rlim_cur, service_memory_mapped()));
	/* The last quarter is left for sessions, the change history, and the growth of other programs. */
	return bytes / 4 * 3;
}

int replay_lacks_memory(const struct replay *replay, uint64_t needed)
{
	return ctl_fail(CTL_FAILED,
			"this needs a copy of the store in memory, about %" PRIu64 " MiB, but only %" PRIu64
			" MiB are available here. Run it on a host with more free memory, with --backup FILE",
			needed / MIB + 1, replay->memory_max / MIB);
}

/* A store takes up to about twice the size of its file, unless its keys are tiny. The store's present size covers that case. */
static int check_memory(const struct replay *replay, const char *path)
{
	struct stat file;
	uint64_t needed = max_u64(replay->status.store_bytes, stat(path, &file) == 0 ? 2 * (uint64_t)file.st_size : 0);
	return needed <= replay->memory_max ? CTL_OK : replay_lacks_memory(replay, needed);
}

static bool is_other_cluster(const struct replay *replay, uint64_t name_hash, uint64_t identity)
{
	return name_hash != kv_cluster_id(replay->ctl->config.cluster_name) || (identity != 0 && identity != replay->status.identity);
}

/* A backup -------------------------------------------------------------------------------------------- */

int replay_load_backup(struct replay *replay)
{
	const char *path = replay->ctl->options.backup;
	struct kv_backup_header header = {0};
	int code = check_memory(replay, path);
	if (code == CTL_OK)
		code = ctl_read_backup(path, &header, &replay->store);
	replay->base = (struct history_point){header.applied, header.time_ms};
	if (replay->member == 0)
		replay->status.identity = header.identity;
	if (code != CTL_OK || replay->member == 0)
		return code;
	bool is_foreign = is_other_cluster(replay, header.cluster, header.identity);
	if (!is_foreign && header.applied + 1 >= replay->status.first)
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"the log, which begins after revision %" PRIu64 ", does not continue %s: that backup is %s (revision %" PRIu64
			"). 'raftctl export --backup FILE PREFIX' without --at prints the backup's own keys",
			replay->status.first - 1, path, is_foreign ? "of another cluster, or from before a restore" : "older",
			header.applied);
}

/* A member's snapshot --------------------------------------------------------------------------------- */

/* Returns the lowest index from `index_min` on of a snapshot in the directory, or 0. */
static uint64_t find_oldest(const char *directory, uint64_t index_min)
{
	uint64_t oldest = 0;
	DIR *dir = opendir(directory);
	for (const struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
		char *end;
		if (strncmp(entry->d_name, SNAPSHOT_PREFIX, strlen(SNAPSHOT_PREFIX)) != 0)
			continue;
		uint64_t index = strtoull(entry->d_name + strlen(SNAPSHOT_PREFIX), &end, 16);
		if (*end == '\0' && index >= index_min && (oldest == 0 || index < oldest))
			oldest = index;
	}
	if (dir != NULL)
		(void)closedir(dir);
	return oldest;
}

static bool find_snapshot(const struct replay *replay, struct fixed_string *ret)
{
	const struct config_member *member = config_find_member(&replay->ctl->known, replay->member);
	uint64_t index = member != NULL ? find_oldest(member->data, replay->status.first - 1) : 0;
	if (index != 0)
		*ret = string_format("%s/" SNAPSHOT_PREFIX "%016" PRIx64, member->data, index);
	return index != 0;
}

/* Returns what is wrong, or NULL. Without a loader, it stops after the header. */
static const char *read_snapshot(struct replay *replay, int fd, struct kv_store_loader *loader)
{
	static uint8_t block[SNAPSHOT_BLOCK_SIZE];
	struct snapshot_parser parser = {0};
	struct raft_config config = {0};
	int r = KV_LOAD_OK;
	while (r == KV_LOAD_OK && !parser.done) {
		struct snapshot_found found;
		if (loader != NULL)
			progress_show("MiB of the snapshot loaded", parser.chain.offset / MIB, 0);
		ssize_t size = pread(fd, block, sizeof block, (off_t)parser.chain.offset);
		if (size < 0)
			return strerror(errno);
		enum snapshot_result parsed = snapshot_parse(&parser, block, (size_t)size, &found);
		if (parsed == SNAPSHOT_NEWER)
			return newer_release;
		if (parsed != SNAPSHOT_OK)
			return "it is corrupt";
		if (found.part == SNAPSHOT_PART_BLOCK)
			r = kv_store_load_feed(loader, found.payload, found.payload_size);
		if (found.part != SNAPSHOT_PART_HEADER)
			continue;
		if (!snapshot_meta_decode(found.payload, found.payload_size, &replay->base.time_ms, &config))
			return parser.header.level > RAFT_LEVEL_MAX ? newer_release : "it is corrupt";
		if (is_other_cluster(replay, parser.header.cluster_id, config.identity))
			return "it belongs to another cluster";
		replay->base.revision = parser.header.index;
		if (loader == NULL)
			return NULL;
		kv_store_load_between(loader, 0, parser.header.index);
	}
	r = kv_store_load_finish(loader, &replay->store);
	if (r == KV_LOAD_VERSION)
		return newer_release;
	return r == KV_LOAD_OK ? NULL : r == KV_LOAD_MEMORY ? "this host has too little free memory" : kv_load_result_name(r);
}

bool replay_peek_snapshot(struct replay *replay)
{
	struct fixed_string path;
	int fd = find_snapshot(replay, &path) ? open(path.text, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0)
		return false;
	const char *problem = read_snapshot(replay, fd, NULL);
	(void)close(fd);
	return problem == NULL;
}

int replay_load_snapshot(struct replay *replay)
{
	struct fixed_string path;
	if (!find_snapshot(replay, &path))
		return ctl_fail(
			CTL_FAILED,
			"the log begins after revision %" PRIu64 ", so this needs a member's snapshot, and none can be read here. Run the "
			"command as root on the host of a running member, or add --backup FILE with a backup from that revision or later",
			replay->status.first - 1);
	CTL_TRY(check_memory(replay, path.text));
	struct kv_store_loader *loader = kv_store_load_new();
	if (loader == NULL)
		return ctl_out_of_memory();
	kv_store_load_limit(loader, replay->memory_max);
	int fd = open(path.text, O_RDONLY | O_CLOEXEC);
	const char *problem = fd < 0 ? strerror(errno) : read_snapshot(replay, fd, loader);
	if (fd >= 0)
		(void)close(fd);
	kv_store_load_free(loader);
	replay->is_outrun = problem != NULL && access(path.text, F_OK) != 0 && errno == ENOENT;
	if (replay->is_outrun)
		return CTL_FAILED;
	if (problem == newer_release)
		return ctl_fail(CTL_FAILED, "cannot load %s: %s. Install the raftctl of the member's release", path.text, problem);
	if (problem != NULL)
		return ctl_fail(CTL_FAILED, "cannot load %s: %s. Try again, or on another member's host, or add --backup FILE", path.text,
				problem);
	return CTL_OK;
}
