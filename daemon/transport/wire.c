/*
 * The wire codec: see wire.h for the contract and README.md for the byte tables that this file follows.
 *
 * There is exactly one encoding of a message: reserved bytes, unknown flag bits and padding must be zero. What
 * decodes therefore encodes to the same bytes again, which the tests and the fuzzer use.
 *
 * What this must not know: sockets, Raft, whether a message makes sense.
 */
#include "daemon/transport/wire.h"

#include "daemon/base/assert.h"
#include "daemon/base/bytes.h"
#include "daemon/base/hash.h"

#include <string.h>

/* Header: README.md, "The header of a frame". */
#define AT_VERSION 4u
#define AT_TYPE 5u
#define AT_RESERVED 6u
#define AT_CHECKSUM 8u
#define AT_CLUSTER 16u
#define AT_FROM 24u
#define AT_FROM_INCARNATION 32u
#define AT_TO 40u
#define AT_TERM 48u
#define AT_SIZE 56u
#define AT_SIZE_RESERVED 60u
#define HEADER_SIZE 64u
#define IDENTITY_SIZE 8u /* follows the header in version 2 */

/* Bodies. */
#define VOTE_REQUEST_SIZE 24u
#define VOTE_REPLY_SIZE 16u
#define APPEND_SIZE 40u /* then the time, if it is there, and the entries */
#define APPEND_TIME_SIZE 8u
#define APPEND_REPLY_SIZE 48u
#define TIMEOUT_NOW_SIZE 0u
#define HELLO_SIZE 8u
#define SNAPSHOT_OFFER_SIZE 24u
#define SNAPSHOT_REQUEST_SIZE 32u
#define SNAPSHOT_CHUNK_SIZE 40u /* and the data */
#define NOT_A_MEMBER_SIZE 8u
#define CHECKPOINT_SIZE 24u
#define ENDPOINT_SIZE 208u
#define CLOCK_QUESTION_SIZE 24u
#define CLOCK_ANSWER_SIZE 32u
#define SUBMIT_SIZE 32u /* and the entries */
#define SUBMIT_REFUSAL_SIZE 24u
#define READ_SIZE 24u
#define HASHES_SIZE 16u /* and the hashes */
#define KEYS_SIZE 96u /* and the list */
#define ENTRY_HEADER_SIZE 24u

#define FLAG_0 1u
#define FLAG_1 2u

/* Frames up to this size are hashed from a copy on the stack: cheaper than setting up the streaming state. */
#define SMALL_FRAME_SIZE 256u

static const uint8_t magic[4] = {'R', 'K', 'V', 'P'};

_Static_assert(HEADER_SIZE % 8 == 0 && APPEND_SIZE % 8 == 0 && ENTRY_HEADER_SIZE % 8 == 0,
	       "everything in a frame begins at a multiple of 8");
_Static_assert(HEADER_SIZE + IDENTITY_SIZE + APPEND_SIZE + APPEND_TIME_SIZE + ENTRY_HEADER_SIZE + RAFT_ENTRY_SIZE_MAX + 7 <=
		       WIRE_FRAME_SIZE_MAX,
	       "the largest entry fits a frame");
_Static_assert(HEADER_SIZE + IDENTITY_SIZE + SNAPSHOT_CHUNK_SIZE + WIRE_CHUNK_BYTES_MAX + 7 <= WIRE_FRAME_SIZE_MAX,
	       "the largest chunk fits a frame");
_Static_assert(ENDPOINT_SIZE > WIRE_ENDPOINT_MAX && ENDPOINT_SIZE % 8 == 0, "an endpoint ends with a zero");
_Static_assert(HEADER_SIZE + APPEND_REPLY_SIZE <= SMALL_FRAME_SIZE, "all but appends with entries are small");
_Static_assert(WIRE_VERSION <= UINT8_MAX, "the version is one byte");

/* Data of an entry takes a multiple of 8 bytes. No overflow: size is at most RAFT_ENTRY_SIZE_MAX. */
static uint32_t padded_size(uint32_t size)
{
	return (size + 7u) & ~7u;
}

const char *wire_result_name(int result)
{
	switch ((enum wire_result)result) {
	case WIRE_OK:
		return "ok";
	case WIRE_E_SHORT:
		return "too short";
	case WIRE_E_MAGIC:
		return "not a raft-kv frame";
	case WIRE_E_VERSION:
		return "a newer version";
	case WIRE_E_CHECKSUM:
		return "bad checksum";
	case WIRE_E_FORMAT:
		return "malformed";
	case WIRE_E_LIMIT:
		return "over a limit";
	}
	return "unknown result";
}

