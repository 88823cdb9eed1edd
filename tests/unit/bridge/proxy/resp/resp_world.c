/* Runs the bridge's Redis codec with one connection and an in-memory store, for the tests of the codec. */
#include "tests/unit/bridge/proxy/resp/resp_world.h"

#include "common/base/assert.h"
#include "kv/protocol/facts.h"
#include "kv/store/range_read.h"

#include <stdlib.h>
#include <string.h>

static uint64_t get_time_us(void)
{
	return RESP_WORLD_TIME_MS * 1000;
}

static void get_server_stats(void *arg, struct resp_server_stats *ret_stats)
{
	(void)arg;
	*ret_stats = (struct resp_server_stats){.connections = 1, .connections_max = 10, .accepted = 1, .uptime_s = 90};
}

/* Only the fixture's own connection may receive pushed messages. */
static void push(void *arg, struct codec_state *codec_state, const void *bytes, size_t size)
{
	struct resp_world *world = arg;
	struct output output = {.pool = &world->pool, .buffer = &world->out};
	raft_assert(codec_state == &world->codec_state);
	output_add(&output, bytes, size);
}

static void subscribe(void *arg, struct kv_watch_prefix prefix, bool begins)
{
	struct resp_world *world = arg;
	if (begins)
		(void)cover_add(&world->subscribed, prefix);
}

static void describe(void *arg, const struct codec_state *codec_state, struct resp_connection *ret_connection)
{
	const struct resp_world *world = arg;
	(void)codec_state;
	*ret_connection = (struct resp_connection){.unread = world->out.capacity};
}

static void warn(enum resp_warning warning, const char *text)
{
	(void)warning;
	raft_assert(strchr(text, '\n') == NULL);
}

static enum resp_lookup has_databases(void *arg, struct codec_state *codec_state, bool may_wait)
{
	(void)codec_state;
	(void)may_wait;
	return ((const struct resp_world *)arg)->databases;
}

static bool has_cache(void *arg, const struct key_space *space)
{
	(void)space;
	return ((const struct resp_world *)arg)->has_cache;
}

void resp_world_init(struct resp_world *world, const struct key_space *space)
{
	*world = (struct resp_world){.store = kv_store_new(), .databases = RESP_LOOKUP_NO};
	world->resp = resp_new(&(struct resp_options){.pool = &world->pool,
						      .time_us = get_time_us,
						      .get_server_stats = get_server_stats,
						      .push = push,
						      .subscribe = subscribe,
						      .describe = describe,
						      .warn = warn,
						      .applications = {.has_databases = has_databases, .has_cache = has_cache},
						      .arg = world,
						      .password = ""});
	raft_assert(world->store != NULL && world->resp != NULL);
	world->codec_state = (struct codec_state){.codec = resp_codec(world->resp), .space = space, .may_flush = true};
	world->asker = &world->codec_state;
	world->replies = &world->out;
}

void resp_world_fini(struct resp_world *world)
{
	world->codec_state.codec->end(&world->codec_state);
	resp_free(world->resp);
	kv_store_free(world->store);
	for (unsigned k = 0; k < RESP_WORLD_LOG_MAX; k++)
		free(world->log[k].command);
	buffer_release(&world->pool, &world->in);
	buffer_release(&world->pool, &world->out);
	pool_fini(&world->pool);
}

/* Answers -------------------------------------------------------------------------------------------------- */

static void answer(struct resp_world *world, struct request *request, enum answer_kind kind, const uint8_t *data, size_t size)
{
	struct output output = {.pool = &world->pool, .buffer = world->replies};
	request->answer = (uint8_t)kind;
	request->number = world->index;
	request->is_logged_read = world->logs_reads && request->kind == REQUEST_READ;
	const struct answer written = request_answer(request, data, (uint32_t)size);
	world->asker->codec->write(world->asker, &written, &output);
	raft_assert(!output.failed);
}

static void answer_results(struct resp_world *world, struct request *request, const struct kv_reply *reply)
{
	struct kv_results results;
	struct kv_result result;
	if (request->repeats && kv_results_decode(reply->results, reply->results_size, &results) && kv_results_next(&results, &result))
		request->total = (uint64_t)result.number;
	raft_assert(reply->status == KV_DONE || reply->status == KV_CHECK_FAILED);
	answer(world, request, reply->status == KV_DONE ? ANSWER_RESULTS : ANSWER_CHECK_FAILED, reply->results, reply->results_size);
}

