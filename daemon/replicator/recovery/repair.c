/* Restores a backup, or recovers a surviving member. Both replace the files of a stopped member by those of a new cluster. */
#include "common/base/minmax.h"
#include "common/transport/probe.h"
#include "daemon/replicator/recovery/backup_codec.h"
#include "daemon/replicator/recovery/message.h"
#include "daemon/replicator/recovery/origin.h"
#include "daemon/replicator/recovery/recovery.h"
#include "daemon/replicator/recovery/rewrite.h"
#include "daemon/storage/offline/directory.h"
#include "daemon/storage/offline/replace_directory.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct repair {
	const struct replica_options *options;
	const char *directory;
	char *message;

	struct storage *storage; /* the directory's present data, opened for reading */
	struct storage_state state;
	struct member_history own;
	uint64_t last_term; /* the term of the last entry */
	struct history_reader reader;

	struct backup_reader backup; /* backup.file is NULL in a recovery */
	struct replacement replacement;
};

/* Reading the present data ---------------------------------------------------------------------------- */

static int report_unreadable(const struct repair *repair, int result)
{
	result = replica_result_from_storage(result);
	return recovery_report(repair->message, result, "cannot read the data in %s: %s", repair->directory,
			       replicator_result_name(result));
}

static int open_storage(struct repair *repair)
{
	char why[STORAGE_MESSAGE_MAX] = "";
	struct storage_options options = repair->options->storage;
	struct disk *disk = NULL;
	options.read_only = true;
	int r = disk_posix_open_readonly(repair->directory, &disk);
	if (r != 0)
		return report_unreadable(repair, r);
	r = storage_open(disk, &options, &repair->storage, &repair->state, why);
	if (r == 0)
		return 0;
	disk->ops->close(disk);
	char *advice = strstr(why, RECOVERY_ADVICE);
	if (advice != NULL)
		*advice = '\0';
	const char *remedy =
		repair->backup.file != NULL ? "Restore into an empty directory" : "Recover another member, or restore a backup";
	return recovery_report(repair->message, replica_result_from_storage(r), "%s: %s%s%s", repair->directory, why,
			       r == STORAGE_E_CORRUPT ? ". " : "", r == STORAGE_E_CORRUPT ? remedy : "");
}

static int read_parts(struct history_reader *reader, history_visit *visit, void *arg)
{
	int r = 0;
	while (r == 0 && !reader->has_ended)
		r = history_read(reader, visit, arg);
	return r;
}

static int record_entry(void *arg, const struct raft_entry *part)
{
	struct repair *repair = arg;
	struct raft_config config;
	repair->last_term = max_u64(repair->last_term, part->term);
	if (part->type != RAFT_ENTRY_CONFIG)
		return 0;
	if (raft_config_decode(part->data, part->size, &config) != RAFT_CONFIG_OK)
		return STORAGE_E_CORRUPT;
	history_set_config(&repair->own, &config);
	return 0;
}

/* Describes the directory's data in repair->own. The latest configuration can be any entry, so the whole log is read. */
static int summarise(struct repair *repair)
{
	const struct storage_state *state = &repair->state;
	int r = open_storage(repair);
	if (r != 0)
		return r;
	repair->own = (struct member_history){.cluster = repair->options->storage.cluster_id,
					      .term = max_u64(state->term, state->snapshot_term),
					      .snapshot_index = state->snapshot_index,
					      .last_index = state->snapshot_beyond_log ? state->snapshot_index : state->last_index};
	repair->last_term = state->snapshot_term;
	r = history_open(&repair->reader, repair->storage, &repair->own);
	history_close(&repair->reader); /* This skips the snapshot's bytes. */
	if (r == 0)
		r = read_parts(&repair->reader, record_entry, repair);
	repair->own.term = origin_plausible_term(repair->own.term, repair->last_term);
	return r == 0 ? 0 : report_unreadable(repair, r);
}

/* The new cluster ------------------------------------------------------------------------------------- */

static bool listens_at_path(const char *endpoint)
{
	struct endpoint_addresses ignored;
	return !ports_is_tcp(endpoint) && endpoint_resolve_local(endpoint, &ignored) == -EADDRINUSE;
}