/* XXH3-64 of the frame as if its checksum field were zero. len is at least HEADER_SIZE. */
static uint64_t checksum_frame(const uint8_t *frame, size_t len)
{
	static const uint8_t zero[sizeof(uint64_t)];

	raft_assert(len >= HEADER_SIZE);
	raft_assert(len <= WIRE_FRAME_SIZE_MAX);
	if (len <= SMALL_FRAME_SIZE) {
		uint8_t copy[SMALL_FRAME_SIZE];
		memcpy(copy, frame, len);
		memcpy(copy + AT_CHECKSUM, zero, sizeof(zero));
		return hash_bytes(copy, len);
	}
	XXH3_state_t state;
	size_t behind = AT_CHECKSUM + sizeof(zero);
	(void)XXH3_64bits_reset(&state); /* these fail only for a null pointer */
	hash_add(&state, frame, AT_CHECKSUM);
	hash_add(&state, zero, sizeof(zero));
	hash_add(&state, frame + behind, len - behind);
	return XXH3_64bits_digest(&state);
}

/* Bytes of the body without entries or data, or -1 for an unknown type. */
static int body_size(uint8_t type)
{
	switch ((enum wire_type)type) {
	case WIRE_VOTE_REQUEST:
		return VOTE_REQUEST_SIZE;
	case WIRE_VOTE_REPLY:
		return VOTE_REPLY_SIZE;
	case WIRE_APPEND:
		return APPEND_SIZE;
	case WIRE_APPEND_REPLY:
		return APPEND_REPLY_SIZE;
	case WIRE_TIMEOUT_NOW:
		return TIMEOUT_NOW_SIZE;
	case WIRE_HELLO:
		return HELLO_SIZE;
	case WIRE_SNAPSHOT_OFFER:
		return SNAPSHOT_OFFER_SIZE;
	case WIRE_SNAPSHOT_REQUEST:
		return SNAPSHOT_REQUEST_SIZE;
	case WIRE_SNAPSHOT_CHUNK:
		return SNAPSHOT_CHUNK_SIZE;
	case WIRE_NOT_A_MEMBER:
		return NOT_A_MEMBER_SIZE;
	case WIRE_CHECKPOINT:
		return CHECKPOINT_SIZE;
	case WIRE_ENDPOINT:
		return ENDPOINT_SIZE;
	case WIRE_CLOCK_QUESTION:
		return CLOCK_QUESTION_SIZE;
	case WIRE_CLOCK_ANSWER:
		return CLOCK_ANSWER_SIZE;
	case WIRE_SUBMIT:
		return SUBMIT_SIZE;
	case WIRE_SUBMIT_REFUSAL:
		return SUBMIT_REFUSAL_SIZE;
	case WIRE_READ_REQUEST:
	case WIRE_READ_REPLY:
		return READ_SIZE;
	case WIRE_HASHES:
		return HASHES_SIZE;
	case WIRE_KEYS:
		return KEYS_SIZE;
	}
	return -1;
}

static size_t header_size(const struct wire_message *message)
{
	return HEADER_SIZE + (message->identity != 0 ? IDENTITY_SIZE : 0);
}

/* Encoding --------------------------------------------------------------------------------------------- */

/* The size of a frame that has these entries after `size` bytes; 0: it is over a limit. */
static size_t add_entries_size(size_t size, const struct raft_entry *entries, uint32_t n)
{
	if (n > WIRE_ENTRIES_MAX)
		return 0;
	for (uint32_t k = 0; k < n; k++) {
		if (entries[k].size > RAFT_ENTRY_SIZE_MAX)
			return 0;
		size += ENTRY_HEADER_SIZE + padded_size(entries[k].size);
		if (size > WIRE_FRAME_SIZE_MAX)
			return 0;
	}
	return size;
}

size_t wire_encoded_size(const struct wire_message *message)
{
	int body = body_size(message->type);

	raft_assert(body >= 0);
	size_t size = header_size(message) + (size_t)body;
	if (message->type == WIRE_SNAPSHOT_CHUNK)
		return message->snapshot_chunk.size <= WIRE_CHUNK_BYTES_MAX
			       ? size + padded_size(message->snapshot_chunk.size)
			       : 0;
	if (message->type == WIRE_SUBMIT)
		return add_entries_size(size, message->submit.entries, message->submit.n_entries);
	if (message->type == WIRE_HASHES)
		return message->hashes.n <= WIRE_HASHES_MAX ? size + message->hashes.n * sizeof(uint64_t) : 0;
	if (message->type == WIRE_KEYS)
		return message->keys.size <= WIRE_KEYS_LIST_MAX ? size + padded_size(message->keys.size) : 0;
	if (message->type != WIRE_APPEND)
		return size;
	if (message->append.time_ms != 0)
		size += APPEND_TIME_SIZE;
	return add_entries_size(size, message->append.entries, message->append.n_entries);
}