static void answer_status(struct resp_world *world, struct request *request)
{
	uint8_t data[KV_STATUS_SIZE];
	struct kv_stats stats;
	kv_store_stats(world->store, &stats);
	raft_assert(request->type == STATUS_CALL_ENCODED);
	kv_status_encode(data, &(struct kv_member_status){
				       .keys = stats.keys, .deadline_keys = stats.deadlines, .store_bytes = 5000, .store_max_bytes = 9000});
	answer(world, request, ANSWER_TEXT, data, sizeof data);
}

/* Passes on the events of the newest entry that a leader would send for the subscriptions' prefixes. */
static void tell_events(struct resp_world *world, const uint8_t *command, size_t size)
{
	static uint8_t data[KV_WATCH_DATA_SIZE_MAX];
	struct kv_watch watch = {.position.after = world->index - 1, .n_prefixes = (uint8_t)world->subscribed.n};
	struct kv_watch_writer writer;
	struct kv_watch_page page;
	struct kv_event event;
	for (unsigned k = 0; k < watch.n_prefixes; k++)
		watch.prefixes[k] = cover_get(&world->subscribed, k);
	while (kv_watch_page_begin(&writer, &watch, world->store, 0, world->index, data)) {
		(void)kv_watch_page_add(&writer, command, size);
		raft_assert(kv_watch_page_decode(data, kv_watch_page_end(&writer), &page));
		while (kv_watch_event_decode(&page, &event))
			raft_assert(resp_changed(world->resp, &event));
		watch.position = page.position;
	}
	raft_assert(resp_entry_ended(world->resp));
	while (resp_get_demand(world->resp).backlog > 0)
		(void)resp_deliver(world->resp, 1); /* pauses after every unit of work */
}

struct kv_reply resp_world_apply(struct resp_world *world, const struct kv_command *command)
{
	struct resp_world_entry *entry = &world->log[++world->index % RESP_WORLD_LOG_MAX];
	free(entry->command);
	entry->size = kv_command_size(command);
	entry->command = malloc(entry->size);
	raft_assert(entry->command != NULL);
	kv_command_encode(command, entry->command);
	struct kv_reply reply = kv_store_apply(world->store, world->index, RESP_WORLD_TIME_MS, entry->command, entry->size);
	if (resp_get_demand(world->resp).messages)
		tell_events(world, entry->command, entry->size);
	return reply;
}

/* Applies a write. Subscribers are notified before the writer gets its reply. */
static void write_store(struct resp_world *world, struct request *request)
{
	struct kv_command command = {.operation = request->operation,
				     .key = request->bytes,
				     .key_size = request->key_size,
				     .value = request->bytes + request->key_size,
				     .value_size = request->value_size};
	struct kv_reply reply = resp_world_apply(world, &command);
	if (request->operation == KV_TRANSACTION)
		answer_results(world, request, &reply);
	else
		answer(world, request, reply.status == KV_OK ? ANSWER_OK : ANSWER_NOT_FOUND, NULL, 0);
}

static void read_range(struct resp_world *world, struct request *request)
{
	struct kv_range range;
	struct kv_range_page page;
	uint8_t *data = malloc(KV_RANGE_DATA_SIZE_MAX);
	bool valid = kv_range_decode(request->bytes, request->payload_size, &range);
	raft_assert(data != NULL && valid);
	answer(world, request, ANSWER_PAGE, data, kv_range_read(world->store, &range, data, &page));
	free(data);
}

