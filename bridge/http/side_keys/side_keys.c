#include "bridge/http/side_keys/side_keys.h"

#include <inttypes.h>

/* Keys with the same expiry time are removed in bytewise order, so with these names a session never outlives its locks. */
#define SESSION_PREFIX KV_RESERVED_FOLDER "id/"
#define LOCK_PREFIX KV_RESERVED_FOLDER "lock/"
#define META_PREFIX KV_RESERVED_FOLDER "meta/"
#define DELAY_PREFIX KV_RESERVED_FOLDER "wait/"

/* The lock key alone decides when a session's key is gone. The key itself and then its meta key expire this much later, so that a reader
 * never finds the key without them. */
#define EXPIRY_STAGGER_MS 1000u
#define UNTIL_CONVERTED " until the operator has completed the upgrade of this cluster"

struct companion_state {
	struct line_word meta, lock;
	uint64_t meta_revision, lock_revision, delay_revision; /* A revision is 0 if that key does not exist. */
	uint64_t life_ms; /* This is the lifetime of the holder's session if the key is deleted with it, and otherwise 0. */
	bool orphaned;	  /* The holder's session is being destroyed. */
};

/* A meta record is FLAGS LOCK_INDEX, followed by SESSION LIFE_MS while the key is held. */
static void write_meta(struct evbuffer *out, const struct http_entry *entry)
{
	evbuffer_add_printf(out, " \"%" PRIu64 " %" PRIu64, entry->flags, entry->lock_index);
	if (entry->holder.size > 0) {
		write_word(out, entry->holder);
		write_number(out, entry->companions->life_ms);
	}
	append_text(out, "\"");
}

/* Derives the state of the key from its side keys. */
static void entry_interpret(struct arena *arena, struct http_entry *entry)
{
	entry->exists = entry->revision != 0;
	/* While the lock key exists, the delay has not begun. The lock was then broken or released, which causes no delay. */
	entry->delayed = entry->companions->delay_revision != 0 && entry->companions->lock_revision == 0;
	/* If the revisions differ, a client of another protocol has written the key, which resets its flags and breaks its lock. */
	if (!entry->exists || entry->companions->meta_revision != entry->revision)
		return;
	struct record_reader reader = read_record(arena, entry->companions->meta);
	entry->flags = read_number(&reader);
	entry->lock_index = read_number(&reader);
	struct line_word holder = read_word(&reader);
	uint64_t life_ms = read_number(&reader);
	if (reader.failed || holder.size != SESSION_ID_SIZE || !line_is_plain(holder.data, holder.size) ||
	    memchr(holder.data, '\\', holder.size))
		return;
	if (entry->companions->lock_revision != 0) {
		entry->holder = holder;
		entry->companions->life_ms = life_ms;
		return;
	}
	entry->expired = true;
	if (life_ms != 0) {
		entry->exists = false;
		entry->flags = entry->lock_index = 0;
	}
}

static void write_read(struct evbuffer *out, const struct http_entry *entry)
{
	static const char *const prefixes[] = {"", META_PREFIX, LOCK_PREFIX, DELAY_PREFIX};
	unsigned n = !key_fits_companions(entry->key) ? 1 : entry->wanted ? 4 : 3;
	for (unsigned k = 0; k < n; k++) {
		append_text(out, " get");
		write_key(out, prefixes[k], entry->key);
	}
}

static void add_line(struct arena *arena, struct http_entry *entry, const struct reply_line *line)
{
	if (entry->companions == NULL)
		entry->companions = arena_get(arena, sizeof *entry->companions);
	if (line->kind != REPLY_KEY) {
		entry_interpret(arena, entry);
	} else if (line->key.size == entry->key.size) {
		entry->revision = line->revision;
		entry->value = line->value;
	} else if (word_begins(line->key, word_of(META_PREFIX))) {
		entry->companions->meta_revision = line->revision;
		entry->companions->meta = line->value;
	} else if (word_begins(line->key, word_of(LOCK_PREFIX))) {
		entry->companions->lock_revision = line->revision;
		entry->companions->lock = line->value;
	} else {
		entry->companions->delay_revision = line->revision;
	}
}

static bool read_session(struct arena *arena, struct http_session *session, const struct reply_line *line)
{
	return session_parse(arena, session->id, line->value, line->revision, session);
}

static struct line_word also_watched(struct arena *arena, struct line_word key, const struct http_plan *result)
{
	/* The end of a session changes the result, although it does not write the key. */
	for (unsigned k = 0; k < result->n_entries; k++)
		if (result->entries[k].holder.size > 0 || result->entries[k].expired)
			return arena_join(arena, LOCK_PREFIX, key);
	/* If there are no sessions, the conversion changes nothing in their old folder. */
	return word_of(line_word_is(&key, SESSION_PREFIX) ? lease_encoding.session_prefix : "");
}

