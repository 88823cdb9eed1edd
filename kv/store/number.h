/*
 * Numbers as text: integers of 64 bits, and decimal fractions.
 *
 * Only integer arithmetic: results of floating-point operations can differ between processors, and with them the state of two
 * members.
 */
#ifndef KV_NUMBER_H
#define KV_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_INTEGER_TEXT_MAX 20u
#define KV_DECIMAL_TEXT_MAX 39u

/* Only the way in which kv_integer_write writes a number is one: no spaces, no plus, no leading zeros. */
bool kv_integer_parse(const uint8_t *text, size_t size, int64_t *ret_number);
size_t kv_integer_write(int64_t number, uint8_t ret_text[KV_INTEGER_TEXT_MAX]);

/* A decimal fraction: 20 digits before the point and 17 after it. */
#define KV_DECIMAL_WHOLE_DIGITS 20u
#define KV_DECIMAL_DIGITS 37u
#define KV_DECIMAL_SIZE_MAX 256u /* of a text that may be one */
struct kv_decimal {
	bool negative;			   /* never for 0 */
	uint8_t digits[KV_DECIMAL_DIGITS]; /* the highest first */
};
/* Takes a sign, digits with or without a point, and an exponent: -1.5, .5, 2e3. Places after the 17th are rounded. False: this is no
 * number, or it has more digits before the point. */
bool kv_decimal_parse(const uint8_t *text, size_t size, struct kv_decimal *ret_decimal);
bool kv_decimal_add(const struct kv_decimal *a, const struct kv_decimal *b,
		    struct kv_decimal *ret_sum); /* false: out of range */
/* Without an exponent, without zeros at the end. */
size_t kv_decimal_write(const struct kv_decimal *decimal, uint8_t ret_text[KV_DECIMAL_TEXT_MAX]);

#endif
