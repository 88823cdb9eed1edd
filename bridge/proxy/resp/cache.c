/*
 * Adapts values and keys that exceed the store's limits to a declared cache.
 *
 * Libraries hide the errors of a cache, so a rejected write would leave the key's old value in use. A value that is too large therefore
 * counts as written and evicted at once. A key that is too long cannot simply miss, because INCR would then always reply 1 and SET NX would
 * always succeed. It gets a shorter name instead.
 */
#include "bridge/proxy/resp/internal.h"

#include "kv/format/app_password.h"

#include <sodium/utils.h>

#define HASHED_KEY_SIZE_MAX 65536u
#define HASH_NS_PER_BYTE 5u

bool resp_uses_cache(const struct resp_call *call)
{
	const struct resp_databases *databases = &call->client->databases;
	return call->request.space == NULL && databases->selected == databases->current && resp_in_cache(call);
}

bool resp_client_uses_cache(struct resp *resp, const struct codec_state *codec_state)
{
	struct resp_client *client = codec_state->codec == &resp->codec ? codec_state->data : NULL;
	return client != NULL && resp_uses_cache(&(struct resp_call){.resp = resp, .client = client});
}

/* The name has exactly the largest size, so it stays as it is when a client finds it with SCAN and passes it to DEL. */
struct bytes resp_shorten_key(struct resp_call *call, const struct bytes *key, size_t max)
{
	if (key->size > HASHED_KEY_SIZE_MAX) {
		call->problem = "LIMIT the key is longer than 65536 bytes";
		return *key;
	}
	const struct kv_password_hash hash = kv_app_password_hash(key->data, key->size);
	const size_t n_digits = 2 * sizeof hash.bytes;
	uint8_t *name = resp_scratch(call, max + 1);
	if (name == NULL)
		return *key;
	raft_assert(n_digits < max && max < key->size);
	memcpy(name, key->data, max - n_digits);
	(void)sodium_bin2hex((char *)name + max - n_digits, n_digits + 1, hash.bytes, sizeof hash.bytes);
	resp_add_cost(call, HASH_NS_PER_BYTE * key->size);
	return (struct bytes){name, max};
}

/* A put that has already expired removes the key, and still has the conditions and the result of a put. */
void resp_evict_large_values(struct resp_call *call, size_t first_step)
{
	struct resp *resp = call->resp;
	for (struct kv_step *step = resp->steps + first_step; step < resp->steps + resp->n_steps; step++) {
		if (step->argument_size <= KV_VALUE_SIZE_MAX)
			continue;
		step->argument_size = 0;
		step->deadline = KV_DEADLINE_AT;
		step->time = 1;
	}
	resp_record_rejection(resp, call->client, "uncached-value", "a cache evicts a value above 1 MiB at once, so its key always misses");
}