static uint8_t *encode_entry(uint8_t *at, const struct raft_entry *entry)
{
	uint32_t padded = padded_size(entry->size);

	raft_assert(entry->term != 0);
	raft_assert(entry->type >= RAFT_ENTRY_NOOP && entry->type <= RAFT_ENTRY_SUBMITTED);
	raft_assert(entry->type != RAFT_ENTRY_NOOP || entry->size == 0);
	put_le64(at, entry->term);
	put_le64(at + 8, entry->time_ms);
	put_le32(at + 16, entry->size);
	put_le32(at + 20, entry->type); /* the type's byte, then three zeros */
	at += ENTRY_HEADER_SIZE;
	if (entry->size > 0) {
		put_le64(at + padded - 8, 0); /* the padding; the data go over the rest of it */
		memcpy(at, entry->data, entry->size);
	}
	return at + padded;
}

static uint8_t *encode_append(uint8_t *at, const struct wire_message *message)
{
	put_le64(at, message->append.prev_index);
	put_le64(at + 8, message->append.prev_term);
	put_le64(at + 16, message->append.commit);
	put_le64(at + 24, message->append.round);
	put_le32(at + 32, message->append.n_entries);
	put_le32(at + 36, (message->append.time_ms != 0 ? FLAG_0 : 0u) | (message->append.calm ? FLAG_1 : 0u));
	at += APPEND_SIZE;
	if (message->append.time_ms != 0) {
		put_le64(at, message->append.time_ms);
		at += APPEND_TIME_SIZE;
	}
	for (uint32_t k = 0; k < message->append.n_entries; k++)
		at = encode_entry(at, &message->append.entries[k]);
	return at;
}

static uint8_t *encode_submit(uint8_t *at, const struct wire_message *message)
{
	put_le64(at, message->submit.oldest);
	put_le64(at + 8, message->submit.applied);
	put_le64(at + 16, message->submit.n_entries);
	put_le64(at + 24, message->submit.refusals);
	at += SUBMIT_SIZE;
	for (uint32_t k = 0; k < message->submit.n_entries; k++)
		at = encode_entry(at, &message->submit.entries[k]);
	return at;
}

static uint8_t *encode_chunk(uint8_t *at, const struct wire_message *message)
{
	uint32_t size = message->snapshot_chunk.size;
	uint32_t padded = padded_size(size);

	raft_assert(size > 0 && size <= WIRE_CHUNK_BYTES_MAX);
	put_le64(at, message->snapshot_chunk.index);
	put_le64(at + 8, message->snapshot_chunk.term);
	put_le64(at + 16, message->snapshot_chunk.offset);
	put_le64(at + 24, message->snapshot_chunk.total);
	put_le32(at + 32, size);
	put_le32(at + 36, 0);
	at += SNAPSHOT_CHUNK_SIZE;
	put_le64(at + padded - 8, 0); /* the padding; the data go over the rest of it */
	memcpy(at, message->snapshot_chunk.data, size);
	return at + padded;
}

static uint8_t *encode_keys(uint8_t *at, const struct wire_message *message)
{
	uint32_t padded = padded_size(message->keys.size);

	put_le64(at, message->keys.asks);
	put_le64(at + 8, message->keys.answers);
	put_le64(at + 16, message->keys.file_digest);
	memcpy(at + 24, message->keys.own, WIRE_KEY_SIZE);
	memcpy(at + 56, message->keys.served, WIRE_KEY_SIZE);
	put_le64(at + 88, message->keys.size);
	at += KEYS_SIZE;
	if (padded > 0) {
		put_le64(at + padded - 8,
			 0); /* zeroes the last word for padding; the list overwrites its first bytes */
		memcpy(at, message->keys.list, message->keys.size);
	}
	return at + padded;
}

static uint64_t flags_word(bool flag_0, bool flag_1)
{
	return (flag_0 ? FLAG_0 : 0u) | (flag_1 ? FLAG_1 : 0u);
}

