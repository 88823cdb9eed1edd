/*
 * The wire codec: see wire.h for the contract and README.md for the byte tables that this file follows.
 *
 * There is exactly one encoding of a message: reserved bytes, unknown flag bits and padding must be zero. What
 * decodes therefore encodes to the same bytes again, which the tests and the fuzzer use.
 *
 * What this must not know: sockets, Raft, whether a message makes sense.
 */
#include "daemon/replicator/wire.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"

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

#define ENTRY_HEADER_SIZE 24u
#define ENDPOINT_SIZE 208u

/* Frames up to this size are hashed from a copy on the stack: cheaper than setting up the streaming state. */
#define SMALL_FRAME_SIZE 256u

static const uint8_t magic[4] = {'R', 'K', 'V', 'P'};

_Static_assert(SMALL_FRAME_SIZE + RAFT_ENTRY_SIZE_MAX <= WIRE_FRAME_SIZE_MAX, "the largest entry fits a frame");
_Static_assert(SMALL_FRAME_SIZE + WIRE_CHUNK_BYTES_MAX <= WIRE_FRAME_SIZE_MAX, "the largest chunk fits a frame");
_Static_assert(ENDPOINT_SIZE > WIRE_ENDPOINT_MAX && ENDPOINT_SIZE % 8 == 0, "an endpoint ends with a zero");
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

static size_t header_size(const struct wire_message *message)
{
	return HEADER_SIZE + (message->identity != 0 ? IDENTITY_SIZE : 0);
}

/* Entries --------------------------------------------------------------------------------------------- */

