/* Compares a password or a token without revealing it through timing. */
#ifndef RAFT_KV_COMMON_BASE_SECRET_H
#define RAFT_KV_COMMON_BASE_SECRET_H

#include "common/base/byte_slice.h"

#include <nettle/memops.h>

/* The time depends only on the size of `given`. If the sizes differ, `given` is compared with itself, which hides the secret's size. */
static inline bool secret_equals(struct bytes secret, struct bytes given)
{
	const int is_same_size = secret.size == given.size;
	return memeql_sec(is_same_size ? secret.data : given.data, given.data, given.size) & is_same_size;
}

#endif
