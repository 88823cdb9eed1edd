/*
 * raftctl recover: makes a new cluster of one member from a stopped member's data, after a quorum is lost for good.
 *
 * The old files are read and kept. The new files have a new incarnation, and the state after the last entry of the old log. Acknowledged
 * writes may be missing, because other members may have had more entries. Entries that were never committed may be included. raftctl cannot
 * detect either case, so the operator must confirm. With --data, the command only rewrites that directory.
 */
#include "daemon/raftctl/verbs/repair/recover.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/offline/end_leases.h"
#include "daemon/raftctl/verbs/repair/commands.h"
#include "daemon/raftctl/verbs/repair/new_cluster.h"
#include "daemon/replicator/untagged.h"
#include "daemon/storage/snapshots/snapshots.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct recovered {
	struct kv_store *store;
	struct ctl_data_summary source;
	uint64_t incarnation; /* This is the random ID of the data directory that is being recovered. */
	struct ctl_new_data data;
	uint64_t commit_index; /* The entries up to this index are known to be committed. */
	/* True once a configuration has reset the cluster's clock. From then on, the cluster time is the time of the last log entry.
	 * Before, it is the highest time of any entry. */
	bool clock_was_reset;
};

/* Reading the old directory --------------------------------------------------------------------------- */

static int feed_snapshot(struct snapshot_reader *reader, struct kv_store_loader *loader, struct kv_store **ret_store)
{
	for (;;) {
		const uint8_t *buf;
		size_t len;
		int r = snapshot_reader_next(reader, &buf, &len);
		if (r != 0)
			return ctl_fail(CTL_FAILED, "cannot read the snapshot: %s", ctl_data_error(r));
		r = len > 0 ? kv_store_load_feed(loader, buf, len) : kv_store_load_finish(loader, ret_store);
		if (r != KV_LOAD_OK)
			return ctl_fail(CTL_FAILED, "cannot load the state in the snapshot: %s", kv_load_result_name(r));
		if (len == 0)
			return CTL_OK;
	}
}

/* Updates the cluster time from the time of the snapshot or of a log entry. `level` is the feature level if the entry is a configuration,
 * and otherwise 0. The first configuration with RAFT_LEVEL_CLOCK resets the clock (daemon/replicator/entries/cluster_time.c). */
static void update_time(struct recovered *recovered, uint64_t time_ms, unsigned level)
{
	recovered->clock_was_reset |= level >= RAFT_LEVEL_CLOCK;
	if (recovered->clock_was_reset || time_ms > recovered->data.time_ms)
		recovered->data.time_ms = time_ms;
}

static int load_snapshot(struct storage *storage, uint64_t index, struct recovered *recovered)
{
	struct raft_config config;
	uint64_t time_ms;
	struct snapshot_reader *reader;
	struct kv_store_loader *loader = kv_store_load_new();
	if (loader == NULL)
		return ctl_out_of_memory();
	int code = ctl_data_open_snapshot(storage, index, &reader, &time_ms, &config);
	if (code == CTL_OK) {
		update_time(recovered, time_ms, config.level);
		/* The snapshot must contain nothing newer than `index`, because the log entries after `index` are applied next. */
		kv_store_load_between(loader, 0, index);
		code = feed_snapshot(reader, loader, &recovered->store);
	}
	snapshot_reader_free(reader);
	kv_store_load_free(loader);
	return code;
}

static int apply_entry(void *arg, uint64_t index, const struct raft_entry *tagged)
{
	struct recovered *recovered = arg;
	const struct raft_entry entry = raft_entry_untagged(*tagged);
	recovered->data.index = index;
	recovered->data.entry_term = tagged->term;
	update_time(recovered, tagged->time_ms, tagged->type == RAFT_ENTRY_CONFIG ? raft_config_level(tagged->data, tagged->size) : 0);
	if (entry.type == RAFT_ENTRY_COMMAND) /* No client waits for the result. */
		(void)kv_store_apply(recovered->store, index, entry.time_ms, entry.data, entry.size);
	return CTL_OK;
}

