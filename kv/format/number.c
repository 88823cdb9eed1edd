/*
 * Parses, adds and formats integers and decimal fractions that are stored as text.
 */
#include "kv/format/number.h"

#include "common/base/assert.h"

#include <string.h>

#define EXPONENT_MAX 100000000 /* a parsed exponent is capped near this value, which is far too large for any valid number */

/* Integers --------------------------------------------------------------------------------------------------- */

static bool is_digit(uint8_t character)
{
	return character >= '0' && character <= '9';
}

/* Parses a positive decimal number of at most 19 digits, without leading zeros. Returns false for any other text. */
static bool parse_magnitude(const uint8_t *text, size_t size, uint64_t *ret_magnitude)
{
	uint64_t magnitude = 0;

	if (size == 0 || size >= KV_INTEGER_TEXT_MAX || text[0] == '0')
		return false;
	for (size_t i = 0; i < size; i++) {
		if (!is_digit(text[i]))
			return false;
		magnitude = magnitude * 10 + (uint64_t)(text[i] - '0');
	}
	*ret_magnitude = magnitude;
	return true;
}

bool kv_integer_parse(const uint8_t *text, size_t size, int64_t *ret_number)
{
	bool negative = size > 0 && text[0] == '-';
	uint64_t magnitude;

	if (size == 1 && text[0] == '0') {
		*ret_number = 0;
		return true;
	}
	if (!parse_magnitude(text + negative, size - negative, &magnitude))
		return false;
	if (magnitude > (uint64_t)INT64_MAX + negative)
		return false;
	*ret_number = negative ? (int64_t)(0 - magnitude) : (int64_t)magnitude;
	return true;
}

/* Writes the number's decimal digits, and returns their count. */
static size_t write_magnitude(uint64_t magnitude, uint8_t *ret_text)
{
	uint8_t reversed[KV_INTEGER_TEXT_MAX];
	size_t size = 0;

	do {
		reversed[size++] = (uint8_t)('0' + magnitude % 10);
		magnitude /= 10;
	} while (magnitude > 0);
	for (size_t i = 0; i < size; i++)
		ret_text[i] = reversed[size - 1 - i];
	return size;
}

size_t kv_integer_write(int64_t number, uint8_t ret_text[KV_INTEGER_TEXT_MAX])
{
	if (number >= 0)
		return write_magnitude((uint64_t)number, ret_text);
	ret_text[0] = '-';
	return 1 + write_magnitude(0 - (uint64_t)number, ret_text + 1);
}

/* Decimal fractions ------------------------------------------------------------------------------------------ */

/* The result of splitting a number's text into mantissa and exponent. */
struct parts {
	size_t end;    /* length of the mantissa, including the decimal point */
	int64_t whole; /* number of digits before the decimal point */
	int64_t exponent;
};

/* Parses the signed exponent that follows the "e". */
static bool parse_exponent(const uint8_t *text, size_t size, int64_t *ret_exponent)
{
	bool negative = size > 0 && text[0] == '-';
	size_t at = size > 0 && (text[0] == '-' || text[0] == '+');
	int64_t exponent = 0;

	if (at == size)
		return false;
	for (; at < size; at++) {
		if (!is_digit(text[at]))
			return false;
		if (exponent < EXPONENT_MAX)
			exponent = exponent * 10 + (text[at] - '0');
	}
	*ret_exponent = negative ? -exponent : exponent;
	return true;
}

static bool find_parts(const uint8_t *text, size_t size, struct parts *ret_parts)
{
	size_t at = 0, point = size, digits = 0;

	for (; at < size; at++) {
		if (is_digit(text[at]))
			digits++;
		else if (text[at] == '.' && point == size)
			point = at;
		else
			break;
	}
	if (digits == 0)
		return false;
	*ret_parts = (struct parts){.end = at, .whole = (int64_t)(point < at ? point : at)};
	if (at == size)
		return true;
	return (text[at] == 'e' || text[at] == 'E') && parse_exponent(text + at + 1, size - at - 1, &ret_parts->exponent);
}

