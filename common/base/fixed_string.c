#include "common/base/fixed_string.h"

#include <stdarg.h>
#include <stdio.h>

struct fixed_string string_format(const char *format, ...)
{
	struct fixed_string string;
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(string.text, sizeof string.text, format, arguments);
	va_end(arguments);
	return string;
}
