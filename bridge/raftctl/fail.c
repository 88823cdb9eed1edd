/* See fail.h. */
#include "bridge/raftctl/fail.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

int ctl_fail(enum ctl_exit code, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	(void)fputs("raftctl: ", stderr); /* nothing can be done when even stderr fails */
	(void)vfprintf(stderr, format, arguments);
	(void)fputc('\n', stderr);
	va_end(arguments);
	return (int)code;
}

/* A pipe hides the exit status. With an open quote and no line feed the mark is no item: `while read` skips it, and xargs and the line
 * protocol refuse it. */
int ctl_mark_incomplete(int code)
{
	(void)fputs(isatty(STDOUT_FILENO) ? "" : "\"incomplete: raftctl failed here", stdout);
	return code;
}