/* Adds 1 to the least significant digit. Returns false on overflow. */
static bool round_up(struct kv_decimal *decimal)
{
	unsigned position = KV_DECIMAL_DIGITS;

	while (position > 0 && decimal->digits[position - 1] == 9)
		decimal->digits[--position] = 0;
	if (position == 0)
		return false;
	decimal->digits[position - 1]++;
	return true;
}

static bool is_zero(const struct kv_decimal *decimal)
{
	static const uint8_t zeros[KV_DECIMAL_DIGITS];

	return memcmp(decimal->digits, zeros, sizeof(zeros)) == 0;
}

bool kv_decimal_parse(const uint8_t *text, size_t size, struct kv_decimal *ret_decimal)
{
	struct kv_decimal decimal = {.negative = size > 0 && text[0] == '-'};
	size_t sign = size > 0 && (text[0] == '-' || text[0] == '+');
	struct parts parts;
	bool rounds = false;

	if (size > KV_DECIMAL_SIZE_MAX || !find_parts(text + sign, size - sign, &parts))
		return false;
	/* `position` is the index in decimal.digits that the next digit of the text goes to. */
	int64_t position = (int64_t)KV_DECIMAL_WHOLE_DIGITS - parts.whole - parts.exponent;
	for (size_t at = 0; at < parts.end; at++) {
		uint8_t digit = (uint8_t)(text[sign + at] - '0');

		if (text[sign + at] == '.')
			continue;
		if (digit > 0 && position < 0)
			return false;
		if (position >= 0 && position < (int64_t)KV_DECIMAL_DIGITS)
			decimal.digits[position] = digit;
		rounds |= position == (int64_t)KV_DECIMAL_DIGITS && digit >= 5;
		position++;
	}
	if (rounds && !round_up(&decimal))
		return false;
	decimal.negative = decimal.negative && !is_zero(&decimal);
	*ret_decimal = decimal;
	return true;
}

bool kv_decimal_add(const struct kv_decimal *a, const struct kv_decimal *b, struct kv_decimal *ret_sum)
{
	bool subtracts = a->negative != b->negative;
	bool swaps = subtracts && memcmp(a->digits, b->digits, sizeof(a->digits)) < 0;
	const struct kv_decimal *larger = swaps ? b : a, *smaller = swaps ? a : b;
	struct kv_decimal sum = {.negative = larger->negative};
	int carry = 0;

	for (unsigned position = KV_DECIMAL_DIGITS; position-- > 0;) {
		int digit = larger->digits[position] + carry + (subtracts ? -smaller->digits[position] : smaller->digits[position]);

		carry = digit < 0 ? -1 : digit / 10;
		sum.digits[position] = (uint8_t)(digit - 10 * carry);
	}
	if (carry != 0)
		return false;
	sum.negative = sum.negative && !is_zero(&sum);
	*ret_sum = sum;
	return true;
}

size_t kv_decimal_write(const struct kv_decimal *decimal, uint8_t ret_text[KV_DECIMAL_TEXT_MAX])
{
	unsigned first = 0, end = KV_DECIMAL_DIGITS;
	size_t size = 0;

	while (first < KV_DECIMAL_WHOLE_DIGITS - 1 && decimal->digits[first] == 0)
		first++;
	while (end > KV_DECIMAL_WHOLE_DIGITS && decimal->digits[end - 1] == 0)
		end--;
	if (decimal->negative)
		ret_text[size++] = '-';
	for (unsigned position = first; position < end; position++) {
		if (position == KV_DECIMAL_WHOLE_DIGITS)
			ret_text[size++] = '.';
		ret_text[size++] = (uint8_t)('0' + decimal->digits[position]);
	}
	raft_assert(size <= KV_DECIMAL_TEXT_MAX);
	return size;
}