/* Returns the end of the body. */
static uint8_t *encode_body(uint8_t *at, const struct wire_message *message)
{
	switch ((enum wire_type)message->type) {
	case WIRE_VOTE_REQUEST:
		put_le64(at, message->vote_request.last_index);
		put_le64(at + 8, message->vote_request.last_term);
		put_le64(at + 16, flags_word(message->vote_request.pre_vote, message->vote_request.transfer));
		return at + VOTE_REQUEST_SIZE;
	case WIRE_VOTE_REPLY:
		put_le64(at, message->vote_reply.request_term);
		put_le64(at + 8, flags_word(message->vote_reply.granted, message->vote_reply.pre_vote));
		return at + VOTE_REPLY_SIZE;
	case WIRE_APPEND:
		return encode_append(at, message);
	case WIRE_APPEND_REPLY:
		put_le64(at, message->append_reply.match);
		put_le64(at + 8, message->append_reply.round);
		put_le64(at + 16, message->append_reply.rejected ? message->append_reply.prev_index
								 : message->append_reply.promise_us);
		put_le64(at + 24, message->append_reply.rejected ? message->append_reply.conflict_index
								 : message->append_reply.lost_clients);
		put_le64(at + 32, message->append_reply.rejected ? message->append_reply.conflict_term
								 : message->append_reply.patience_us);
		put_le64(at + 40, flags_word(message->append_reply.rejected, false));
		return at + APPEND_REPLY_SIZE;
	case WIRE_TIMEOUT_NOW:
		return at + TIMEOUT_NOW_SIZE;
	case WIRE_HELLO:
		put_le16(at, message->hello.version_min);
		put_le16(at + 2, message->hello.version_max);
		put_le32(at + 4, message->hello.blank ? FLAG_0 : 0u);
		return at + HELLO_SIZE;
	case WIRE_SNAPSHOT_OFFER:
		put_le64(at, message->snapshot_offer.index);
		put_le64(at + 8, message->snapshot_offer.term);
		put_le64(at + 16, message->snapshot_offer.size);
		return at + SNAPSHOT_OFFER_SIZE;
	case WIRE_SNAPSHOT_REQUEST:
		put_le64(at, message->snapshot_request.index);
		put_le64(at + 8, message->snapshot_request.term);
		put_le64(at + 16, message->snapshot_request.offset);
		put_le32(at + 24, message->snapshot_request.size);
		put_le32(at + 28, 0);
		return at + SNAPSHOT_REQUEST_SIZE;
	case WIRE_SNAPSHOT_CHUNK:
		return encode_chunk(at, message);
	case WIRE_NOT_A_MEMBER:
		put_le64(at, message->not_a_member.config_index);
		return at + NOT_A_MEMBER_SIZE;
	case WIRE_CHECKPOINT:
		put_le64(at, message->checkpoint.index);
		put_le64(at + 8, message->checkpoint.hash);
		put_le64(at + 16, flags_word(message->checkpoint.majority, message->checkpoint.undecided));
		return at + CHECKPOINT_SIZE;
	case WIRE_ENDPOINT:
		memset(at, 0, ENDPOINT_SIZE);
		memcpy(at, message->endpoint.peer, strnlen(message->endpoint.peer, WIRE_ENDPOINT_MAX));
		return at + ENDPOINT_SIZE;
	case WIRE_CLOCK_QUESTION:
		put_le64(at, message->clock_question.number);
		put_le64(at + 8, message->clock_question.majority_ms);
		put_le64(at + 16, flags_word(message->clock_question.provisional, false));
		return at + CLOCK_QUESTION_SIZE;
	case WIRE_CLOCK_ANSWER:
		put_le64(at, message->clock_answer.number);
		put_le64(at + 8, message->clock_answer.wall_ms);
		put_le64(at + 16, message->clock_answer.time_ms);
		put_le64(at + 24, message->clock_answer.log_ms);
		return at + CLOCK_ANSWER_SIZE;
	case WIRE_SUBMIT:
		return encode_submit(at, message);
	case WIRE_SUBMIT_REFUSAL:
		put_le64(at, message->submit_refusal.run);
		put_le64(at + 8, message->submit_refusal.next);
		put_le64(at + 16, message->submit_refusal.refusals);
		return at + SUBMIT_REFUSAL_SIZE;
	case WIRE_READ_REQUEST:
	case WIRE_READ_REPLY:
		put_le64(at, message->read.run);
		put_le64(at + 8, message->read.number);
		put_le64(at + 16, message->read.index);
		return at + READ_SIZE;
	case WIRE_HASHES:
		put_le64(at, message->hashes.first_index);
		put_le64(at + 8, message->hashes.n);
		return mempcpy(at + HASHES_SIZE, message->hashes.data, message->hashes.n * sizeof(uint64_t));
	case WIRE_KEYS:
		return encode_keys(at, message);
	}
	raft_assert(body_size(message->type) >= 0);
	return at;
}

