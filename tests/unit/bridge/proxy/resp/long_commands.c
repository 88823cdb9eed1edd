/* Builds the Redis commands that name or return very many keys, for the tests of the codec. */
#include "tests/unit/bridge/proxy/resp/long_commands.h"

#include "common/base/minmax.h"
#include "kv/format/operation_numbers.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static size_t name_size;

int long_set_up(void **state)
{
	static struct key_space space;
	struct resp_world *world = malloc(sizeof *world);
	assert_non_null(world);
	key_space_init(&space, "app", (const uint8_t *)"app/", strlen("app/"), true);
	resp_world_init(world, &space);
	name_size = LONG_NAME_SIZE_MIN;
	*state = world;
	return 0;
}

int long_set_up_cache(void **state)
{
	(void)long_set_up(state);
	struct resp_world *world = *state;
	world->databases = RESP_LOOKUP_YES;
	world->has_cache = true;
	long_send(world, "SELECT 1\r\n");
	long_expect(world, "+OK\r\n");
	return 0;
}

int long_tear_down(void **state)
{
	struct resp_world *world = *state;
	assert_int_equal(world->out.len, 0);
	assert_int_equal(resp_total_memory(world->resp), 0);
	resp_world_fini(world);
	free(world);
	return 0;
}

void long_set_name_size(size_t size)
{
	name_size = size;
}

const char *long_name(unsigned number)
{
	static char name[KV_KEY_SIZE_MAX + 1];
	(void)snprintf(name, sizeof name, "k%07u", number);
	memset(name + LONG_NAME_SIZE_MIN, '-', name_size - LONG_NAME_SIZE_MIN);
	name[name_size] = '\0';
	return name;
}

static void write_keys(struct resp_world *world, unsigned first, unsigned end, struct kv_step step)
{
	static uint8_t steps[KV_STEPS_SIZE_MAX];
	struct key_space_whole whole;
	step.key_size = (uint16_t)name_size;
	while (first < end) {
		struct kv_command command = {.operation = KV_TRANSACTION, .value = steps};
		for (unsigned n = 0; n < KV_STEPS_MAX && first < end; n++, first++) {
			step.key = (const uint8_t *)long_name(first);
			const struct kv_step *prefixed = key_space_step(world->codec_state.space, &step, &whole);
			if (command.value_size + kv_step_size(prefixed) > sizeof steps)
				break;
			kv_step_encode(prefixed, steps + command.value_size);
			command.value_size += (uint32_t)kv_step_size(prefixed);
		}
		assert_int_equal(resp_world_apply(world, &command).status, KV_DONE);
	}
}

void long_put(struct resp_world *world, unsigned first, unsigned end, uint32_t value_size)
{
	static const uint8_t value[KV_VALUE_SIZE_MAX];
	write_keys(world, first, end, (struct kv_step){.operation = KV_STEP_PUT, .argument = value, .argument_size = value_size});
}

void long_delete(struct resp_world *world, unsigned first, unsigned end)
{
	write_keys(world, first, end, (struct kv_step){.operation = KV_STEP_DELETE});
}

uint64_t long_count_keys(const struct resp_world *world)
{
	struct kv_stats stats;
	kv_store_stats(world->store, &stats);
	return stats.keys;
}

void long_send(struct resp_world *world, const char *text)
{
	resp_world_feed(world, text, strlen(text));
}

void long_send_string(struct resp_world *world, char byte, size_t size)
{
	char piece[60000];
	(void)snprintf(piece, sizeof piece, "$%zu\r\n", size);
	long_send(world, piece);
	memset(piece, byte, min_u64(size, sizeof piece));
	for (; size > 0; size -= min_u64(size, sizeof piece))
		resp_world_feed(world, piece, min_u64(size, sizeof piece));
	long_send(world, "\r\n");
}

static void consume(struct resp_world *world, size_t size)
{
	world->out.at += (uint32_t)size;
	world->out.len -= (uint32_t)size;
}

static void check_start(const struct resp_world *world, const char *start)
{
	assert_true(world->out.len > 0);
	const char *replies = (const char *)world->out.bytes + world->out.at;
	if (world->out.len < strlen(start) || memcmp(replies, start, strlen(start)) != 0)
		fail_msg("expected \"%s\", but got \"%.*s\"", start, (int)min_u64(world->out.len, 200), replies);
}

void long_expect(struct resp_world *world, const char *format, ...)
{
	char text[2 * KV_KEY_SIZE_MAX];
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments);
	va_end(arguments);
	check_start(world, text);
	consume(world, strlen(text));
}

void long_expect_string(struct resp_world *world, char byte, size_t size)
{
	long_expect(world, "$%zu\r\n", size);
	assert_true(world->out.len > size);
	const uint8_t *value = world->out.bytes + world->out.at;
	assert_true(size == 0 || (value[0] == (uint8_t)byte && memcmp(value, value + 1, size - 1) == 0));
	consume(world, size);
	long_expect(world, "\r\n");
}

void long_expect_line(struct resp_world *world, const char *start)
{
	check_start(world, start);
	const uint8_t *line = world->out.bytes + world->out.at, *newline = memchr(line, '\n', world->out.len);
	assert_non_null(newline);
	consume(world, (size_t)(newline - line) + 1);
}
