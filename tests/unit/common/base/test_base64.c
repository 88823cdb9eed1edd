#include "common/base/base64.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static void the_vectors_of_rfc_4648_encode_and_decode_in_place(void **state)
{
	static const char *const vectors[] = {"", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"};
	(void)state;
	for (size_t n = 0, size = 0; n < sizeof vectors / sizeof vectors[0]; n++) {
		char text[9];
		*base64_encode(BASE64_STANDARD, (const uint8_t *)"foobar", n, text) = '\0';
		assert_string_equal(text, vectors[n]);
		assert_true(base64_decode(text, BASE64_LENGTH(n), text, &size));
		assert_int_equal(size, n);
		assert_memory_equal(text, "foobar", n);
	}
}

static void only_the_64_characters_of_an_alphabet_are_digits(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 512; k++) {
		struct base64_decoder decoder = {.alphabet = k < 256 ? BASE64_STANDARD : BASE64_URL};
		const char *digits = base64_digits(decoder.alphabet), *digit = memchr(digits, (int)(k % 256), 64);
		assert_int_equal(base64_decode_digit(&decoder, (char)k), digit != NULL);
		assert_int_equal(decoder.bits, digit != NULL ? digit - digits : 0);
	}
}

static void line_breaks_are_skipped_and_wrong_padding_is_rejected(void **state)
{
	static const char *const malformed[] = {"Z", "Zg", "Zg=", "Z===", "Zm8==", "Zm9v=", "====", "Zg==Zg==", "Zm 9v", "Zm-_"};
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
		cmocka_unit_test(the_vectors_of_rfc_4648_encode_and_decode_in_place),
		cmocka_unit_test(only_the_64_characters_of_an_alphabet_are_digits),
		cmocka_unit_test(line_breaks_are_skipped_and_wrong_padding_is_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
