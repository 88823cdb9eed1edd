/*
 * Which keys an entry of the log changed. The log has almost all of it: what was written, and in which order. The store keeps the rest in
 * memory, as notes: which entries changed nothing although they look as if they did, and what transactions and expiry changed. A put that
 * takes effect needs no note.
 *
 * Notes are no part of the state: they have no hash and are in no snapshot. A member's history begins where its store was loaded, and
 * later when there are too many notes. kv_changes_begin returns where.
 *
 * A short step can compute a large value. Such values are kept apart from their notes and are dropped first. Then the history of their
 * keys ends, and that of all other keys stays.
 */
#ifndef KV_CHANGES_H
#define KV_CHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct kv_store;

/* Limit in bytes of all notes and their values. The notes of the newest entry are kept whatever their size. */
#define KV_NOTES_SIZE_MAX (32u * 1024u * 1024u)

enum kv_event_kind {
	KV_EVENT_PUT = 1,      /* the key has this value */
	KV_EVENT_DELETE = 2,   /* the key was removed */
	KV_EVENT_EXPIRE = 3,   /* the same, because its deadline has passed */
	KV_EVENT_TIME = 4,     /* only the deadline changed; value and revision stay */
	KV_EVENT_TIMELESS = 5, /* only the deadline changed: the key has none */
	KV_EVENT_MESSAGE = 6,  /* no key changed: the value is a message of KV_STEP_PUBLISH */
};

struct kv_event {
	uint64_t index; /* of the entry that changed the key: its revision, if the kind is PUT */
	uint8_t kind;	/* enum kv_event_kind */
	uint8_t cause;	/* enum kv_step_operation of the step that did it, 0: no transaction */
	bool timed;	/* PUT: the same step gave the key a deadline */
	bool value_is_lost; /* the member no longer has the value of this PUT */
	uint16_t key_size;
	uint32_t value_size; /* only PUT and MESSAGE have a value */
	const uint8_t *key;
	const uint8_t *value;
};

/* Writing notes, while an entry is applied -------------------------------------------------- */

struct kv_notes_block;
struct kv_noted_value;

struct kv_changes {
	struct kv_notes_block *oldest, *newest;
	uint64_t begin; /* entries after this one can be told */
	/* The state that was loaded is of the first of these entries, and the snapshot of the second: nothing changed between them. */
	uint64_t loaded, loaded_until;
	size_t memory; /* of notes and values */
	struct kv_noted_value *oldest_value, *newest_value;
	size_t values_memory;
	uint64_t values_begin; /* entries after this one have all their values */
	/* Value of the command that is being applied: the log keeps it, and notes refer to it. */
	const uint8_t *command_value;
	size_t command_value_size;
};

void kv_changes_fini(struct kv_changes *changes);
/* The entry changed nothing. */
void kv_changes_note_nothing(struct kv_changes *changes, uint64_t index);
/* The entry changed this key, after what was noted of it before. Call this before the bytes that the event points to change. */
void kv_changes_note(struct kv_changes *changes, const struct kv_event *event);

/* The state was loaded from a snapshot of the log up to `index`. */
void kv_changes_loaded(struct kv_store *store, uint64_t index);

/* Reading ---------------------------------------------------------------------------------------------- */

/* Entries after this one can be told, if the log still has them. */
uint64_t kv_changes_begin(const struct kv_store *store);
/* The last entry that has the state of entry `index`, as far as the loaded snapshot tells. Its log may begin there. */
uint64_t kv_changes_same_state(const struct kv_store *store, uint64_t index);
/* Bytes of notes. */
size_t kv_changes_memory(const struct kv_store *store);

/* Walks entries in the order of the log. Valid until the next kv_store_apply. */
struct kv_changes_reader {
	const struct kv_notes_block *block;
	size_t at;
	uint64_t values_begin;
};
/* The first entry will be one after `after`, which is not before kv_changes_begin. */
void kv_changes_read(const struct kv_store *store, uint64_t after, struct kv_changes_reader *ret_reader);

/* Tells what an applied command did, key by key in order. Later calls have later entries. Returns false as soon as `visit` does. */
bool kv_changes_visit(struct kv_changes_reader *reader, uint64_t index, const uint8_t *command, size_t size,
		      bool (*visit)(void *arg, const struct kv_event *event), void *arg);

#endif
