/*
 * Parses a .env file: lines of `[export] NAME=VALUE`, and comments. A quoted value can span lines.
 *
 * Shells, systemd and the dotenv libraries all read this format, and disagree about parts of it. Those parts are rejected, or get a
 * warning. ${NAME} refers only to an earlier line, so that the result never depends on raftctl's own environment.
 */
#include "common/base/utf8.h"
#include "common/host/fail.h"
#include "daemon/raftctl/verbs/export/formats/key_file.h"
#include "kv/client/blocking/quoting.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>

#define SHELL_NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"
#define NAME_CHARACTERS SHELL_NAME_CHARACTERS ".-/"
#define EXPANDED_MIB_MAX 64U /* Without a limit, a few lines that refer to each other could fill the memory. */

struct env_variable {
	struct bytes name, value;
};

struct env_parser {
	struct key_file *file;
	const char *at;
	uint32_t line;
	size_t indentation;  /* The present assignment begins with this many blanks. */
	struct file_key key; /* This assignment is being read. */
	uint8_t *value;	     /* The buffer has KV_VALUE_SIZE_MAX bytes. key.value.size also counts those that did not fit. */
	void *variables;     /* This is a tree of struct env_variable, for tsearch. */
	size_t expanded_size;
	uint32_t unexpanded_line;		/* This is the first line with a known $NAME without braces, or 0. */
	uint32_t n_backslashes, backslash_line; /* This many values have kept a doubtful backslash, and the first is in this line. */
};

static int reject(const struct env_parser *parser, const char *problem)
{
	return key_file_reject(parser->file, &parser->key, "%s", problem);
}

static struct bytes span_of(const char *text, const char *characters)
{
	return (struct bytes){(const uint8_t *)text, strspn(text, characters)};
}

static void append(struct env_parser *parser, const void *data, size_t size)
{
	if (parser->key.value.size + size <= KV_VALUE_SIZE_MAX)
		memcpy(parser->value + parser->key.value.size, data, size);
	parser->key.value.size += size;
}

/* Variables -------------------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b)
{
	return line_compare(&((const struct env_variable *)a)->name, &((const struct env_variable *)b)->name);
}

static const struct env_variable *find_variable(const struct env_parser *parser, struct bytes name)
{
	const struct env_variable *const *found = tfind(&(struct env_variable){.name = name}, &parser->variables, by_name);
	return found != NULL ? *found : NULL;
}

/* A name that appears twice is rejected later, as in every format. */
static int define_variable(struct env_parser *parser)
{
	struct env_variable *variable = malloc(sizeof *variable);
	if (variable == NULL)
		return ctl_out_of_memory();
	*variable = (struct env_variable){parser->key.key, parser->key.value};
	struct env_variable *const *stored = tsearch(variable, &parser->variables, by_name);
	if (stored == NULL || *stored != variable)
		free(variable);
	return stored != NULL ? CTL_OK : ctl_out_of_memory();
}

static int expand_variable(struct env_parser *parser)
{
	const struct bytes name = span_of(parser->at + strlen("${"), NAME_CHARACTERS);
	if (name.size == 0 || name.data[name.size] != '}')
		return reject(parser, "only ${NAME} is expanded, and no other form such as ${NAME:-default}. Write the value itself, or "
				      "keep the text with single quotes");
	const struct env_variable *variable = find_variable(parser, name);
	if (variable == NULL)
		return key_file_reject(parser->file, &parser->key,
				       "no earlier line defines ${%s}, and the environment is not read. Define it above, or keep the "
				       "text with single quotes",
				       key_quote_short(name, 100).text);
	parser->expanded_size += variable->value.size;
	if (parser->expanded_size > (size_t)EXPANDED_MIB_MAX << 20U)
		return key_file_reject(parser->file, &parser->key, "the variables expand to more than %u MiB in all", EXPANDED_MIB_MAX);
	append(parser, variable->value.data, variable->value.size);
	parser->at += strlen("${}") + name.size;
	return CTL_OK;
}

/* Values ----------------------------------------------------------------------------------------------- */

static bool is_at(const struct env_parser *parser, const char *text)
{
	return strncmp(parser->at, text, strlen(text)) == 0;
}

static bool is_blank(char c)
{
	return c == ' ' || c == '\t';
}

static void skip_blanks(struct env_parser *parser)
{
	parser->at += strspn(parser->at, " \t");
}

static bool is_comment_or_end(char c)
{
	return c == '#' || c == '\n' || c == '\0';
}

/* Reads the beginning of an assignment, up to its equals sign. Returns the name, which is empty if there is no assignment. */
static struct bytes read_name(struct env_parser *parser)
{
	if (is_at(parser, "export ") || is_at(parser, "export\t"))
		parser->at += strlen("export");
	skip_blanks(parser);
	const struct bytes name = span_of(parser->at, NAME_CHARACTERS);
	parser->at += name.size;
	skip_blanks(parser);
	return *parser->at == '=' ? name : (struct bytes){0};
}

static bool is_at_last_backslash(const struct env_parser *parser)
{
	return is_at(parser, "\\\n") && parser->at[2] != '\0';
}

/* The parser is at a backslash that ends a line. Returns true if it continues the line, and false if it belongs to a value such as
 * C:\data\. ../README.md states the rule. */
static bool is_plainly_continued(const struct env_parser *parser)
{
	const char *next_line = parser->at + strlen("\\\n");
	struct env_parser next = {.at = next_line};
	if (is_blank(parser->at[-1]))
		return true;
	skip_blanks(&next);
	if (is_comment_or_end(*next.at) || *next.at == ';')
		return false;
	return (size_t)(next.at - next_line) > parser->indentation || *next.at == '-' || read_name(&next).size == 0;
}

