/* Tests a connection's key prefix: it is added to every request and stripped from every reply. Also tests access rights. */
#include "kv/client/base/key_space.h"
#include "kv/client/line/line_protocol.h"
#include "kv/client/engine/request.h"
#include "kv/format/operation_numbers.h"
#include "kv/protocol/request.h"
#include "kv/store/range_read.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

struct world {
	struct key_space space;
	struct line_protocol protocol;
	struct codec_state codec_state;
	struct pool pool;
	uint8_t text[8192];
	struct line_problem problem;
};

static int start(void **state)
{
	struct world *world = calloc(1, sizeof *world);
	assert_non_null(world);
	key_space_init(&world->space, "app", (const uint8_t *)"app/", 4, true);
	line_protocol_init(&world->protocol);
	world->codec_state = (struct codec_state){.codec = &world->protocol.codec, .space = &world->space};
	*state = world;
	return 0;
}

static int tear_down(void **state)
{
	struct world *world = *state;
	line_protocol_fini(&world->protocol);
	pool_fini(&world->pool);
	free(world);
	return 0;
}

/* Parses the line in world->text, which must have space for a newline. */
static bool read_call(struct world *world, size_t size, struct request_call *ret_call)
{
	struct codec_input input = {0};
	world->text[size] = '\n';
	int r = world->protocol.codec.read(&world->codec_state, world->text, size + 1, &input);
	*ret_call = input.call;
	return r == CODEC_CALL;
}

/* Returns NULL and sets world->problem if the request is rejected. */
static struct request *ask(struct world *world, const char *text)
{
	struct request_call call;
	size_t size = strlen(text);
	assert_true(size < sizeof world->text);
	memcpy(world->text, text, size);
	assert_true(read_call(world, size, &call));
	if (!key_space_allows(&world->space, &call, &world->problem))
		return NULL;
	struct request *request = request_new(&world->pool, &call, &world->space);
	assert_non_null(request);
	return request;
}

static void expect_bytes(const uint8_t *data, size_t size, const char *expected)
{
	if (size != strlen(expected) || (size > 0 && memcmp(data, expected, size) != 0))
		fail_msg("expected '%s', got '%.*s'", expected, (int)size, (const char *)data);
}

static void expect_key(struct world *world, const char *text, const char *key)
{
	struct request *request = ask(world, text);
	assert_non_null(request);
	expect_bytes(request->bytes, request->key_size, key);
	request_release(&world->pool, request);
}

static void expect_steps(struct world *world, const char *text, const char *const *keys)
{
	struct request *request = ask(world, text);
	struct kv_step step;
	assert_non_null(request);
	assert_int_equal(request->key_size, 0);
	assert_true(kv_steps_valid(request->bytes, request->payload_size));
	struct kv_steps steps = {request->bytes, request->payload_size};
	while (kv_steps_next(&steps, &step)) {
		if (*keys == NULL) {
			fail_msg("more steps than keys");
			return;
		}
		expect_bytes(step.key, step.key_size, *keys++);
	}
	assert_null(*keys);
	request_release(&world->pool, request);
}
#define EXPECT_STEPS(world, text, ...) expect_steps(world, text, (const char *const[]){__VA_ARGS__, NULL})

static void expect_range(struct world *world, const char *text, const char *from, const char *end)
{
	struct request *request = ask(world, text);
	struct kv_range range;
	assert_non_null(request);
	assert_true(kv_range_decode(request->bytes, request->payload_size, &range));
	expect_bytes(range.from, range.from_size, from);
	expect_bytes(range.end, range.end_size, end);
	request_release(&world->pool, request);
}

static void every_request_has_whole_keys(void **state)
{
	struct world *world = *state;
	expect_key(world, "put k v", "app/k");
	expect_key(world, "get k", "app/k");
	expect_key(world, "get -s k", "app/k");
	expect_key(world, "delete k", "app/k");
	expect_key(world, "cas k 0 v", "app/k");
	EXPECT_STEPS(world, "put -t 5 k v", "app/k");
	EXPECT_STEPS(world, "expire k 5", "app/k");
	EXPECT_STEPS(world, "ttl k", "app/k");
	EXPECT_STEPS(world, "delete -p k", "app/k");
	EXPECT_STEPS(world, "delete -p --yes \"\"", "app/");
	EXPECT_STEPS(world, "txn if a 1 equal b x put c y delete d get e", "app/a", "app/b", "app/c", "app/d", "app/e");
}