static void read_changes(struct resp_world *world, struct request *request)
{
	static uint8_t data[KV_WATCH_DATA_SIZE_MAX];
	struct kv_watch watch;
	struct kv_watch_writer writer;
	bool valid = kv_watch_decode(request->bytes, request->payload_size, &watch);
	raft_assert(valid && (watch.flags == KV_WATCH_STALE) == (request->kind == REQUEST_STALE));
	uint64_t log_begin = world->index > RESP_WORLD_LOG_MAX ? world->index - RESP_WORLD_LOG_MAX : 0;
	bool more = kv_watch_page_begin(&writer, &watch, world->store, log_begin, world->index, data);
	for (uint64_t index = watch.position.after + 1; more && index <= world->index; index++) {
		const struct resp_world_entry *entry = &world->log[index % RESP_WORLD_LOG_MAX];
		more = kv_watch_page_add(&writer, entry->command, entry->size);
	}
	answer(world, request, ANSWER_PAGE, data, kv_watch_page_end(&writer));
}

static void read_store(struct resp_world *world, struct request *request)
{
	struct kv_value value;
	if (request->type == KV_REQUEST_WATCH) {
		read_changes(world, request);
		return;
	}
	if (request->type == KV_REQUEST_RANGE) {
		read_range(world, request);
		return;
	}
	if (request->type == KV_REQUEST_READ) {
		struct kv_reply reply = kv_store_read(world->store, RESP_WORLD_TIME_MS, request->bytes, request->payload_size);
		answer_results(world, request, &reply);
		return;
	}
	if (kv_store_get(world->store, request->bytes, request->key_size, &value))
		answer(world, request, ANSWER_VALUE, value.data, value.size);
	else
		answer(world, request, ANSWER_NOT_FOUND, NULL, 0);
}

static void execute(struct resp_world *world, const struct request_call *call)
{
	struct request problem = {
		.kind = (uint8_t)call->kind, .answer = ANSWER_PROBLEM, .form = call->form, .reply_type = call->reply_type};
	const struct key_space *space = call->space != NULL ? call->space : world->asker->space;
	world->n_calls++;
	if (world->before_call != NULL)
		world->before_call(world, call);
	if (!key_space_allows(space, call, &problem.problem)) {
		answer(world, &problem, ANSWER_PROBLEM, NULL, 0);
		return;
	}
	struct request *request = request_new(&world->pool, call, space);
	raft_assert(request != NULL);
	if (world->fails) {
		request->problem = (struct line_problem){.error = world->problem, .text = "it failed"};
		answer(world, request, ANSWER_PROBLEM, NULL, 0);
	} else if (request->kind == REQUEST_STATUS) {
		answer_status(world, request);
	} else if (request->kind == REQUEST_WRITE) {
		write_store(world, request);
	} else {
		read_store(world, request);
	}
	request_release(&world->pool, request);
}

static void execute_with_follow_ups(struct resp_world *world, const struct request_call *call)
{
	while (call != NULL) {
		execute(world, call);
		call = world->asker->follow_up;
		world->asker->follow_up = NULL;
	}
}

/* Requests ------------------------------------------------------------------------------------------------- */

/* Handles the next request in the input. Returns false if more bytes are needed. */
static bool take_one(struct resp_world *world)
{
	struct output output = {.pool = &world->pool, .buffer = world->replies};
	struct codec_input input;
	input.consumed = input.work = 0;
	input.last = false;
	int r = world->asker->codec->read(world->asker, world->in.bytes + world->in.at, world->in.len, &input);
	raft_assert(input.consumed <= world->in.len && r != CODEC_PROBLEM);
	if (r == CODEC_WAIT) {
		raft_assert((world->asker->busy || input.work > 0) && input.consumed == 0);
		world->asker->busy = false;
		world->n_waits++;
		return true;
	}
	raft_assert(r == CODEC_MORE || r == CODEC_CALL || input.consumed > 0 || input.last); /* A long MGET makes several calls. */
	if (r == CODEC_CALL)
		execute_with_follow_ups(world, &input.call);
	else if (r == CODEC_ANSWERED)
		output_add(&output, input.answer, input.answer_size);
	world->in.at += (uint32_t)input.consumed;
	world->in.len -= (uint32_t)input.consumed;
	world->ended |= input.last;
	return r != CODEC_MORE;
}

void resp_world_feed(struct resp_world *world, const void *bytes, size_t size)
{
	struct output input = {.pool = &world->pool, .buffer = &world->in};
	output_add(&input, bytes, size);
	while (world->in.len > 0 && !world->ended && take_one(world))
		;
	if (world->in.len == 0 || world->ended)
		buffer_release(&world->pool, &world->in);
}
