/*
 * raftctl restore: creates the first member of a new cluster from a backup. The other members join with empty directories. With --data, the
 * command only fills an empty directory, and takes the members from raft.conf.
 *
 * The whole backup is read and checked before anything is written.
 */

#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/offline/backup_file.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/verbs/repair/commands.h"
#include "daemon/raftctl/verbs/repair/new_cluster.h"
#include "daemon/raftctl/verbs/repair/restore_files.h"
#include "daemon/raftctl/verbs/repair/restore_passwords.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* This must equal PLAUSIBLE_MS in daemon/replicator/entries/cluster_time.c. */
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
	uint64_t first_ms = kv_store_next_deadline(store);
	if (header->time_ms != 0 || first_ms == UINT64_MAX)
		return header->time_ms;
	return first_ms > YEAR_2001_MS ? YEAR_2001_MS : 0;
}

struct loaded_backup {
	struct kv_backup_header header;
	struct kv_store *store;
};

static int read_backup(const struct ctl *ctl, struct loaded_backup *ret)
{
	CTL_TRY(ctl_read_backup(ctl->arguments[0], &ret->header, &ret->store));
	if (kv_store_level(ret->store) > RAFT_LEVEL_MAX)
		return ctl_fail(CTL_FAILED,
				"%s needs feature level %u, but this version of raft-kv supports only %u. Install a newer "
				"version",
				ctl->arguments[0], kv_store_level(ret->store), RAFT_LEVEL_MAX);
	return CTL_OK;
}

static bool has_other_name(const struct ctl *ctl, const struct loaded_backup *backup)
{
	return backup->header.cluster != kv_cluster_id(ctl->config.cluster_name);
}

static uint64_t count_keys(const struct loaded_backup *backup)
{
	struct kv_stats stats;
	kv_store_stats(backup->store, &stats);
	return stats.keys;
}

/* `used_index` is the highest index that the old cluster is known to have used. */
static struct ctl_new_data describe_data(const struct ctl *ctl, const struct loaded_backup *backup, uint64_t id, uint64_t used_index)
{
	return (struct ctl_new_data){.id = id,
				     .index = used_index + RESTORE_GAP,
				     .entry_term = 1,
				     .term = 1,
				     .time_ms = choose_time_ms(&backup->header, backup->store),
				     .level = ctl_data_choose_level(ctl, kv_store_level(backup->store)),
				     .others_join = true};
}

/* restore --data DIR FILE ----------------------------------------------------------------------------- */

static const struct neighbour_advice advice = {
	.text = "If the backup is to replace this cluster, first stop all members and move their data directories aside; see \"Restore a "
		"backup\" in raft-kv-recovery(7). If you need only some keys from the backup, run 'raftctl dump FILE'. A second cluster "
		"needs its own configuration file (--config) with another cluster name. --force skips this check"};

/* ctl_data_create rejects all data too, but it opens the directory for writing first. */
static int check_program(const struct ctl *ctl, uint64_t id)
{
	struct ctl_data_summary summary = {0};
	int code = replace_has_old_files(ctl->options.data) ? ctl_data_summarise(ctl, ctl->options.data, id, &summary) : CTL_OK;
	(void)keyring_free(summary.keys);
	return code;
}

static int fill_directory(const struct ctl *ctl, struct loaded_backup *backup)
{
	uint64_t id = ctl_data_owner(ctl);
	if (id == 0)
		return CTL_USAGE;
	CTL_TRY(ctl_check_neighbours(ctl, id, &advice));
	CTL_TRY(check_program(ctl, id));
	CTL_TRY(restore_files_check(ctl));
	CTL_TRY(read_backup(ctl, backup));
	const uint64_t n_keys = count_keys(backup);
	struct ctl_new_data data = describe_data(ctl, backup, id, backup->header.applied);
	/* A drill has a name of its own, and --no-wait says that it has no clients. */
	const bool is_drill = has_other_name(ctl, backup) && ctl->options.no_wait;
	data.warns = !is_drill;
	restore_passwords_end(backup->store, &(const struct kv_app_table){.n = 0}, !is_drill);
	CTL_TRY(ctl_data_create(ctl, ctl->options.data, &data, backup->store));
	restore_files_check_keys(ctl);
	printf("OK revision %" PRIu64 ", %" PRIu64 " keys. Start member %" PRIu64 ", then the others with empty data directories\n",
	       backup->header.applied, n_keys, id);
	return CTL_OK;
}

/* restore FILE ---------------------------------------------------------------------------------------- */

static void print_summary(const struct ctl *ctl, const struct own_member *own, const struct loaded_backup *backup)
{
	const struct kv_backup_header *header = &backup->header;
	printf("backup    revision %" PRIu64 " with %" PRIu64 " keys, taken at %s\n", header->applied, count_keys(backup),
	       header->time_ms != 0 ? date_format(header->time_ms).text : "an unknown time");
	own_member_print_data(own);
	new_cluster_print_members(ctl, own);
	const bool knows_identities = header->identity != 0 && own->data.identity != 0;
	if (knows_identities && header->identity != own->data.identity)
		ctl_note("the backup has another cluster ID than these data. It is from another cluster, or from before a restore or "
			 "recovery");
}

static int restore_member(struct ctl *ctl, struct own_member *own, struct loaded_backup *backup)
{
	struct kv_app_table present;
	restore_passwords_read(ctl, own, &present);
	CTL_TRY(read_backup(ctl, backup));
	if (has_other_name(ctl, backup) && !ctl->options.force)
		return ctl_fail(CTL_FAILED,
				"the backup is from a cluster with another name than %s, so nothing was changed. If you want its data "
				"anyway, add --force",
				ctl->config.cluster_name);
	CTL_TRY(restore_files_check_new_list(ctl, own->data.keys));
	print_summary(ctl, own, backup);
	if (own->data.last_index < backup->header.applied)
		present.n = 0; /* Data from before the backup cannot show that a password is still valid. */
	restore_passwords_end(backup->store, &present, true);
	const struct new_cluster cluster = {
		.data = describe_data(ctl, backup, own->member->id, new_cluster_highest_index(own, backup->header.applied)),
		.store = backup->store,
		.keys = own->data.keys,
		.keys_directory = own->directory.text,
		.question = "All writes since the backup will be lost. Restore it?",
		.adjective = "restored"};
	return new_cluster_create(ctl, own, &cluster);
}

static int restore_host(struct ctl *ctl, struct loaded_backup *backup)
{
	static struct own_member own;
	if (strcmp(ctl->arguments[0], "-") == 0 && !ctl->options.yes)
		return ctl_fail(CTL_USAGE, "restore cannot ask while it reads the backup from standard input. Add --yes and --id N");
	int code = new_cluster_open(ctl, &own);
	if (code == CTL_OK)
		code = restore_member(ctl, &own, backup);
	own_member_close(&own);
	return code;
}

int ctl_restore(struct ctl *ctl)
{
	struct loaded_backup backup = {0};
	int code = ctl->options.data != NULL ? fill_directory(ctl, &backup) : restore_host(ctl, &backup);
	kv_store_free(backup.store);
	return code;
}
