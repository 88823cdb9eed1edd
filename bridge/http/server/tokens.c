#include "bridge/http/server/tokens.h"

#include "common/base/secret.h"
#include "common/files/text_file.h"
#include "common/service/service.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <syslog.h>

#define TOKENS_MAX 64u
#define TOKEN_SIZE_MIN 16u
#define TOKEN_SIZE_MAX 256u
#define FILE_SIZE_MAX (32u * 1024u)
#define TOKEN_ADVICE "a token of 16 to 256 ASCII characters without spaces; make one with: head -c 24 /dev/urandom | base64"

static struct bytes tokens[TOKENS_MAX];
static unsigned n_tokens;

static struct bytes trim(struct bytes text)
{
	while (text.size > 0 && isspace(text.data[0]))
		text = bytes_after(text, 1);
	while (text.size > 0 && isspace(text.data[text.size - 1]))
		text.size--;
	return text;
}

static bool is_valid(struct bytes token)
{
	for (size_t k = 0; k < token.size; k++)
		if (!isgraph(token.data[k]))
			return false;
	return token.size >= TOKEN_SIZE_MIN && token.size <= TOKEN_SIZE_MAX;
}

static bool parse_lines(const char *name, struct bytes text)
{
	bool is_one_token = is_valid(trim(text)); /* Older releases allowed a token that begins with '#'. */
	for (unsigned number = 1; text.size > 0; number++) {
		const uint8_t *newline = memchr(text.data, '\n', text.size);
		size_t size = newline != NULL ? (size_t)(newline - text.data) + 1 : text.size;
		struct bytes line = trim((struct bytes){text.data, size});
		text = bytes_after(text, size);
		if (line.size == 0 || (line.data[0] == '#' && !is_one_token))
			continue;
		if (!is_valid(line)) {
			service_log(LOG_ERR, "start-failed", "line %u of %s must be " TOKEN_ADVICE, number, name);
			return false;
		}
		if (n_tokens == TOKENS_MAX) {
			service_log(LOG_ERR, "start-failed", "%s has more than %u tokens; remove unused ones", name, TOKENS_MAX);
			return false;
		}
		tokens[n_tokens++] = line;
	}
	if (n_tokens == 0)
		service_log(LOG_ERR, "start-failed", "%s must contain " TOKEN_ADVICE, name);
	return n_tokens > 0;
}

static bool read_file(const char *path, bool is_credential)
{
	static char text[FILE_SIZE_MAX + 1];
	/* A credential is a read-only copy, so its path would not tell the operator which file to correct. */
	const char *name = is_credential ? "the file in the unit's LoadCredential=" : path;
	const ssize_t size = text_file_read(path, text, sizeof text);
	if (size >= 0)
		return parse_lines(name, bytes_of(text));
	if (size == -ENOENT && is_credential)
		return true;
	if (size == -EFBIG)
		service_log(LOG_ERR, "start-failed", "%s is larger than %u KiB, which is the limit for tokens", name, FILE_SIZE_MAX / 1024);
	else
		service_log(LOG_ERR, "start-failed", "cannot read the token from %s: %s", size == -EILSEQ ? name : path,
			    text_file_explain(size));
	return false;
}

bool tokens_read(const char *path)
{
	char credential[PATH_MAX];
	const char *directory = getenv("CREDENTIALS_DIRECTORY");
	if (path != NULL)
		return read_file(path, false);
	if (directory == NULL)
		return true;
	(void)snprintf(credential, sizeof credential, "%s/token", directory);
	return read_file(credential, true);
}

bool tokens_exist(void)
{
	return n_tokens > 0;
}

bool tokens_contain(struct bytes given)
{
	bool is_found = false;
	if (given.size > TOKEN_SIZE_MAX)
		return false;
	for (unsigned k = 0; k < n_tokens; k++)
		is_found |= secret_equals(tokens[k], given);
	return is_found;
}
