/*
 * The table of sessions. See session.h.
 *
 * Reading order: kv_sessions_admit and kv_sessions_complete are the life of a request; the rest serves them.
 */
#include "kv/store/session.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"

#include <stdlib.h>

#define SLOTS_CAPACITY_MIN 16u
/* Keeps a session's hash apart from that of a record with the same bytes. */
#define HASH_SEED 1u
#define REPLIES_PER_EFFORT 128u /* copying or reading this number of replies is one unit of work */
#define SLOTS_PER_EFFORT 512u	/* moving this number of table slots is one unit of work */

/* The hash --------------------------------------------------------------------------------------------- */

static uint64_t session_hash(const struct kv_session *session)
{
	uint8_t bytes[40];

	put_le64(bytes, session->id);
	put_le64(bytes + 8, session->last);
	put_le64(bytes + 16, session->acknowledged);
	put_le64(bytes + 24, session->used);
	put_le64(bytes + 32, session->nonce);
	/* Without a nonce the hash is that of members which know none. */
	return hash_seeded(bytes, session->nonce != 0 ? 40 : 32, HASH_SEED);
}

/* Only the most recently used session changes, so its hash is computed on demand and not for each command. */
uint64_t kv_sessions_hash(const struct kv_sessions *sessions)
{
	const struct kv_session *newest = TAILQ_FIRST(&sessions->by_use);

	return sessions->older_hash + (newest != NULL ? session_hash(newest) : 0);
}

static void make_newest(struct kv_sessions *sessions, struct kv_session *session)
{
	sessions->older_hash = kv_sessions_hash(sessions);
	TAILQ_INSERT_HEAD(&sessions->by_use, session, link);
}

static void unlink_older(struct kv_sessions *sessions, struct kv_session *session)
{
	raft_assert(session != TAILQ_FIRST(&sessions->by_use));
	sessions->older_hash -= session_hash(session);
	TAILQ_REMOVE(&sessions->by_use, session, link);
}

/* Kept replies ------------------------------------------------------------------------------------------- */

static uint32_t ring_capacity(const struct kv_session *session)
{
	return session->ring == NULL ? 0 : session->ring->capacity;
}

/* Gives the session a ring that nobody else holds, with the replies that are kept. */
static void replace_ring(struct kv_sessions *sessions, struct kv_session *session, uint32_t capacity)
{
	struct kv_ring *ring = kv_ring_alloc(capacity);

	raft_assert(ring != NULL);
	raft_assert(capacity >= kv_session_kept(session));
	for (uint64_t i = session->acknowledged; i <= session->last; i++)
		*kv_ring_at(ring, i) = *kv_ring_at(session->ring, i);
	sessions->effort += kv_session_kept(session) / REPLIES_PER_EFFORT;
	sessions->memory += kv_ring_memory(ring);
	sessions->memory -= kv_ring_memory(session->ring);
	kv_ring_unref(session->ring);
	session->ring = ring;
}

static void keep_reply(struct kv_sessions *sessions, struct kv_session *session, const struct kv_reply *reply)
{
	uint32_t capacity = ring_capacity(session);

	if (kv_session_kept(session) == capacity)
		replace_ring(sessions, session, kv_ring_capacity_for(kv_session_kept(session) + 1));
	else if (!kv_is_only_reference(&session->ring->references))
		replace_ring(sessions, session, capacity);
	session->last++;
	sessions->replies++;
	*kv_ring_at(session->ring, session->last) = kv_kept_pack(reply);
	if (kv_has_results(reply->status)) {
		uint32_t count_before = sessions->results.count;

		session->transactions++;
		kv_result_cache_add(&sessions->results, reply->revision, reply->results, reply->results_size);
		sessions->effort += count_before + 1 - sessions->results.count; /* one unit for each evicted result */
	}
}

