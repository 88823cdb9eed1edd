/* Splits a line into words, and writes quoted words. */
#include "tests/linearizability/formats/words.h"

#include "tests/linearizability/register.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

static int hex_digit(char c)
{
	const char *digits = "0123456789abcdef";
	const char *found = c == '\0' ? NULL : strchr(digits, c);
	return found == NULL ? -1 : (int)(found - digits);
}

/* Decodes the escape sequence after a backslash. Returns its length without the backslash, or 0 if it is invalid. */
static size_t unescape(const char *text, size_t size, char *ret_byte)
{
	static const char names[] = "\"\\nrt";
	static const char bytes[] = "\"\\\n\r\t";
	if (size >= 3 && text[0] == 'x' && hex_digit(text[1]) >= 0 && hex_digit(text[2]) >= 0) {
		*ret_byte = (char)(hex_digit(text[1]) * 16 + hex_digit(text[2]));
		return 3;
	}
	const char *name = size == 0 || text[0] == '\0' ? NULL : strchr(names, text[0]);
	if (name == NULL)
		return 0;
	*ret_byte = bytes[name - names];
	return 1;
}

/* Decodes a quoted word in place. Returns the offset after the closing quote, or 0 if the word is malformed. */
static size_t quoted_word(char *line, size_t size, size_t begin, struct lin_bytes *ret_word)
{
	size_t in = begin + 1;
	size_t out = begin;
	while (in < size && line[in] != '"') {
		char byte = line[in++];
		if (byte == '\\') {
			size_t taken = unescape(line + in, size - in, &byte);
			if (taken == 0)
				return 0;
			in += taken;
		}
		line[out++] = byte;
	}
	*ret_word = (struct lin_bytes){.data = line + begin, .size = out - begin};
	return in < size ? in + 1 : 0;
}

static size_t plain_word(const char *line, size_t size, size_t begin, struct lin_bytes *ret_word)
{
	size_t end = begin;
	while (end < size && line[end] != ' ') {
		unsigned char c = (unsigned char)line[end];
		if (c < 0x20 || c == 0x7f || c == '"')
			return 0;
		end++;
	}
	*ret_word = (struct lin_bytes){.data = line + begin, .size = end - begin};
	return end;
}

size_t lin_words_split(struct lin_words *words, char *line, size_t size)
{
	size_t at = 0;
	words->count = 0;
	for (;;) {
		while (at < size && line[at] == ' ')
			at++;
		if (at == size)
			return 0;
		words->items = lin_grow(words->items, words->count, &words->capacity, sizeof *words->items);
		struct lin_bytes *word = &words->items[words->count++];
		at = line[at] == '"' ? quoted_word(line, size, at, word) : plain_word(line, size, at, word);
		if (at == 0 || (at < size && line[at] != ' '))
			return words->count;
	}
}

void lin_words_fini(struct lin_words *words)
{
	free(words->items);
	*words = (struct lin_words){0};
}

bool lin_word_is(const struct lin_words *words, size_t k, const char *text)
{
	return k < words->count && words->items[k].size == strlen(text) && memcmp(words->items[k].data, text, words->items[k].size) == 0;
}

bool lin_word_number(const struct lin_words *words, size_t k, uint64_t *ret_number)
{
	uint64_t number = 0;
	if (k >= words->count || words->items[k].size == 0)
		return false;
	for (size_t j = 0; j < words->items[k].size; j++) {
		char c = ((const char *)words->items[k].data)[j];
		if (c < '0' || c > '9' || ckd_mul(&number, number, 10u) || ckd_add(&number, number, (uint64_t)(c - '0')))
			return false;
	}
	*ret_number = number;
	return true;
}

void lin_write_word(struct lin_bytes word, FILE *file)
{
	const unsigned char *data = word.data;
	fputs(" \"", file);
	for (size_t k = 0; k < word.size; k++) {
		if (data[k] == '"' || data[k] == '\\')
			fprintf(file, "\\%c", data[k]);
		else if (data[k] < 0x20 || data[k] == 0x7f)
			fprintf(file, "\\x%02x", data[k]);
		else
			fputc(data[k], file);
	}
	fputc('"', file);
}
