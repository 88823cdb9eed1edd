/* Tests the passwords of applications (kv/format/app_password.h). */
#include "kv/format/app_password.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define PASSWORD "0123456789abcdef0123456789abcdef0123456789abcdef"

static void a_password_has_48_lowercase_hexadecimal_digits(void **state)
{
	uint8_t text[] = PASSWORD "0";

	(void)state;
	for (size_t size = 0; size < sizeof text; size++)
		assert_int_equal(kv_app_password_is_valid(text, size), size == 48);
	for (unsigned byte = 0; byte <= UINT8_MAX; byte++) {
		text[KV_APP_PASSWORD_LENGTH - 1] = (uint8_t)byte;
		assert_int_equal(kv_app_password_is_valid(text, KV_APP_PASSWORD_LENGTH), memchr(PASSWORD, (int)byte, 16) != NULL);
	}
}

/* Stored hashes must stay valid in later releases. The expected bytes come from sha256sum. */
static void the_hash_is_sha256_of_the_text(void **state)
{
	const struct kv_password_hash hash = kv_app_password_hash((const uint8_t *)PASSWORD, KV_APP_PASSWORD_LENGTH);

	(void)state;
	assert_memory_equal(hash.bytes,
			    "\x34\xc2\x6e\x15\x4b\xab\x5f\xf5\x44\xf2\x9f\x87\x47\xa6\x91\xd0"
			    "\xfe\xdd\x3b\x8a\x51\x65\x5f\x27\xd0\xf5\x85\xb1\xb2\x75\x39\x70",
			    sizeof hash.bytes);
}

static void a_hash_finds_only_the_application_that_has_it(void **state)
{
	static const struct kv_app_table table = {.n = 3,
						  .rows = {{.name = "none"},
							   {.name = "one", .n_passwords = 1, .passwords = {{{1}}, {{4}}}},
							   {.name = "two", .n_passwords = 2, .passwords = {{{2}}, {{3}}}},
							   {.name = "removed", .n_passwords = 1, .passwords = {{{5}}}}}};
	const struct kv_app *const wanted[] = {NULL, &table.rows[1], &table.rows[2], &table.rows[2], NULL, NULL};

	(void)state;
	for (size_t k = 0; k < sizeof wanted / sizeof wanted[0]; k++) {
		struct kv_password_hash hash = {{(uint8_t)k}};
		assert_ptr_equal(kv_app_table_find_password(&table, &hash), wanted[k]);
		hash.bytes[sizeof hash.bytes - 1] = 1;
		assert_null(kv_app_table_find_password(&table, &hash));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_password_has_48_lowercase_hexadecimal_digits),
		cmocka_unit_test(the_hash_is_sha256_of_the_text),
		cmocka_unit_test(a_hash_finds_only_the_application_that_has_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
