/* See changes.h. */
#include "changes.h"

#include "daemon/base/assert.h"

#include <stdlib.h>
#include <string.h>

#define READ_ENTRIES_MAX 512u

struct changes_wait {
	uint64_t client;
	uint64_t id;
	uint64_t since_us;
	uint8_t *body; /* the watch points into it */
	struct kv_watch watch;
	bool searched; /* it wants no change up to changes_waits.searched */
	bool found;    /* it wants the next change after its position */
};

/* Reading the log -------------------------------------------------------------------------------------- */

/* Calls visit for the entries after `after`, up to the last that was applied, until it returns false or the limits are reached. command: NULL
 * for an entry of another type. False: the log cannot be read now. */
static bool read_entries(const struct changes_source *source, uint64_t after,
			 bool (*visit)(void *arg, uint64_t index, const uint8_t *command, size_t size), void *arg)
{
	struct raft_entry *entries = malloc(READ_ENTRIES_MAX * sizeof *entries);
	uint64_t left = source->applied - after < CHANGES_ENTRIES_MAX ? source->applied - after : CHANGES_ENTRIES_MAX;
	uint64_t bytes = 0;
	bool goes_on = entries != NULL;
	bool readable = goes_on;
	while (goes_on && left > 0 && bytes < CHANGES_LOG_BYTES_MAX) {
		uint32_t n = 0;
		uint32_t max = left < READ_ENTRIES_MAX ? (uint32_t)left : READ_ENTRIES_MAX;
		readable = source->read_log(source->arg, after + 1, entries, max, CHANGES_LOG_BYTES_MAX - bytes, &n) ==
				   0 &&
			   n > 0;
		goes_on = readable;
		for (uint32_t k = 0; k < n && goes_on; k++) {
			const struct raft_entry *entry = &entries[k];
			bytes += entry->size;
			goes_on = visit(arg, ++after, entry->type == RAFT_ENTRY_COMMAND ? entry->data : NULL,
					entry->size);
		}
		left -= n;
	}
	free(entries);
	return readable;
}

/* Pages ------------------------------------------------------------------------------------------------ */

static bool add_entry(void *arg, uint64_t index, const uint8_t *command, size_t size)
{
	struct kv_watch_writer *writer = arg;
	raft_assert(writer->page.position.after + 1 == index);
	return kv_watch_page_add(writer, command, size);
}

static bool write_page(const struct changes_source *source, const struct kv_watch *watch, uint8_t *data,
		       struct kv_watch_writer *writer)
{
	uint64_t log_begin = source->first_index - 1;
	if (!kv_watch_page_begin(writer, watch, source->store, log_begin, source->applied, data))
		return true;
	if (source->page_size_max > 0)
		writer->size_max = source->page_size_max;
	return read_entries(source, writer->page.position.after, add_entry, writer);
}

size_t changes_write_page(const struct changes_source *source, const struct kv_watch *watch, uint8_t *data)
{
	struct kv_watch_writer writer;
	return write_page(source, watch, data, &writer) ? kv_watch_page_end(&writer) : 0;
}

/* Requests that wait ----------------------------------------------------------------------------------- */

static void remove_wait(struct changes_waits *waits, unsigned number)
{
	free(waits->waits[number].body);
	waits->waits[number] = waits->waits[--waits->n];
	if (waits->n > 0)
		return;
	free(waits->waits);
	*waits = (struct changes_waits){.n = 0};
}

static void remove_former(struct changes_waits *waits, uint64_t client, uint64_t now_us)
{
	for (unsigned k = waits->n; k > 0; k--) {
		const struct changes_wait *wait = &waits->waits[k - 1];
		if (wait->client == client || now_us > wait->since_us + CHANGES_FORGOTTEN_US)
			remove_wait(waits, k - 1);
	}
}

static bool reserve_wait(struct changes_waits *waits)
{
	unsigned capacity = waits->capacity == 0 ? 4 : 2 * waits->capacity;
	if (waits->n < waits->capacity)
		return true;
	if (waits->n == CHANGES_WAITS_MAX)
		return false;
	struct changes_wait *grown = reallocarray(waits->waits, capacity, sizeof *grown);
	if (grown == NULL)
		return false;
	waits->waits = grown;
	waits->capacity = capacity;
	return true;
}

