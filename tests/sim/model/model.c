/* See model.h. Transactions are in model_steps.c. Keys, sessions and kept replies are plain lists that are searched from one end. There may be thousands of keys, and
 * names are long: a search compares hashes first. */
#include "tests/sim/model/model_internal.h"

#include "common/base/assert.h"
#include "kv/format/command.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#define LOOKED_AT 40u /* keys */

struct model_reply {
	uint64_t sequence;
	struct kv_reply reply;
	uint64_t results;
	struct model_seen seen;
};

struct model_session {
	uint64_t id;
	uint64_t next; /* sequence number that is applied next */
	uint64_t acknowledged;
	uint64_t used; /* index */
	uint64_t nonce;
	struct model_reply *replies; /* ascending, all >= acknowledged */
	size_t n_replies, capacity;
};

uint64_t model_hash(const void *value, size_t size)
{
	return XXH3_64bits(value, size);
}

uint64_t model_details_hash(const struct kv_details *details)
{
	uint8_t bytes[KV_DETAILS_SIZE];
	kv_details_encode(details, bytes);
	return model_hash(bytes, sizeof bytes);
}

struct kv_details model_details(const struct model_key *key)
{
	return key->revision > 0 ? (struct kv_details){.attributes = key->attributes, .lease = key->lease} : (struct kv_details){0};
}

int model_compare_names(const struct model_key *a, const struct model_key *b)
{
	int order = memcmp(a->name, b->name, a->size < b->size ? a->size : b->size);
	return order != 0 ? order : (int)a->size - (int)b->size;
}

struct model *model_new(void)
{
	struct model *model = calloc(1, sizeof *model);
	raft_assert(model != NULL);
	return model;
}

struct model *model_free(struct model *model)
{
	if (model == NULL)
		return NULL;
	for (size_t k = 0; k < model->n_sessions; k++)
		free(model->sessions[k].replies);
	free(model->sessions);
	for (size_t k = 0; k < model->n_keys; k++) {
		free(model->keys[k].name);
		free(model->keys[k].bytes);
	}
	free(model->keys);
	free(model->changes);
	free(model);
	return NULL;
}

struct model *model_copy(const struct model *model)
{
	struct model *copy = malloc(sizeof *copy);
	raft_assert(copy != NULL);
	memcpy(copy, model, offsetof(struct model, leases) + (model->n_leases * sizeof *model->leases));
	copy->keys_capacity = model->n_keys + 1;
	copy->keys = calloc(copy->keys_capacity, sizeof *copy->keys);
	raft_assert(copy->keys != NULL);
	for (size_t k = 0; k < model->n_keys; k++) {
		copy->keys[k] = model->keys[k];
		copy->keys[k].borrows_bytes = true;
	}
	copy->changes = NULL;
	copy->n_changes = copy->changes_capacity = 0;
	return copy;
}

void model_free_copy(struct model *copy, const struct model *model)
{
	for (size_t k = 0; k < copy->n_keys; k++) {
		if (k >= model->n_keys)
			free(copy->keys[k].name);
		if (!copy->keys[k].borrows_bytes)
			free(copy->keys[k].bytes);
	}
	free(copy->keys);
	free(copy->changes);
	free(copy);
}

uint64_t model_sessions(const struct model *model)
{
	return model->n_sessions;
}

void model_each_key(const struct model *model,
		    void (*visit)(void *arg, const uint8_t *key, uint16_t key_size, uint64_t revision, uint64_t value),
		    void *arg)
{
	for (size_t k = 0; k < model->n_keys; k++)
		if (model->keys[k].revision > 0)
			visit(arg, model->keys[k].name, model->keys[k].size, model->keys[k].revision,
			      model_hash(model->keys[k].bytes, model->keys[k].value_size));
}

/* The array with room for one more. */
static void *with_room(void *array, size_t n, size_t *capacity, size_t element_size)
{
	if (n < *capacity)
		return array;
	*capacity = *capacity * 2 + 8;
	void *grown = reallocarray(array, *capacity, element_size);
	raft_assert(grown != NULL);
	return grown;
}