/* The size of a frame that has these entries after `size` bytes; 0: it is over a limit. */
static size_t add_entries_size(size_t size, const struct raft_entry *entries, uint32_t n)
{
	for (uint32_t k = 0; k < n; k++) {
		if (entries[k].size > RAFT_ENTRY_SIZE_MAX)
			return 0;
		size += ENTRY_HEADER_SIZE + padded_size(entries[k].size);
		if (size > WIRE_FRAME_SIZE_MAX)
			return 0;
	}
	return size;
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
	if (!all_zero(data + size, padded - size))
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
static int decode_entries(const uint8_t *at, const uint8_t *end, uint32_t n, struct raft_entry *entries,
			  uint32_t max_entries)
{
	if (n > max_entries)
		return WIRE_E_LIMIT;
	for (uint32_t k = 0; k < n; k++) {
		int r = decode_entry(&at, end, &entries[k]);
		if (r != WIRE_OK)
			return r;
	}
	return at == end ? WIRE_OK : WIRE_E_FORMAT;
}

/* Bodies ---------------------------------------------------------------------------------------------- */

/* code_body lists the fields of each body once. The same list measures, writes and reads them. It is inlined into its three callers, so
 * that each keeps only the code of its own mode. */
#define INLINE static inline __attribute__((always_inline))

struct codec {
	enum { MEASURE, WRITE, READ } mode;
	size_t at;  /* the position in the frame */
	int result; /* the first mistake */
	uint8_t *out;
	const uint8_t *in;
	size_t len;		    /* of `in` */
	struct raft_entry *entries; /* room for max_entries that are read */
	uint32_t max_entries;
};

/* While a frame is read, records the error `otherwise` unless the condition holds. The first error is kept. */
INLINE void require(struct codec *codec, bool holds, int otherwise)
{
	if (codec->mode == READ && codec->result == WIRE_OK && !holds)
		codec->result = otherwise;
}

/* Passes the next `size` bytes of the frame. Returns them if they are to be read, and otherwise NULL. */
INLINE const uint8_t *pass(struct codec *codec, size_t size)
{
	codec->at += size;
	require(codec, codec->at <= codec->len, WIRE_E_SHORT);
	return codec->mode == READ && codec->at <= codec->len ? codec->in + codec->at - size : NULL;
}

INLINE void code_bytes(struct codec *codec, void *bytes, size_t size)
{
	if (codec->mode == WRITE)
		memcpy(codec->out + codec->at, bytes, size);
	const uint8_t *read = pass(codec, size);
	if (read != NULL)
		memcpy(bytes, read, size);
}

/* Codes a number of `size` bytes. Returns the number that was read, or else the given one. */
INLINE uint64_t code_number(struct codec *codec, uint64_t number, size_t size)
{
	uint8_t bytes[sizeof number];

	put_le64(bytes, codec->mode == READ ? 0 : number);
	code_bytes(codec, bytes, size);
	return get_le64(bytes);
}

INLINE void code_u64(struct codec *codec, uint64_t *number)
{
	uint64_t coded = code_number(codec, *number, 8);

	if (codec->mode == READ)
		*number = coded;
}

INLINE void code_u16(struct codec *codec, uint16_t *number)
{
	uint64_t coded = code_number(codec, *number, 2);

	if (codec->mode == READ)
		*number = (uint16_t)coded;
}

/* Codes a count in a field of `size` bytes. A count above `max` is an error in every mode. */
INLINE void code_count(struct codec *codec, uint32_t *count, size_t size, uint32_t max)
{
	uint64_t number = code_number(codec, *count, size);

	if (codec->result == WIRE_OK && number > max)
		codec->result = WIRE_E_LIMIT;
	if (codec->mode == READ && number <= max)
		*count = (uint32_t)number;
}

/* Bit 0 and bit 1 of a field of `size` bytes. bit_1 may be NULL. */
INLINE void code_flags(struct codec *codec, size_t size, bool *bit_0, bool *bit_1)
{
	uint64_t flags = code_number(codec, (*bit_0 ? 1u : 0u) | (bit_1 != NULL && *bit_1 ? 2u : 0u), size);

	require(codec, flags <= (bit_1 != NULL ? 3u : 1u), WIRE_E_FORMAT);
	if (codec->mode == READ)
		*bit_0 = (flags & 1u) != 0;
	if (codec->mode == READ && bit_1 != NULL)
		*bit_1 = (flags & 2u) != 0;
}

INLINE void code_zeros(struct codec *codec, size_t size)
{
	if (codec->mode == WRITE)
		memset(codec->out + codec->at, 0, size);
	const uint8_t *read = pass(codec, size);
	require(codec, read == NULL || all_zero(read, size), WIRE_E_FORMAT);
}

/* Data of variable size, with their padding. What is read points into the frame. */
INLINE void code_data(struct codec *codec, const uint8_t **data, uint32_t size)
{
	if (codec->mode == WRITE)
		put_bytes(codec->out + codec->at, *data, size);
	const uint8_t *read = pass(codec, size);
	if (read != NULL)
		*data = read;
	code_zeros(codec, padded_size(size) - size);
}

/* Entries end the frame. */
INLINE void code_entries(struct codec *codec, const struct raft_entry **entries, uint32_t n)
{
	if (codec->result != WIRE_OK)
		return;
	if (codec->mode == MEASURE)
		codec->at = add_entries_size(codec->at, *entries, n);
	for (uint32_t k = 0; codec->mode == WRITE && k < n; k++)
		codec->at = (size_t)(encode_entry(codec->out + codec->at, &(*entries)[k]) - codec->out);
	if (codec->mode != READ)
		return;
	codec->result =
		decode_entries(codec->in + codec->at, codec->in + codec->len, n, codec->entries, codec->max_entries);
	codec->at = codec->len;
	*entries = codec->entries;
}

INLINE void code_append(struct codec *codec, struct raft_append *append)
{
	bool has_time = append->time_ms != 0;

	code_u64(codec, &append->prev_index);
	code_u64(codec, &append->prev_term);
	code_u64(codec, &append->commit);
	code_u64(codec, &append->round);
	code_count(codec, &append->n_entries, 4, WIRE_ENTRIES_MAX);
	code_flags(codec, 4, &has_time, &append->is_distant);
	if (has_time)
		code_u64(codec, &append->time_ms);
	require(codec, has_time == (append->time_ms != 0), WIRE_E_FORMAT);
	code_entries(codec, &append->entries, append->n_entries);
}

/* The flag at the end says what the three numbers before it mean. */
INLINE void code_append_reply(struct codec *codec, struct raft_append_reply *reply)
{
	code_u64(codec, &reply->match);
	code_u64(codec, &reply->round);
	uint64_t first = code_number(codec, reply->rejected ? reply->prev_index : reply->promise_us, 8);
	uint64_t second = code_number(codec, reply->rejected ? reply->conflict_index : reply->lost_clients, 8);
	uint64_t third = code_number(codec, reply->rejected ? reply->conflict_term : 0, 8);
	code_flags(codec, 8, &reply->rejected, NULL);
	if (codec->mode != READ)
		return;
	*(reply->rejected ? &reply->prev_index : &reply->promise_us) = first;
	*(reply->rejected ? &reply->conflict_index : &reply->lost_clients) = second;
	reply->conflict_term = reply->rejected ? third : 0;
}

INLINE void code_endpoint(struct codec *codec, char *text)
{
	size_t len = 0, size = codec->mode == READ ? WIRE_ENDPOINT_MAX : strnlen(text, WIRE_ENDPOINT_MAX);

	code_bytes(codec, text, size);
	code_zeros(codec, ENDPOINT_SIZE - size);
	while (len < WIRE_ENDPOINT_MAX && (uint8_t)text[len] >= 0x20 && text[len] != 0x7f)
		len++;
	require(codec, len > 0 && all_zero((const uint8_t *)text + len, WIRE_ENDPOINT_MAX - len), WIRE_E_FORMAT);
}

/* README.md, "Bodies", has the same list. The message is changed only if it is read. */
INLINE void code_body(struct codec *codec, struct wire_message *m)
{
	switch ((enum wire_type)m->type) {
	case WIRE_VOTE_REQUEST:
		code_u64(codec, &m->vote_request.last_index);
		code_u64(codec, &m->vote_request.last_term);
		code_flags(codec, 8, &m->vote_request.pre_vote, &m->vote_request.transfer);
		return;
	case WIRE_VOTE_REPLY:
		code_u64(codec, &m->vote_reply.request_term);
		code_flags(codec, 8, &m->vote_reply.granted, &m->vote_reply.pre_vote);
		return;
	case WIRE_APPEND:
		code_append(codec, &m->append);
		return;
	case WIRE_APPEND_REPLY:
		code_append_reply(codec, &m->append_reply);
		return;
	case WIRE_TIMEOUT_NOW:
		return;
	case WIRE_HELLO:
		code_u16(codec, &m->hello.version_min);
		code_u16(codec, &m->hello.version_max);
		code_flags(codec, 4, &m->hello.blank, NULL);
		require(codec, m->hello.version_min <= m->hello.version_max, WIRE_E_FORMAT);
		return;
	case WIRE_SNAPSHOT_OFFER:
		code_u64(codec, &m->snapshot_offer.index);
		code_u64(codec, &m->snapshot_offer.term);
		code_u64(codec, &m->snapshot_offer.size);
		if (codec->mode == READ ? codec->at < codec->len : m->snapshot_offer.term_start != 0) {
			code_u64(codec, &m->snapshot_offer.term_start);
			require(codec, m->snapshot_offer.term_start != 0, WIRE_E_FORMAT);
		}
		return;
	case WIRE_SNAPSHOT_REQUEST:
		code_u64(codec, &m->snapshot_request.index);
		code_u64(codec, &m->snapshot_request.term);
		code_u64(codec, &m->snapshot_request.offset);
		code_count(codec, &m->snapshot_request.size, 4, UINT32_MAX);
		code_zeros(codec, 4);
		require(codec, m->snapshot_request.size > 0, WIRE_E_FORMAT);
		require(codec, m->snapshot_request.size <= WIRE_CHUNK_BYTES_MAX, WIRE_E_LIMIT);
		return;
	case WIRE_SNAPSHOT_CHUNK:
		code_u64(codec, &m->snapshot_chunk.index);
		code_u64(codec, &m->snapshot_chunk.term);
		code_u64(codec, &m->snapshot_chunk.offset);
		code_u64(codec, &m->snapshot_chunk.total);
		code_count(codec, &m->snapshot_chunk.size, 4, WIRE_CHUNK_BYTES_MAX);
		code_zeros(codec, 4);
		code_data(codec, &m->snapshot_chunk.data, m->snapshot_chunk.size);
		require(codec,
			m->snapshot_chunk.size > 0 && m->snapshot_chunk.size <= m->snapshot_chunk.total &&
				m->snapshot_chunk.offset <= m->snapshot_chunk.total - m->snapshot_chunk.size,
			WIRE_E_FORMAT);
		return;
	case WIRE_NOT_A_MEMBER:
		code_u64(codec, &m->not_a_member.config_index);
		return;
	case WIRE_CHECKPOINT:
		code_u64(codec, &m->checkpoint.index);
		code_u64(codec, &m->checkpoint.hash);
		code_flags(codec, 8, &m->checkpoint.majority, &m->checkpoint.undecided);
		require(codec, !m->checkpoint.majority || !m->checkpoint.undecided, WIRE_E_FORMAT);
		return;
	case WIRE_ENDPOINT:
		code_endpoint(codec, m->endpoint.peer);
		return;
	case WIRE_CLOCK_QUESTION:
		code_u64(codec, &m->clock_question.number);
		code_u64(codec, &m->clock_question.majority_ms);
		code_flags(codec, 8, &m->clock_question.provisional, NULL);
		return;
	case WIRE_CLOCK_ANSWER:
		code_u64(codec, &m->clock_answer.number);
		code_u64(codec, &m->clock_answer.wall_ms);
		code_u64(codec, &m->clock_answer.time_ms);
		code_u64(codec, &m->clock_answer.log_ms);
		return;
	case WIRE_SUBMIT:
		code_u64(codec, &m->submit.oldest);
		code_u64(codec, &m->submit.applied);
		code_count(codec, &m->submit.n_entries, 8, WIRE_ENTRIES_MAX);
		code_u64(codec, &m->submit.refusals);
		require(codec, m->submit.n_entries > 0, WIRE_E_FORMAT);
		code_entries(codec, &m->submit.entries, m->submit.n_entries);
		return;
	case WIRE_READ_REQUEST:
	case WIRE_READ_REPLY:
		code_u64(codec, &m->read.run);
		code_u64(codec, &m->read.number);
		code_u64(codec, &m->read.index);
		return;
	case WIRE_HASHES:
		code_u64(codec, &m->hashes.first_index);
		code_count(codec, &m->hashes.n, 8, WIRE_HASHES_MAX);
		require(codec, m->hashes.n > 0 && codec->len - codec->at == m->hashes.n * sizeof(uint64_t),
			WIRE_E_FORMAT);
		code_data(codec, &m->hashes.data, m->hashes.n * (uint32_t)sizeof(uint64_t));
		return;
	case WIRE_KEYS:
		code_u64(codec, &m->keys.asks);
		code_u64(codec, &m->keys.answers);
		code_u64(codec, &m->keys.file_digest);
		code_bytes(codec, m->keys.own, WIRE_KEY_SIZE);
		code_bytes(codec, m->keys.served, WIRE_KEY_SIZE);
		code_count(codec, &m->keys.size, 8, WIRE_KEYS_LIST_MAX);
		code_data(codec, &m->keys.list, m->keys.size);
		return;
	case WIRE_SUBMIT_REFUSAL:
		code_u64(codec, &m->submit_refusal.run);
		code_u64(codec, &m->submit_refusal.next);
		code_u64(codec, &m->submit_refusal.refusals);
		return;
	case WIRE_ORIGIN_QUERY:
	case WIRE_ORIGIN_REPLY:
		code_u64(codec, &m->origin.nonce);
		code_u64(codec, &m->origin.recovered_incarnation);
		return;
	case WIRE_MESSAGE:
		code_u64(codec, &m->message.position);
		code_count(codec, &m->message.size, 4, WIRE_MESSAGE_SIZE_MAX);
		code_flags(codec, 4, &m->message.is_probe, NULL);
		code_data(codec, &m->message.data, m->message.size);
		return;
	case WIRE_MESSAGE_RECEIPT:
		code_u64(codec, &m->message.position);
		return;
	}
	raft_assert(codec->mode == READ);
	codec->result = WIRE_E_FORMAT;
}

/* Frames ---------------------------------------------------------------------------------------------- */

size_t wire_encoded_size(const struct wire_message *message)
{
	struct codec codec = {.mode = MEASURE, .at = header_size(message)};

	code_body(&codec, (struct wire_message *)message);
	return codec.result == WIRE_OK ? codec.at : 0;
}

void wire_encode(const struct wire_message *message, uint8_t *buf)
{
	struct codec codec = {.mode = WRITE, .at = header_size(message), .out = buf};

	raft_assert(message->type != WIRE_HELLO || message->hello.version_min <= message->hello.version_max);
	raft_assert(message->type != WIRE_HELLO || message->identity == 0);
	code_body(&codec, (struct wire_message *)message);
	size_t size = codec.at;
	raft_assert(codec.result == WIRE_OK && size <= WIRE_FRAME_SIZE_MAX);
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

int wire_decode(const uint8_t *frame, size_t len, struct raft_entry *entries, uint32_t max_entries,
		struct wire_message *ret_message)
{
	raft_assert(frame != NULL || len == 0);
	raft_assert(entries != NULL || max_entries == 0);

	int r = check_frame(frame, len);
	if (r != WIRE_OK)
		return r;
	struct wire_message message;
	memset(&message, 0, sizeof message); /* an initializer may zero only the first member of the union */
	message.type = frame[AT_TYPE];
	if (frame[AT_VERSION] == 2) {
		if (len < HEADER_SIZE + IDENTITY_SIZE)
			return WIRE_E_SHORT;
		message.identity = get_le64(frame + HEADER_SIZE);
		if (message.identity == 0 || message.type == WIRE_HELLO)
			return WIRE_E_FORMAT;
	}
	message.cluster = get_le64(frame + AT_CLUSTER);
	message.from = get_le64(frame + AT_FROM);
	message.from_incarnation = get_le64(frame + AT_FROM_INCARNATION);
	message.to = get_le64(frame + AT_TO);
	message.term = get_le64(frame + AT_TERM);
	struct codec codec = {.mode = READ,
			      .at = header_size(&message),
			      .in = frame,
			      .len = len,
			      .entries = entries,
			      .max_entries = max_entries};
	code_body(&codec, &message);
	require(&codec, codec.at == len, WIRE_E_FORMAT);
	if (codec.result == WIRE_OK)
		*ret_message = message;
	return codec.result;
}
