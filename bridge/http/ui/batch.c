/* Deletes the next keys of a folder in one transaction. It spares the keys that are locked or newer than the option `index`. */
#include "bridge/http/ui/ui.h"

#include "common/json/json.h"

#define SHRINK_FACTOR 4U /* If a batch exceeds a transaction's size limit, the retry divides its number of keys by this. */

/* A batch lives in the scratch arena. A page of names has at most 256 KiB, so a transaction can name each of them twice. */
struct folder_batch {
	struct batch_key {
		struct bytes name;
		uint64_t revision;
		enum fate { DELETED, LOCKED, CHANGED } fate;
	} keys[KV_REMOVED_KEYS_MAX];
	unsigned n_keys, n_deleted, limit;
	struct bytes next;
};

static void request_batch(struct store_call *call, unsigned limit);

static void write_names(struct json *json, const char *field, const struct folder_batch *batch, enum fate fate)
{
	json_begin_array(json, field);
	for (const struct batch_key *key = batch->keys; key < batch->keys + batch->n_keys; key++)
		if (key->fate == fate)
			json_base64(json, NULL, key->name.data, key->name.size);
	json_end_array(json);
}

static void reply_batch(struct store_call *call, const struct folder_batch *batch, uint64_t revision)
{
	struct json json = http_json(call->http);
	json_begin_object(&json, NULL);
	json_u64(&json, "deleted", batch->n_deleted);
	json_u64_string(&json, "revision", revision);
	write_names(&json, "locked", batch, LOCKED);
	write_names(&json, "changed", batch, CHANGED);
	ui_reply_page(call, &json, batch->next);
}

static void on_committed(struct store_call *call, void *context, const struct reply_line *line)
{
	const struct folder_batch *batch = context;
	if (reply_line_is_error(line, LINE_E_TOO_BIG) && batch->limit >= SHRINK_FACTOR)
		request_batch(call, batch->limit / SHRINK_FACTOR);
	else if (call_record_error(call, line, true))
		call_reject(call, call->problem);
	else if (line->kind == REPLY_MISMATCH)
		request_batch(call, batch->limit); /* The next attempt spares the key that has changed, so the attempts end. */
	else
		reply_batch(call, batch, line->revision);
}

/* Locking a key changes its revision, so these conditions also protect a key that is locked after it was listed. */
static void commit(struct store_call *call, struct folder_batch *batch)
{
	struct evbuffer *out = lane_request(LANE_LARGE_WRITES, on_committed, call, batch);
	append_text(out, "txn" LEASES_FENCE);
	for (const struct batch_key *key = batch->keys; key < batch->keys + batch->n_keys; key++)
		if (key->fate == DELETED)
			write_check(out, "", key->name, key->revision);
	for (const struct batch_key *key = batch->keys; key < batch->keys + batch->n_keys; key++)
		if (key->fate == DELETED)
			write_delete(out, "", key->name);
	append_text(out, "\n");
}

static void add_key(struct store_call *call, struct folder_batch *batch, const struct reply_line *line)
{
	enum fate fate = line->revision > call->options.index ? CHANGED : DELETED;
	if (line->details.lease != 0)
		fate = LOCKED;
	batch->keys[batch->n_keys++] = (struct batch_key){arena_copy(&call->scratch, line->key), line->revision, fate};
	batch->n_deleted += fate == DELETED;
}

static void on_name_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct folder_batch *batch = context;
	if (line->kind == REPLY_KEY) {
		if (!key_is_reserved(line->key) && batch->n_keys < batch->limit)
			add_key(call, batch, line);
	} else if (call_record_error(call, line, false)) {
		call_reject(call, call->problem);
	} else {
		batch->next = arena_copy(&call->scratch, line->kind == REPLY_MORE ? line->key : bytes_of(""));
		commit(call, batch);
	}
}

static void request_batch(struct store_call *call, unsigned limit)
{
	arena_release(&call->scratch);
	struct folder_batch *batch = arena_get(&call->scratch, sizeof *batch);
	batch->limit = limit;
	struct evbuffer *out = lane_request(LANE_LISTS, on_name_line, call, batch);
	append_text(out, "range -k -x -a");
	write_word(out, ui_request_of(call)->from);
	ui_write_range(out, call->key, call->key, limit);
}

void ui_delete_batch(struct store_call *call)
{
	if (!ui_rejects_folder(call))
		request_batch(call, KV_REMOVED_KEYS_MAX);
}