static int read_state(struct storage *storage, const struct storage_state *state, struct recovered *recovered)
{
	recovered->data.index = state->snapshot_index;
	recovered->data.entry_term = state->snapshot_term;
	recovered->data.level = state->level;
	recovered->incarnation = state->incarnation;
	recovered->data.term = max_u64(state->term, state->snapshot_term);
	recovered->commit_index = max_u64(state->commit, state->snapshot_index);
	if (state->snapshot_index > 0)
		CTL_TRY(load_snapshot(storage, state->snapshot_index, recovered));
	else if ((recovered->store = kv_store_new()) == NULL)
		return ctl_out_of_memory();
	if (!state->snapshot_beyond_log)
		CTL_TRY(ctl_data_walk(storage, state->snapshot_index + 1, state->last_index, apply_entry, recovered));
	recovered->data.term = origin_plausible_term(recovered->data.term, recovered->data.entry_term);
	return CTL_OK;
}

static int read_directory(const struct ctl *ctl, const char *directory, struct recovered *recovered)
{
	struct storage *storage = NULL;
	struct storage_state state;
	CTL_TRY(ctl_data_summarise(ctl, directory, recovered->data.id, &recovered->source));
	CTL_TRY(ctl_data_open(ctl, directory, recovered->data.id, &storage, &state));
	const int code = read_state(storage, &state, recovered);
	storage_free(storage);
	if (code == CTL_OK && recovered->data.index == 0)
		return ctl_fail(CTL_FAILED, "%s contains no member's data, so there is nothing to recover", directory);
	return code;
}

int recover_read_apps(const struct ctl *ctl, const char *directory, uint64_t id, struct kv_app_table *ret_table)
{
	struct recovered recovered = {.data.id = id};
	int code = read_directory(ctl, directory, &recovered);
	if (code == CTL_OK)
		*ret_table = *kv_store_apps(recovered.store);
	(void)keyring_free(recovered.source.keys);
	kv_store_free(recovered.store);
	return code;
}

/* `used_index` is the highest index that the old cluster is known to have used. */
static struct ctl_new_data describe_data(const struct ctl *ctl, const struct recovered *recovered, uint64_t used_index)
{
	struct ctl_new_data data = recovered->data;
	data.origin = origin_choose(recovered->source.unfinished_origin, recovered->incarnation, recovered->source.identity);
	/* The log skips many indexes, so that the recovered cluster can recognise members that still have data from before the recovery. */
	data.index = used_index + RAFT_RECOVERY_GAP;
	/* A sole member would raise the level as soon as it runs, and the origin needs the newer level now. Data from before the cluster's
	 * clock keep their level, because the entry that raises it also corrects a wrong date. */
	if (data.level >= RAFT_LEVEL_CLOCK)
		data.level = ctl_data_choose_level(ctl, data.level);
	return data;
}

/* recover --data DIR ---------------------------------------------------------------------------------- */

static void warn(const struct recovered *recovered, const char *directory)
{
	(void)fprintf(stderr,
		      "raftctl: recover makes a new cluster from %s. Read this first:\n"
		      "  - The new cluster has one member, %" PRIu64 ", and all entries up to %" PRIu64 ".\n"
		      "  - Acknowledged writes that had not reached this member are LOST.\n"
		      "  - Entries after %" PRIu64 " may never have been committed. They count as committed from now on.\n"
		      "  - Leases and sessions with a TTL end, and lose their locks.\n"
		      "  - Clients may hold locks that had not reached this member. Stop them, or a lock can have two holders.\n"
		      "  - Connected services lose the changes that had not reached this member, unless you mask their sync.\n"
		      "  - Keys will expire by the clock of this host alone. Check its date before you start the member.\n"
		      "  - The other members cannot keep their data. They stop serving when they reach this member at its\n"
		      "    present address. Stop each of them, and run 'raftctl rejoin' on its host.\n",
		      directory, recovered->data.id, recovered->data.index, recovered->commit_index);
}

/* Prevents a recovery while another member is running, because that member's cluster may still work without this directory. The error
 * messages must never advise deleting the running member's data. */
