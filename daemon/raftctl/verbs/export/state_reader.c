/* Iterates over the keys of one state, in pages from a member or from a snapshot of a local store. */
#include "daemon/raftctl/verbs/export/state_reader.h"

#include "common/base/bytes.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/confirmed_leader.h"
#include "kv/format/extended_app_table.h"

#define TRIES 5u

static int request_page(struct state_reader *reader, struct bytes key, bool after)
{
	static uint8_t selectors[KV_SELECTORS_SIZE_MAX], body[KV_DUMP_BODY_SIZE(KV_KEY_SIZE_MAX) + sizeof selectors];
	struct kv_dump_request request = {.flags = (after ? KV_DUMP_AFTER : 0) | KV_DUMP_DEADLINES | KV_DUMP_LEASES | KV_DUMP_DETAILS,
					  .applied = reader->source.revision,
					  .key = key.data,
					  .key_size = key.size};
	if (reader->selection != NULL) {
		request.flags |= KV_DUMP_SELECTED;
		request.selectors = selectors;
		request.selectors_size = selection_encode(reader->selection, key, selectors);
	}
	kv_dump_encode(body, &request);
	return ctl_ask(reader->ctl, &(struct ctl_query){.member = reader->source.member,
							.type = KV_REQUEST_DUMP,
							.body = body,
							.size = KV_DUMP_BODY_SIZE(key.size) + (uint32_t)request.selectors_size,
							.handles_rejection = true});
}

/* Fetches the page that begins at `key`, or after it, and moves to its first key. */
static int fetch_page(struct state_reader *reader, struct bytes key, bool after)
{
	const struct kv_answer_body *answer = &reader->ctl->answer;
	reader->item.key = NULL;
	CTL_TRY(request_page(reader, key, after));
	/* A member of release 1.1 knows no selectors. It rejects the first request, whose key does not point into a reply. */
	if (answer->answer == KV_ANSWER_BAD_REQUEST && reader->selection != NULL && reader->source.revision == 0) {
		reader->selection = NULL;
		CTL_TRY(request_page(reader, key, after));
	}
	if (answer->answer != KV_ANSWER_OK && answer->answer != KV_ANSWER_NOT_FOUND)
		return ctl_rejected(reader->ctl);
	if (answer->answer == KV_ANSWER_OK && !kv_dump_page_decode(answer->data, answer->size, &reader->page))
		return ctl_unreadable_answer();
	reader->state_dropped =
		answer->answer == KV_ANSWER_NOT_FOUND ||
		(reader->source.revision != 0 && (reader->page.applied != reader->source.revision || reader->page.hash != reader->hash));
	if (reader->state_dropped)
		return CTL_FAILED;
	reader->source.revision = reader->page.applied;
	reader->hash = reader->page.hash;
	return reader->page.items_size == 0 && reader->page.more ? ctl_unreadable_answer() : state_reader_next(reader);
}

static bool keep_item(void *arg, const struct kv_item *item)
{
	*(struct kv_item *)arg = *item;
	return false;
}

static int move_to(struct state_reader *reader, struct bytes key, bool after)
{
	if (reader->snapshot == NULL)
		return fetch_page(reader, key, after);
	reader->item.key = NULL;
	reader->page.more = true; /* A local state is read as pages of one key. */
	kv_snapshot_walk(reader->snapshot, key.data, key.size, after, keep_item, &reader->item);
	return CTL_OK;
}

int state_reader_rewind(struct state_reader *reader, struct bytes key)
{
	return move_to(reader, key, false);
}

int state_reader_next(struct state_reader *reader)
{
	struct kv_item *item = &reader->item;
	if (reader->page.items_size > 0) {
		bool valid = kv_dump_item_decode(&reader->page, item) && item->key_size <= KV_KEY_SIZE_MAX &&
			     item->value_size <= KV_VALUE_SIZE_MAX;
		return valid ? CTL_OK : ctl_unreadable_answer();
	}
	if (reader->page.more)
		return move_to(reader, (struct bytes){item->key, item->key_size}, true);
	item->key = NULL;
	return CTL_OK;
}

