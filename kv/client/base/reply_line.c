#include "kv/client/base/reply_line.h"

/* A layout says what follows the first word of a line. */
enum layout {
	LAYOUT_NOTHING,
	LAYOUT_ITEM,	 /* REVISION [KEY [VALUE [DETAILS]]] */
	LAYOUT_VALUE,	 /* REVISION VALUE */
	LAYOUT_NUMBER,	 /* REVISION NUMBER */
	LAYOUT_KEY,	 /* KEY */
	LAYOUT_IDENTITY, /* CLUSTER APPLICATION PREFIX */
	LAYOUT_MEMBER,	 /* ID ROLE, and then fields that only people read */
	LAYOUT_ERROR,	 /* CODE TEXT */
	LAYOUT_TEXT,	 /* TEXT */
};

struct reply_form {
	struct bytes name;
	enum reply_line_kind kind;
	enum layout layout;
	unsigned n_words_min; /* This minimum includes the first word. It is 0 if the line is not split as a whole. */
};

#define NAME(text)                                                                                                                         \
	{                                                                                                                                  \
		(const uint8_t *)(text), sizeof(text) - 1                                                                                  \
	}

/* The frequent forms come first, because the search is linear. */
static const struct reply_form forms[] = {
	{NAME("KEY"), REPLY_KEY, LAYOUT_ITEM, 3},	  {NAME("OK"), REPLY_OK, LAYOUT_ITEM, 1},
	{NAME("PUT"), REPLY_PUT, LAYOUT_ITEM, 4},	  {NAME("AT"), REPLY_AT, LAYOUT_ITEM, 2},
	{NAME("DELETE"), REPLY_DELETE, LAYOUT_ITEM, 3},	  {NAME("EXPIRE"), REPLY_DELETE, LAYOUT_ITEM, 3},
	{NAME("MORE"), REPLY_MORE, LAYOUT_ITEM, 3},	  {NAME("MISMATCH"), REPLY_MISMATCH, LAYOUT_ITEM, 2},
	{NAME("VALUE"), REPLY_VALUE, LAYOUT_VALUE, 3},	  {NAME("HELD"), REPLY_HELD, LAYOUT_VALUE, 3},
	{NAME("COUNT"), REPLY_COUNT, LAYOUT_NUMBER, 3},	  {NAME("TTL"), REPLY_TTL, LAYOUT_NUMBER, 3},
	{NAME("LEASED"), REPLY_KEY, LAYOUT_KEY, 2},	  {NAME("NOT_FOUND"), REPLY_NOT_FOUND, LAYOUT_NOTHING, 1},
	{NAME("PONG"), REPLY_PONG, LAYOUT_NOTHING, 1},	  {NAME("IDENTITY"), REPLY_IDENTITY, LAYOUT_IDENTITY, 4},
	{NAME("member"), REPLY_MEMBER, LAYOUT_MEMBER, 0}, {NAME("ERR"), REPLY_ERROR, LAYOUT_ERROR, 0},
	{NAME("STUCK"), REPLY_STUCK, LAYOUT_TEXT, 0},	  {NAME("APP"), REPLY_KEY, LAYOUT_KEY, 2},
};

static const struct reply_form *find_form(const uint8_t *text, size_t size)
{
	struct bytes name = {text, 0};
	while (name.size < size && text[name.size] != ' ')
		name.size++;
	for (size_t k = 0; k < sizeof forms / sizeof *forms; k++)
		if (bytes_equal(name, forms[k].name))
			return &forms[k];
	return NULL;
}

/* The text of a line is not quoted. It reaches from the space at the offset `at` to the end of the line. */
static bool read_text(const uint8_t *text, size_t size, size_t at, struct bytes *ret)
{
	if (at == size)
		return false;
	*ret = (struct bytes){text + at + 1, size - at - 1};
	return true;
}

static bool read_word(uint8_t *text, size_t size, size_t *at, struct bytes *ret)
{
	return line_next_word(text, size, at, ret) == LINE_OK && ret->data != NULL;
}