static int check_stopped(const struct repair *repair, const struct raft_config *config)
{
	const char *endpoints[RAFT_MEMBERS_MAX] = {NULL};
	uint64_t ids[RAFT_MEMBERS_MAX] = {0};
	bool listens[RAFT_MEMBERS_MAX];
	unsigned n = 0;
	for (const struct raft_config_member *member = config->members; member < config->members + config->n_members; member++) {
		if (member->id == repair->options->raft.id)
			continue;
		ids[n] = member->id;
		endpoints[n++] = member->peer_endpoint;
	}
	int r = ports_probe(endpoints, n, listens);
	for (unsigned k = 0; r == 0 && k < n; k++)
		if (listens[k] || listens_at_path(endpoints[k]))
			r = recovery_report(
				repair->message, REPLICATOR_E_BUSY,
				"member %ju seems to be running, because a process listens at %s. If its cluster still has a quorum, it "
				"needs no restore or recovery. Otherwise stop all members first; see replicator-recovery(7)",
				ids[k], endpoints[k]);
	return r;
}

/* The new cluster would fence a cluster that still works. Old members believe only the process at this member's old address, so a drill
 * at another address need not contact them. */
static int check_others_stopped(const struct repair *repair, const struct member_history *history)
{
	const struct raft_config *listed = &repair->options->file_config;
	const uint64_t id = repair->options->raft.id;
	const struct raft_config_member *logged = raft_config_find(&history->config, id);
	int r = check_stopped(repair, listed);
	if (r == 0 && logged != NULL && strcmp(logged->peer_endpoint, raft_config_find(listed, id)->peer_endpoint) == 0)
		r = check_stopped(repair, &history->config);
	return r;
}

/* Returns the data directory that the new one replaces in the old cluster's membership. If there is none, the origin names the new
 * directory, which fences no member. */
static uint64_t replaced_incarnation(const struct repair *repair, const struct member_history *history)
{
	const struct raft_config_member *logged = raft_config_find(&history->config, repair->options->raft.id);
	if (repair->backup.file == NULL)
		return repair->state.incarnation;
	return logged != NULL && logged->incarnation != 0 ? logged->incarnation : repair->options->storage.incarnation;
}

static int make_config(const struct repair *repair, const struct member_history *history, struct raft_config *ret)
{
	const struct replica_options *options = repair->options;
	const unsigned limit = options->level_limit != 0 ? (unsigned)min_u64(options->level_limit, RAFT_LEVEL_MAX) : RAFT_LEVEL_MAX;
	*ret = (struct raft_config){.level = (unsigned)max_u64(limit, history->config.level), .n_members = 1};
	ret->members[0] = *raft_config_find(&options->file_config, options->raft.id);
	ret->members[0].role = RAFT_MEMBER_VOTER;
	ret->members[0].incarnation = options->storage.incarnation;
	ret->origin = origin_choose(origin_if_unfinished(&history->config, options->raft.id), replaced_incarnation(repair, history),
				    history->config.identity);
	origin_begin_cluster(ret, options->storage.incarnation, options->file_config.n_members);
	return 0;
}

static int copy_own_data(struct repair *repair, struct rewrite *rewrite)
{
	int r = history_open(&repair->reader, repair->storage, &repair->own);
	if (r == 0)
		r = read_parts(&repair->reader, rewrite_part, rewrite);
	history_close(&repair->reader);
	return r == 0 ? 0 : report_unreadable(repair, r);
}

static int write_files(struct repair *repair, struct rewrite *rewrite)
{
	const char *fresh = repair->replacement.fresh.text;
	int r = rewrite_open(rewrite, fresh, &repair->options->storage);
	if (r == 0)
		r = repair->backup.file != NULL ? backup_read_parts(&repair->backup, rewrite->history, rewrite_part, rewrite)
						: copy_own_data(repair, rewrite);
	rewrite_close(rewrite);
	if (r != 0 && rewrite->result == 0)
		return r;
	r = r == 0 ? directory_give_to_owner(fresh) : replica_result_from_storage(rewrite->result);
	return r == 0 ? 0 : recovery_report(repair->message, r, "cannot write to %s: %s", fresh, replicator_result_name(r));
}

static int report_replacement(const struct repair *repair, int result)
{
	return result == 0 ? 0 : recovery_report(repair->message, result, "%s", repair->replacement.error.text);
}