struct model_key *model_find(struct model *model, const uint8_t *name, uint16_t size)
{
	uint64_t hash = model_hash(name, size);
	for (size_t k = 0; k < model->n_keys; k++)
		if (model->keys[k].hash == hash && model->keys[k].size == size &&
		    memcmp(model->keys[k].name, name, size) == 0)
			return &model->keys[k];
	model->keys = with_room(model->keys, model->n_keys, &model->keys_capacity, sizeof *model->keys);
	struct model_key *key = &model->keys[model->n_keys++];
	*key = (struct model_key){.hash = hash, .name = malloc(size), .size = size};
	raft_assert(key->name != NULL);
	memcpy(key->name, name, size);
	return key;
}

static void note(struct model *model, const struct model_key *key, enum kv_event_kind kind)
{
	const struct kv_details details = model_details(key);
	model->changes = with_room(model->changes, model->n_changes, &model->changes_capacity, sizeof *model->changes);
	model->changes[model->n_changes++] =
		(struct model_change){.index = model->index,
				      .value = kind == KV_EVENT_PUT ? model_hash(key->bytes, key->value_size) : 0,
				      .details = model_details_hash(&details),
				      .key = key->name,
				      .key_size = key->size,
				      .kind = (uint8_t)kind};
}

void model_publish(struct model *model, const struct model_key *key, const uint8_t *message, uint32_t size)
{
	note(model, key, KV_EVENT_MESSAGE);
	model->changes[model->n_changes - 1].value = model_hash(message, size);
}

const struct model_change *model_changes(const struct model *model, size_t *ret_n)
{
	*ret_n = model->n_changes;
	return model->changes;
}

bool model_has_put(const struct model *model, uint64_t index, uint64_t value)
{
	for (size_t k = model->n_changes; k > 0 && model->changes[k - 1].index >= index; k--) {
		const struct model_change *change = &model->changes[k - 1];
		if (change->index == index && change->kind == KV_EVENT_PUT && change->value == value)
			return true;
	}
	return false;
}

void model_set(struct model *model, struct model_key *key, uint64_t revision, const uint8_t *value, uint32_t value_size,
	       uint64_t deadline, struct kv_details details)
{
	uint8_t *bytes = malloc(value_size + KV_HOLDER_SIZE_MAX); /* the value and the holder may be the key's own */
	raft_assert(bytes != NULL);
	if (value_size > 0)
		memcpy(bytes, value, value_size);
	if (details.attributes.holder_size > 0)
		details.attributes.holder = memcpy(bytes + value_size, details.attributes.holder, details.attributes.holder_size);
	if (model_details(key).attributes.attachment == KV_ATTACH_ANCHOR && details.attributes.attachment != KV_ATTACH_ANCHOR)
		model_lose_anchor(model, key);
	if (!key->borrows_bytes)
		free(key->bytes);
	key->borrows_bytes = false;
	model->n_there += key->revision == 0;
	key->revision = revision;
	key->bytes = bytes;
	key->value_size = value_size;
	key->deadline = deadline;
	key->lease = details.lease;
	key->attributes = details.attributes;
	note(model, key, KV_EVENT_PUT);
}

void model_set_deadline(struct model *model, struct model_key *key, uint64_t deadline)
{
	if (deadline != key->deadline)
		note(model, key, deadline != 0 ? KV_EVENT_TIME : KV_EVENT_TIMELESS);
	key->deadline = deadline;
}

void model_remove(struct model *model, struct model_key *key, enum kv_event_kind why)
{
	raft_assert(key->revision > 0);
	if (key->attributes.attachment == KV_ATTACH_ANCHOR)
		model_lose_anchor(model, key);
	model->n_there--;
	key->revision = 0;
	note(model, key, why);
}

uint64_t model_keys(const struct model *model)
{
	return model->n_there;
}

uint64_t model_revision(struct model *model, const uint8_t *name, uint16_t size)
{
	return model_find(model, name, size)->revision;
}

