/*
 * raftctl restore: creates the data directory for the first member of a new cluster from a backup. The other members in raft.conf join with
 * empty directories.
 *
 * The whole backup is read and checked before anything is written.
 */
#include "daemon/raftctl/raftctl.h"

#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/offline/backup_file.h"
#include "daemon/raftctl/recovery/restore_files.h"

#include <inttypes.h>
#include <stdio.h>

/* This must equal PLAUSIBLE_MS in daemon/replicator/entries/clock.c. */
#define YEAR_2001_MS UINT64_C(1000000000000)

/* The restored log skips 10^12 indexes, so that no revision from after the backup is used again. Watchers and lock tokens rely on
 * unique revisions. At 100,000 entries a second, a cluster needs 115 days to use up the gap. */
#define RESTORE_GAP UINT64_C(1000000000000)
_Static_assert(RESTORE_GAP >= RAFT_RECOVERY_GAP, "members with the data from before recognise the restored cluster");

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
	.text = "If the backup is to replace this cluster, first stop all members and move their data directories aside; see \"Restore "
		"a backup\" in raft-kv-recovery(7). If you need only some keys from the backup, run 'raftctl dump FILE'. A second cluster "
		"needs "
		"its own configuration file (--config) with another cluster name. --force skips this check"};

int ctl_restore(struct ctl *ctl)
{
	struct kv_backup_header header = {0};
	struct kv_store *store = NULL;
	struct kv_stats stats;
	if (ctl->options.data == NULL)
		return ctl_fail(CTL_USAGE, "--data DIR is missing. Name an empty data directory for the first member");
	uint64_t id = ctl_data_owner(ctl);
	if (id == 0)
		return CTL_USAGE;
	int code = ctl_check_neighbours(ctl, id, &advice);
	if (code == CTL_OK)
		code = restore_files_check(ctl);
	if (code == CTL_OK)
		code = ctl_read_backup(ctl->arguments[0], &header, &store);
	if (code == CTL_OK && kv_store_level(store) > RAFT_LEVEL_MAX)
		code = ctl_fail(CTL_FAILED,
				"%s needs feature level %u, but this version of raft-kv supports only %u. Install a newer "
				"version",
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
					  .level = ctl_data_choose_level(ctl, kv_store_level(store)),
					  .others_join = true};
	code = ctl_data_create(ctl, ctl->options.data, &data, store);
	kv_store_free(store);
	if (code != CTL_OK)
		return code;
	restore_files_check_keys(ctl);
	printf("OK revision %" PRIu64 ", %" PRIu64 " keys. Start member %" PRIu64 ", then the others with empty data directories\n",
	       header.applied, stats.keys, id);
	return code;
}