static void no_range_leaves_the_space(void **state)
{
	struct world *world = *state;
	expect_range(world, "scan \"\"", "app/", "app0");
	expect_range(world, "scan s/", "app/s/", "app/s0");
	expect_range(world, "scan \"\\xff\"", "app/\xff", "app0");
	expect_range(world, "scan -a s/b s/", "app/s/b", "app/s0");
	expect_range(world, "count \"\"", "app/", "app0");
	expect_range(world, "range \"\" \"\"", "app/", "app0");
	expect_range(world, "range a b", "app/a", "app/b");
	expect_range(world, "range -a x a \"\"", "app/x", "app0");
	expect_range(world, "range \"\" \"\\xff\\xff\"", "app/", "app/\xff\xff");
}

static void a_copy_has_two_whole_keys(void **state)
{
	struct world *world = *state;
	static const uint8_t operations[] = {KV_STEP_COPY, KV_STEP_MOVE};
	for (size_t k = 0; k < sizeof operations; k++) {
		struct kv_step step = {.operation = operations[k],
				       .key = (const uint8_t *)"to",
				       .key_size = 2,
				       .argument = (const uint8_t *)"from",
				       .argument_size = 4};
		struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = &step, .n_steps = 1};
		struct request *request = request_new(&world->pool, &call, &world->space);
		assert_non_null(request);
		struct kv_steps steps = {request->bytes, request->payload_size};
		assert_true(kv_steps_valid(request->bytes, request->payload_size));
		assert_true(kv_steps_next(&steps, &step));
		expect_bytes(step.key, step.key_size, "app/to");
		expect_bytes(step.argument, step.argument_size, "app/from");
		request_release(&world->pool, request);
	}
}

static void expect_answer(struct world *world, const struct request *request, const void *data, size_t size, const char *expected)
{
	struct buffer text = {0};
	const struct answer answer = request_answer(request, data, (uint32_t)size);
	world->protocol.codec.write(&world->codec_state, &answer, &(struct output){.pool = &world->pool, .buffer = &text});
	expect_bytes(text.bytes, text.len, expected);
	buffer_release(&world->pool, &text);
}

static void put_key(struct kv_store *store, uint64_t index, const char *key)
{
	struct kv_command command = {.operation = KV_PUT, .key = (const uint8_t *)key, .value = (const uint8_t *)"v"};
	uint8_t bytes[128];
	command.key_size = (uint16_t)strlen(key);
	command.value_size = 1;
	assert_true(kv_command_size(&command) <= sizeof bytes);
	kv_command_encode(&command, bytes);
	(void)kv_store_apply(store, index, 1, bytes, kv_command_size(&command));
}

static void replies_have_keys_without_the_prefix(void **state)
{
	struct world *world = *state;
	struct kv_store *store = kv_store_new();
	static uint8_t data[KV_RANGE_DATA_SIZE_MAX];
	struct kv_range_page page;
	struct kv_range range;
	put_key(store, 1, "aaa");
	put_key(store, 2, "app/k");
	put_key(store, 3, "app/l");
	put_key(store, 4, "app0");
	struct request *request = ask(world, "scan \"\" 1");
	assert_true(kv_range_decode(request->bytes, request->payload_size, &range));
	size_t size = kv_range_read(store, &range, data, &page);
	request->answer = ANSWER_PAGE;
	request->number = 4;
	expect_answer(world, request, data, size, "KEY 2 k v\nMORE 4 k\n");
	request_release(&world->pool, request);
	request = ask(world, "scan -g 0 / \"\""); /* The slash of the space's prefix ends no subfolder. */
	assert_true(kv_range_decode(request->bytes, request->payload_size, &range));
	(void)kv_range_read(store, &range, data, &page);
	assert_int_equal(page.count, 2);
	request_release(&world->pool, request);
	kv_store_free(store);
}