static bool agrees_on(const struct model_key *known, const struct kv_store *store)
{
	struct kv_value value;
	if (!kv_store_get(store, known->name, known->size, &value))
		return known->revision == 0;
	return value.revision == known->revision && value.size == known->value_size &&
	       memcmp(value.data, known->bytes, value.size) == 0;
}

bool model_agrees(const struct model *model, const struct kv_store *store)
{
	struct kv_stats stats;
	uint64_t next = UINT64_MAX, leased = 0;
	for (size_t k = 0; k < model->n_keys; k++) {
		const struct model_key *key = &model->keys[k];
		if (key->revision > 0 && key->deadline != 0 && key->deadline < next)
			next = key->deadline;
		leased += key->revision > 0 && key->lease != 0;
		if ((k < LOOKED_AT || key->deadline != 0 || key->lease != 0) && !agrees_on(key, store))
			return false;
	}
	kv_store_stats(store, &stats);
	return kv_store_next_deadline(store) == next && model_counts_leases(model, &stats) && stats.leased == leased;
}

/* Sessions --------------------------------------------------------------------------------------------- */

static void model_register(struct model *model, uint64_t index, uint64_t nonce)
{
	if (model->n_sessions == KV_SESSIONS_MAX) {
		size_t oldest = 0;
		for (size_t k = 1; k < model->n_sessions; k++)
			if (model->sessions[k].used < model->sessions[oldest].used)
				oldest = k;
		free(model->sessions[oldest].replies);
		memmove(model->sessions + oldest, model->sessions + oldest + 1,
			(model->n_sessions - oldest - 1) * sizeof *model->sessions);
		model->n_sessions--;
	}
	model->sessions =
		with_room(model->sessions, model->n_sessions, &model->sessions_capacity, sizeof *model->sessions);
	model->sessions[model->n_sessions++] =
		(struct model_session){.id = index, .next = 1, .acknowledged = 1, .used = index, .nonce = nonce};
}

/* Registered last, asked for most. */
static struct model_session *model_session(struct model *model, uint64_t id)
{
	for (size_t k = model->n_sessions; k > 0; k--)
		if (model->sessions[k - 1].id == id)
			return &model->sessions[k - 1];
	return NULL;
}

static void model_release(struct model_session *session, uint64_t acknowledged)
{
	size_t n = 0;
	if (acknowledged > session->next)
		acknowledged = session->next;
	if (acknowledged <= session->acknowledged)
		return;
	session->acknowledged = acknowledged;
	while (n < session->n_replies && session->replies[n].sequence < acknowledged)
		n++;
	session->n_replies -= n;
	if (n > 0)
		memmove(session->replies, session->replies + n, session->n_replies * sizeof *session->replies);
}

/* True: to be carried out now. */
static bool model_admit(struct model_session *session, const struct kv_command *command, struct model_effect *effect)
{
	if (command->sequence < session->acknowledged) {
		effect->reply = (struct kv_reply){.status = KV_ALREADY_ACKNOWLEDGED};
		return false;
	}
	for (size_t k = 0; k < session->n_replies; k++)
		if (session->replies[k].sequence == command->sequence) {
			effect->reply = session->replies[k].reply;
			effect->results = session->replies[k].results;
			effect->seen = session->replies[k].seen;
			return false;
		}
	if (command->sequence > session->next) {
		effect->reply = (struct kv_reply){.status = KV_OUT_OF_ORDER, .revision = session->next};
		return false;
	}
	if (session->n_replies >= KV_SESSION_WINDOW) {
		effect->reply = (struct kv_reply){.status = KV_WINDOW_FULL};
		return false;
	}
	return true;
}

static void model_keep(struct model_session *session, uint64_t sequence, const struct model_effect *effect)
{
	session->replies =
		with_room(session->replies, session->n_replies, &session->capacity, sizeof *session->replies);
	session->replies[session->n_replies++] =
		(struct model_reply){sequence, effect->reply, effect->results, effect->seen};
	session->next = sequence + 1;
}

/* Applying --------------------------------------------------------------------------------------------- */