static struct kv_reply kept_reply(const struct kv_sessions *sessions, const struct kv_session *session,
				  uint64_t sequence)
{
	struct kv_reply reply;

	raft_assert(sequence >= session->acknowledged);
	raft_assert(sequence <= session->last);
	reply = kv_kept_unpack(*kv_ring_at(session->ring, sequence));
	if (kv_has_results(reply.status) &&
	    !kv_result_cache_find(&sessions->results, reply.revision, &reply.results, &reply.results_size))
		reply.status = KV_RESULTS_GONE;
	return reply;
}

/* Lets go of the results that belong to the kept replies below `end`. Most sessions have none, and pay nothing. */
static void release_results(struct kv_sessions *sessions, struct kv_session *session, uint64_t end)
{
	for (uint64_t i = session->acknowledged; i < end && session->transactions > 0; i++) {
		struct kv_reply reply = kv_kept_unpack(*kv_ring_at(session->ring, i));

		sessions->effort += i % REPLIES_PER_EFFORT == 0;
		if (!kv_has_results(reply.status))
			continue;
		sessions->effort++;
		session->transactions--;
		kv_result_cache_remove(&sessions->results, reply.revision);
	}
}

/* A client cannot have replies that do not exist yet. A ring that a burst has made big shrinks, but never so far that
 * it had to grow again at once. */
static void release_replies(struct kv_sessions *sessions, struct kv_session *session, uint64_t acknowledged)
{
	uint32_t capacity = ring_capacity(session);

	if (acknowledged > session->last + 1)
		acknowledged = session->last + 1;
	if (acknowledged <= session->acknowledged)
		return;
	release_results(sessions, session, acknowledged);
	sessions->replies -= acknowledged - session->acknowledged;
	session->acknowledged = acknowledged;
	while (capacity > KV_RING_CAPACITY_MIN && kv_session_kept(session) <= capacity / 4)
		capacity /= 2;
	if (capacity < ring_capacity(session))
		replace_ring(sessions, session, capacity);
}

/* The table -------------------------------------------------------------------------------------------- */

/* The first slot whose id is not below. */
static uint32_t slot_of(const struct kv_sessions *sessions, uint64_t id)
{
	uint32_t begin = 0, end = sessions->count;

	while (begin < end) {
		uint32_t middle = begin + (end - begin) / 2;

		if (sessions->slots[middle].id < id)
			begin = middle + 1;
		else
			end = middle;
	}
	return begin;
}

static struct kv_session *find(const struct kv_sessions *sessions, uint64_t id)
{
	struct kv_session *newest = TAILQ_FIRST(&sessions->by_use);
	uint32_t slot;

	/* One busy bridge sends most requests. */
	if (newest != NULL && newest->id == id)
		return newest;
	slot = slot_of(sessions, id);
	if (slot == sessions->count || sessions->slots[slot].id != id)
		return NULL;
	return sessions->slots[slot].session;
}

static void session_free(struct kv_sessions *sessions, struct kv_session *session)
{
	sessions->replies -= kv_session_kept(session);
	sessions->memory -= sizeof(*session) + KV_BLOCK_OVERHEAD + kv_ring_memory(session->ring);
	kv_ring_unref(session->ring);
	free(session);
}

static void expire(struct kv_sessions *sessions, struct kv_session *session)
{
	uint32_t slot = slot_of(sessions, session->id);

	raft_assert(slot < sessions->count);
	raft_assert(sessions->slots[slot].session == session);
	sessions->count--;
	sessions->effort += sessions->count / SLOTS_PER_EFFORT;
	memmove(sessions->slots + slot, sessions->slots + slot + 1,
		(sessions->count - slot) * sizeof(sessions->slots[0]));
	unlink_older(sessions, session);
	release_results(sessions, session, session->last + 1);
	session_free(sessions, session);
}