void wire_encode(const struct wire_message *message, uint8_t *buf)
{
	raft_assert(message->type != WIRE_APPEND || message->append.n_entries <= WIRE_ENTRIES_MAX);
	raft_assert(message->type != WIRE_HELLO || message->hello.version_min <= message->hello.version_max);
	raft_assert(message->type != WIRE_HELLO || message->identity == 0);

	size_t size = (size_t)(encode_body(buf + header_size(message), message) - buf);
	raft_assert(size <= WIRE_FRAME_SIZE_MAX);
	memcpy(buf, magic, sizeof(magic));
	buf[AT_VERSION] = message->identity != 0 ? 2 : 1;
	buf[AT_TYPE] = message->type;
	put_le16(buf + AT_RESERVED, 0);
	put_le64(buf + AT_CHECKSUM, 0);
	put_le64(buf + AT_CLUSTER, message->cluster);
	put_le64(buf + AT_FROM, message->from);
	put_le64(buf + AT_FROM_INCARNATION, message->from_incarnation);
	put_le64(buf + AT_TO, message->to);
	put_le64(buf + AT_TERM, message->term);
	put_le32(buf + AT_SIZE, (uint32_t)size);
	put_le32(buf + AT_SIZE_RESERVED, 0);
	if (message->identity != 0)
		put_le64(buf + HEADER_SIZE, message->identity);
	put_le64(buf + AT_CHECKSUM, hash_bytes(buf, size));
}

/* Decoding --------------------------------------------------------------------------------------------- */

/* One entry from [*at, end); moves *at behind it. */
static int decode_entry(const uint8_t **at, const uint8_t *end, struct raft_entry *ret_entry)
{
	const uint8_t *cursor = *at;

	raft_assert(cursor <= end);
	if ((size_t)(end - cursor) < ENTRY_HEADER_SIZE)
		return WIRE_E_SHORT;
	uint32_t size = get_le32(cursor + 16);
	uint32_t type = get_le32(cursor + 20);
	uint64_t term = get_le64(cursor);
	if (size > RAFT_ENTRY_SIZE_MAX)
		return WIRE_E_LIMIT;
	if (type < RAFT_ENTRY_NOOP || type > RAFT_ENTRY_SUBMITTED || term == 0)
		return WIRE_E_FORMAT;
	if ((type == RAFT_ENTRY_NOOP && size != 0) || (type == RAFT_ENTRY_SUBMITTED && size < RAFT_ENTRY_TAG_SIZE))
		return WIRE_E_FORMAT;
	const uint8_t *data = cursor + ENTRY_HEADER_SIZE;
	uint32_t padded = padded_size(size);
	if ((size_t)(end - data) < padded)
		return WIRE_E_SHORT;
	for (uint32_t k = size; k < padded; k++)
		if (data[k] != 0)
			return WIRE_E_FORMAT;
	ret_entry->term = term;
	ret_entry->time_ms = get_le64(cursor + 8);
	ret_entry->type = (uint8_t)type;
	ret_entry->size = size;
	ret_entry->data = data;
	raft_assert(data + padded <= end);
	*at = data + padded;
	return WIRE_OK;
}

/* [at, end) must hold exactly n entries. */
static int decode_entries(const uint8_t *at, const uint8_t *end, uint64_t n, struct raft_entry *entries,
			  uint32_t max_entries)
{
	if (n > WIRE_ENTRIES_MAX || n > max_entries)
		return WIRE_E_LIMIT;
	for (uint32_t k = 0; k < n; k++) {
		int r = decode_entry(&at, end, &entries[k]);
		if (r != WIRE_OK)
			return r;
	}
	return at == end ? WIRE_OK : WIRE_E_FORMAT;
}

/* The time behind the fixed part of an append; moves *at behind it. 0: there is none. */
static int decode_time(const uint8_t *body, const uint8_t **at, const uint8_t *end, uint64_t *ret_time_ms)
{
	uint32_t flags = get_le32(body + 36);

	*ret_time_ms = 0;
	if ((flags & ~(FLAG_0 | FLAG_1)) != 0)
		return WIRE_E_FORMAT;
	if ((flags & FLAG_0) == 0)
		return WIRE_OK;
	if ((size_t)(end - *at) < APPEND_TIME_SIZE)
		return WIRE_E_SHORT;
	*ret_time_ms = get_le64(*at);
	*at += APPEND_TIME_SIZE;
	return *ret_time_ms != 0 ? WIRE_OK : WIRE_E_FORMAT;
}

/* The rest of an append: [body, end) holds at least APPEND_SIZE bytes. */
static int decode_append(const uint8_t *body, const uint8_t *end, struct raft_entry *entries, uint32_t max_entries,
			 struct wire_message *message)
{
	const uint8_t *at = body + APPEND_SIZE;
	uint32_t n_entries = get_le32(body + 32);

	raft_assert(at <= end);
	int r = decode_time(body, &at, end, &message->append.time_ms);
	if (r == WIRE_OK)
		r = decode_entries(at, end, n_entries, entries, max_entries);
	if (r != WIRE_OK)
		return r;
	message->append.prev_index = get_le64(body);
	message->append.prev_term = get_le64(body + 8);
	message->append.commit = get_le64(body + 16);
	message->append.round = get_le64(body + 24);
	message->append.calm = (get_le32(body + 36) & FLAG_1) != 0;
	message->append.n_entries = n_entries;
	message->append.entries = entries;
	return WIRE_OK;
}

