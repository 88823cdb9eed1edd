#include "daemon/raftd/requests/watches.h"

#include "common/base/assert.h"

#include <string.h>

#define READ_ENTRIES_MAX 512u

/* This file counts work in key comparisons (kv_watch_comparisons). */
/* This is the cost of finding where a reply to a watch request starts in the log and in the store's change history. */
#define BEGIN_COMPARISONS (8u * KV_WATCH_COMPARISONS_PER_EFFORT)
#define ENTRY_COMPARISONS 16u
#define EVENT_COMPARISONS 8u
#define BYTES_PER_COMPARISON 8u /* processing this many bytes of log entries or of a reply costs as much as one key comparison */

struct changes_wait {
	uint64_t client;
	uint64_t id;
	uint64_t since_us;
	uint64_t charged; /* bytes charged to the memory budget for this request */
	struct kv_watch watch;
	uint32_t comparisons; /* cost of matching one change against this request */
	/* The request is skipped until this log index is applied. The field is set if the client has seen more changes than this member
	 * has applied. */
	uint64_t ahead_of;
	/* The watch request matched no change in the log entries searched so far. Later entries are checked in one search that all
	 * waiting requests share. */
	bool searched;
	/* The search of new log entries found a change that matches this watch request, right after the request's position. */
	bool found;
	uint8_t body[]; /* `watch` points into these bytes */
};

static uint64_t comparisons_max(const struct changes_source *source)
{
	return (source->work_max > 0 ? source->work_max : CHANGES_WORK_MAX) * KV_WATCH_COMPARISONS_PER_EFFORT;
}

static void count_work(const struct changes_source *source, uint64_t comparisons)
{
	if (source->work != NULL)
		*source->work += comparisons / KV_WATCH_COMPARISONS_PER_EFFORT;
}

/* Reading the log -------------------------------------------------------------------------------------- */

/* Calls `visit` for each applied entry after index `after`, until it returns false or a limit is reached. `command` is NULL for entries
 * that are not commands. Returns false if the log cannot be read now. */
static bool read_entries(const struct changes_source *source, uint64_t after,
			 bool (*visit)(void *arg, uint64_t index, const uint8_t *command, size_t size), void *arg)
{
	struct raft_entry entries[READ_ENTRIES_MAX];
	uint64_t left = source->applied - after < CHANGES_ENTRIES_MAX ? source->applied - after : CHANGES_ENTRIES_MAX;
	uint64_t bytes = 0;
	bool continues = true, readable = true;
	while (continues && left > 0 && bytes < CHANGES_LOG_BYTES_MAX) {
		uint32_t n = 0;
		uint32_t max = left < READ_ENTRIES_MAX ? (uint32_t)left : READ_ENTRIES_MAX;
		readable = source->read_log(source->arg, after + 1, entries, max, CHANGES_LOG_BYTES_MAX - bytes, &n) == 0 && n > 0;
		continues = readable;
		for (uint32_t k = 0; k < n && continues; k++) {
			const struct raft_entry *entry = &entries[k];
			bytes += entry->size;
			continues = visit(arg, ++after, entry->type == RAFT_ENTRY_COMMAND ? entry->data : NULL, entry->size);
		}
		left -= n;
	}
	return readable;
}

/* Pages ------------------------------------------------------------------------------------------------ */

struct page {
	struct kv_watch_writer writer;
	uint64_t per_event, comparisons, comparisons_max;
};

static bool add_entry(void *arg, uint64_t index, const uint8_t *command, size_t size)
{
	struct page *page = arg;
	struct kv_watch_writer *writer = &page->writer;
	raft_assert(writer->page.position.after + 1 == index);
	bool fits = kv_watch_page_add(writer, command, size);
	page->comparisons += ENTRY_COMPARISONS + size / BYTES_PER_COMPARISON + writer->passed * page->per_event;
	return fits && page->comparisons < page->comparisons_max;
}