static bool grow_slots(struct kv_sessions *sessions)
{
	uint32_t capacity = sessions->capacity == 0 ? SLOTS_CAPACITY_MIN : sessions->capacity * 2;
	struct kv_session_slot *slots = realloc(sessions->slots, capacity * sizeof(slots[0]));

	raft_assert(capacity <= KV_SESSIONS_MAX * 2);
	if (slots == NULL)
		return false;
	sessions->memory += (capacity - sessions->capacity) * sizeof(slots[0]);
	sessions->slots = slots;
	sessions->capacity = capacity;
	return true;
}

void kv_sessions_init(struct kv_sessions *sessions)
{
	*sessions = (struct kv_sessions){.count = 0};
	TAILQ_INIT(&sessions->by_use);
}

void kv_sessions_fini(struct kv_sessions *sessions)
{
	for (uint32_t i = 0; i < sessions->count; i++)
		session_free(sessions, sessions->slots[i].session);
	free(sessions->slots);
	kv_result_cache_fini(&sessions->results);
	kv_sessions_init(sessions);
}

bool kv_sessions_know(const struct kv_sessions *sessions, uint64_t id)
{
	return find(sessions, id) != NULL;
}

bool kv_sessions_has_applied(const struct kv_sessions *sessions, uint64_t id, uint64_t sequence)
{
	const struct kv_session *session = find(sessions, id);

	return session != NULL && sequence <= session->last;
}

bool kv_sessions_restore(struct kv_sessions *sessions, const struct kv_session *copy)
{
	struct kv_session *session;
	uint32_t slot = slot_of(sessions, copy->id);

	raft_assert(sessions->count < KV_SESSIONS_MAX);
	raft_assert(slot == sessions->count || sessions->slots[slot].id != copy->id);
	raft_assert(sessions->count == 0 || TAILQ_FIRST(&sessions->by_use)->used < copy->used);
	if (sessions->count == sessions->capacity && !grow_slots(sessions))
		return false;
	session = malloc(sizeof(*session));
	if (session == NULL)
		return false;
	*session = *copy;
	sessions->replies += kv_session_kept(session);
	sessions->memory += sizeof(*session) + KV_BLOCK_OVERHEAD + kv_ring_memory(session->ring);
	memmove(sessions->slots + slot + 1, sessions->slots + slot,
		(sessions->count - slot) * sizeof(sessions->slots[0]));
	sessions->slots[slot] = (struct kv_session_slot){.id = session->id, .session = session};
	sessions->count++;
	make_newest(sessions, session);
	return true;
}

void kv_sessions_register(struct kv_sessions *sessions, uint64_t index, uint64_t nonce)
{
	bool restored;

	raft_assert(index > 0);
	raft_assert(sessions->count == 0 || sessions->slots[sessions->count - 1].id < index);
	if (sessions->count == KV_SESSIONS_MAX)
		expire(sessions, TAILQ_LAST(&sessions->by_use, kv_session_list));
	restored = kv_sessions_restore(
		sessions, &(struct kv_session){.id = index, .acknowledged = 1, .used = index, .nonce = nonce});
	raft_assert(restored);
}

void kv_sessions_copy(const struct kv_sessions *sessions, struct kv_session *ret_copies)
{
	struct kv_session *copy = ret_copies + sessions->count;
	const struct kv_session *session;

	TAILQ_FOREACH(session, &sessions->by_use, link) {
		*--copy = *session;
		copy->ring = kv_session_kept(session) > 0 ? kv_ring_ref(session->ring) : NULL;
	}
}

/* The life of a request ---------------------------------------------------------------------------------- */

bool kv_sessions_admit(struct kv_sessions *sessions, uint64_t index, const struct kv_command *command,
		       struct kv_session **ret_session, struct kv_reply *ret_reply)
{
	struct kv_session *session = find(sessions, command->session);

	if (session == NULL || session->nonce != command->nonce) {
		*ret_reply = (struct kv_reply){.status = KV_NO_SESSION};
		return false;
	}
	if (session != TAILQ_FIRST(&sessions->by_use)) {
		unlink_older(sessions, session);
		make_newest(sessions, session);
	}
	session->used = index;
	release_replies(sessions, session, command->acknowledged);