/* Reads a character or a variable outside single quotes. */
static int read_expanding(struct env_parser *parser)
{
	if (is_at(parser, "${"))
		return expand_variable(parser);
	if (is_at(parser, "$${") || is_at(parser, "\\${"))
		return reject(parser,
			      "readers disagree about whether a $ or a backslash escapes ${NAME}. Keep the text with single quotes");
	if (is_at_last_backslash(parser))
		return key_file_reject(parser->file, &(struct file_key){.line = parser->line},
				       "the line ends in a backslash, which continues it for systemd and shells, but not for dotenv. Join "
				       "the lines, or keep the backslash with single quotes");
	if (is_at(parser, "$") && parser->unexpanded_line == 0 &&
	    find_variable(parser, span_of(parser->at + 1, SHELL_NAME_CHARACTERS)) != NULL)
		parser->unexpanded_line = parser->line;
	/* The second of two backslashes escapes nothing. */
	size_t size = is_at(parser, "\\\\") ? 2 : 1;
	append(parser, parser->at, size);
	parser->at += size;
	return CTL_OK;
}

static int read_unquoted(struct env_parser *parser)
{
	const char *end = parser->at;
	for (const char *c = parser->at; !is_comment_or_end(*c) || (*c == '#' && !is_blank(c[-1])); c++)
		if (!is_blank(*c))
			end = c + 1;
	while (parser->at < end) {
		if (is_at_last_backslash(parser) && !is_plainly_continued(parser)) {
			if (parser->n_backslashes++ == 0)
				parser->backslash_line = parser->line;
			append(parser, parser->at++, 1);
		} else {
			CTL_TRY(read_expanding(parser));
		}
	}
	return CTL_OK;
}

static int read_in_double_quotes(struct env_parser *parser)
{
	static const char escapes[] = "nrt\"\\$`", meanings[] = "\n\r\t\"\\$`";
	const char *escape = is_at(parser, "\\") ? memchr(escapes, parser->at[1], sizeof escapes - 1) : NULL;
	if (escape == NULL)
		return read_expanding(parser);
	append(parser, &meanings[escape - escapes], 1);
	parser->at += 2;
	return CTL_OK;
}

static int read_quoted(struct env_parser *parser)
{
	char quote = *parser->at++;
	while (*parser->at != quote) {
		if (*parser->at == '\0')
			return reject(parser, "the value has no closing quote");
		parser->line += *parser->at == '\n';
		if (quote == '\'')
			append(parser, parser->at++, 1);
		else if (read_in_double_quotes(parser) != CTL_OK)
			return CTL_USAGE;
	}
	bool seems_escaped = quote == '\'' && parser->at[-1] == '\\';
	parser->at++;
	skip_blanks(parser);
	if (is_comment_or_end(*parser->at))
		return CTL_OK;
	if (seems_escaped)
		return reject(parser, "readers disagree about \\' in single quotes. Put the value into double quotes");
	return reject(parser, "text follows the closing quote; put the whole value into one pair of quotes");
}

/* Lines ------------------------------------------------------------------------------------------------ */

static int read_assignment(struct env_parser *parser)
{
	struct file_key *key = &parser->key;
	*key = (struct file_key){.line = parser->line, .key = read_name(parser), .value.data = parser->value};
	if (key->key.size == 0)
		return reject(
			parser,
			"a line must be NAME=VALUE or a comment that begins with #, and a name has only ASCII letters, digits and _.-/");
	parser->at++;
	skip_blanks(parser);
	CTL_TRY(is_at(parser, "\"") || is_at(parser, "'") ? read_quoted(parser) : read_unquoted(parser));
	CTL_TRY(key_file_check_sizes(parser->file, key));
	if (!utf8_is_valid(key->value.data, key->value.size))
		return reject(parser, "the value is not valid UTF-8. Save the file as UTF-8");
	key->value = key_file_copy(parser->file, key->value);
	CTL_TRY(key_file_add(parser->file, key));
	return define_variable(parser);
}

int key_file_parse_env(struct key_file *file)
{
	struct env_parser parser = {
		.file = file, .at = (const char *)file->text, .line = 1, .value = key_file_allocate(file, KV_VALUE_SIZE_MAX)};
	int code = CTL_OK;
	if (strlen(parser.at) != file->size)
		return key_file_reject(file, NULL, "the file is corrupt or binary: it has a zero byte");
	for (; code == CTL_OK && *parser.at != '\0'; parser.line++) {
		parser.indentation = strspn(parser.at, " \t");
		parser.at += parser.indentation;
		if (!is_comment_or_end(*parser.at) && *parser.at != ';')
			code = read_assignment(&parser);
		parser.at = strchrnul(parser.at, '\n');
		parser.at += *parser.at == '\n';
	}
	if (code == CTL_OK && parser.unexpanded_line != 0)
		ctl_note("warning: %s, line %" PRIu32 ": $NAME stays as it is, although a shell would expand it. Write ${NAME} for that",
			 file->name, parser.unexpanded_line);
	if (code == CTL_OK && parser.n_backslashes > 0)
		ctl_note("warning: %s, line %" PRIu32 ": the value keeps the backslash at its end, although systemd and shells would "
			 "continue the line. Put the value into single quotes, or join the lines. Such lines: %" PRIu32,
			 file->name, parser.backslash_line, parser.n_backslashes);
	tdestroy(parser.variables, free);
	return code;
}
