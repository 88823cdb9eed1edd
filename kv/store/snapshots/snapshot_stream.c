/*
 * Serializes a snapshot incrementally.
 *
 * The output is a sequence of byte spans. Records are copied straight from the tree, and everything else is first encoded into a small
 * buffer. A span that does not fit the caller's buffer continues in the next call.
 */
#include "kv/store/snapshots/snapshot_stream.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "kv/store/snapshots/snapshot_format.h"
#include "kv/store/state.h"

#include <stdlib.h>

struct kv_snapshot_stream {
	const struct kv_snapshot *snapshot;
	XXH3_state_t *checksum; /* running checksum of all bytes before the trailer */
	enum kv_snapshot_part next;
	uint32_t session; /* index of the session being written */
	uint64_t reply;	  /* sequence number of the next reply to write */
	uint32_t lease;	  /* index of the next lease to write */
	struct kv_path path;
	const uint8_t *span; /* the bytes of the current part that are still to be output */
	size_t span_size;
	uint8_t buf[KV_SNAPSHOT_REPLIES_AT_ONCE * KV_SNAPSHOT_REPLY_SIZE];
};
_Static_assert(sizeof(((struct kv_snapshot_stream *)NULL)->buf) >= KV_SNAPSHOT_HEADER_SIZE, "the header fits");
_Static_assert(sizeof(((struct kv_snapshot_stream *)NULL)->buf) >= KV_SNAPSHOT_SESSION_SIZE_NONCE, "a session fits");

struct kv_snapshot_stream *kv_snapshot_stream_new(const struct kv_snapshot *snapshot)
{
	struct kv_snapshot_stream *stream = malloc(sizeof(*stream));

	if (stream == NULL)
		return NULL;
	stream->checksum = XXH3_createState();
	if (stream->checksum == NULL) {
		free(stream);
		return NULL;
	}
	(void)XXH3_64bits_reset(stream->checksum); /* XXH3_64bits_reset() fails only for a NULL pointer. */
	stream->snapshot = snapshot;
	stream->next = KV_SNAPSHOT_HEADER;
	stream->session = 0;
	stream->lease = 0;
	stream->span_size = 0;
	return stream;
}

struct kv_snapshot_stream *kv_snapshot_stream_free(struct kv_snapshot_stream *stream)
{
	if (stream != NULL) {
		(void)XXH3_freeState(stream->checksum); /* never fails */
		free(stream);
	}
	return NULL;
}

static uint16_t version_of(const struct kv_snapshot *snapshot)
{
	if (snapshot->lag.ms != 0)
		return KV_SNAPSHOT_VERSION_LAG;
	if (snapshot->has_extended_apps)
		return KV_SNAPSHOT_VERSION_EXTENDED_APPS;
	if (snapshot->has_lease_owners)
		return KV_SNAPSHOT_VERSION_OWNERS;
	if (snapshot->extended)
		return KV_SNAPSHOT_VERSION_ATTRIBUTES;
	if (snapshot->shift.exists)
		return KV_SNAPSHOT_VERSION_SHIFT;
	if (snapshot->leases.count > 0)
		return KV_SNAPSHOT_VERSION_LEASES;
	if (snapshot->deadlines > 0 || snapshot->has_transactions)
		return KV_SNAPSHOT_VERSION_TRANSACTIONS;
	return snapshot->has_nonces ? KV_SNAPSHOT_VERSION_NONCES : KV_SNAPSHOT_VERSION;
}

static size_t session_size(const struct kv_snapshot *snapshot)
{
	return version_of(snapshot) == KV_SNAPSHOT_VERSION ? KV_SNAPSHOT_SESSION_SIZE : KV_SNAPSHOT_SESSION_SIZE_NONCE;
}

static size_t leases_header_size(const struct kv_snapshot *snapshot)
{
	return kv_snapshot_leases_size(version_of(snapshot));
}

uint64_t kv_snapshot_stream_size(const struct kv_snapshot *snapshot)
{
	return KV_SNAPSHOT_HEADER_SIZE + (uint64_t)snapshot->session_count * session_size(snapshot) +
	       snapshot->kept_replies * KV_SNAPSHOT_REPLY_SIZE + (uint64_t)snapshot->results.count * KV_SNAPSHOT_RESULTS_OFFSET_BYTES +
	       snapshot->results.bytes + leases_header_size(snapshot) +
	       (uint64_t)snapshot->leases.count * kv_snapshot_lease_size(version_of(snapshot)) + snapshot->apps_size +
	       snapshot->record_bytes + KV_SNAPSHOT_END_SIZE;
}

/* Each write_*() function encodes one part, which may be empty, and selects the next part. ------------------ */

static void span_from_buf(struct kv_snapshot_stream *stream, size_t size)
{
	raft_assert(size <= sizeof(stream->buf));
	stream->span = stream->buf;
	stream->span_size = size;
}