/* A word of flags that has no bits but those in `known`. */
static bool flags_valid(uint64_t flags, uint64_t known)
{
	return (flags & ~known) == 0;
}

static int decode_vote_request(const uint8_t *body, struct wire_message *message)
{
	uint64_t flags = get_le64(body + 16);

	if (!flags_valid(flags, FLAG_0 | FLAG_1))
		return WIRE_E_FORMAT;
	message->vote_request.last_index = get_le64(body);
	message->vote_request.last_term = get_le64(body + 8);
	message->vote_request.pre_vote = (flags & FLAG_0) != 0;
	message->vote_request.transfer = (flags & FLAG_1) != 0;
	return WIRE_OK;
}

static int decode_vote_reply(const uint8_t *body, struct wire_message *message)
{
	uint64_t flags = get_le64(body + 8);

	if (!flags_valid(flags, FLAG_0 | FLAG_1))
		return WIRE_E_FORMAT;
	message->vote_reply.request_term = get_le64(body);
	message->vote_reply.granted = (flags & FLAG_0) != 0;
	message->vote_reply.pre_vote = (flags & FLAG_1) != 0;
	return WIRE_OK;
}

static int decode_append_reply(const uint8_t *body, struct wire_message *message)
{
	uint64_t flags = get_le64(body + 40);

	if (!flags_valid(flags, FLAG_0))
		return WIRE_E_FORMAT;
	message->append_reply.match = get_le64(body);
	message->append_reply.round = get_le64(body + 8);
	message->append_reply.rejected = (flags & FLAG_0) != 0;
	if (message->append_reply.rejected) {
		message->append_reply.prev_index = get_le64(body + 16);
		message->append_reply.conflict_index = get_le64(body + 24);
		message->append_reply.conflict_term = get_le64(body + 32);
	} else {
		message->append_reply.promise_us = get_le64(body + 16);
		message->append_reply.lost_clients = get_le64(body + 24);
		message->append_reply.patience_us = get_le64(body + 32);
	}
	return WIRE_OK;
}

static int decode_hello(const uint8_t *body, struct wire_message *message)
{
	uint16_t version_min = get_le16(body);
	uint16_t version_max = get_le16(body + 2);
	uint32_t flags = get_le32(body + 4);

	if (!flags_valid(flags, FLAG_0) || version_min > version_max)
		return WIRE_E_FORMAT;
	message->hello.version_min = version_min;
	message->hello.version_max = version_max;
	message->hello.blank = (flags & FLAG_0) != 0;
	return WIRE_OK;
}

static int decode_offer(const uint8_t *body, struct wire_message *message)
{
	message->snapshot_offer.index = get_le64(body);
	message->snapshot_offer.term = get_le64(body + 8);
	message->snapshot_offer.size = get_le64(body + 16);
	return WIRE_OK;
}

static int decode_request(const uint8_t *body, struct wire_message *message)
{
	uint32_t size = get_le32(body + 24);

	if (size == 0 || get_le32(body + 28) != 0)
		return WIRE_E_FORMAT;
	if (size > WIRE_CHUNK_BYTES_MAX)
		return WIRE_E_LIMIT;
	message->snapshot_request.index = get_le64(body);
	message->snapshot_request.term = get_le64(body + 8);
	message->snapshot_request.offset = get_le64(body + 16);
	message->snapshot_request.size = size;
	return WIRE_OK;
}

/* [body, end) holds at least SNAPSHOT_CHUNK_SIZE bytes. */
static int decode_chunk(const uint8_t *body, const uint8_t *end, struct wire_message *message)
{
	const uint8_t *data = body + SNAPSHOT_CHUNK_SIZE;
	uint64_t offset = get_le64(body + 16);
	uint64_t total = get_le64(body + 24);
	uint32_t size = get_le32(body + 32);

	if (size == 0 || get_le32(body + 36) != 0)
		return WIRE_E_FORMAT;
	if (size > WIRE_CHUNK_BYTES_MAX)
		return WIRE_E_LIMIT;
	if ((size_t)(end - data) < padded_size(size))
		return WIRE_E_SHORT;
	if ((size_t)(end - data) != padded_size(size) || size > total || offset > total - size)
		return WIRE_E_FORMAT;
	for (uint32_t k = size; k < padded_size(size); k++)
		if (data[k] != 0)
			return WIRE_E_FORMAT;
	message->snapshot_chunk.index = get_le64(body);
	message->snapshot_chunk.term = get_le64(body + 8);
	message->snapshot_chunk.offset = offset;
	message->snapshot_chunk.total = total;
	message->snapshot_chunk.size = size;
	message->snapshot_chunk.data = data;
	return WIRE_OK;
}

