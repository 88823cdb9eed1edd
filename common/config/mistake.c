/*
 * See mistake.h.
 */
#include "common/config/mistake.h"

#include "common/base/assert.h"
#include "common/base/printable.h"
#include "common/config/config.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define MISTAKE_LINE_MAX 2048

void config_mistake(struct config_mistakes *mistakes, unsigned line, const char *section, const char *key,
		    const char *format, ...)
{
	char text[MISTAKE_LINE_MAX], number[16] = "";

	raft_assert(mistakes != NULL && mistakes->report != NULL);
	raft_assert(mistakes->count >= 0 && mistakes->count < 0x7fffffff);
	mistakes->count++;
	if (mistakes->count > CONFIG_MISTAKES_SHOWN_MAX + 1)
		return;
	if (mistakes->count == CONFIG_MISTAKES_SHOWN_MAX + 1) {
		(void)snprintf(text, sizeof(text), "%.1000s: there are more errors; correct these first",
			       mistakes->path);
		mistakes->report(mistakes->arg, text);
		return;
	}
	if (line > 0)
		(void)snprintf(number, sizeof(number), "%u:", line);
	int len = snprintf(text, sizeof(text), "%.1000s:%s%s%.100s%s%s%.100s%s ", mistakes->path, number,
			   section != NULL ? " [" : "", section != NULL ? section : "", section != NULL ? "]" : "",
			   key != NULL ? " " : "", key != NULL ? key : "", section != NULL || key != NULL ? ":" : "");
	raft_assert(len > 0 && (size_t)len < sizeof(text));
	va_list args;
	va_start(args, format);
	(void)vsnprintf(text + len, sizeof(text) - (size_t)len, format, args); /* cut when it is too long */
	va_end(args);
	mistakes->report(mistakes->arg, text);
}

const char *config_quote(const char *text, char ret[CONFIG_QUOTED_MAX])
{
	const size_t shown_max = CONFIG_QUOTED_MAX - sizeof("...");

	(void)snprintf(ret, CONFIG_QUOTED_MAX, "%.*s%s", (int)shown_max, text, strlen(text) > shown_max ? "..." : "");
	replace_controls(ret, "");
	return ret;
}

void config_collect(void *message, const char *line)
{
	size_t len = strlen(message);

	(void)snprintf((char *)message + len, CONFIG_MESSAGE_SIZE - len, "%s%s", len > 0 ? "\n" : "", line);
}