static int check_neighbours(const struct ctl *ctl, const struct ctl_new_data *data)
{
	const struct neighbour_advice advice = {
		.far_index = data->index + RAFT_RECOVERY_GAP / 2,
		.far_ahead = "The cluster was recovered or restored without this data directory, and is still running. To keep that "
			     "cluster, run 'raftctl rejoin' here. If it is only a test, stop it",
		.with_leader = "The cluster has a leader, so it must not be recovered. Start this member, and it will rejoin the others",
		.text = "If it is one of the surviving members, stop it too, and recover the one with the newest "
			"entry; see \"Recover from quorum loss\" in raft-kv-recovery(7). --force skips this check"};
	return ctl_check_neighbours(ctl, data->id, &advice);
}

static int write_directory(const struct ctl *ctl, const char *directory, const struct recovered *recovered)
{
	struct replacement replacement;
	CTL_TRY(check_neighbours(ctl, &recovered->data));
	warn(recovered, directory);
	if (!ctl->options.yes)
		return ctl_fail(CTL_USAGE, "nothing was changed. Add --yes to do it");
	/* The old data's list of credentials is saved to authorized_keys, because the recovered cluster takes its list from that file. */
	CTL_TRY(key_list_save_from_data(ctl, directory, recovered->data.id));
	CTL_TRY(ctl_data_replaced(replace_begin(directory, ASIDE_BEFORE_RECOVERY, &replacement), &replacement));
	struct ctl_new_data data = describe_data(ctl, recovered, recovered->data.index);
	data.warns = true;
	const int code = ctl_data_create(ctl, replacement.fresh.text, &data, recovered->store);
	if (code != CTL_OK) {
		replace_cancel(&replacement);
		return code;
	}
	CTL_TRY(ctl_data_replaced(replace_finish(&replacement), &replacement));
	printf("OK entry %" PRIu64 ". The old files are in %s\n", recovered->data.index, replacement.aside.text);
	return CTL_OK;
}

/* Finishes a recovery that was interrupted while it moved files. The new files are already complete at that stage, and the
 * wait for lock holders is over. */
static int resume(const struct ctl *ctl, const char *directory)
{
	if (!ctl->options.yes)
		return ctl_fail(CTL_USAGE, "an earlier recovery of %s was interrupted. Add --yes to finish it", directory);
	struct replacement replacement;
	CTL_TRY(ctl_data_replaced(replace_resume(directory, ASIDE_BEFORE_RECOVERY, &replacement), &replacement));
	if (!replace_has_old_files(directory))
		return ctl_fail(CTL_FAILED, "the interrupted command was a rejoin, so %s is now empty. The old files are in %s", directory,
				replacement.aside.text);
	ctl_data_warn_of_sync();
	warn_of_unseen_holders();
	ctl_print_text(stdout, "OK finished the interrupted recovery of %s\n", directory);
	return CTL_OK;
}

static int recover(const struct ctl *ctl, const char *directory, struct recovered *recovered)
{
	if (replace_is_interrupted(directory))
		return resume(ctl, directory);
	CTL_TRY(read_directory(ctl, directory, recovered));
	return write_directory(ctl, directory, recovered);
}

static int recover_directory(const struct ctl *ctl)
{
	struct recovered recovered = {0};
	int lock = -1;
	if (ctl->n_arguments > 0)
		return ctl_fail(CTL_USAGE, "--data names the directory to recover, so the command takes no argument");
	recovered.data.id = ctl_data_owner(ctl);
	if (recovered.data.id == 0)
		return CTL_USAGE;
	char *directory = realpath(ctl->options.data, NULL);
	if (directory == NULL)
		return ctl_fail(CTL_FAILED, "cannot find %s: %s", ctl->options.data, strerror(errno));
	/* The directory is locked, because a member that started during the recovery would continue with the old files. */
	int code = ctl->options.yes ? ctl_data_hold(directory, &lock) : CTL_OK;
	if (code == CTL_OK)
		code = recover(ctl, directory, &recovered);
	(void)keyring_free(recovered.source.keys);
	kv_store_free(recovered.store);
	free(directory);
	if (lock >= 0)
		(void)close(lock); /* Nothing was written, so errors do not matter. */
	return code;
}

