/*
 * Formats text for people: fits lines to the terminal, and writes durations.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_TERMINAL_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_TERMINAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* Returns the width of the terminal on stdout. Returns 0 if stdout is no terminal or cannot rewrite a line; callers then do not fit their
 * lines. */
unsigned terminal_columns(void);

/* Truncates the text to at most `columns` characters. */
void terminal_cut(char *text, unsigned columns);

/* Prints the text wrapped at spaces to `columns` characters, with `indent` spaces before each line. Empty lines are kept. Other line breaks
 * in the text become spaces. */
void terminal_wrap(FILE *file, const char *text, unsigned indent, unsigned columns);

/* Asks on stderr, and reads the answer from stdin. Everything but "y" and "yes" means no. */
bool terminal_confirm(const char *question);

/* Holds a duration as text, in at most two units: 45s, 3m20s, 8h00m, 2d05h. */
struct ctl_span {
	char text[32];
};

struct ctl_span ctl_span(uint64_t ms);
/* Formats a duration with its sign, rounded to seconds: +8h00m, -3s, 0s. */
struct ctl_span ctl_signed_span(int64_t ms);

#endif
