/* Words the error for a write that would end a lock, for all codecs. */
#ifndef RAFT_KV_KV_CLIENT_BASE_LOCK_TEXT_H
#define RAFT_KV_KV_CLIENT_BASE_LOCK_TEXT_H

#include "common/base/fixed_string.h"
#include "kv/client/base/key_space.h"

/* The engine gives LINE_E_LOCKED this text, because only the codec knows the client's prefix and its commands. */
#define LOCK_TEXT_GENERAL "the request would end a lock or a lease, so nothing was written"
#define LOCK_TEXT_ADVICE ", stop its holder, and then run: " /* The request that breaks the lock follows these words. */

enum lock_text_syntax { LOCK_TEXT_LINE, LOCK_TEXT_REDIS };

/* Quotes a key or a holder's value as the line protocol does, and shortens a long one. */
struct fixed_string lock_text_quote(struct bytes word);

/* Names the lock, its holder, and the request that breaks it. The answer must have the error LINE_E_LOCKED. */
struct fixed_string lock_text(const struct answer *answer, const struct key_space *space, enum lock_text_syntax syntax);

#endif