static void model_write(struct model *model, struct model_key *key, uint64_t index, const struct kv_command *command,
			struct model_effect *effect)
{
	model_set(model, key, index, command->value, command->value_size, 0, (struct kv_details){0});
	effect->changed = true;
	effect->reply = (struct kv_reply){.status = KV_OK, .revision = index};
}

static void model_operate(struct model *model, uint64_t index, uint64_t time_ms, const struct kv_command *command,
			  struct model_effect *effect)
{
	model_expire_named(model, time_ms, command);
	if (model_rejects_for_lock(model, time_ms, command, effect))
		return;
	struct model_key *key = command->key_size > 0 ? model_find(model, command->key, command->key_size) : NULL;
	switch ((enum kv_operation)command->operation) {
	case KV_REGISTER:
		model_register(model, index, command->nonce);
		effect->reply = (struct kv_reply){.status = KV_OK, .revision = index};
		return;
	case KV_NOTHING:
	case KV_EXPIRE_KEYS:
		effect->reply = (struct kv_reply){.status = KV_OK};
		return;
	case KV_PUT:
		model_write(model, key, index, command, effect);
		return;
	case KV_CAS:
		if (key->revision == command->expected)
			model_write(model, key, index, command, effect);
		else
			effect->reply = (struct kv_reply){.status = KV_CAS_MISMATCH, .revision = key->revision};
		return;
	case KV_DELETE:
		effect->reply = (struct kv_reply){.status = KV_NOT_FOUND};
		if (key->revision == 0)
			return;
		model_remove(model, key, KV_EVENT_DELETE);
		effect->changed = true;
		effect->reply = (struct kv_reply){.status = KV_OK, .revision = index};
		return;
	case KV_TRANSACTION:
		model_transact(model, index, time_ms, command, effect);
		return;
	case KV_EXPIRE:
		model_expire(model, time_ms);
		effect->reply = (struct kv_reply){.status = KV_OK};
		return;
	case KV_MOVE_DEADLINES:
		model_move_deadlines(model, (int64_t)command->expected);
		effect->reply = (struct kv_reply){.status = KV_OK};
		return;
	case KV_RECORD_LAG: /* check_ttls.c checks its effect. */
		effect->reply = (struct kv_reply){.status = KV_OK};
		return;
	case KV_LEASE:
		model_lease(model, index, command, effect);
		return;
	case KV_SET_EXTENDED_APPS:
		model_set_apps(model, index, command, effect);
		return;
	case KV_EVICT:
		model_evict(model, command, effect);
		return;
	case KV_CONVERT_HTTP:
	case KV_SET_APPS:
	case KV_START_CLUSTER:
		abort(); /* No simulated leader proposes these. */
	}
}

void model_apply(struct model *model, uint64_t index, uint64_t time_ms, const uint8_t *data, size_t size,
		 struct model_effect *ret_effect)
{
	struct kv_command command;
	struct model_effect effect = {.reply = {.status = KV_BAD_COMMAND}};
	*ret_effect = effect;
	bool is_valid = kv_command_decode(data, size, &command) == KV_DECODE_OK;
	model_pass(model, time_ms, is_valid && command.is_stalled);
	model->index = index;
	if (!is_valid)
		return;
	effect.session = command.session;
	effect.sequence = command.sequence;
	struct model_session *session = command.session != 0 ? model_session(model, command.session) : NULL;
	if (command.session == 0) {
		model_operate(model, index, time_ms, &command, &effect);
	} else if (session == NULL || session->nonce != command.nonce) {
		effect.reply = (struct kv_reply){.status = KV_NO_SESSION};
	} else {
		session->used = index;
		model_release(session, command.acknowledged);
		if (model_admit(session, &command, &effect)) {
			model_operate(model, index, time_ms, &command, &effect);
			model_keep(session, command.sequence, &effect);
		}
	}
	if (command.key_size > 0) {
		const struct model_key *key = model_find(model, command.key, command.key_size);
		effect.revision = key->revision;
		effect.value = key->revision > 0 ? model_hash(key->bytes, key->value_size) : 0;
	}
	*ret_effect = effect;
}
