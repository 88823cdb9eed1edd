/* Quotes a string as one word of a shell command. */
#include "common/host/shell_quote.h"

#include <string.h>

struct fixed_string shell_quote(const char *text)
{
	static const char escaped_quote[] = "'\\''";
	if (text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+:,@")] == '\0')
		return string_format("%s", text);
	struct fixed_string quoted = {"'"};
	char *end = quoted.text + 1;
	for (; *text != '\0' && end + sizeof escaped_quote < quoted.text + sizeof quoted.text; text++)
		end = stpcpy(end, *text == '\'' ? escaped_quote : (char[]){*text, '\0'});
	*end = '\'';
	return quoted;
}