static struct http_problem check_plan(const struct http_plan *plan)
{
	if (plan->action == PLAN_SESSION_CREATE && plan->session.life_ms == 0)
		return bad_request("a session needs a TTL, such as {\"TTL\": \"15s\"}," UNTIL_CONVERTED);
	if (plan_count_trees(plan) > 0)
		return bad_request("use ?recurse instead of get-tree and delete-tree" UNTIL_CONVERTED);
	return NO_PROBLEM;
}

/* The request ------------------------------------------------------------------------------------------ */

/* The caller appends the value. A `ttl_ms` of 0 means no TTL. */
static void write_put(struct evbuffer *out, const char *prefix, struct line_word key, uint64_t ttl_ms)
{
	if (ttl_ms != 0)
		evbuffer_add_printf(out, " put -t %" PRIu64 "ms --", ttl_ms);
	else
		append_text(out, " put --");
	write_key(out, prefix, key);
}

/* An unconditional write depends only on the lock, so clients that overwrite one key do not make each other retry. There are two
 * exceptions. A large plan must know the sizes of the values that it replaces. And a key that is deleted with its session is checked by
 * each renewal, which must not lose every race. */
static bool is_blind_write(const struct http_plan *plan, const struct http_entry *entry)
{
	return (entry->written || entry->removed) && !entry->observed && !entry->companions->orphaned && entry->companions->life_ms == 0 &&
	       plan->n_entries <= PLAN_SMALL_ENTRIES_MAX && key_fits_companions(entry->key);
}

/* Returns true if the session has the lock key, although a write through another protocol has ended its lock. */
static bool is_broken_lock(const struct http_plan *plan, const struct http_entry *entry)
{
	return entry->companions->lock_revision != 0 && entry->holder.size == 0 && word_equals(entry->companions->lock, plan->session.id);
}

static void write_conditions(struct evbuffer *out, const struct http_entry *entry, bool is_blind)
{
	if (!is_blind)
		write_check(out, "", entry->key, entry->revision);
	if (is_blind || entry->companions->lock_revision != 0)
		write_check(out, LOCK_PREFIX, entry->key, entry->companions->lock_revision);
	if (entry->acquired)
		write_check(out, DELAY_PREFIX, entry->key, entry->companions->delay_revision);
}

static uint64_t staggered(const struct http_entry *entry, unsigned steps)
{
	return entry->companions->life_ms != 0 ? entry->companions->life_ms + steps * EXPIRY_STAGGER_MS : 0;
}

/* Writes the operations for the key and its meta key. */
static void write_content(struct evbuffer *out, const struct http_entry *entry, bool renews)
{
	bool has_meta = entry->flags != 0 || entry->lock_index != 0 || entry->holder.size > 0;
	if (entry->written) {
		write_put(out, "", entry->key, staggered(entry, 1));
		write_word(out, entry->value);
	} else if (entry->removed) {
		write_delete(out, "", entry->key);
	} else if (entry->unchanged || (renews && entry->companions->life_ms != 0)) {
		/* A write that changes nothing keeps the revision. Like any write, it removes a TTL that another protocol has set. */
		write_expire(out, "", entry->key, staggered(entry, 1));
		if (entry->companions->life_ms != 0)
			write_expire(out, META_PREFIX, entry->key, staggered(entry, 2));
	}
	if (entry->written && has_meta) {
		write_put(out, META_PREFIX, entry->key, staggered(entry, 2));
		write_meta(out, entry);
	} else if ((entry->written || entry->removed) && key_fits_companions(entry->key)) {
		write_delete(out, META_PREFIX, entry->key);
	}
}

/* Writes the operations for the lock key and the delay key. */
static void write_lock(struct evbuffer *out, const struct http_entry *entry, const struct http_plan *plan, bool renews)
{
	const struct http_session *session = &plan->session;
	if (entry->acquired) {
		write_put(out, LOCK_PREFIX, entry->key, session->life_ms);
		write_word(out, session->id);
		if (session->delay_ms != 0) {
			write_put(out, DELAY_PREFIX, entry->key, session->life_ms + session->delay_ms);
			write_word(out, session->id);
		} else if (entry->companions->delay_revision != 0) {
			write_delete(out, DELAY_PREFIX, entry->key);
		}
	} else if (entry->companions->orphaned) {
		write_delete(out, LOCK_PREFIX, entry->key);
		if (session->delay_ms != 0)
			write_expire(out, DELAY_PREFIX, entry->key, session->delay_ms);
	} else if (renews) {
		write_expire(out, LOCK_PREFIX, entry->key, session->life_ms);
		if (session->delay_ms != 0)
			write_expire(out, DELAY_PREFIX, entry->key, session->life_ms + session->delay_ms);
	} else if (((entry->written || entry->removed) && entry->companions->lock_revision != 0 && entry->holder.size == 0) ||
		   is_broken_lock(plan, entry)) {
		write_delete(out, LOCK_PREFIX, entry->key);
		write_delete(out, DELAY_PREFIX, entry->key);
	}
}

