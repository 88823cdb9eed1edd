/*
 * raftctl restore: creates the data directory for the first member of a new cluster from a backup. The other members in raft.conf join with
 * empty directories.
 *
 * The whole backup is read and checked before anything is written.
 */
#include "daemon/raftctl/raftctl.h"

#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/cluster/survey.h"
#include "common/base/hash.h"
#include "kv/protocol/backup.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PIECE_BYTES (256u * 1024u)
/* This must equal PLAUSIBLE_MS in daemon/replicator/entries/clock.c. */
#define YEAR_2001_MS UINT64_C(1000000000000)

/* The restored log skips 10^12 indexes, so that no revision from after the backup is used again. Watchers and lock tokens rely on
 * unique revisions. At 100,000 entries a second, a cluster needs 115 days to use up the gap. */
#define RESTORE_GAP UINT64_C(1000000000000)
_Static_assert(RESTORE_GAP >= RAFT_RECOVERY_GAP, "members with the data from before recognise the restored cluster");

static int refuse(const char *path, const char *why)
{
	return ctl_fail(CTL_FAILED, "%s is %s", path, why);
}

/* Reads the rest of the file, and computes its size and checksum. The bytes go to the loader unless it is NULL. */
static int feed(const char *path, FILE *file, struct kv_store_loader *loader, uint64_t *ret_size, uint64_t *ret_checksum)
{
	uint8_t *buf = malloc(PIECE_BYTES);
	XXH3_state_t *hash = XXH3_createState();
	int code = buf != NULL && hash != NULL ? CTL_OK : ctl_out_of_memory();
	size_t size;
	*ret_size = 0;
	if (code == CTL_OK)
		(void)XXH3_64bits_reset(hash);
	while (code == CTL_OK && (size = fread(buf, 1, PIECE_BYTES, file)) > 0) {
		hash_add(hash, buf, size);
		*ret_size += size;
		int r = loader != NULL ? kv_store_load_feed(loader, buf, size) : KV_LOAD_OK;
		if (r != KV_LOAD_OK)
			code = ctl_fail(CTL_FAILED, "%s is damaged at byte %" PRIu64 ": %s", path,
					KV_BACKUP_HEADER_SIZE + kv_store_load_offset(loader), kv_load_result_name(r));
	}
	if (code == CTL_OK && ferror(file) != 0)
		code = ctl_fail(CTL_FAILED, "cannot read %s: %s", path, strerror(errno));
	if (code == CTL_OK)
		*ret_checksum = XXH3_64bits_digest(hash);
	(void)XXH3_freeState(hash);
	free(buf);
	return code;
}

/* If ret_store is NULL, only the size and the checksum are verified. */
static int load_store(const char *path, FILE *file, const struct kv_backup_header *header, struct kv_store **ret_store)
{
	uint64_t size = 0;
	uint64_t checksum = 0;
	struct kv_store_loader *loader = ret_store != NULL ? kv_store_load_new() : NULL;
	if (ret_store != NULL && loader == NULL)
		return ctl_out_of_memory();
	int code = feed(path, file, loader, &size, &checksum);
	if (code == CTL_OK && (size != header->size || checksum != header->checksum))
		code = refuse(path, kv_backup_result_name(size < header->size ? KV_BACKUP_SHORT : KV_BACKUP_DAMAGED));
	if (code == CTL_OK && loader != NULL) {
		int r = kv_store_load_finish(loader, ret_store);
		if (r != KV_LOAD_OK)
			code = refuse(path, kv_load_result_name(r));
	}
	kv_store_load_free(loader);
	return code;
}

