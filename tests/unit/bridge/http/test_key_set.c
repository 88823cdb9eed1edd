/* Compares the keys of a listing with a plain table, while a scan and changes alternate. */
#include "bridge/http/store/key_set.h"
#include "common/base/allocator.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define NAMES 64u

struct visited {
	uint64_t revisions[NAMES];
	unsigned n_keys, next;
};

static void visit(void *arg, const struct listed_key *key)
{
	struct visited *visited = arg;
	assert_true(key->name.data[0] >= visited->next);
	visited->next = key->name.data[0] + 1u;
	visited->revisions[key->name.data[0]] = key->revision;
	visited->n_keys++;
}

static void run_seed(unsigned seed)
{
	static const enum reply_line_kind kinds[] = {REPLY_KEY, REPLY_PUT, REPLY_DELETE};
	struct key_set set = {0};
	uint64_t revisions[NAMES] = {0};
	for (unsigned cursor = 0, revision = 1; cursor < NAMES; revision++) {
		uint8_t name = (uint8_t)((unsigned)rand_r(&seed) % NAMES);
		struct reply_line line = {.kind = kinds[rand_r(&seed) % 3], .revision = revision, .key = {&name, 1}};
		if (line.kind == REPLY_KEY) {
			name = (uint8_t)cursor;
			cursor += 1 + (unsigned)rand_r(&seed) % 2;
		}
		struct listed_key *known = key_set_find(&set, line.key);
		assert_int_equal(known != NULL ? known->revision : 0, revisions[name]);
		if (line.kind != REPLY_DELETE)
			key_set_put(&set, &line, 1, false);
		else if (known != NULL)
			key_set_remove(&set, known);
		revisions[name] = line.kind != REPLY_DELETE ? revision : 0;
		struct visited visited = {0};
		key_set_visit(&set, visit, &visited);
		assert_memory_equal(visited.revisions, revisions, sizeof revisions);
		assert_int_equal(visited.n_keys, set.n_keys);
	}
	key_set_clear(&set);
}

static void scanned_and_changed_keys_are_visited_in_order(void **state)
{
	(void)state;
	for (unsigned seed = 1; seed <= 200; seed++)
		run_seed(seed);
	assert_int_equal(memory_used(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(scanned_and_changed_keys_are_visited_in_order),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