static void a_failed_check_names_the_key_of_the_client(void **state)
{
	struct world *world = *state;
	uint8_t data[KV_RESULTS_HEADER_SIZE + KV_RESULT_HEADER_SIZE] = {0};
	struct kv_result result = {.status = KV_STEP_MISMATCH, .revision = 7, .number = 1};
	struct request *request = ask(world, "txn if a 1 if b 2 get c");
	kv_result_encode(&result, data + KV_RESULTS_HEADER_SIZE);
	request->answer = ANSWER_CHECK_FAILED;
	expect_answer(world, request, data, sizeof data, "MISMATCH 7 b\n");
	result = (struct kv_result){.status = KV_STEP_NOT_FOUND};
	kv_result_encode(&result, data + KV_RESULTS_HEADER_SIZE);
	request->answer = ANSWER_RESULTS;
	request->number = 9;
	expect_answer(world, request, data, sizeof data, "KEY 0 c\nOK 9\n");
	request_release(&world->pool, request);
}

static void without_the_right_to_write_only_reads_pass(void **state)
{
	struct world *world = *state;
	static const char *const writes[] = {"put k v",	  "put -t 5 k v", "delete k",	 "delete -p k",
					     "cas k 0 v", "expire k 5",	  "txn put k v", "txn if a 1 get b delete c"};
	static const char *const reads[] = {"get k", "get -s k", "ttl k", "scan k", "range a b", "count k", "txn get k"};
	world->space.may_write = false;
	for (size_t k = 0; k < sizeof writes / sizeof writes[0]; k++) {
		assert_null(ask(world, writes[k]));
		assert_int_equal(world->problem.error, LINE_E_DENIED);
		assert_non_null(strstr(world->problem.text, "read-only"));
	}
	for (size_t k = 0; k < sizeof reads / sizeof reads[0]; k++) {
		struct request *request = ask(world, reads[k]);
		assert_non_null(request);
		request_release(&world->pool, request);
	}
}

static void the_status_of_the_store_is_hidden_behind_a_prefix(void **state)
{
	struct world *world = *state;
	assert_null(ask(world, "status"));
	assert_int_equal(world->problem.error, LINE_E_DENIED);
}

static void limits_hold_for_whole_keys(void **state)
{
	struct world *world = *state;
	static const char *const requests[] = {"get %s",   "put %s v",	 "put -t 5 %s v", "txn get a get %s", "scan %s",
					       "count %s", "range %s a", "range a %s",	  "scan -a %s \"\""};
	char key[1022], text[1100];
	memset(key, 'k', 1021);
	key[1021] = '\0';
	for (size_t k = 0; k < sizeof requests / sizeof requests[0]; k++) {
		snprintf(text, sizeof text, requests[k], key);
		assert_null(ask(world, text));
		assert_int_equal(world->problem.error, LINE_E_TOO_BIG);
		assert_non_null(strstr(world->problem.text, "1020"));
		snprintf(text, sizeof text, requests[k], key + 1);
		struct request *request = ask(world, text);
		assert_non_null(request);
		request_release(&world->pool, request);
	}
}

static void a_transaction_must_fit_with_all_prefixes(void **state)
{
	struct world *world = *state;
	static const uint8_t value[KV_VALUE_SIZE_MAX];
	struct kv_step steps[2] = {{.operation = KV_STEP_PUT, .key = (const uint8_t *)"k", .key_size = 1, .argument = value},
				   {.operation = KV_STEP_GET, .key = (const uint8_t *)"k", .key_size = 1}};
	struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = steps, .n_steps = 2};
	size_t rest = KV_STEPS_SIZE_MAX - kv_step_size(&steps[0]) - kv_step_size(&steps[1]) - 2 * 4;
	assert_true(rest > KV_VALUE_SIZE_MAX); /* a single value cannot fill the transaction */
	steps[1] = steps[0];
	steps[0].argument_size = KV_VALUE_SIZE_MAX / 2;
	steps[1].argument_size = (uint32_t)(rest - KV_VALUE_SIZE_MAX / 2);
	assert_true(key_space_allows(&world->space, &call, &world->problem));
	request_release(&world->pool, request_new(&world->pool, &call, &world->space));
	steps[1].argument_size++;
	assert_false(key_space_allows(&world->space, &call, &world->problem));
	assert_int_equal(world->problem.error, LINE_E_TOO_BIG);
	assert_true(key_space_allows(&key_space_all, &call, &world->problem));
}

