/* See first_codec.h. */
#include "bridge/front/first_codec.h"

#include "bridge/resp/resp.h"

static bool ends_word(uint8_t c)
{
	return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* NULL: more bytes are needed. */
static const struct codec *choose(const struct first_codec *first, const uint8_t *bytes, size_t len)
{
	size_t size = 0;
	if (bytes[0] == '*')
		return first->resp;
	while (size < len && !ends_word(bytes[size]))
		size++;
	if (size < len)
		return resp_is_command(bytes, size, false) ? first->resp : first->line;
	return resp_is_command(bytes, size, true) ? NULL : first->line;
}

static int read_first(struct speaker *speaker, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	const struct first_codec *first = speaker->codec->arg;
	size_t at = 0;
	while (at < len && (bytes[at] == '\r' || bytes[at] == '\n'))
		at++; /* empty lines ask for nothing, whatever the protocol */
	if (at > 0) {
		ret_input->taken = at;
		return CODEC_EMPTY;
	}
	const struct codec *codec = choose(first, bytes, len);
	if (codec == NULL)
		return CODEC_MORE;
	speaker->codec = codec;
	return codec->read(speaker, bytes, len, ret_input);
}

/* Problems that have nothing to do with a request. */
static void write_answer(struct speaker *speaker, const struct answer *answer, struct output *output)
{
	const struct first_codec *first = speaker->codec->arg;
	first->line->write(speaker, answer, output);
}

static void skip(struct speaker *speaker, uint8_t *bytes, size_t len)
{
	const struct first_codec *first = speaker->codec->arg;
	speaker->codec = first->line;
	first->line->skip(speaker, bytes, len);
}

void first_codec_init(struct first_codec *first, const struct codec *line, const struct codec *resp)
{
	*first = (struct first_codec){
		.codec = {.arg = first,
			  .read = read_first,
			  .skip = skip,
			  .write = write_answer,
			  .unfinished = line->unfinished},
		.line = line,
		.resp = resp,
	};
}
