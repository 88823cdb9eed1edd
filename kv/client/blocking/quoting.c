/* Quotes users' bytes as words of the line protocol. */
#include "kv/client/blocking/quoting.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/base/utf8.h"

void ctl_print_word(FILE *file, const uint8_t *data, size_t size)
{
	static uint8_t word[LINE_QUOTED_SIZE_MAX(KV_VALUE_SIZE_MAX)];
	raft_assert(size <= KV_VALUE_SIZE_MAX);
	(void)fwrite(word, 1, line_write_word(word, data, size), file);
}

void ctl_add_word(FILE *file, const void *data, size_t size)
{
	(void)fputc(' ', file);
	ctl_print_word(file, data, size);
}

struct quoted_key key_quote(struct bytes key)
{
	struct quoted_key quoted;
	quoted.text[line_write_word((uint8_t *)quoted.text, key.data, min_u64(key.size, KV_KEY_SIZE_MAX))] = '\0';
	return quoted;
}

struct quoted_key key_quote_short(struct bytes key, size_t size_max)
{
	struct quoted_key quoted = key_quote(key);
	size_t size = strnlen(quoted.text, size_max);
	while (!utf8_is_valid((const uint8_t *)quoted.text, size))
		size--;
	quoted.text[size] = '\0';
	return quoted;
}