/* recover [OLD-DIRECTORY] ----------------------------------------------------------------------------- */

static int report_no_data(const struct own_member *own)
{
	const struct fixed_string old = replace_find_newest_aside(own->directory.text);
	const struct fixed_string earlier = string_format(
		". An earlier command has kept old files in %s; see \"Return to the old data\" in raft-kv-recovery(7)", old.text);
	return ctl_fail(CTL_FAILED,
			"%s has no readable data, so there is nothing to recover. Run the command on a host whose member has its data, or "
			"run 'raftctl restore FILE'%s",
			own->directory.text, old.text[0] != '\0' ? earlier.text : "");
}

static void print_summary(const struct ctl *ctl, const struct own_member *own, const struct ctl_data_summary *old)
{
	if (ctl->n_arguments > 0)
		ctl_print_text(stdout, "source    %s ends with %s\n", ctl->arguments[0], own_member_describe_end(old).text);
	own_member_print_data(own);
	printf("clock     %s; keys will expire by the clock of this host alone\n", date_format(clock_ms(CLOCK_REALTIME)).text);
	new_cluster_print_members(ctl, own);
}

/* An old directory could bring revoked keys back, and lack those of newer hosts. So its list counts only if the present directory has none,
 * and authorized_keys is not from a later cluster. */
static int prefers_old_keys(const struct ctl *ctl, const struct own_member *own, const struct ctl_data_summary *old, bool *ret)
{
	struct keyring *file = NULL;
	int code = key_list_read_file(ctl, &file);
	const uint64_t identity = file != NULL ? keyring_stamp(file).identity : 0;
	*ret = own->data.keys == NULL && old->keys != NULL && (identity == 0 || identity == old->identity);
	(void)keyring_free(file);
	return code;
}

static int create_cluster(struct ctl *ctl, struct own_member *own, const struct recovered *recovered)
{
	const struct ctl_data_summary *old = &recovered->source;
	const bool uses_old_directory = ctl->n_arguments > 0;
	bool uses_old_keys = false;
	CTL_TRY(prefers_old_keys(ctl, own, old, &uses_old_keys));
	print_summary(ctl, own, old);
	const struct new_cluster cluster = {.data = describe_data(ctl, recovered, new_cluster_highest_index(own, recovered->data.index)),
					    .store = recovered->store,
					    .keys = uses_old_keys ? old->keys : own->data.keys,
					    .keys_directory = uses_old_keys ? ctl->arguments[0] : own->directory.text,
					    .question = uses_old_directory
								? "All writes that the source lacks will be lost. Recover from it?"
								: "Writes that had not reached this member will be lost. Recover from it?",
					    .adjective = "recovered"};
	return new_cluster_create(ctl, own, &cluster);
}

static int recover_member(struct ctl *ctl, struct own_member *own)
{
	const bool uses_old_directory = ctl->n_arguments > 0;
	const char *source = uses_old_directory ? ctl->arguments[0] : own->directory.text;
	struct recovered recovered = {.data.id = own->member->id};
	if (!uses_old_directory && (own->is_unreadable || own->data.last_index == 0))
		return report_no_data(own);
	/* A repeated recovery keeps the members of raft.conf. The membership from the first recovery no longer lists the lost members, and
	 * the new cluster needs their addresses to fence them. */
	if (own->data.unfinished_origin.recovered_incarnation != 0 && own->file.n_members > ctl->config.n_members)
		ctl->config = own->file;
	int code = read_directory(ctl, source, &recovered);
	if (code == CTL_OK)
		code = create_cluster(ctl, own, &recovered);
	(void)keyring_free(recovered.source.keys);
	kv_store_free(recovered.store);
	return code;
}

int ctl_recover(struct ctl *ctl)
{
	static struct own_member own;
	if (ctl->options.data != NULL)
		return recover_directory(ctl);
	int code = new_cluster_open(ctl, &own);
	if (code == CTL_OK)
		code = recover_member(ctl, &own);
	own_member_close(&own);
	return code;
}
