/*
 * Text that fits the terminal.
 */
#ifndef RAFTCTL_TERMINAL_H
#define RAFTCTL_TERMINAL_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* Columns of the terminal that stdout is. 0: it is none, or one that cannot rewrite a line. Lines are not to be fitted then. */
unsigned terminal_columns(void);

/* Cuts the text so that it takes no more than this many columns. */
void terminal_cut(char *text, unsigned columns);

/* Prints a text in lines of at most `columns` characters, each after `indent` spaces. Breaks lines at spaces only. An empty line of the text
 * stays one, other line breaks become spaces. */
void terminal_wrap(FILE *file, const char *text, unsigned indent, unsigned columns);

/* A duration as text, in at most two units: 45s, 3m20s, 8h00m, 2d05h. */
struct ctl_span {
	char text[32];
};

struct ctl_span ctl_span(uint64_t ms);
/* With its sign, rounded to seconds: +8h00m, -3s, 0s. */
struct ctl_span ctl_signed_span(int64_t ms);

#endif