int ctl_read_backup(const char *path, struct kv_backup_header *ret_header, struct kv_store **ret_store)
{
	uint8_t buf[KV_BACKUP_HEADER_SIZE];
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	/* Dropping the cached pages makes the check read from the disk. */
	(void)posix_fadvise(fileno(file), 0, 0, POSIX_FADV_DONTNEED);
	size_t size = fread(buf, 1, sizeof buf, file);
	int r = kv_backup_header_decode(buf, size, ret_header);
	int code = ferror(file) != 0   ? ctl_fail(CTL_FAILED, "cannot read %s: %s", path, strerror(errno))
		   : r == KV_BACKUP_OK ? load_store(path, file, ret_header, ret_store)
				       : refuse(path, kv_backup_result_name(r));
	(void)fclose(file); /* An error from fclose does not matter, because the file was only read. */
	return code;
}

/* The new cluster starts at this program's feature level, unless feature_level_max limits it. So clients can use all requests even while
 * some members have not started yet. Members with an older program report that they need an upgrade. */
static unsigned choose_level(const struct ctl *ctl, const struct kv_store *store)
{
	unsigned limit = ctl->config.feature_level_max;
	unsigned needed = kv_store_level(store);
	if (limit == 0 || limit > RAFT_LEVEL_MAX)
		return RAFT_LEVEL_MAX;
	return limit > needed ? limit : needed;
}

/* Returns the time at which the restored cluster starts. This host's clock is never used, because it may be wrong.
 * A backup below feature level 5 contains no time. If its keys expire after 2001, the cluster starts in 2001 and not at 0. The reason is
 * that members take a time before 2001 for a clock that was never set, and would not advance it to the real date after a restart. */
static uint64_t choose_time_ms(const struct kv_backup_header *header, const struct kv_store *store)
{
	uint64_t first_ms = kv_store_next_deadline(store, 0);
	if (header->time_ms != 0 || first_ms == UINT64_MAX)
		return header->time_ms;
	return first_ms > YEAR_2001_MS ? YEAR_2001_MS : 0;
}

static const struct neighbour_advice advice = {
	.text = "If the backup is to replace this cluster, first stop all members and put their data directories away: "
		"see \"Restore a backup\" in raft-kv(7). If the cluster is to go on, and you need single keys of the "
		"backup, run 'raftctl dump FILE'. A second cluster needs a configuration file of its own, with another "
		"name: --config. --force skips this check"};

int ctl_restore(struct ctl *ctl)
{
	struct kv_backup_header header = {0};
	struct kv_store *store = NULL;
	struct kv_stats stats;
	if (ctl->options.data == NULL)
		return ctl_fail(CTL_USAGE, "--data DIR is missing: an empty data directory for the first member");
	uint64_t id = ctl_data_owner(ctl);
	if (id == 0)
		return CTL_USAGE;
	int code = ctl_check_neighbours(ctl, id, &advice);
	if (code == CTL_OK)
		code = ctl_read_backup(ctl->arguments[0], &header, &store);
	if (code == CTL_OK && kv_store_level(store) > RAFT_LEVEL_MAX)
		code = ctl_fail(CTL_FAILED, "%s needs feature level %u, and this version of raft-kv has %u: install a newer one",
				ctl->arguments[0], kv_store_level(store), RAFT_LEVEL_MAX);
	if (code != CTL_OK) {
		kv_store_free(store);
		return code;
	}
	kv_store_stats(store, &stats);
	const struct ctl_new_data data = {.id = id,
					  .index = header.applied + RESTORE_GAP,
					  .entry_term = 1,
					  .term = 1,
					  .time_ms = choose_time_ms(&header, store),
					  .level = choose_level(ctl, store),
					  .others_join = true};
	code = stats.applied == header.applied && header.applied > 0 ? ctl_data_create(ctl, ctl->options.data, &data, store)
								     : refuse(ctl->arguments[0], kv_backup_result_name(KV_BACKUP_DAMAGED));
	kv_store_free(store);
	if (code == CTL_OK)
		printf("OK revision %" PRIu64 ", %" PRIu64 " keys. Start member %" PRIu64 ", then the others with empty data directories\n",
		       header.applied, stats.keys, id);
	return code;
}
