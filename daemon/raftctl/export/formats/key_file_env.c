/*
 * Parses a .env file: lines of `[export] NAME=VALUE`, and comments after #. A quoted value can span lines.
 *
 * The readers of this format disagree about ${NAME}, so it is rejected unless it is quoted as literal text.
 */
#include "daemon/raftctl/export/formats/encoding.h"
#include "daemon/raftctl/fail.h"

#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-/"

static const char has_variable[] =
	"variables such as ${NAME} are not expanded. Write the value itself, or keep the text with single quotes";

struct env_parser {
	char *at;
	uint32_t line;
};

static bool is_blank(char c)
{
	return c == ' ' || c == '\t';
}

static void skip_blanks(struct env_parser *parser)
{
	parser->at += strspn(parser->at, " \t");
}

static bool is_at_comment_or_end(const struct env_parser *parser)
{
	return *parser->at == '#' || *parser->at == '\n' || *parser->at == '\0';
}

/* Each of the next three functions returns what is wrong, or NULL. */
static const char *parse_unquoted(struct env_parser *parser, struct line_word *ret)
{
	const char *begin = parser->at, *end = begin;
	for (; !is_at_comment_or_end(parser) || (*parser->at == '#' && !is_blank(parser->at[-1])); parser->at++)
		if (!is_blank(*parser->at))
			end = parser->at + 1;
	*ret = (struct line_word){(const uint8_t *)begin, (size_t)(end - begin)};
	return memmem(begin, ret->size, "${", 2) != NULL ? has_variable : NULL;
}

static const char *parse_quoted(struct env_parser *parser, struct line_word *ret)
{
	static const char escapes[] = "nrt\"\\$", meanings[] = "\n\r\t\"\\$";
	char quote = *parser->at, *begin = parser->at + 1, *at = begin, *out = begin;
	for (; *at != quote; at++) {
		if (*at == '\0')
			return "the value has no closing quote";
		if (quote == '"' && at[0] == '$' && at[1] == '{')
			return has_variable;
		parser->line += *at == '\n';
		const char *escape = quote == '"' && *at == '\\' ? memchr(escapes, at[1], sizeof escapes - 1) : NULL;
		*out++ = escape != NULL ? meanings[escape - escapes] : *at;
		at += escape != NULL;
	}
	*ret = (struct line_word){(const uint8_t *)begin, (size_t)(out - begin)};
	parser->at = at + 1;
	skip_blanks(parser);
	return is_at_comment_or_end(parser) ? NULL : "text follows the closing quote; put the whole value into one pair of quotes";
}

static const char *parse_assignment(struct env_parser *parser, struct file_key *key)
{
	if (strncmp(parser->at, "export", strlen("export")) == 0 && is_blank(parser->at[strlen("export")]))
		parser->at += strlen("export");
	skip_blanks(parser);
	key->key = (struct line_word){(const uint8_t *)parser->at, strspn(parser->at, NAME_CHARACTERS)};
	parser->at += key->key.size;
	skip_blanks(parser);
	if (key->key.size == 0 || *parser->at != '=')
		return "a line must be NAME=VALUE or a comment that begins with #, and a name has only ASCII letters, digits and _.-/";
	parser->at++;
	skip_blanks(parser);
	const char *problem =
		*parser->at == '"' || *parser->at == '\'' ? parse_quoted(parser, &key->value) : parse_unquoted(parser, &key->value);
	if (problem == NULL && !encoding_is_utf8(key->value.data, key->value.size))
		return "the value is not valid UTF-8. Save the file as UTF-8";
	return problem;
}

int key_file_parse_env(struct key_file *file)
{
	struct env_parser parser = {.at = (char *)file->text, .line = 1};
	int code =
		strlen(parser.at) == file->size ? CTL_OK : key_file_reject(file, NULL, "the file is corrupt or binary: it has a zero byte");
	for (; code == CTL_OK && *parser.at != '\0'; parser.line++) {
		struct file_key key = {.line = parser.line};
		skip_blanks(&parser);
		if (!is_at_comment_or_end(&parser)) {
			const char *problem = parse_assignment(&parser, &key);
			code = problem != NULL ? key_file_reject(file, &key, "%s", problem) : key_file_add(file, &key);
		}
		parser.at = strchrnul(parser.at, '\n');
		parser.at += *parser.at == '\n';
	}
	return code;
}
