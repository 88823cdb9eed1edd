/*
 * The author of a write, which `raftctl history` shows. It follows the value of a put, delete, cas or transaction (command.h). The store
 * uses only the application, as the owner of the leases that a transaction grants (kv/store/lease_owners.h).
 *
 *   offset size field
 *   0      9    fingerprint: the beginning of the sender's public key; zero if the port has no credentials
 *   9      4    uid, or KV_UID_UNKNOWN
 *   13     1    size of the application's name, at most KV_APPLICATION_SIZE_MAX
 *   14          the name
 *
 * The sender supplies the uid and the application. The leader always writes the fingerprint itself, so a sender can neither forge nor omit
 * it, and need not know the cluster's feature level.
 */
#ifndef RAFT_KV_KV_FORMAT_AUTHOR_H
#define RAFT_KV_KV_FORMAT_AUTHOR_H

#include "common/base/bytes.h"

#include <stdbool.h>

#define KV_FINGERPRINT_SIZE 9U /* In base64, these are exactly the first 12 characters of the key. */
#define KV_UID_UNKNOWN UINT32_MAX
#define KV_APPLICATION_SIZE_MAX 64U
#define KV_AUTHOR_AT_UID KV_FINGERPRINT_SIZE
#define KV_AUTHOR_AT_APPLICATION_SIZE 13U
#define KV_AUTHOR_HEADER_SIZE 14U
#define KV_AUTHOR_SIZE_MAX (KV_AUTHOR_HEADER_SIZE + KV_APPLICATION_SIZE_MAX)

/* What a sender knows about its client. A zeroed struct means that it knows nothing. */
struct kv_user {
	const char *application; /* The name is not owned, and needs no NUL. */
	uint32_t uid;
	bool has_uid;
	uint8_t application_size;
};

/* Writes an author without a fingerprint, and returns its size. */
static inline uint8_t kv_author_encode(const struct kv_user *user, uint8_t *author)
{
	memset(author, 0, KV_FINGERPRINT_SIZE);
	put_le32(author + KV_AUTHOR_AT_UID, user->has_uid ? user->uid : KV_UID_UNKNOWN);
	author[KV_AUTHOR_AT_APPLICATION_SIZE] = user->application_size;
	put_bytes(author + KV_AUTHOR_HEADER_SIZE, (const uint8_t *)user->application, user->application_size);
	return (uint8_t)(KV_AUTHOR_HEADER_SIZE + user->application_size);
}

static inline bool kv_author_is_valid(const uint8_t *author, size_t size)
{
	return size >= KV_AUTHOR_HEADER_SIZE && size <= KV_AUTHOR_SIZE_MAX &&
	       size == KV_AUTHOR_HEADER_SIZE + author[KV_AUTHOR_AT_APPLICATION_SIZE];
}

/* The author must be valid. The result points into it. */
static inline struct kv_user kv_author_user(const uint8_t *author)
{
	uint32_t uid = get_le32(author + KV_AUTHOR_AT_UID);
	return (struct kv_user){.application = (const char *)author + KV_AUTHOR_HEADER_SIZE,
				.uid = uid,
				.has_uid = uid != KV_UID_UNKNOWN,
				.application_size = author[KV_AUTHOR_AT_APPLICATION_SIZE]};
}

#endif