/* Asserts that every key and range of the request lies within the connection's prefix. */
static void check_request(const struct key_space *space, const struct request *request)
{
	const uint8_t *prefix = space->prefix;
	size_t size = space->prefix_size;
	struct kv_steps steps = {request->bytes, request->payload_size};
	struct kv_step step;
	struct kv_range range;
	if (request->key_size > 0) {
		assert_true(request->key_size > size);
		assert_memory_equal(request->bytes, prefix, size);
	} else if (request->kind != REQUEST_WRITE && request->type == KV_REQUEST_RANGE) {
		assert_true(kv_range_decode(request->bytes, request->payload_size, &range));
		assert_true(range.from_size >= size && memcmp(range.from, prefix, size) == 0);
		assert_true(range.end_size > 0);
		assert_true(memcmp(range.end, "app0", range.end_size < 4 ? range.end_size : 4) <= 0);
		assert_true(range.end_size <= 4 || memcmp(range.end, "app0", 4) < 0);
	} else if (request->payload_size > 0) {
		assert_true(kv_steps_valid(request->bytes, request->payload_size));
		while (kv_steps_next(&steps, &step))
			assert_true(step.key_size >= size && memcmp(step.key, prefix, size) == 0);
	}
}

static void no_line_reaches_beyond_the_space(void **state)
{
	static const char *const seeds[] = {"put k v",
					    "put -t 9 k v",
					    "get -s k",
					    "delete -p k",
					    "scan -a k k 9",
					    "scan \"\"",
					    "range a \"\"",
					    "range -a b a c",
					    "count \"\\xff\"",
					    "expire k never",
					    "ttl k",
					    "cas k 0 v",
					    "txn if a 0 equal b c put -t 5 d e get f delete g",
					    "delete k"};
	struct world *world = *state;
	unsigned seed = 7, passed = 0;
	for (unsigned n = 0; n < 200000; n++) {
		const char *text = seeds[(unsigned)rand_r(&seed) % (sizeof seeds / sizeof seeds[0])];
		size_t size = strlen(text);
		struct request_call call;
		memcpy(world->text, text, size);
		for (unsigned k = 0; k < n % 4; k++)
			world->text[(size_t)rand_r(&seed) % size] = (uint8_t)(rand_r(&seed) >> 7);
		if (!read_call(world, size, &call) || !key_space_allows(&world->space, &call, &world->problem))
			continue;
		struct request *request = request_new(&world->pool, &call, &world->space);
		assert_non_null(request);
		check_request(&world->space, request);
		request_release(&world->pool, request);
		passed++;
	}
	assert_true(passed > 50000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(every_request_has_whole_keys, start, tear_down),
		cmocka_unit_test_setup_teardown(no_range_leaves_the_space, start, tear_down),
		cmocka_unit_test_setup_teardown(a_copy_has_two_whole_keys, start, tear_down),
		cmocka_unit_test_setup_teardown(replies_have_keys_without_the_prefix, start, tear_down),
		cmocka_unit_test_setup_teardown(a_failed_check_names_the_key_of_the_client, start, tear_down),
		cmocka_unit_test_setup_teardown(without_the_right_to_write_only_reads_pass, start, tear_down),
		cmocka_unit_test_setup_teardown(the_status_of_the_store_is_hidden_behind_a_prefix, start, tear_down),
		cmocka_unit_test_setup_teardown(limits_hold_for_whole_keys, start, tear_down),
		cmocka_unit_test_setup_teardown(a_transaction_must_fit_with_all_prefixes, start, tear_down),
		cmocka_unit_test_setup_teardown(no_line_reaches_beyond_the_space, start, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