/* Brings the session's list up to date, or takes its keys away if it is destroyed. Returns true if the list has changed. */
static bool update_session(struct http_plan *plan)
{
	struct http_session *session = &plan->session;
	unsigned n_before = session->n_keys;
	bool has_acquired = false;
	session->n_keys = 0;
	for (unsigned k = 0; k < plan->n_entries; k++) {
		struct http_entry *entry = &plan->entries[k];
		if (!entry_is_held_by(entry, session->id) || session->n_keys == SESSION_KEYS_MAX)
			continue;
		session->keys[session->n_keys++] = entry->key;
		has_acquired |= entry->acquired;
		if (plan->action != PLAN_SESSION_DESTROY)
			continue;
		entry->companions->orphaned = true;
		if (session->deletes)
			entry_remove(entry);
	}
	return has_acquired || session->n_keys != n_before;
}

static void update_lifetimes(struct http_plan *plan)
{
	for (struct http_entry *entry = plan->entries; entry < plan->entries + plan->n_entries; entry++)
		if (entry->acquired || entry->holder.size == 0)
			entry->companions->life_ms = entry->acquired && plan->session.deletes ? plan->session.life_ms : 0;
}

static void write_commit(struct evbuffer *out, struct http_plan *plan, bool writes)
{
	const struct http_session *session = &plan->session;
	bool session_changed = plan->action == PLAN_SESSION_CREATE;
	if (writes && plan->action >= PLAN_SESSION_RENEW)
		session_changed = update_session(plan);
	update_lifetimes(plan);
	if (plan->action != PLAN_SESSION_NONE)
		write_check(out, SESSION_PREFIX, session->id, session->revision);
	for (unsigned k = 0; k < plan->n_entries; k++) {
		const struct http_entry *entry = &plan->entries[k];
		if (entry->named || entry->removed || (entry_is_held_by(entry, session->id) && session->deletes))
			write_conditions(out, entry, writes && is_blind_write(plan, entry));
		/* Only the side keys change here, so writes to the key need not delay a renewal. */
		else if (entry_is_held_by(entry, session->id) || is_broken_lock(plan, entry))
			write_check(out, LOCK_PREFIX, entry->key, entry->companions->lock_revision);
	}
	for (unsigned k = 0; writes && k < plan->n_entries; k++) {
		const struct http_entry *entry = &plan->entries[k];
		bool renews = plan->action == PLAN_SESSION_RENEW && entry_is_held_by(entry, session->id);
		write_content(out, entry, renews);
		write_lock(out, entry, plan, renews);
	}
	if (writes && plan->action == PLAN_SESSION_DESTROY) {
		write_delete(out, SESSION_PREFIX, session->id);
	} else if (writes && session_changed) {
		write_put(out, SESSION_PREFIX, session->id, session->life_ms);
		write_session(out, session);
	} else if (writes && plan->action == PLAN_SESSION_RENEW) {
		write_expire(out, SESSION_PREFIX, session->id, session->life_ms);
	}
	append_text(out, "\n");
}

static void write_expiry(struct evbuffer *out, const struct http_entry *entry)
{
	struct http_entry after = *entry;
	after.written = entry->exists;
	after.removed = !entry->exists;
	append_text(out, "txn");
	write_check(out, "", entry->key, entry->revision);
	write_content(out, &after, false);
	append_text(out, "\n");
}

/* A meta key counts only while it has its key's revision, so it is written again with the key. */
static void write_companions(struct evbuffer *out, const struct http_entry *entry, bool deletes)
{
	if (entry->companions->meta_revision == 0)
		return;
	if (deletes) {
		write_delete(out, META_PREFIX, entry->key);
	} else if (entry->exists && entry->companions->meta_revision == entry->revision) {
		write_put(out, META_PREFIX, entry->key, 0);
		write_word(out, entry->companions->meta);
	}
}

static const struct companion_folder listed_folders[] = {{META_PREFIX, .has_values = true}, {LOCK_PREFIX, .has_values = false}};

const struct http_encoding side_key_encoding = {
	.session_prefix = SESSION_PREFIX,
	.held_max = SESSION_KEYS_MAX,
	.read_operation = " get",
	.write_read = write_read,
	.add_line = add_line,
	.read_session = read_session,
	.write_commit = write_commit,
	.check_plan = check_plan,
	.write_expiry = write_expiry,
	.write_companions = write_companions,
	.also_watched = also_watched,
	.listed_folders = listed_folders,
	.n_listed_folders = sizeof listed_folders / sizeof *listed_folders,
};