bool changes_wait(struct changes_waits *waits, uint64_t client, uint64_t id, const uint8_t *body,
		  size_t size, uint64_t now_us)
{
	remove_former(waits, client, now_us);
	if (!reserve_wait(waits))
		return false;
	struct changes_wait *wait = &waits->waits[waits->n];
	*wait = (struct changes_wait){.client = client, .id = id, .since_us = now_us, .body = malloc(size)};
	if (wait->body == NULL)
		return false;
	waits->n++;
	memcpy(wait->body, body, size);
	bool valid = kv_watch_decode(wait->body, size, &wait->watch);
	raft_assert(valid && (wait->watch.flags & KV_WATCH_WAIT) != 0);
	return true;
}

/* One pass over new entries for all requests. */
struct search {
	struct changes_waits *waits;
	struct kv_changes_reader reader;
	unsigned missing; /* requests that want none of the changes so far */
};

static bool search_event(void *arg, const struct kv_event *event)
{
	struct search *search = arg;
	for (unsigned k = 0; k < search->waits->n; k++) {
		struct changes_wait *wait = &search->waits->waits[k];
		if (!wait->searched || wait->found || !kv_watch_wants(&wait->watch, event))
			continue;
		wait->found = true;
		wait->watch.position = (struct kv_watch_position){.after = event->index - 1};
		search->missing--;
	}
	return search->missing > 0;
}

static bool search_entry(void *arg, uint64_t index, const uint8_t *command, size_t size)
{
	struct search *search = arg;
	search->waits->searched = index;
	return command == NULL || kv_changes_visit(&search->reader, index, command, size, search_event, search);
}

/* Finds the requests that want one of the entries that were applied since the last call. */
static void search_new_entries(struct changes_waits *waits, const struct changes_source *source)
{
	struct search search = {.waits = waits};
	uint64_t begin = kv_changes_begin(source->store);
	for (unsigned k = 0; k < waits->n; k++)
		search.missing += waits->waits[k].searched && !waits->waits[k].found;
	/* After a snapshot was installed the entries cannot be told: the pages say so. */
	bool lost = waits->searched < begin || waits->searched < source->first_index - 1;
	if (search.missing > 0 && !lost && waits->searched < source->applied) {
		kv_changes_read(source->store, waits->searched, &search.reader);
		(void)read_entries(source, waits->searched, search_entry, &search);
	}
	/* Those that were not searched to the end go on from where the search ended. */
	for (unsigned k = 0; k < waits->n && waits->searched < source->applied; k++) {
		struct changes_wait *wait = &waits->waits[k];
		if (wait->searched && !wait->found)
			wait->watch.position = (struct kv_watch_position){.after = waits->searched};
		wait->found |= wait->searched;
	}
	waits->searched = source->applied;
}

void changes_wake(struct changes_waits *waits, const struct changes_source *source, uint8_t *data,
		  changes_answer *answer, void *arg)
{
	search_new_entries(waits, source);
	for (unsigned k = waits->n; k > 0; k--) {
		struct changes_wait *wait = &waits->waits[k - 1];
		struct kv_watch_writer writer;
		if (wait->searched && !wait->found)
			continue;
		if (!write_page(source, &wait->watch, data, &writer))
			continue; /* in the next turn */
		/* The client can be ahead of a new leader, also by a part of the next entry. */
		if (writer.page.count == 0 && writer.page.position.after >= source->applied) {
			wait->searched =
				writer.page.position.after == source->applied && writer.page.position.skip == 0;
			wait->found = false;
			continue;
		}
		answer(arg, wait->client, wait->id, data, kv_watch_page_end(&writer));
		remove_wait(waits, k - 1);
	}
}

void changes_end_waits(struct changes_waits *waits, changes_answer *answer, void *arg)
{
	while (waits->n > 0) {
		const struct changes_wait *wait = &waits->waits[waits->n - 1];
		if (answer != NULL)
			answer(arg, wait->client, wait->id, NULL, 0);
		remove_wait(waits, waits->n - 1);
	}
}
