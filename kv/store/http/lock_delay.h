/*
 * The lock-delays of HTTP sessions. A gateway with the prefix P that locks P + NAME also writes the lingering key
 * P + ".raft-http/last/" + NAME. Only the store knows whether the session still had the lock at its end, and only the store sees all
 * prefixes. So it marks that key when the delay starts, and finds it for any gateway.
 */
#ifndef RAFT_KV_KV_STORE_HTTP_LOCK_DELAY_H
#define RAFT_KV_KV_STORE_HTTP_LOCK_DELAY_H

#include "kv/store/state.h"

/* Call this when the end of the client lease `lease` has released the key. */
void kv_lock_delay_start(struct kv_store *store, const uint8_t *key, size_t key_size, uint64_t lease);
bool kv_lock_delay_runs(const struct kv_store *store, const uint8_t *key, size_t key_size);
/* Returns the units of work that kv_lock_delay_runs can take. */
uint64_t kv_lock_delay_effort(size_t key_size);

#endif
