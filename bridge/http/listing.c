/*
 * Reads the keys with a prefix.
 *
 * The pages of a scan can have different revisions. So a listing first counts the keys, at a revision T. If it then finds as many keys, and
 * none is newer than T, it has exactly the state at T. Otherwise it begins again. The side keys are scanned before the keys themselves, and
 * they change only together with them, so this also proves that the flags and holders are those of T.
 */
#include "bridge/http/call.h"

#define LISTING_ATTEMPTS_MAX 8u
#define LISTING_SIZE_MAX (64u * 1024u * 1024u)
#define LISTING_KEY_COST 256u /* A key takes about this much memory beside its name and value. */

enum { PART_LOCKS, PART_METAS, PART_KEYS, PARTS };

struct listed_key {
	struct listed_key *next;
	struct line_word key, value;
	uint64_t revision;
};

struct listing_part {
	struct listed_key *first, *last;
	unsigned n_keys, n_pages;
};

struct listing {
	struct line_word prefix;
	enum listing_content content;
	struct listing_part parts[PARTS];
	unsigned current; /* This is the first part that is incomplete. */
	bool page_ended;  /* The current part needs another page, so the pages of later parts that were requested with it are too early. */
	uint64_t count, newest;
	size_t size;
};

static const char *const part_prefixes[PARTS] = {LOCK_PREFIX, META_PREFIX, ""};

static void request_pages(struct http_call *call);

/* Advances through the side keys of a part, which are sorted like the keys, and returns the one that belongs to `key`. */
static const struct listed_key *find_side_key(struct listing *listing, unsigned part, struct line_word key)
{
	for (struct listed_key **at = &listing->parts[part].first; *at != NULL; *at = (*at)->next) {
		struct line_word name = word_after((*at)->key, strlen(part_prefixes[part]));
		int order = line_compare(&name, &key);
		if (order >= 0)
			return order == 0 ? *at : NULL;
	}
	return NULL;
}

static void make_entries(struct http_call *call)
{
	struct listing *listing = call->listing;
	struct http_plan *plan = &call->plan;
	plan->entries = arena_get(&call->scratch, listing->parts[PART_KEYS].n_keys * sizeof *plan->entries);
	plan->n_entries = 0;
	for (const struct listed_key *key = listing->parts[PART_KEYS].first; key != NULL; key = key->next) {
		if (key_is_reserved(key->key) && !key_is_reserved(listing->prefix))
			continue;
		const struct listed_key *meta = find_side_key(listing, PART_METAS, key->key),
					*lock = find_side_key(listing, PART_LOCKS, key->key);
		struct http_entry *entry = &plan->entries[plan->n_entries++];
		*entry = (struct http_entry){.key = key->key, .value = key->value, .revision = key->revision};
		entry->lock_revision = lock != NULL ? lock->revision : 0;
		if (meta != NULL) {
			entry->meta = meta->value;
			entry->meta_revision = meta->revision;
		}
		entry_interpret(&call->scratch, entry);
	}
}

static void finish(struct http_call *call)
{
	const struct listing *listing = call->listing;
	const struct listing_part *keys = &listing->parts[PART_KEYS];
	bool is_exact = (keys->n_keys == listing->count && listing->newest <= call->revision) ||
			(listing->content != LISTING_ENTRIES && keys->n_pages == 1);
	if (!is_exact && call->n_attempts < LISTING_ATTEMPTS_MAX) {
		call->retry(call);
		return;
	}
	/* A list of names is still useful if it is not of one moment, and Vault could not list a large, busy folder otherwise. */
	if (!is_exact && (listing->content != LISTING_KEYS || call->target.consistent)) {
		call->problem =
			(struct http_problem){500, "the keys kept changing while they were listed; try again, or use a longer prefix"};
	} else {
		make_entries(call);
		if (transaction_complete_expiry(call))
			return;
	}
	call->done(call);
}

static void add_key(struct http_call *call, struct listing_part *part, const struct link_line *line)
{
	struct listing *listing = call->listing;
	listing->size += line->key.size + line->value.size + LISTING_KEY_COST;
	if (listing->size > LISTING_SIZE_MAX)
		call->problem = (struct http_problem){413, "the list is too large: the limit is 64 MiB; use a longer prefix"};
	else if (call_memory_is_short(listing->size))
		call->problem = call_memory_problem;
	struct listed_key *key = arena_get(&call->scratch, sizeof *key);
	*key = (struct listed_key){.key = call_keep(call, line->key), .value = call_keep(call, line->value), .revision = line->revision};
	*(part->last != NULL ? &part->last->next : &part->first) = key;
	part->last = key;
	part->n_keys++;
	if (part == &listing->parts[PART_KEYS] && line->revision > listing->newest)
		listing->newest = line->revision;
}

/* `context` is the part that the line belongs to, or NULL for the count. */
static void on_page_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct listing *listing = call->listing;
	struct listing_part *part = context;
	bool is_wanted = !call_record_error(call, line, false) && call->problem.status == 0 && !listing->page_ended;
	if (is_wanted && part == NULL) {
		call->revision = line->revision;
		(void)line_read_u64(&line->key, &listing->count);
	} else if (is_wanted && line->kind == LINK_KEY) {
		add_key(call, part, line);
	} else if (is_wanted) {
		part->n_pages++;
		listing->page_ended = line->kind == LINK_MORE;
		listing->current += !listing->page_ended;
	}
	if (line->kind == LINK_KEY || --call->n_pending > 0)
		return;
	if (call->problem.status != 0)
		call->done(call);
	else if (listing->current < PARTS)
		request_pages(call);
	else
		finish(call);
}

/* Requests the next page of the current part together with the first pages of the later parts. A small listing then takes one round trip,
 * and the leader usually reads all its pages at one revision. */
static void request_pages(struct http_call *call)
{
	struct listing *listing = call->listing;
	listing->page_ended = false;
	for (unsigned k = listing->current; k < PARTS; k++) {
		struct listing_part *part = &listing->parts[k];
		struct evbuffer *out = lane_request(LANE_LISTS, on_page_line, call, part);
		append_text(out, k == PART_LOCKS || listing->content == LISTING_KEYS ? "scan -k" : "scan");
		if (part->last != NULL) {
			append_text(out, " -a");
			write_word(out, part->last->key);
		}
		append_text(out, " --");
		write_key(out, part_prefixes[k], listing->prefix);
		append_text(out, "\n");
		call->n_pending++;
	}
}

static void attempt_listing(struct http_call *call)
{
	struct listing *listing = call->listing;
	bool has_side_keys = listing->content == LISTING_ENTRIES && key_has_side_keys(listing->prefix);
	arena_release(&call->scratch);
	*listing =
		(struct listing){.prefix = listing->prefix, .content = listing->content, .current = has_side_keys ? PART_LOCKS : PART_KEYS};
	call->n_attempts++;
	struct evbuffer *out = lane_request(LANE_LISTS, on_page_line, call, NULL);
	append_text(out, "count --");
	write_word(out, listing->prefix);
	append_text(out, "\n");
	call->n_pending = 1;
	request_pages(call);
}

void listing_run(struct http_call *call, struct line_word prefix, enum listing_content content, call_step done)
{
	call->listing = arena_get(&call->arena, sizeof *call->listing);
	call->listing->prefix = prefix;
	call->listing->content = content;
	call->done = done;
	call->retry = attempt_listing;
	call->n_attempts = 0;
	attempt_listing(call);
}