static int decode_checkpoint(const uint8_t *body, struct wire_message *message)
{
	uint64_t flags = get_le64(body + 16);

	if (flags > FLAG_1)
		return WIRE_E_FORMAT; /* unknown ones, or both */
	message->checkpoint.index = get_le64(body);
	message->checkpoint.hash = get_le64(body + 8);
	message->checkpoint.majority = (flags & FLAG_0) != 0;
	message->checkpoint.undecided = (flags & FLAG_1) != 0;
	return WIRE_OK;
}

static int decode_endpoint(const uint8_t *body, struct wire_message *message)
{
	size_t len = 0;

	while (len < WIRE_ENDPOINT_MAX && body[len] >= 0x20 && body[len] != 0x7f)
		len++;
	for (size_t k = len; k < ENDPOINT_SIZE; k++)
		if (body[k] != 0)
			return WIRE_E_FORMAT;
	if (len == 0)
		return WIRE_E_FORMAT;
	memset(message->endpoint.peer, 0, sizeof(message->endpoint.peer));
	memcpy(message->endpoint.peer, body, len);
	return WIRE_OK;
}

static int decode_clock_question(const uint8_t *body, struct wire_message *message)
{
	uint64_t flags = get_le64(body + 16);

	if (!flags_valid(flags, FLAG_0))
		return WIRE_E_FORMAT;
	message->clock_question.number = get_le64(body);
	message->clock_question.majority_ms = get_le64(body + 8);
	message->clock_question.provisional = flags != 0;
	return WIRE_OK;
}

static int decode_clock_answer(const uint8_t *body, struct wire_message *message)
{
	message->clock_answer.number = get_le64(body);
	message->clock_answer.wall_ms = get_le64(body + 8);
	message->clock_answer.time_ms = get_le64(body + 16);
	message->clock_answer.log_ms = get_le64(body + 24);
	return WIRE_OK;
}

static int decode_submit(const uint8_t *body, const uint8_t *end, struct raft_entry *entries, uint32_t max_entries,
			 struct wire_message *message)
{
	uint64_t n = get_le64(body + 16);

	message->submit.oldest = get_le64(body);
	message->submit.applied = get_le64(body + 8);
	message->submit.refusals = get_le64(body + 24);
	message->submit.n_entries = (uint32_t)n;
	message->submit.entries = entries;
	return n > 0 ? decode_entries(body + SUBMIT_SIZE, end, n, entries, max_entries) : WIRE_E_FORMAT;
}

static int decode_hashes(const uint8_t *body, const uint8_t *end, struct wire_message *message)
{
	uint64_t n = get_le64(body + 8);

	if (n > WIRE_HASHES_MAX)
		return WIRE_E_LIMIT;
	if (n == 0 || (size_t)(end - body) != HASHES_SIZE + n * sizeof(uint64_t))
		return WIRE_E_FORMAT;
	message->hashes.first_index = get_le64(body);
	message->hashes.n = (uint32_t)n;
	message->hashes.data = body + HASHES_SIZE;
	return WIRE_OK;
}

/* [body, end) holds at least KEYS_SIZE bytes. */
static int decode_keys(const uint8_t *body, const uint8_t *end, struct wire_message *message)
{
	const uint8_t *list = body + KEYS_SIZE;
	uint64_t size = get_le64(body + 88);

	if (size > WIRE_KEYS_LIST_MAX)
		return WIRE_E_LIMIT;
	if ((size_t)(end - list) != padded_size((uint32_t)size))
		return (size_t)(end - list) < size ? WIRE_E_SHORT : WIRE_E_FORMAT;
	for (const uint8_t *at = list + size; at < end; at++)
		if (*at != 0)
			return WIRE_E_FORMAT;
	message->keys.asks = get_le64(body);
	message->keys.answers = get_le64(body + 8);
	message->keys.file_digest = get_le64(body + 16);
	memcpy(message->keys.own, body + 24, WIRE_KEY_SIZE);
	memcpy(message->keys.served, body + 56, WIRE_KEY_SIZE);
	message->keys.size = (uint32_t)size;
	message->keys.list = list;
	return WIRE_OK;
}

