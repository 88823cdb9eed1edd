/* See line_protocol.h. raft-kv(7) has the lines. */
#include "bridge/line/line_protocol.h"

#include "daemon/base/assert.h"

#include <stdio.h>
#include <string.h>

static const char too_big_text[] = "the line is longer than 4198464 bytes and was skipped; a key has at most 1024 "
				   "bytes, a value 1048576";
_Static_assert(LINE_SIZE_MAX == 4198464, "the text above names the limit");
static const char typographic_text[] =
	". The line has quotes or blanks as word processors and web pages write them; type plain ones";

static const char redis_text[] =
	"this is a command of Redis, and the connection speaks lines: 'put KEY VALUE' writes and 'get KEY' reads, see "
	"'help'. "
	"Redis's commands work on a new connection that begins with one in capitals, like SET KEY VALUE";

/* Requests ----------------------------------------------------------------------------------------------- */

/* "set a b", or "SET a b" on a connection that began with a line. */
static bool is_redis_command(const struct line_protocol *protocol, const uint8_t *text, size_t len)
{
	uint8_t word[16];
	size_t at = 0, size = 0;
	while (at < len && text[at] == ' ')
		at++;
	for (; at + size < len && text[at + size] > ' '; size++) {
		if (size == sizeof word)
			return false;
		uint8_t c = text[at + size];
		word[size] = c >= 'a' && c <= 'z' ? (uint8_t)(c - ('a' - 'A')) : c;
	}
	return protocol->is_redis_name != NULL && protocol->is_redis_name(word, size, false);
}

static int read_line(struct line_protocol *protocol, uint8_t *text, size_t len, struct codec_input *ret_input)
{
	struct line_request line;
	int r = line_parse(text, len, &line, &ret_input->problem);
	if (r == LINE_REQUEST_BAD && ret_input->problem.error == LINE_E_UNKNOWN_COMMAND &&
	    is_redis_command(protocol, text, len))
		ret_input->problem.text = redis_text;
	if (r != LINE_REQUEST_OK)
		return r == LINE_REQUEST_EMPTY ? CODEC_EMPTY : CODEC_PROBLEM;
	if (!line_codec_read(&protocol->line, &line, &ret_input->call, &ret_input->problem))
		return CODEC_PROBLEM;
	if (ret_input->call.kind != REQUEST_LOCAL)
		return CODEC_CALL;
	ret_input->answer = ret_input->call.value.data;
	ret_input->answer_size = ret_input->call.value.size;
	ret_input->last = line.command == LINE_QUIT;
	return CODEC_ANSWERED;
}

static int read_input(struct speaker *speaker, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	raft_assert(speaker->scanned <= len);
	const uint8_t *newline = memchr(bytes + speaker->scanned, '\n', len - speaker->scanned);
	size_t size = newline == NULL ? len : (size_t)(newline - bytes);
	bool skipped = speaker->skipping;
	bool too_big = size > LINE_SIZE_MAX && !skipped;
	speaker->skipping = newline == NULL && (skipped || too_big);
	speaker->scanned = newline == NULL && !speaker->skipping ? (uint32_t)len : 0;
	if (newline != NULL)
		ret_input->taken = size + 1;
	else if (speaker->skipping)
		ret_input->taken = len;
	if (too_big) {
		ret_input->problem = (struct line_problem){.error = LINE_E_TOO_BIG, .text = too_big_text};
		return CODEC_PROBLEM;
	}
	if (newline == NULL)
		return CODEC_MORE;
	return skipped ? CODEC_EMPTY : read_line(speaker->codec->arg, bytes, size, ret_input);
}

static void skip(struct speaker *speaker, uint8_t *bytes, size_t len)
{
	(void)bytes; /* there is no newline in them */
	(void)len;
	speaker->skipping = true;
	speaker->scanned = 0;
}

/* Answers ------------------------------------------------------------------------------------------------ */

