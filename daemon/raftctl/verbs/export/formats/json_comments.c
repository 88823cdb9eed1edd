/* Removes what .NET, TypeScript and many editors allow in files of settings, but JSON does not. See json_document.h. */
#include "common/host/fail.h"
#include "daemon/raftctl/verbs/export/formats/json_document.h"

/* Returns the position after the string that begins at `at`. jansson reports a string that does not end in its line. */
static char *skip_string(char *at)
{
	for (at++; *at != '"'; at++) {
		if (*at == '\\')
			at++;
		if (*at == '\0' || *at == '\n')
			return at;
	}
	return at + 1;
}

/* Returns the position after the comment that begins at `at`, or NULL if it has no end. */
static char *find_comment_end(char *at)
{
	if (at[1] == '/')
		return strchrnul(at, '\n');
	char *end = strstr(at + 2, "*/");
	return end != NULL ? end + 2 : NULL;
}

static int reject_open_comment(const struct key_file *file, const char *at)
{
	struct file_key where = {.line = 1};
	for (const char *c = (const char *)file->text; c < at; c++)
		where.line += *c == '\n';
	return key_file_reject(file, &where, "the comment has no closing */");
}

int json_document_blank_comments(struct key_file *file)
{
	char *at = (char *)file->text, *comma = NULL;
	bool follows_value = false;
	for (at += strspn(at, " \t\n"); *at != '\0'; at += strspn(at, " \t\n")) {
		if (at[0] == '/' && (at[1] == '/' || at[1] == '*')) {
			const char *end = find_comment_end(at);
			if (end == NULL)
				return reject_open_comment(file, at);
			for (; at < end; at++)
				*at = *at == '\n' ? '\n' : ' ';
			continue;
		}
		if (comma != NULL && (*at == '}' || *at == ']'))
			*comma = ' ';
		comma = *at == ',' && follows_value ? at : NULL;
		follows_value = strchr("{[,:", *at) == NULL;
		at = *at == '"' ? skip_string(at) : at + 1;
	}
	return CTL_OK;
}