static void write_header(struct kv_snapshot_stream *stream)
{
	const struct kv_snapshot *snapshot = stream->snapshot;

	memcpy(stream->buf + KV_SNAPSHOT_OFFSET_MAGIC, KV_SNAPSHOT_MAGIC, strlen(KV_SNAPSHOT_MAGIC));
	put_le16(stream->buf + KV_SNAPSHOT_OFFSET_VERSION, version_of(snapshot));
	put_le16(stream->buf + KV_SNAPSHOT_OFFSET_RESERVED, 0);
	put_le64(stream->buf + KV_SNAPSHOT_OFFSET_APPLIED, snapshot->applied);
	put_le64(stream->buf + KV_SNAPSHOT_OFFSET_KEYS, snapshot->keys);
	put_le32(stream->buf + KV_SNAPSHOT_OFFSET_SESSIONS, snapshot->session_count);
	put_le32(stream->buf + KV_SNAPSHOT_OFFSET_RESULTS, snapshot->results.count);
	span_from_buf(stream, KV_SNAPSHOT_HEADER_SIZE);
	stream->next = KV_SNAPSHOT_SESSION;
}

static void begin_records(struct kv_snapshot_stream *stream)
{
	kv_tree_seek(stream->snapshot->root, NULL, 0, &stream->path);
	stream->next = kv_path_settle(&stream->path) ? KV_SNAPSHOT_RECORD : KV_SNAPSHOT_END;
}

static void begin_leases(struct kv_snapshot_stream *stream)
{
	if (leases_header_size(stream->snapshot) > 0)
		stream->next = KV_SNAPSHOT_LEASES;
	else
		begin_records(stream);
}

static void begin_results(struct kv_snapshot_stream *stream)
{
	kv_tree_seek(stream->snapshot->results.tree.root, NULL, 0, &stream->path);
	if (kv_path_settle(&stream->path))
		stream->next = KV_SNAPSHOT_RESULTS;
	else
		begin_leases(stream);
}

static void write_session(struct kv_snapshot_stream *stream)
{
	const struct kv_session *session = &stream->snapshot->sessions[stream->session];

	if (stream->session == stream->snapshot->session_count) {
		begin_results(stream);
		return;
	}
	put_le64(stream->buf + KV_SNAPSHOT_SESSION_OFFSET_ID, session->id);
	put_le64(stream->buf + KV_SNAPSHOT_SESSION_OFFSET_LAST, session->last);
	put_le64(stream->buf + KV_SNAPSHOT_SESSION_OFFSET_ACKNOWLEDGED, session->acknowledged);
	put_le64(stream->buf + KV_SNAPSHOT_SESSION_OFFSET_USED, session->used);
	put_le64(stream->buf + KV_SNAPSHOT_SESSION_OFFSET_NONCE, session->nonce);
	span_from_buf(stream, session_size(stream->snapshot));
	stream->reply = session->acknowledged;
	stream->next = KV_SNAPSHOT_REPLIES;
}

static void write_replies(struct kv_snapshot_stream *stream)
{
	const struct kv_session *session = &stream->snapshot->sessions[stream->session];
	size_t size = 0;

	for (; stream->reply <= session->last && size < sizeof(stream->buf); stream->reply++) {
		put_le64(stream->buf + size, *kv_ring_at(session->ring, stream->reply));
		size += KV_SNAPSHOT_REPLY_SIZE;
	}
	span_from_buf(stream, size);
	if (stream->reply > session->last) {
		stream->session++;
		stream->next = KV_SNAPSHOT_SESSION;
	}
}

static void write_results(struct kv_snapshot_stream *stream)
{
	const struct kv_record *record = kv_path_record(&stream->path);

	put_le64(stream->buf + KV_SNAPSHOT_RESULTS_OFFSET_INDEX, kv_record_revision(record));
	put_le32(stream->buf + KV_SNAPSHOT_RESULTS_OFFSET_SIZE, kv_record_value_size(record));
	span_from_buf(stream, KV_SNAPSHOT_RESULTS_OFFSET_BYTES);
	stream->next = KV_SNAPSHOT_RESULTS_BYTES;
}

static void write_results_bytes(struct kv_snapshot_stream *stream)
{
	const struct kv_record *record = kv_path_record(&stream->path);

	stream->span = kv_record_value(record);
	stream->span_size = kv_record_value_size(record);
	if (kv_path_next(&stream->path))
		stream->next = KV_SNAPSHOT_RESULTS;
	else
		begin_leases(stream);
}

