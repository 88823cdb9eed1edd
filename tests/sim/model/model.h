/*
 * A second store, written from kv/store/store.h and kv/format/command.h alone and as simple as possible: what the real one answers is
 * compared with what this one does. Slow where slow is simpler; knows nothing of the real store's insides.
 */
#ifndef RAFT_KV_SIM_MODEL_H
#define RAFT_KV_SIM_MODEL_H

#include "kv/store/changes.h"
#include "kv/format/command.h"
#include "kv/store/store.h"

#define MODEL_SEEN_MAX 6u

/* What the first steps of a transaction saw that return a value; or the check that failed. */
struct model_seen {
	unsigned n;
	unsigned failed; /* which step it was */
	struct {
		uint64_t revision; /* 0: there is no such key */
		uint64_t value;	   /* its first bytes */
	} keys[MODEL_SEEN_MAX];
};

/* What applying an entry must answer, and what it leaves behind at the key that it names. */
struct model_effect {
	struct kv_reply reply; /* without its results … */
	uint64_t results;      /* … but their hash; 0: none */
	struct model_seen seen;
	bool changed;	   /* the key, or one of a transaction's keys, was written or removed by this very entry */
	uint64_t session;  /* of the command; 0: none */
	uint64_t sequence; /* of the command */
	uint64_t revision; /* of the key afterwards; 0: there is no such key */
	uint64_t value;	   /* hash of its value */
};

/* What an entry did to a key. */
struct model_change {
	uint64_t index;
	uint64_t value; /* its hash, if the kind is KV_EVENT_PUT or KV_EVENT_MESSAGE */
	uint64_t details; /* model_details_hash of the key, if the kind is KV_EVENT_PUT */
	const uint8_t *key;
	uint16_t key_size;
	uint8_t kind; /* enum kv_event_kind */
};

struct model;

struct model *model_new(void);
struct model *model_free(struct model *model); /* NULL is fine; returns NULL */
void model_apply(struct model *model, uint64_t index, uint64_t time_ms, const uint8_t *data, size_t size,
		 struct model_effect *ret_effect);
/* All changes since the beginning, in order. Valid until the next model_apply. */
const struct model_change *model_changes(const struct model *model, size_t *ret_n);
/* Returns true if the entry at `index` has given some key a value with this hash. */
bool model_has_put(const struct model *model, uint64_t index, uint64_t value);
uint64_t model_sessions(const struct model *model);
uint64_t model_keys(const struct model *model);
uint64_t model_revision(struct model *model, const uint8_t *name, uint16_t size); /* 0: there is no such key */
/* Whether the store has the keys that the model has now, and the same deadlines. Of many keys it looks at some. */
bool model_agrees(const struct model *model, const struct kv_store *store);
/* Calls visit for every key that there is; value: its hash. */
void model_each_key(const struct model *model,
		    void (*visit)(void *arg, const uint8_t *key, uint16_t key_size, uint64_t revision, uint64_t value),
		    void *arg);
uint64_t model_hash(const void *value, size_t size);
uint64_t model_details_hash(const struct kv_details *details);

#endif
