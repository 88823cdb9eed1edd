/* Arbitrary bytes as a line: no crash, and every word that is read survives being written and read again. */
#include "kv/client/base/key_space.h"
#include "kv/client/line/line_protocol.h"

#include "common/base/assert.h"
#include "kv/client/base/line_details.h"

#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_word(const struct bytes *word)
{
	struct line line;
	uint8_t *written = malloc(LINE_QUOTED_SIZE_MAX(word->size));
	raft_assert(written != NULL);
	size_t n = line_write_word(written, word->data, word->size);
	raft_assert(n == line_written_size(word->data, word->size) && n <= LINE_QUOTED_SIZE_MAX(word->size));
	raft_assert(memchr(written, '\n', n) == NULL);
	raft_assert(line_split(written, n, &line) == LINE_OK && line.n_words == 1);
	raft_assert(line.words[0].size == word->size && memcmp(line.words[0].data, word->data, word->size) == 0);
	free(written);
}

/* Every step that a line can ask for is one that the members accept, alone. */
static void check_step(const struct kv_step *step)
{
	size_t size = kv_step_size(step);
	uint8_t *bytes = malloc(size);
	raft_assert(bytes != NULL);
	kv_step_encode(step, bytes);
	raft_assert(size > KV_STEPS_SIZE_MAX || kv_steps_valid(bytes, size));
	free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct line line;
	struct line_protocol protocol;
	struct codec_input input = {0};
	struct bytes whole = {data, size};
	uint8_t *copy = malloc(size + 1);
	raft_assert(copy != NULL);
	if (size > 0)
		memcpy(copy, data, size);
	if (line_split(copy, size, &line) == LINE_OK)
		for (unsigned k = 0; k < line.n_words; k++)
			check_word(&line.words[k]);
	if (size > 0) {
		uint8_t pairs[LINE_DETAILS_SIZE_MAX];
		struct kv_details details;
		memcpy(copy, data, size);
		if (line_split_details(copy, size, &line, &details))
			raft_assert(line_write_details(pairs, &details) <= sizeof pairs);
		memcpy(copy, data, size);
		check_word(&whole);
	}
	line_protocol_init(&protocol);
	copy[size] = '\n';
	if (protocol.codec.read(&(struct codec_state){.codec = &protocol.codec, .space = &key_space_all}, copy, size + 1, &input) == CODEC_CALL) {
		const struct request_call *call = &input.call;
		raft_assert(call->key.size <= KV_KEY_SIZE_MAX && call->value.size <= KV_VALUE_SIZE_MAX);
		raft_assert(call->range == NULL ||
			    (call->range->from_size <= KV_KEY_SIZE_MAX && call->range->end_size <= KV_KEY_SIZE_MAX));
		for (size_t k = 0; k < call->n_steps; k++)
			check_step(&call->steps[k]);
	}
	line_protocol_fini(&protocol);
	free(copy);
	return 0;
}
