/*
 * The state of the reference model of the store. Only model.c (commands, sessions), model_steps.c (transactions, expiry),
 * model_overdue.c, model_caches.c, model_leases.c and model_locks.c include this header.
 */
#ifndef RAFT_KV_TESTS_SIM_MODEL_MODEL_INTERNAL_H
#define RAFT_KV_TESTS_SIM_MODEL_MODEL_INTERNAL_H

#include "kv/format/database.h"
#include "kv/format/transaction.h"
#include "tests/sim/model/model.h"

struct model_key {
	uint64_t hash; /* hash of the key's name */
	uint8_t *name;
	uint16_t size;
	uint64_t revision; /* 0: the key does not exist, and the fields below are invalid */
	uint8_t *bytes;	   /* the value */
	uint32_t value_size;
	uint64_t deadline;		 /* 0: none */
	uint64_t lease;			 /* 0: none */
	struct kv_attributes attributes; /* the holder's bytes follow those of the value */
	uint64_t named_at;		 /* the last entry whose conditions have named the key's revision, value or lease */
	bool borrows_bytes;		 /* `bytes` belongs to the model of which this one is a copy */
};

struct model_lease {
	uint64_t id;   /* 0: this slot is unused */
	uint64_t ends; /* expiry time, on the clock model.lease_now, or KV_LEASE_ENDLESS */
	bool ended;
};
#define MODEL_LEASES_MAX (2 * KV_LEASES_MAX) /* Simulated clients have far fewer leases than the store allows. */
#define MODEL_CACHES_MAX 2U

struct model {
	struct model_key *keys; /* every key that was ever used, including deleted keys */
	size_t n_keys, keys_capacity;
	uint64_t n_there;
	struct model_session *sessions; /* sorted from oldest to newest */
	size_t n_sessions, sessions_capacity;
	unsigned n_leases;
	uint64_t n_granted;
	uint64_t lease_now, last_ms; /* the clock that leases expire by, and the timestamp of the last entry */
	uint64_t index;		     /* log index of the entry being applied */
	struct model_change *changes;
	size_t n_changes, changes_capacity;
	uint64_t apps_version;
	unsigned n_caches;
	char caches[MODEL_CACHES_MAX][KV_DATABASE_FOLDER_SIZE]; /* the folders of the declared caches */
	struct model_lease leases[MODEL_LEASES_MAX]; /* Sorted by id. They come last, so that model_copy can omit the unused ones. */
};

/* Returns a copy of the keys and the leases, on which a transaction can be tried. Free it before `model` changes. */
struct model *model_copy(const struct model *model);
void model_free_copy(struct model *copy, const struct model *model);

/* Finds or creates the key's record. The pointer is valid only until the next call. */
struct model_key *model_find(struct model *model, const uint8_t *name, uint16_t size);
void model_set(struct model *model, struct model_key *key, uint64_t revision, const uint8_t *value, uint32_t value_size, uint64_t deadline,
	       struct kv_details details);
/* Returns the key's lease and attributes, which are all zero for a missing key. */
struct kv_details model_details(const struct model_key *key);
int model_compare_names(const struct model_key *a, const struct model_key *b);
void model_publish(struct model *model, const struct model_key *key, const uint8_t *message, uint32_t size);
void model_remove(struct model *model, struct model_key *key, enum kv_event_kind why);
void model_set_deadline(struct model *model, struct model_key *key, uint64_t deadline);

/* model_steps.c */
void model_transact(struct model *model, uint64_t index, uint64_t time_ms, const struct kv_command *command, struct model_effect *effect);
bool model_condition_holds(struct model *model, const struct model_key *key, const struct kv_step *step);
void model_expire(struct model *model, uint64_t time_ms);
void model_move_deadlines(struct model *model, int64_t step_ms);

/* model_overdue.c */
/* Expires the overdue keys that a strict command names. */
void model_expire_named(struct model *model, uint64_t time_ms, const struct kv_command *command);

/* model_locks.c */
/* Returns true, and sets the effect, if the command would end a lock that it does not name. */
bool model_rejects_for_lock(struct model *model, uint64_t time_ms, const struct kv_command *command, struct model_effect *effect);
/* Returns true if the key is a lock or an anchor that the present entry does not name. */
bool model_is_protected(struct model *model, const struct model_key *key);

/* model_caches.c */
void model_set_apps(struct model *model, uint64_t index, const struct kv_command *command, struct model_effect *effect);
void model_evict(struct model *model, const struct kv_command *command, struct model_effect *effect);

/* model_leases.c */
void model_pass(struct model *model, uint64_t time_ms, bool is_stalled); /* advances the lease clock; called for every applied entry */
void model_lease(struct model *model, uint64_t index, const struct kv_command *command, struct model_effect *effect);
bool model_is_bridge_lease(uint64_t id);
struct model_lease *model_live_lease(struct model *model, uint64_t id); /* returns NULL if the lease is unknown or has ended */
/* Returns the id of the live lease whose anchor has this name, or 0. Pointers to keys stay valid. */
uint64_t model_named_lease(struct model *model, const uint8_t *name, uint16_t size);
uint64_t model_grant(struct model *model, const struct kv_attributes *anchor); /* returns the id of the new lease */
struct model_lease *model_delay_of(struct model *model, uint64_t id);	       /* returns NULL if the lease has no delay */
void model_lose_anchor(struct model *model, const struct model_key *anchor);
/* Deletes or detaches the keys of a lease, and counts them in *removed. Returns false if that count reaches the limit of an entry first. */
bool model_release_keys(struct model *model, uint64_t id, uint64_t *removed);
uint64_t model_end_leases(struct model *model); /* returns the number of keys and leases that were removed */
bool model_counts_leases(const struct model *model, const struct kv_stats *stats);

#endif