int state_reader_seek(struct state_reader *reader, struct bytes key)
{
	while (reader->item.key != NULL && line_compare(&(struct bytes){reader->item.key, reader->item.key_size}, &key) < 0)
		CTL_TRY(reader->page.items_size == 0 && reader->page.more ? move_to(reader, key, false) : state_reader_next(reader));
	return CTL_OK;
}

/* A member frees the state soon after it has sent the last page, so the reader asks for the empty page after the largest possible key. */
static int release_state(struct state_reader *reader)
{
	uint8_t largest[KV_KEY_SIZE_MAX];
	memset(largest, 0xff, sizeof largest);
	int code = reader->page.more ? fetch_page(reader, (struct bytes){largest, sizeof largest}, true) : CTL_OK;
	return reader->state_dropped ? CTL_OK : code;
}

/* The conversion may happen right afterwards. The reader then finds no side keys, but the attributes that have replaced them. */
static int describe_source(struct ctl *ctl, struct state_source *source)
{
	struct kv_member_status status;
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = source->member, .type = KV_REQUEST_STATUS}));
	if (!kv_status_decode(ctl->answer.data, ctl->answer.size, &status))
		return ctl_unreadable_answer();
	source->cluster = status.identity;
	source->level = status.feature_level;
	source->has_side_keys = status.http_converted == 0;
	return CTL_OK;
}

/* The read is a stale one, because an export with --id must work without a quorum. It must also work while the feature level is held back,
 * when the leader serves no table. */
static int fetch_apps(struct state_reader *reader)
{
	struct ctl *ctl = reader->ctl;
	uint8_t body[KV_APP_TABLE_EXTENDED_BODY_SIZE] = {0}; /* The body begins with the version of the empty table. */
	put_le64(body + sizeof(uint64_t), KV_APP_TABLE_EXTENDED_STALE);
	const struct ctl_query query = {.member = reader->source.member, .type = KV_REQUEST_APP_TABLE, .body = body, .size = sizeof body};
	CTL_TRY(ctl_ask(ctl, &query));
	if (ctl->answer.size == 0)
		return CTL_OK;
	return kv_extended_apps_decode(ctl->answer.data, ctl->answer.size, &reader->apps) ? CTL_OK : ctl_unreadable_answer();
}

int state_read_store(struct kv_store *store, struct state_source source, struct bytes from,
		     int (*attempt)(void *arg, struct state_reader *reader), void *arg)
{
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	struct state_reader reader = {.snapshot = snapshot, .source = source, .apps = *kv_store_apps(store)};
	struct kv_stats stats;
	if (snapshot == NULL)
		return ctl_out_of_memory();
	kv_store_stats(store, &stats);
	reader.source.has_side_keys = !stats.http_converted;
	int code = state_reader_rewind(&reader, from);
	if (code == CTL_OK)
		code = attempt(arg, &reader);
	kv_snapshot_free(snapshot);
	return code;
}

int state_read(struct ctl *ctl, struct bytes from, int (*attempt)(void *arg, struct state_reader *reader), void *arg)
{
	return state_read_selected(ctl, NULL, from, attempt, arg);
}

int state_read_selected(struct ctl *ctl, const struct selection *selection, struct bytes from,
			int (*attempt)(void *arg, struct state_reader *reader), void *arg)
{
	for (unsigned tries = 0; tries < TRIES; tries++) {
		struct state_reader reader = {.ctl = ctl, .selection = selection, .source.member = ctl->options.id};
		uint64_t confirmed = 0;
		int code = reader.source.member == 0 ? ctl_find_confirmed_leader(ctl, &reader.source.member, &confirmed) : CTL_OK;
		if (code == CTL_OK)
			code = describe_source(ctl, &reader.source);
		if (code == CTL_OK && reader.source.level >= RAFT_LEVEL_SERVED)
			code = fetch_apps(&reader);
		if (code == CTL_OK)
			code = fetch_page(&reader, from, false);
		if (code == CTL_OK && reader.source.revision < confirmed)
			continue; /* The member has lost its leadership, and lacks acknowledged writes. */
		if (code == CTL_OK)
			code = attempt(arg, &reader);
		if (!reader.state_dropped)
			return code == CTL_OK ? release_state(&reader) : code;
	}
	return ctl_too_slow(ctl->command, TRIES);
}
