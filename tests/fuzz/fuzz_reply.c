/* Parses arbitrary bytes as a line from the bridge. The words of the result must lie inside the line, and a key must fit its limit. */
#include "kv/client/base/reply_line.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_inside(struct bytes word, const uint8_t *text, size_t size)
{
	return word.data == NULL || (word.data >= text && word.data + word.size <= text + size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct reply_line line;
	uint8_t *text = malloc(size > 0 ? size : 1);
	raft_assert(text != NULL);
	put_bytes(text, data, size);
	reply_line_parse(text, size, &line);
	raft_assert(is_inside(line.key, text, size) && is_inside(line.value, text, size) && is_inside(line.prefix, text, size));
	raft_assert(line.key.size <= KV_KEY_SIZE_MAX);
	for (size_t at = 0; reply_line_next_step(&line, &at) != 0;)
		raft_assert(at < line.value.size);
	free(text);
	return 0;
}