/* Returns false if the log cannot be read now. */
static bool write_page(const struct changes_source *source, const struct kv_watch *watch, uint8_t *data, struct page *page)
{
	struct kv_watch_writer *writer = &page->writer;
	uint64_t log_begin = source->first_index - 1;
	bool readable = true;
	page->per_event = EVENT_COMPARISONS + kv_watch_comparisons(watch);
	page->comparisons = BEGIN_COMPARISONS;
	page->comparisons_max = comparisons_max(source);
	if (kv_watch_page_begin(writer, watch, source->store, log_begin, source->applied, data)) {
		if (source->page_size_max > 0)
			writer->size_max = source->page_size_max;
		readable = read_entries(source, writer->page.position.after, add_entry, page);
	}
	page->comparisons += writer->size / BYTES_PER_COMPARISON;
	count_work(source, page->comparisons);
	return readable;
}

size_t changes_write_page(const struct changes_source *source, const struct kv_watch *watch, uint8_t *data)
{
	struct page page;
	return write_page(source, watch, data, &page) ? kv_watch_page_end(&page.writer) : 0;
}

/* Requests that wait ----------------------------------------------------------------------------------- */

static bool is_idle(const struct changes_wait *wait)
{
	return wait->searched && !wait->found;
}

static void remove_wait(struct changes_waits *waits, unsigned number)
{
	struct changes_wait *wait = waits->waits[number];
	waits->n_idle -= is_idle(wait);
	budget_free(waits->budget, &wait->charged, wait);
	waits->waits[number] = waits->waits[--waits->n];
	if (waits->n == 0)
		waits->searched = waits->searched_events = waits->unvisited = 0;
}

static void remove_stale_waits(struct changes_waits *waits, uint64_t client, uint64_t now_us)
{
	for (unsigned k = waits->n; k > 0; k--) {
		const struct changes_wait *wait = waits->waits[k - 1];
		if (wait->client == client || now_us > wait->since_us + CHANGES_FORGOTTEN_US)
			remove_wait(waits, k - 1);
	}
}

static void remove_oldest_wait(struct changes_waits *waits)
{
	unsigned oldest = 0;
	for (unsigned k = 1; k < waits->n; k++)
		if (waits->waits[k]->since_us < waits->waits[oldest]->since_us)
			oldest = k;
	remove_wait(waits, oldest);
}

bool changes_wait(struct changes_waits *waits, uint64_t client, uint64_t id, const uint8_t *body, size_t size, uint64_t now_us)
{
	remove_stale_waits(waits, client, now_us);
	if (waits->n == CHANGES_WAITS_MAX)
		remove_oldest_wait(waits);
	uint64_t charged = 0;
	struct changes_wait *wait = budget_alloc(waits->budget, &charged, BUDGET_REQUEST, sizeof *wait + size);
	if (wait == NULL)
		return false;
	*wait = (struct changes_wait){.client = client, .id = id, .since_us = now_us, .charged = charged};
	waits->waits[waits->n++] = wait;
	memcpy(wait->body, body, size);
	bool valid = kv_watch_decode(wait->body, size, &wait->watch);
	raft_assert(valid && (wait->watch.flags & KV_WATCH_WAIT) != 0);
	wait->comparisons = kv_watch_comparisons(&wait->watch);
	return true;
}

/* The state of one pass over newly applied entries, shared by all waiting requests. */
struct search {
	struct changes_waits *waits;
	struct kv_changes_reader reader;
	uint32_t passed; /* number of changes of the current entry that were visited so far */
	uint64_t comparisons, comparisons_max;
};

static bool search_event(void *arg, const struct kv_event *event)
{
	struct search *search = arg;
	struct changes_waits *waits = search->waits;
	if (search->passed++ < waits->searched_events)
		return true;
	waits->searched_events++;
	search->comparisons += EVENT_COMPARISONS;
	for (unsigned k = 0; k < waits->n; k++) {
		struct changes_wait *wait = waits->waits[k];
		search->comparisons += wait->comparisons;
		/* Skip a request whose position is already past this entry. Such a request arrived while the search had not yet reached
		 * the last applied entry. */
		if (!is_idle(wait) || event->index <= wait->watch.position.after || !kv_watch_wants(&wait->watch, event))
			continue;
		wait->found = true;
		wait->watch.position = (struct kv_watch_position){.after = event->index - 1};
		waits->n_idle--;
	}
	return waits->n_idle > 0 && search->comparisons < search->comparisons_max;
}