/* Is this a whole, undamaged frame of a version that this file knows? Nothing before this is believed. */
static int check_frame(const uint8_t *frame, size_t len)
{
	if (len < HEADER_SIZE)
		return WIRE_E_SHORT;
	if (memcmp(frame, magic, sizeof(magic)) != 0)
		return WIRE_E_MAGIC;
	if (frame[AT_VERSION] > WIRE_VERSION)
		return WIRE_E_VERSION;
	if (len > WIRE_FRAME_SIZE_MAX)
		return WIRE_E_LIMIT;
	if (get_le32(frame + AT_SIZE) > len)
		return WIRE_E_SHORT;
	if (get_le64(frame + AT_CHECKSUM) != checksum_frame(frame, len))
		return WIRE_E_CHECKSUM;
	if (frame[AT_VERSION] == 0 || get_le32(frame + AT_SIZE) != len)
		return WIRE_E_FORMAT;
	if (get_le16(frame + AT_RESERVED) != 0 || get_le32(frame + AT_SIZE_RESERVED) != 0)
		return WIRE_E_FORMAT;
	return WIRE_OK;
}

/* The body's size was checked against its type: exact, unless entries or data follow. */
static int decode_body(const uint8_t *body, const uint8_t *end, struct raft_entry *entries, uint32_t max_entries,
		       struct wire_message *message)
{
	switch ((enum wire_type)message->type) {
	case WIRE_VOTE_REQUEST:
		return decode_vote_request(body, message);
	case WIRE_VOTE_REPLY:
		return decode_vote_reply(body, message);
	case WIRE_APPEND:
		return decode_append(body, end, entries, max_entries, message);
	case WIRE_APPEND_REPLY:
		return decode_append_reply(body, message);
	case WIRE_TIMEOUT_NOW:
		return WIRE_OK;
	case WIRE_HELLO:
		return decode_hello(body, message);
	case WIRE_SNAPSHOT_OFFER:
		return decode_offer(body, message);
	case WIRE_SNAPSHOT_REQUEST:
		return decode_request(body, message);
	case WIRE_SNAPSHOT_CHUNK:
		return decode_chunk(body, end, message);
	case WIRE_NOT_A_MEMBER:
		message->not_a_member.config_index = get_le64(body);
		return WIRE_OK;
	case WIRE_CHECKPOINT:
		return decode_checkpoint(body, message);
	case WIRE_ENDPOINT:
		return decode_endpoint(body, message);
	case WIRE_CLOCK_QUESTION:
		return decode_clock_question(body, message);
	case WIRE_CLOCK_ANSWER:
		return decode_clock_answer(body, message);
	case WIRE_SUBMIT:
		return decode_submit(body, end, entries, max_entries, message);
	case WIRE_SUBMIT_REFUSAL:
		message->submit_refusal.run = get_le64(body);
		message->submit_refusal.next = get_le64(body + 8);
		message->submit_refusal.refusals = get_le64(body + 16);
		return WIRE_OK;
	case WIRE_READ_REQUEST:
	case WIRE_READ_REPLY:
		message->read.run = get_le64(body);
		message->read.number = get_le64(body + 8);
		message->read.index = get_le64(body + 16);
		return WIRE_OK;
	case WIRE_HASHES:
		return decode_hashes(body, end, message);
	case WIRE_KEYS:
		return decode_keys(body, end, message);
	}
	return WIRE_E_FORMAT;
}

static bool has_fixed_size(uint8_t type)
{
	return type != WIRE_APPEND && type != WIRE_SNAPSHOT_CHUNK && type != WIRE_SUBMIT && type != WIRE_HASHES &&
	       type != WIRE_KEYS;
}

int wire_decode(const uint8_t *frame, size_t len, struct raft_entry *entries, uint32_t max_entries,
		struct wire_message *ret_message)
{
	raft_assert(frame != NULL || len == 0);
	raft_assert(entries != NULL || max_entries == 0);

	int r = check_frame(frame, len);
	if (r != WIRE_OK)
		return r;
	struct wire_message message = {.type = frame[AT_TYPE]};
	if (frame[AT_VERSION] == 2) {
		if (len < HEADER_SIZE + IDENTITY_SIZE)
			return WIRE_E_SHORT;
		message.identity = get_le64(frame + HEADER_SIZE);
		if (message.identity == 0 || message.type == WIRE_HELLO)
			return WIRE_E_FORMAT;
	}
	int body = body_size(message.type);
	size_t rest = len - header_size(&message);
	if (body < 0)
		return WIRE_E_FORMAT;
	if (rest < (size_t)body)
		return WIRE_E_SHORT;
	if (has_fixed_size(message.type) && rest != (size_t)body)
		return WIRE_E_FORMAT;
	message.cluster = get_le64(frame + AT_CLUSTER);
	message.from = get_le64(frame + AT_FROM);
	message.from_incarnation = get_le64(frame + AT_FROM_INCARNATION);
	message.to = get_le64(frame + AT_TO);
	message.term = get_le64(frame + AT_TERM);
	r = decode_body(frame + header_size(&message), frame + len, entries, max_entries, &message);
	if (r == WIRE_OK)
		*ret_message = message;
	return r;
}
