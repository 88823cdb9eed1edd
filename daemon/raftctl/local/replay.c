/* Rebuilds a past state of the store by applying a member's committed log to a base. */
#include "daemon/raftctl/local/replay.h"

#include "common/host/pause.h"
#include "common/host/progress.h"
#include "daemon/raftctl/base/disk_read.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/confirmed_leader.h"

#include <inttypes.h>
#include <unistd.h>

/* A second attempt begins just after a compaction, so it has a whole period between two snapshots. It fails only if it is slower than the
 * clients' writes, and then many further attempts would not help. */
#define ATTEMPTS_MAX 3u

static bool has_data_here(const struct ctl *ctl, uint64_t id)
{
	const struct config_member *member = config_find_member(&ctl->config, id);
	return member != NULL && access(member->data, R_OK) == 0;
}

/* Prefers a member on this host, because only its own log is sure to continue its snapshots. */
static uint64_t choose_member(const struct ctl *ctl, uint64_t leader)
{
	if (ctl->options.backup != NULL || has_data_here(ctl, leader))
		return leader;
	for (unsigned k = 0; k < ctl->links.n; k++)
		if (links_describe(&ctl->links, k).up && has_data_here(ctl, ctl->links.links[k].member->id))
			return ctl->links.links[k].member->id;
	return leader;
}

/* Returns the base that the member's status shows, without a look at its disk. */
static struct history_point base_of_log(const struct kv_member_status *status)
{
	return (struct history_point){.revision = status->first > 1 ? status->first - 1 : 0};
}

struct base_search {
	struct ctl *ctl;
	const struct survey *survey;
	struct history_point base;
};

/* Chooses the member as choose_member does, but among those that have replied to the survey. */
static const struct kv_member_status *choose_status(const struct ctl *ctl, const struct survey *survey)
{
	if (has_data_here(ctl, survey->leader->id))
		return survey->leader;
	for (unsigned k = 0; k < survey->n_members; k++)
		if (survey->members[k].has_status && has_data_here(ctl, survey->members[k].id))
			return &survey->members[k].status;
	return survey->leader;
}

static void search_base(void *data)
{
	struct base_search *search = data;
	const struct kv_member_status *status = choose_status(search->ctl, search->survey);
	struct replay replay = {.ctl = search->ctl, .member = status->id, .status = *status};
	search->base = status->first > 1 && replay_peek_snapshot(&replay) ? replay.base : base_of_log(status);
}

struct history_point replay_find_base(struct ctl *ctl, const struct survey *survey)
{
	struct base_search search = {.ctl = ctl, .survey = survey};
	if (disk_read_run(search_base, &search, sizeof search, ctl_local_wait_ms(ctl)))
		return search.base;
	ctl_note("warning: a data directory on this host does not respond. Check its disk; 'raftctl health' names the directory");
	return base_of_log(survey->leader);
}

/* Reads the member's status, and waits until the member knows that `revision` is committed. */
static int await_commit(struct replay *replay, uint64_t revision)
{
	struct ctl *ctl = replay->ctl;
	uint64_t deadline_us = ctl_deadline_us(ctl);
	do {
		CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = replay->member, .type = KV_REQUEST_STATUS}));
		if (!kv_status_decode(ctl->answer.data, ctl->answer.size, &replay->status))
			return ctl_unreadable_answer();
		if (replay->status.commit >= revision)
			return CTL_OK;
	} while (ctl_pause(deadline_us));
	return ctl_fail(CTL_TIMEOUT,
			"member %" PRIu64 " lags behind the leader. Try again later, or add --id %" PRIu64 " to read what it has",
			replay->member, replay->member);
}

static int load_empty_store(struct replay *replay)
{
	if (replay->status.store_bytes > replay->memory_max)
		return replay_lacks_memory(replay, replay->status.store_bytes);
	replay->store = kv_store_new();
	return replay->store != NULL ? CTL_OK : ctl_out_of_memory();
}

static int replay_open(struct ctl *ctl, struct replay *ret)
{
	uint64_t confirmed = 0, leader = 0;
	*ret = (struct replay){.ctl = ctl, .member = ctl->options.id};
	if (ret->member == 0) {
		CTL_TRY(ctl_find_confirmed_leader(ctl, &leader, &confirmed));
		ret->member = choose_member(ctl, leader);
	}
	CTL_TRY(await_commit(ret, confirmed));
	ret->memory_max = replay_memory_max(has_data_here(ctl, ret->member) ? ret->status.rss_bytes : 0);
	const int code = ctl->options.backup != NULL ? replay_load_backup(ret)
			 : ret->status.first <= 1    ? load_empty_store(ret)
						     : replay_load_snapshot(ret);
	ret->revision = ret->base.revision;
	return code;
}