	if (command->sequence < session->acknowledged) {
		*ret_reply = (struct kv_reply){.status = KV_ALREADY_ACKNOWLEDGED};
	} else if (command->sequence <= session->last) {
		*ret_reply = kept_reply(sessions, session, command->sequence);
	} else if (command->sequence > session->last + 1) {
		*ret_reply = (struct kv_reply){.status = KV_OUT_OF_ORDER, .revision = session->last + 1};
	} else if (kv_session_kept(session) >= KV_SESSION_WINDOW) {
		*ret_reply = (struct kv_reply){.status = KV_WINDOW_FULL};
	} else {
		*ret_session = session;
		return true;
	}
	return false;
}

void kv_sessions_complete(struct kv_sessions *sessions, struct kv_session *session, const struct kv_reply *reply)
{
	raft_assert(kv_session_kept(session) < KV_SESSION_WINDOW);
	raft_assert(kv_is_kept_status(reply->status));
	keep_reply(sessions, session, reply);
}

/* How many results the session's kept replies refer to, and how many of those replies there are. */
static uint64_t count_results(const struct kv_sessions *sessions, const struct kv_session *session,
			      uint32_t *ret_transactions)
{
	uint64_t found = 0;

	*ret_transactions = 0;
	for (uint64_t i = session->acknowledged; i <= session->last; i++) {
		struct kv_reply reply = kept_reply(sessions, session, i);

		*ret_transactions += kv_has_results(reply.status) || reply.status == KV_RESULTS_GONE;
		found += reply.results != NULL;
	}
	return found;
}

bool kv_sessions_need_results(const struct kv_sessions *sessions)
{
	uint64_t found = 0;
	uint32_t transactions;

	for (uint32_t i = 0; i < sessions->count; i++)
		if (sessions->slots[i].session->transactions > 0)
			found += count_results(sessions, sessions->slots[i].session, &transactions);
	return found == sessions->results.count;
}

void kv_sessions_check(const struct kv_sessions *sessions)
{
	uint64_t hash = 0, replies = 0, memory = sessions->capacity * sizeof(sessions->slots[0]);
	uint32_t by_use = 0;

	for (uint32_t i = 0; i < sessions->count; i++) {
		const struct kv_session *session = sessions->slots[i].session;
		uint32_t transactions;

		(void)count_results(sessions, session, &transactions);
		raft_assert(transactions == session->transactions);
		raft_assert(session->id == sessions->slots[i].id);
		raft_assert(i == 0 || sessions->slots[i - 1].id < session->id);
		raft_assert(session->used >= session->id);
		raft_assert(kv_session_kept(session) <= ring_capacity(session));
		raft_assert(ring_capacity(session) <= KV_RING_CAPACITY_MIN || ring_capacity(session) < 4 * kv_session_kept(session));
		replies += kv_session_kept(session);
		hash += session_hash(session);
		memory += sizeof(*session) + KV_BLOCK_OVERHEAD + kv_ring_memory(session->ring);
	}
	for (const struct kv_session *i = TAILQ_FIRST(&sessions->by_use); i != NULL; i = TAILQ_NEXT(i, link), by_use++)
		raft_assert(TAILQ_NEXT(i, link) == NULL || TAILQ_NEXT(i, link)->used < i->used);
	raft_assert(by_use == sessions->count && sessions->count <= KV_SESSIONS_MAX);
	raft_assert(hash == kv_sessions_hash(sessions));
	raft_assert(memory == sessions->memory && replies == sessions->replies);
	kv_tree_check(&sessions->results.tree);
	raft_assert(kv_sessions_need_results(sessions));
	raft_assert(kv_result_cache_fits(sessions->results.count, sessions->results.bytes));
}
