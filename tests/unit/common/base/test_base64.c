#include "common/base/base64.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static void the_vectors_of_rfc_4648_decode_in_place(void **state)
{
	static const char *const vectors[] = {"", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"};
	(void)state;
	for (size_t n = 0, size = 0; n < sizeof vectors / sizeof vectors[0]; n++) {
		char text[9];
		memcpy(text, vectors[n], strlen(vectors[n]) + 1);
		assert_true(base64_decode(text, strlen(text), (uint8_t *)text, &size));
		assert_int_equal(size, n);
		assert_memory_equal(text, "foobar", n);
	}
}

static void only_the_64_characters_of_the_alphabet_are_digits(void **state)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	uint8_t out[3];
	size_t size;
	(void)state;
	for (int c = 0; c < 256; c++)
		assert_int_equal(base64_decode((char[]){'A', (char)c, 'A', 'A'}, 4, out, &size), memchr(digits, c, 64) != NULL);
}

static void unused_bits_are_ignored_as_in_consul(void **state)
{
	uint8_t out[3];
	size_t size = 0;
	(void)state;
	assert_true(base64_decode("Zh==", 4, out, &size));
	assert_int_equal(size, 1);
	assert_int_equal(out[0], 'f');
}

static void line_breaks_are_skipped_and_wrong_padding_is_rejected(void **state)
{
	static const char *const malformed[] = {"Z", "Zg", "Zg=", "A===", "Zm8==", "Zm9v=", "====", "Zg==Zg==", "Zm 9v", "Zm-_"};
	uint8_t out[8];
	size_t size = 0;
	(void)state;
	assert_true(base64_decode("Zm\r\n8=\n", 7, out, &size));
	assert_int_equal(size, 2);
	for (size_t k = 0; k < sizeof malformed / sizeof malformed[0]; k++)
		assert_false(base64_decode(malformed[k], strlen(malformed[k]), out, &size));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_vectors_of_rfc_4648_decode_in_place),
		cmocka_unit_test(only_the_64_characters_of_the_alphabet_are_digits),
		cmocka_unit_test(unused_bits_are_ignored_as_in_consul),
		cmocka_unit_test(line_breaks_are_skipped_and_wrong_padding_is_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