/* A word, a number and a newline: "OK 17". */
static void write_number(struct output *output, const char *word, size_t word_size, uint64_t number)
{
	uint8_t *buf = output_reserve(output, word_size + LINE_U64_SIZE_MAX + 2);
	if (buf == NULL)
		return;
	memcpy(buf, word, word_size);
	size_t size = word_size;
	buf[size++] = ' ';
	size += line_write_u64(buf + size, number);
	buf[size++] = '\n';
	output_use(output, size);
}

/* "VALUE 17 text"; word has its space. */
static void write_value(struct output *output, const char *word, uint64_t revision, const uint8_t *data,
			uint32_t data_size)
{
	bool plain = line_is_plain(data, data_size);
	size_t written = plain ? data_size : line_written_size(data, data_size);
	uint8_t *buf = output_reserve(output, strlen(word) + LINE_U64_SIZE_MAX + 1 + written + 1);
	if (buf == NULL)
		return;
	size_t size = (size_t)(stpcpy((char *)buf, word) - (char *)buf);
	size += line_write_u64(buf + size, revision);
	buf[size++] = ' ';
	size_t value_at = size;
	if (plain) {
		memcpy(buf + size, data, data_size);
		size += data_size;
	} else {
		size += line_write_word(buf + size, data, data_size);
	}
	raft_assert(size == value_at + written);
	buf[size++] = '\n';
	output_use(output, size);
}

static void write_problem(struct output *output, const struct line_problem *problem)
{
	const char *name = line_error_name(problem->error);
	output_add(output, "ERR ", 4);
	output_add(output, name, strlen(name));
	output_add(output, " ", 1);
	if (problem->step > 0) {
		char step[32];
		output_add(output, step, (size_t)snprintf(step, sizeof step, "step %u: ", problem->step));
	}
	output_add(output, problem->text, strlen(problem->text));
	if (problem->typographic)
		output_add(output, typographic_text, sizeof typographic_text - 1);
	output_add(output, "\n", 1);
}

static void write_data(const struct speaker *speaker, const struct answer *answer, struct output *output)
{
	uint8_t *buf = output_reserve(output, line_codec_size(speaker->space, answer));
	if (buf != NULL)
		output_use(output, line_codec_write(speaker->space, answer, buf));
}

static void write_answer(struct speaker *speaker, const struct answer *answer, struct output *output)
{
	switch (answer->kind) {
	case ANSWER_OK:
		write_number(output, "OK", 2, answer->number);
		break;
	case ANSWER_MISMATCH:
		write_number(output, "MISMATCH", 8, answer->number);
		break;
	case ANSWER_NOT_FOUND:
		output_add(output, "NOT_FOUND\n", 10);
		break;
	case ANSWER_VALUE:
		write_value(output, answer->asked == REQUEST_HOLD ? "HELD " : "VALUE ", answer->number, answer->data,
			    answer->size);
		break;
	case ANSWER_RESULTS:
	case ANSWER_CHECK_FAILED:
	case ANSWER_PAGE:
		write_data(speaker, answer, output);
		break;
	case ANSWER_PROBLEM:
		write_problem(output, answer->problem);
		break;
	case ANSWER_TEXT:
		output_add(output, answer->data, answer->size);
		break;
	case ANSWER_NONE:
		raft_assert(answer->kind != ANSWER_NONE);
	}
}

static void write_change(struct speaker *speaker, uint8_t form, const struct kv_event *event, uint64_t at,
			 struct output *output)
{
	(void)form;
	if (event == NULL) {
		write_number(output, "AT", 2, at);
		return;
	}
	uint8_t *buf = output_reserve(output, line_codec_change_size(speaker->space, event));
	if (buf != NULL)
		output_use(output, line_codec_write_change(speaker->space, event, buf));
}

/* Life --------------------------------------------------------------------------------------------------- */

void line_protocol_init(struct line_protocol *protocol)
{
	*protocol = (struct line_protocol){
		.codec = {.arg = protocol,
			  .read = read_input,
			  .skip = skip,
			  .write = write_answer,
			  .change = write_change,
			  .unfinished = "the last line has no newline and was not executed"},
	};
}

void line_protocol_fini(struct line_protocol *protocol)
{
	line_codec_fini(&protocol->line);
}