int replay_with(struct ctl *ctl, int (*use)(void *arg, struct replay *replay), void *arg)
{
	struct replay replay;
	for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
		int code = replay_open(ctl, &replay);
		if (code == CTL_OK)
			code = use(arg, &replay);
		kv_store_free(replay.store);
		if (!replay.is_outrun)
			return code;
	}
	return ctl_fail(CTL_FAILED,
			"member %" PRIu64 " compacts its log faster than this host replays it. Try again when clients write less, or raise "
			"snapshot_log_size",
			replay.member);
}

static int fetch_page(struct replay *replay, uint64_t after, struct kv_log_page *ret_page)
{
	struct ctl *ctl = replay->ctl;
	uint8_t body[KV_LOG_BODY_SIZE];
	kv_log_encode(body, after + 1, KV_LOG_PAGE_ENTRIES);
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = replay->member, .type = KV_REQUEST_LOG, .body = body, .size = sizeof body}));
	if (!kv_log_page_decode(ctl->answer.data, ctl->answer.size, ret_page))
		return ctl_unreadable_answer();
	if (ret_page->first == after + 1 && ret_page->count > 0)
		return CTL_OK;
	replay->is_outrun = !replay->has_output;
	if (replay->is_outrun)
		return CTL_FAILED;
	return ctl_fail(CTL_FAILED,
			"member %" PRIu64 " has compacted the log after revision %" PRIu64 " in the meantime. Run the command again",
			replay->member, after);
}

/* Reads the entry that follows the revision `after`. `page` holds the entries that were fetched but not yet read. */
static int read_entry(struct replay *replay, uint64_t after, struct kv_log_page *page, struct kv_log_item *ret_entry)
{
	if (page->entries_size == 0)
		CTL_TRY(fetch_page(replay, after, page));
	if (!kv_log_item_decode(page, ret_entry) || ret_entry->index != after + 1)
		return ctl_unreadable_answer();
	return CTL_OK;
}

/* Returns false if this program cannot decode the entry. A leader appends only commands that it can decode itself. */
static bool apply_entry(struct replay *replay, const struct kv_log_item *entry)
{
	if (entry->type != RAFT_ENTRY_COMMAND)
		return false;
	struct kv_reply reply = kv_store_apply(replay->store, entry->index, entry->time_ms, entry->data, entry->size);
	return reply.status != KV_BAD_COMMAND || kv_command_decode(entry->data, entry->size, &(struct kv_command){0}) == KV_DECODE_OK;
}

int replay_run(struct replay *replay, struct history_point end, void (*applied)(void *arg, const struct kv_log_item *entry), void *arg)
{
	uint64_t last = end.revision < replay->status.commit ? end.revision : replay->status.commit;
	struct kv_log_page page = {0};
	for (struct kv_log_item entry = {0}; replay->revision < last; replay->revision = entry.index) {
		if (page.entries_size == 0)
			progress_show("log entries replayed", replay->revision - replay->base.revision, last - replay->base.revision);
		CTL_TRY(read_entry(replay, replay->revision, &page, &entry));
		if (entry.type == RAFT_ENTRY_NOOP || entry.type == RAFT_ENTRY_CONFIG)
			continue;
		if (entry.time_ms > end.time_ms)
			break;
		if (!apply_entry(replay, &entry))
			return ctl_fail(CTL_FAILED,
					"cannot read log entry %" PRIu64
					", which a newer version may have written. Upgrade raftctl on this host",
					entry.index);
		/* The store may have been larger in the past than the check at the start could know. */
		if (kv_store_memory(replay->store) > replay->memory_max)
			return replay_lacks_memory(replay, kv_store_memory(replay->store));
		if (applied != NULL)
			applied(arg, &entry);
	}
	progress_clear();
	return CTL_OK;
}

int replay_run_to_time(struct replay *replay, uint64_t time_ms)
{
	struct history_point end = {.revision = 0, .time_ms = UINT64_MAX};
	struct kv_log_page page = {0};
	struct kv_log_item entry = {0};
	CTL_TRY(replay_run(replay, (struct history_point){.revision = UINT64_MAX, .time_ms = time_ms}, NULL, NULL));
	for (uint64_t after = replay->revision; after < replay->status.commit; after++) {
		CTL_TRY(read_entry(replay, after, &page, &entry));
		if (entry.type == RAFT_ENTRY_COMMAND && entry.time_ms <= time_ms)
			end.revision = entry.index;
	}
	return replay_run(replay, end, NULL, NULL);
}
