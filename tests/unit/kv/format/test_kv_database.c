/* Tests the folders of Redis databases (kv/format/database.h). */
#include "kv/format/database.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* The key gets a block of exactly its size, so that the sanitizers notice a read beyond it. */
static bool is_in_database(const char *key, size_t size)
{
	struct kv_database_key parts;
	uint8_t *copy = malloc(size > 0 ? size : 1);

	assert_non_null(copy);
	memcpy(copy, key, size);
	bool found = kv_database_of_key(copy, size, &parts);
	free(copy);
	return found;
}

static void the_folders_have_their_documented_names(void **state)
{
	char folder[KV_DATABASE_FOLDER_SIZE];

	(void)state;
	(void)kv_database_folder((const uint8_t *)"shop/", 5, 1, folder);
	assert_string_equal(folder, ".raft-http/db/shop/@1/");
	(void)kv_database_folder(NULL, 0, 10, folder);
	assert_string_equal(folder, ".raft-http/db/@10/");
	assert_int_equal(kv_all_databases_folder((const uint8_t *)"shop/", 5, folder), 20);
	assert_string_equal(folder, ".raft-http/db/shop/@");
}

static void a_key_names_the_database_whose_folder_it_begins_with(void **state)
{
	static const size_t sizes[] = {0, 1, KV_DATABASE_OWNER_MAX};
	char folder[KV_DATABASE_FOLDER_SIZE], key[2 * KV_DATABASE_FOLDER_SIZE];
	uint8_t owner[KV_DATABASE_OWNER_MAX];
	struct kv_database_key parts;

	(void)state;
	memset(owner, '1', sizeof owner);
	for (size_t k = 0; k < sizeof sizes / sizeof *sizes; k++) {
		for (unsigned database = 1; database < KV_DATABASES; database++) {
			size_t size = kv_database_folder(owner, sizes[k], database, folder);
			assert_int_equal(size, strlen(folder));
			(void)snprintf(key, sizeof key, "%suser@2/name", folder);
			assert_true(kv_database_of_key((const uint8_t *)key, strlen(key), &parts));
			assert_int_equal(parts.database, database);
			assert_int_equal(parts.folder_size, size);
			assert_int_equal(parts.owner_size, sizes[k]);
			assert_ptr_equal(parts.owner, key + strlen(KV_DATABASES_FOLDER));
			for (size_t cut = 0; cut <= size; cut++)
				assert_int_equal(is_in_database(key, cut), cut == size);
		}
	}
}

static void other_keys_lie_in_no_database(void **state)
{
	static const char *const tails[] = {"shop/k", "@/k",   "@0/k",	"@01/k",   "@16/k",	   "@150/k",
					    "@1x/k",  "@-1/k", "@@1/k", "a@b@1/k", "@4294967297/k"};
	char key[2 * KV_DATABASE_FOLDER_SIZE];

	(void)state;
	for (size_t k = 0; k < sizeof tails / sizeof *tails; k++)
		assert_false(is_in_database(key, (size_t)snprintf(key, sizeof key, KV_DATABASES_FOLDER "%s", tails[k])));
	assert_false(is_in_database(key, (size_t)snprintf(key, sizeof key, "shop/" KV_DATABASES_FOLDER "@1/k")));
	assert_false(is_in_database(key, (size_t)snprintf(key, sizeof key, KV_DATABASES_FOLDER "%0256u@1/k", 0U)));
}

static void a_prefix_that_is_too_long_or_has_an_at_sign_has_no_databases(void **state)
{
	uint8_t prefix[KV_DATABASE_OWNER_MAX + 1];

	(void)state;
	memset(prefix, 'p', sizeof prefix);
	assert_true(kv_prefix_has_databases(NULL, 0));
	assert_true(kv_prefix_has_databases(prefix, KV_DATABASE_OWNER_MAX));
	assert_false(kv_prefix_has_databases(prefix, sizeof prefix));
	prefix[3] = '@';
	assert_true(kv_prefix_has_databases(prefix, 3));
	assert_false(kv_prefix_has_databases(prefix, 4));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_folders_have_their_documented_names),
		cmocka_unit_test(a_key_names_the_database_whose_folder_it_begins_with),
		cmocka_unit_test(other_keys_lie_in_no_database),
		cmocka_unit_test(a_prefix_that_is_too_long_or_has_an_at_sign_has_no_databases),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
