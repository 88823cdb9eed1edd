/*
 * Parses and formats 64-bit integers and decimal fractions that are stored as text.
 *
 * Only integer arithmetic is used. Floating-point results can differ between processors, which would make members diverge.
 */
#ifndef RAFT_KV_KV_FORMAT_NUMBER_H
#define RAFT_KV_KV_FORMAT_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_INTEGER_TEXT_MAX 20u
#define KV_DECIMAL_TEXT_MAX 39u

/* Accepts only the canonical form that kv_integer_write() produces, without spaces, plus sign or leading zeros. */
bool kv_integer_parse(const uint8_t *text, size_t size, int64_t *ret_number);
size_t kv_integer_write(int64_t number, uint8_t ret_text[KV_INTEGER_TEXT_MAX]);

/* A decimal fraction has 20 digits before the point and 17 digits after it. */
#define KV_DECIMAL_WHOLE_DIGITS 20u
#define KV_DECIMAL_DIGITS 37u
#define KV_DECIMAL_SIZE_MAX 256u /* maximum length of a text that kv_decimal_parse() accepts */
struct kv_decimal {
	bool negative;			   /* always false for zero */
	uint8_t digits[KV_DECIMAL_DIGITS]; /* most significant digit first */
};
/* Parses a number such as -1.5, .5 or 2e3, and rounds it to 17 decimal places. Returns false if the text is not a number, or has more
 * than 20 digits before the point. */
bool kv_decimal_parse(const uint8_t *text, size_t size, struct kv_decimal *ret_decimal);
bool kv_decimal_add(const struct kv_decimal *a, const struct kv_decimal *b, struct kv_decimal *ret_sum); /* returns false on overflow */
/* Formats the number without an exponent and without trailing zeros. Returns the length. */
size_t kv_decimal_write(const struct kv_decimal *decimal, uint8_t ret_text[KV_DECIMAL_TEXT_MAX]);

#endif
