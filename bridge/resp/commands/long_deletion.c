/*
 * DEL, UNLINK, and an EXEC of only these commands, in a declared cache.
 *
 * The keys of a cache may vanish singly at any time, so a deletion that does not fit into one transaction is split into several. Each part
 * takes as many of the remaining keys as fit, so a deletion that fits is still atomic. The store skips the keys whose values exceed its
 * limit for one transaction, and the next part begins with these.
 */
#include "bridge/resp/internal.h"

#define KEY_COST_NS 100u /* estimated nanoseconds to copy a key, or to write a command's reply */
#define PARTLY_DELETED "UNKNOWN the cluster failed during a large deletion, so some of its keys may remain; send the request again"

enum key_state { KEY_PENDING, KEY_DELETED, KEY_MISSING };

struct deleted_key {
	const uint8_t *name;
	uint16_t size;
	uint8_t state;	   /* enum key_state */
	bool ends_command; /* This is the last key of its DEL or UNLINK. */
};

struct resp_deletion {
	struct resp_sequence sequence;
	bool is_exec;
	uint32_t n_commands, n_keys;
	uint32_t first_pending; /* No key before this one is pending. */
	uint8_t *free_bytes;	/* The names follow the array of keys. */
	struct deleted_key keys[];
};

void resp_deletion_measure(struct resp_deletion_size *size, const struct line_word *words, uint32_t n)
{
	size->n_keys += n - 1;
	for (uint32_t k = 1; k < n; k++)
		size->name_bytes += words[k].size;
}

bool resp_may_split_deletion(const struct resp_call *call)
{
	const struct resp_databases *databases = &call->client->databases;
	return resp_in_cache(call) && databases->selected == databases->current;
}

/* The parts ------------------------------------------------------------------------------------------------ */

static void ask_for_part(struct resp_call *call, const struct resp_deletion *deletion)
{
	size_t size = 0, prefix_size = call->client->codec_state->space->prefix_size;
	for (uint32_t k = deletion->first_pending; k < deletion->n_keys && call->resp->n_steps < KV_STEPS_MAX; k++) {
		const struct deleted_key *key = &deletion->keys[k];
		if (key->state != KEY_PENDING)
			continue;
		size += KV_STEP_HEADER_SIZE + prefix_size + key->size;
		if (size > KV_VALUE_SIZE_MAX) /* The rest of the log entry is left for its author. */
			break;
		(void)resp_step(call, KV_STEP_DELETE, &(struct line_word){key->name, key->size});
	}
}

/* Every part makes progress. The store skips all of its keys only after it has removed as many expired ones as its limit allows. */
static void handle_answer(struct resp_sequence *sequence, const struct resp_response *response)
{
	struct resp_deletion *deletion = (struct resp_deletion *)sequence;
	struct kv_results results = response->results;
	struct kv_result result;
	sequence->error_after_write = PARTLY_DELETED;
	if (response->answer->kind != ANSWER_RESULTS)
		sequence->error = PARTLY_DELETED;
	for (uint32_t k = deletion->first_pending; k < deletion->n_keys; k++) {
		struct deleted_key *key = &deletion->keys[k];
		if (key->state != KEY_PENDING)
			continue;
		if (!kv_results_next(&results, &result))
			break;
		if (result.status != KV_STEP_LIMIT)
			key->state = result.status == KV_STEP_OK ? KEY_DELETED : KEY_MISSING;
	}
	while (deletion->first_pending < deletion->n_keys && deletion->keys[deletion->first_pending].state != KEY_PENDING)
		deletion->first_pending++;
}

static void write_reply(struct resp_call *call, const struct resp_deletion *deletion)
{
	int64_t n_deleted = 0;
	if (deletion->is_exec)
		resp_put_array(&call->reply, deletion->n_commands);
	for (uint32_t k = 0; k < deletion->n_keys; k++) {
		n_deleted += deletion->keys[k].state == KEY_DELETED;
		if (!deletion->keys[k].ends_command)
			continue;
		resp_put_integer(&call->reply, n_deleted);
		n_deleted = 0;
	}
	resp_add_cost(call, (uint64_t)deletion->n_commands * KEY_COST_NS);
}

static bool advance(struct resp_sequence *sequence, struct resp_call *call)
{
	const struct resp_deletion *deletion = (struct resp_deletion *)sequence;
	bool has_pending = deletion->first_pending < deletion->n_keys;
	if (has_pending)
		ask_for_part(call, deletion);
	else
		write_reply(call, deletion);
	return has_pending;
}

static const struct resp_sequence_type deletion_type = {.advance = advance, .handle_answer = handle_answer};

/* Beginning ------------------------------------------------------------------------------------------------ */

struct resp_deletion *resp_deletion_begin(struct resp_call *call, struct resp_deletion_size size)
{
	if (!resp_deletion_is_allowed(size))
		call->problem = RESP_DELETION_TOO_LARGE;
	struct resp_deletion *deletion =
		resp_sequence_begin(call, &deletion_type, sizeof *deletion + size.n_keys * sizeof *deletion->keys + size.name_bytes);
	if (deletion == NULL)
		return NULL;
	deletion->is_exec = call->command->run == resp_exec;
	deletion->free_bytes = (uint8_t *)(deletion->keys + size.n_keys);
	resp_add_cost(call, (uint64_t)size.n_keys * KEY_COST_NS);
	return deletion;
}

/* All keys are checked before the first part, because a later part could not fail without having written. */
void resp_deletion_add(struct resp_call *call, struct resp_deletion *deletion, const struct line_word *words, uint32_t n)
{
	const struct key_space *space = call->client->codec_state->space;
	for (uint32_t k = 1; k < n && !resp_has_failed(call); k++) {
		resp_check_key(call, &words[k]);
		if (space->prefix_size + words[k].size > KV_KEY_SIZE_MAX)
			resp_fail(call, "LIMIT %s", space->too_long);
		deletion->keys[deletion->n_keys++] =
			(struct deleted_key){.name = deletion->free_bytes, .size = (uint16_t)words[k].size, .ends_command = k == n - 1};
		put_bytes(deletion->free_bytes, words[k].data, words[k].size);
		deletion->free_bytes += words[k].size;
	}
	deletion->n_commands++;
}