static int create_cluster(struct repair *repair, const struct member_history *history)
{
	struct rewrite rewrite = {.history = history};
	int r = make_config(repair, history, &rewrite.config);
	if (r == 0)
		r = check_others_stopped(repair, history);
	if (r == 0)
		r = report_replacement(repair, replace_begin(repair->directory, ASIDE_INSIDE, &repair->replacement));
	if (r != 0)
		return r;
	r = write_files(repair, &rewrite);
	if (r == 0)
		return report_replacement(repair, replace_finish(&repair->replacement));
	replace_cancel(&repair->replacement);
	return r;
}

/* The two repairs ------------------------------------------------------------------------------------- */

static int recover(struct repair *repair)
{
	if (repair->own.last_index == 0)
		return recovery_report(
			repair->message, -ENODATA,
			"%s has no data of a member, so there is nothing to recover. Recover another member, or restore a backup",
			repair->directory);
	int r = create_cluster(repair, &repair->own);
	if (r != 0)
		return r;
	return recovery_report(repair->message, 0, "recovered the commands up to entry %ju. The old files are in %s",
			       repair->own.last_index, repair->replacement.aside.text);
}

/* Returns true if an earlier call has restored this backup, and the member has not run since. That call may have been killed at its end. */
static bool is_restored(const struct member_history *own, const struct member_history *backup)
{
	const struct raft_origin *origin = &own->config.origin;
	return own->term == rewrite_term(backup) && own->last_index == backup->last_index && origin->recovered_incarnation != 0 &&
	       (origin->recovered_identity == backup->config.identity ||
		origin->recovered_identity == backup->config.origin.recovered_identity);
}

static int restore(struct repair *repair)
{
	struct member_history history;
	int r = backup_read_summary(&repair->backup, &history);
	if (r != 0)
		return r;
	if (history.cluster != repair->own.cluster)
		return recovery_report(repair->message, REPLICATOR_E_CLUSTER,
				       "%s is the backup of a cluster with another name. Check the file and the cluster's name",
				       repair->backup.path);
	if (repair->own.last_index == 0) {
		r = create_cluster(repair, &history);
		if (r == 0)
			(void)rmdir(repair->replacement.aside.text); /* The directory stays if it has any file. */
	} else if (!is_restored(&repair->own, &history)) {
		r = recovery_report(repair->message, -EEXIST,
				    "%s already has the data of a member, up to entry %ju. Restore into an empty directory",
				    repair->directory, repair->own.last_index);
	}
	return r == 0 ? recovery_report(repair->message, 0, "restored the commands up to entry %ju", history.last_index) : r;
}

/* The new files of an interrupted repair were complete before the first old file was moved, so any later repair may finish the move. */
static int repair_locked(struct repair *repair)
{
	int r = 0;
	if (replace_is_interrupted(repair->directory))
		r = report_replacement(repair, replace_resume(repair->directory, ASIDE_INSIDE, &repair->replacement));
	if (r == 0)
		r = summarise(repair);
	if (r == 0)
		r = repair->backup.file != NULL ? restore(repair) : recover(repair);
	storage_free(repair->storage);
	return r;
}

static int lock_and_repair(struct repair *repair)
{
	int lock = directory_lock(repair->directory);
	if (lock == -EWOULDBLOCK)
		return recovery_report(repair->message, lock, DIRECTORY_IN_USE, repair->directory);
	if (lock < 0)
		return recovery_report(repair->message, lock, "cannot use the data directory %s: %s%s", repair->directory, strerror(-lock),
				       lock == -ENOENT ? ". Check the path, or create the directory for a restore" : "");
	int r = repair_locked(repair);
	(void)close(lock); /* Nothing was written, so errors do not matter. */
	return r;
}

int replica_repair(const struct replica_options *options, const char *directory, const char *backup_path, char *message)
{
	FILE *file = backup_path != NULL ? fopen(backup_path, "re") : NULL;
	if (backup_path != NULL && file == NULL) {
		const int error = errno;
		return recovery_report(message, -error, "cannot open %s: %s", backup_path, strerror(error));
	}
	struct repair *repair = calloc(1, sizeof *repair);
	int r = -ENOMEM;
	if (repair != NULL) {
		repair->options = options;
		repair->directory = directory;
		repair->message = repair->backup.message = message;
		repair->backup.file = file;
		repair->backup.path = backup_path;
		r = lock_and_repair(repair);
	}
	free(repair);
	if (file != NULL)
		(void)fclose(file); /* Nothing was written, so errors do not matter. */
	return r;
}