static void write_leases(struct kv_snapshot_stream *stream)
{
	const struct kv_leases *leases = &stream->snapshot->leases;

	put_le64(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_NOW, leases->count > 0 ? leases->now : 0);
	put_le64(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_TIME, leases->count > 0 ? leases->time_ms : 0);
	put_le32(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_COUNT, leases->count);
	put_le32(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_RESERVED, 0);
	put_le64(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_SHIFT, (uint64_t)stream->snapshot->shift.ms);
	put_le64(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_GRANTED, leases->granted);
	put_le32(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_FLAGS,
		 (stream->snapshot->shift.exists ? KV_SNAPSHOT_FLAG_SHIFT : 0) |
			 (stream->snapshot->http_converted ? KV_SNAPSHOT_FLAG_HTTP_CONVERTED : 0));
	put_le32(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_APPS_SIZE, stream->snapshot->apps_size);
	put_le64(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_LAG, stream->snapshot->lag.ms);
	put_le64(stream->buf + KV_SNAPSHOT_LEASES_OFFSET_LAG_TIME, stream->snapshot->lag.time_ms);
	span_from_buf(stream, leases_header_size(stream->snapshot));
	stream->next = leases->count > 0 ? KV_SNAPSHOT_LEASE : KV_SNAPSHOT_APPS;
}

static void write_lease(struct kv_snapshot_stream *stream)
{
	const struct kv_leases *leases = &stream->snapshot->leases;
	const struct kv_lease *lease = &leases->slots[stream->lease++];

	put_le64(stream->buf + KV_SNAPSHOT_LEASE_OFFSET_ID, lease->id);
	put_le64(stream->buf + KV_SNAPSHOT_LEASE_OFFSET_ENDS, lease->ends);
	put_le32(stream->buf + KV_SNAPSHOT_LEASE_OFFSET_OWNER, lease->owner);
	span_from_buf(stream, kv_snapshot_lease_size(version_of(stream->snapshot)));
	if (stream->lease == leases->count)
		stream->next = KV_SNAPSHOT_APPS;
}

static void write_apps(struct kv_snapshot_stream *stream)
{
	stream->span = stream->snapshot->apps;
	stream->span_size = stream->snapshot->apps_size;
	begin_records(stream);
}

static void write_record(struct kv_snapshot_stream *stream)
{
	kv_path_prefetch_ahead(&stream->path);
	stream->span = kv_record_image(kv_path_record(&stream->path), &stream->span_size);
	stream->next = kv_path_next(&stream->path) ? KV_SNAPSHOT_RECORD : KV_SNAPSHOT_END;
}

static void write_end(struct kv_snapshot_stream *stream)
{
	put_le64(stream->buf + KV_SNAPSHOT_END_OFFSET_HASH, stream->snapshot->hash);
	put_le64(stream->buf + KV_SNAPSHOT_END_OFFSET_CHECKSUM, XXH3_64bits_digest(stream->checksum));
	span_from_buf(stream, KV_SNAPSHOT_END_SIZE);
	stream->next = KV_SNAPSHOT_NOTHING;
}

static void write_next(struct kv_snapshot_stream *stream)
{
	switch (stream->next) {
	case KV_SNAPSHOT_HEADER:
		write_header(stream);
		return;
	case KV_SNAPSHOT_SESSION:
		write_session(stream);
		return;
	case KV_SNAPSHOT_REPLIES:
		write_replies(stream);
		return;
	case KV_SNAPSHOT_RESULTS:
		write_results(stream);
		return;
	case KV_SNAPSHOT_RESULTS_BYTES:
		write_results_bytes(stream);
		return;
	case KV_SNAPSHOT_LEASES:
		write_leases(stream);
		return;
	case KV_SNAPSHOT_LEASE:
		write_lease(stream);
		return;
	case KV_SNAPSHOT_APPS:
		write_apps(stream);
		return;
	case KV_SNAPSHOT_RECORD:
		write_record(stream);
		return;
	case KV_SNAPSHOT_END:
	case KV_SNAPSHOT_RECORD_BYTES: /* This state occurs only while a snapshot is loaded, never while one is written. */
	case KV_SNAPSHOT_NOTHING:
		break;
	}
	raft_assert(stream->next == KV_SNAPSHOT_END);
	write_end(stream);
}

size_t kv_snapshot_stream_read(struct kv_snapshot_stream *stream, uint8_t *buf, size_t capacity)
{
	size_t size = 0;

	raft_assert(capacity > 0);
	while (size < capacity) {
		size_t n = stream->span_size < capacity - size ? stream->span_size : capacity - size;

		if (n > 0) {
			memcpy(buf + size, stream->span, n);
			size += n;
			stream->span += n;
			stream->span_size -= n;
			continue;
		}
		if (stream->next == KV_SNAPSHOT_NOTHING)
			break;
		/* For speed, the output is normally added to the checksum once per call, at the end. But the trailer holds the checksum,
		 * so the bytes before the trailer must be added now. */
		if (stream->next == KV_SNAPSHOT_END)
			hash_add(stream->checksum, buf, size);
		write_next(stream);
	}
	if (stream->next != KV_SNAPSHOT_NOTHING)
		hash_add(stream->checksum, buf, size);
	return size;
}
