/* Fits lines to the width of the terminal, and formats durations. */
#include "daemon/raftctl/base/terminal.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define COLUMNS_DEFAULT 80u
#define COLUMNS_MIN 20u

unsigned terminal_columns(void)
{
	struct winsize size;
	const char *kind = getenv("TERM");
	if (isatty(STDOUT_FILENO) == 0 || kind == NULL || strcmp(kind, "dumb") == 0)
		return 0;
	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_col == 0)
		return COLUMNS_DEFAULT;
	return size.ws_col < COLUMNS_MIN ? COLUMNS_MIN : size.ws_col;
}

/* Every byte begins a character, except for the continuation bytes of UTF-8. */
static bool begins_character(char c)
{
	return ((unsigned char)c & 0xc0) != 0x80;
}

void terminal_cut(char *text, unsigned columns)
{
	unsigned n = 0;
	for (char *c = text; *c != '\0'; c++) {
		n += begins_character(*c);
		if (n <= columns)
			continue;
		*c = '\0';
		return;
	}
}

static unsigned count_characters(const char *text, size_t size)
{
	unsigned n = 0;
	for (size_t k = 0; k < size; k++)
		n += begins_character(text[k]);
	return n;
}

void terminal_wrap(FILE *file, const char *text, unsigned indent, unsigned columns)
{
	unsigned column = 0; /* current output column; 0 while the output line is empty */
	while (*text != '\0') {
		if (text[0] == '\n' && text[1] == '\n') {
			(void)fputs("\n\n", file);
			column = 0;
		}
		text += strspn(text, " \n");
		size_t size = strcspn(text, " \n");
		unsigned width = count_characters(text, size);
		if (size == 0)
			break;
		if (column > 0 && column + 1 + width > columns) {
			(void)fputc('\n', file);
			column = 0;
		}
		if (column == 0)
			(void)fprintf(file, "%*s", (int)indent, "");
		else
			(void)fputc(' ', file);
		(void)fwrite(text, 1, size, file);
		column = (column == 0 ? indent : column + 1) + width;
		text += size;
	}
	(void)fputc('\n', file);
}

bool terminal_confirm(const char *question)
{
	char line[256], word[8] = "";
	(void)fprintf(stderr, "%s [y/N] ", question);
	bool has_line = fgets(line, sizeof line, stdin) != NULL;
	if (!has_line || isatty(STDIN_FILENO) != 1)
		(void)fputc('\n', stderr);
	return has_line && sscanf(line, "%7s", word) == 1 && (strcasecmp(word, "y") == 0 || strcasecmp(word, "yes") == 0);
}

static struct ctl_span format_span(const char *sign, uint64_t s)
{
	struct ctl_span span;
	char *text = span.text;
	if (s < 60)
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "s", sign, s);
	else if (s < 3600)
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "m%02us", sign, s / 60, (unsigned)(s % 60));
	else if (s < 86400)
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "h%02um", sign, s / 3600, (unsigned)(s % 3600 / 60));
	else
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "d%02uh", sign, s / 86400, (unsigned)(s % 86400 / 3600));
	return span;
}

struct ctl_span ctl_span(uint64_t ms)
{
	return format_span("", ms / 1000u);
}

struct ctl_span ctl_signed_span(int64_t ms)
{
	uint64_t s = ((ms < 0 ? 0 - (uint64_t)ms : (uint64_t)ms) + 500u) / 1000u;
	return format_span(s == 0 ? "" : ms < 0 ? "-" : "+", s);
}