static bool read_item(const struct bytes *words, struct reply_line *line)
{
	if (!line_read_u64(&words[1], &line->revision)) {
		if (line->kind != REPLY_OK)
			return false;
		line->kind = REPLY_REPORTED;
		line->value = words[1];
		return true;
	}
	line->has_expired = line->kind == REPLY_DELETE && line_word_is(&words[0], "EXPIRE");
	line->key = words[2];
	line->value = words[3];
	return true;
}

static bool read_number(const struct bytes *word, struct reply_line *line)
{
	if (line->kind != REPLY_TTL || !line_word_is(word, "never"))
		return line_read_u64(word, &line->number);
	line->number = KV_LEASE_ENDLESS;
	return true;
}

/* Removes the words "spared N" from the end of an OK or COUNT line. Returns the remaining size. */
static size_t read_spared(const uint8_t *text, size_t size, struct reply_line *line)
{
	const struct bytes lead = bytes_of(" spared ");
	const uint8_t *found = memmem(text, size, lead.data, lead.size);
	if (found == NULL)
		return size;
	const size_t at = (size_t)(found - text);
	const struct bytes number = bytes_after((struct bytes){text, size}, at + lead.size);
	return line_read_u64(&number, &line->n_spared) ? at : size;
}

static bool read_fields(const struct reply_form *form, uint8_t *text, size_t size, struct reply_line *line)
{
	size_t at = form->name.size;
	struct bytes id;
	if (form->layout == LAYOUT_TEXT)
		return read_text(text, size, at, &line->value);
	if (form->layout == LAYOUT_ERROR)
		return read_word(text, size, &at, &line->key) && read_text(text, size, at, &line->value);
	if (form->layout == LAYOUT_MEMBER)
		return read_word(text, size, &at, &id) && line_read_u64(&id, &line->number) && read_word(text, size, &at, &line->value);

	if (form->kind == REPLY_OK || form->kind == REPLY_COUNT)
		size = read_spared(text, size, line);
	struct line split;
	const struct bytes *words = split.words;
	if (!line_split_details(text, size, &split, &line->details) || split.n_words < form->n_words_min)
		return false;
	if (form->layout == LAYOUT_ITEM)
		return read_item(words, line);
	if (form->layout == LAYOUT_NUMBER)
		return read_item(words, line) && read_number(&words[2], line);
	if (form->layout == LAYOUT_VALUE) {
		line->value = words[2];
		return line_read_u64(&words[1], &line->revision);
	}
	if (form->layout == LAYOUT_KEY || form->layout == LAYOUT_IDENTITY) {
		line->key = words[1];
		line->value = words[2];
		line->prefix = words[3];
	}
	return true;
}

void reply_line_parse(uint8_t *text, size_t size, struct reply_line *ret)
{
	const struct reply_form *form = find_form(text, size);
	*ret = (struct reply_line){.kind = form != NULL ? form->kind : REPLY_UNREADABLE};
	/* The size of a key is checked here, because clients copy keys into buffers of that size. */
	if (form != NULL && (!read_fields(form, text, size, ret) || ret->key.size > KV_KEY_SIZE_MAX))
		*ret = (struct reply_line){.kind = REPLY_UNREADABLE};
}

uint64_t reply_line_next_step(const struct reply_line *error, size_t *at)
{
	const struct bytes lead = bytes_of(*at == 0 ? "step " : ", ");
	if (error->kind != REPLY_ERROR || !bytes_begin_with(bytes_after(error->value, *at), lead))
		return 0;
	const struct bytes rest = bytes_after(error->value, *at + lead.size);
	struct bytes digits = {rest.data, 0};
	while (digits.size < rest.size && rest.data[digits.size] != ',' && rest.data[digits.size] != ':')
		digits.size++;
	uint64_t step;
	if (digits.size == rest.size || !line_read_u64(&digits, &step))
		return 0;
	*at += lead.size + digits.size;
	return step;
}