static bool search_entry(void *arg, uint64_t index, const uint8_t *command, size_t size)
{
	struct search *search = arg;
	search->passed = 0;
	bool whole = command == NULL || kv_changes_visit(&search->reader, index, command, size, search_event, search);
	search->comparisons += ENTRY_COMPARISONS + size / BYTES_PER_COMPARISON;
	if (!whole)
		return false;
	search->waits->searched = index;
	search->waits->searched_events = 0;
	return search->comparisons < search->comparisons_max;
}

/* Marks the requests that match an entry applied since the last call. Returns true if entries are left for the next call. */
static bool search_new_entries(struct changes_waits *waits, const struct changes_source *source)
{
	struct search search = {.waits = waits, .comparisons_max = comparisons_max(source)};
	uint64_t begin = kv_changes_begin(source->store);
	/* Log entries cannot be searched for changes once an installed snapshot has replaced them. The reply to each watch request tells
	 * its client about the missing entries. */
	bool lost = waits->searched < begin || waits->searched < source->first_index - 1;
	if (waits->n_idle > 0 && !lost && waits->searched < source->applied) {
		kv_changes_read(source->store, waits->searched, &search.reader);
		lost = !read_entries(source, waits->searched, search_entry, &search);
		count_work(source, search.comparisons);
	}
	if (waits->n_idle > 0 && !lost)
		return waits->searched < source->applied;
	/* If the shared search of the log could not finish, each watch request that is still without a match reads the log by itself,
	 * from the entry where the shared search ended. */
	for (unsigned k = 0; k < waits->n && waits->searched < source->applied; k++) {
		struct changes_wait *wait = waits->waits[k];
		if (is_idle(wait) && wait->watch.position.after < waits->searched)
			wait->watch.position = (struct kv_watch_position){.after = waits->searched};
		waits->n_idle -= is_idle(wait);
		wait->found |= wait->searched;
	}
	waits->searched = source->applied;
	waits->searched_events = 0;
	return false;
}

/* Replies to the request, or lets it wait for later entries. Returns the work done, counted in key comparisons. */
static uint64_t visit_wait(struct changes_waits *waits, unsigned number, const struct changes_source *source, uint8_t *data,
			   changes_reply *reply, void *arg)
{
	struct changes_wait *wait = waits->waits[number];
	struct page page;
	if (is_idle(wait) || source->applied < wait->ahead_of)
		return 0;
	if (!write_page(source, &wait->watch, data, &page))
		return page.comparisons; /* the log cannot be read now; retry in the next iteration */
	const struct kv_watch_position *position = &page.writer.page.position;
	/* A watch request keeps waiting if no change matches it. After a change of leader, the client may even have seen more changes
	 * than this member has applied, possibly only a part of one more log entry. */
	if (page.writer.page.count == 0 && position->after >= source->applied) {
		wait->searched = position->after == source->applied && position->skip == 0;
		wait->found = false;
		waits->n_idle += is_idle(wait);
		if (wait->searched)
			wait->watch.position = *position;
		else
			wait->ahead_of = source->applied + 1;
		return page.comparisons;
	}
	reply(arg, wait->client, wait->id, data, kv_watch_page_end(&page.writer));
	remove_wait(waits, number);
	return page.comparisons;
}

bool changes_wake(struct changes_waits *waits, const struct changes_source *source, uint8_t *data, changes_reply *reply, void *arg)
{
	bool more = search_new_entries(waits, source);
	if (waits->n_idle == waits->n) {
		waits->unvisited = 0;
		return more;
	}
	/* Visit the requests from last to first. Resume where the previous call stopped, so that no request starves. */
	bool resumes = waits->unvisited > 0 && waits->unvisited < waits->n;
	unsigned k = resumes ? waits->unvisited : waits->n;
	for (uint64_t comparisons = 0; k > 0 && comparisons < comparisons_max(source); k--)
		comparisons += visit_wait(waits, k - 1, source, data, reply, arg);
	waits->unvisited = k;
	return waits->n > 0 && (more || resumes || k > 0);
}

void changes_end_waits(struct changes_waits *waits, changes_reply *reply, void *arg)
{
	while (waits->n > 0) {
		const struct changes_wait *wait = waits->waits[waits->n - 1];
		if (reply != NULL)
			reply(arg, wait->client, wait->id, NULL, 0);
		remove_wait(waits, waits->n - 1);
	}
}
