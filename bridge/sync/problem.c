/* Records the reason why a step of sync has failed. */
#include "bridge/sync/problem.h"

#include <stdarg.h>
#include <stdio.h>

int sync_fail(struct sync_problem *problem, enum ctl_exit code, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(problem->text, sizeof problem->text, format, arguments);
	va_end(arguments);
	return (int)code;
}
