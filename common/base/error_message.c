#include "common/base/error_message.h"

#include "common/base/utf8.h"

#include <stdio.h>
#include <string.h>

void copy_printable(char *buffer, size_t size, const char *text)
{
	for (size_t cost = 0; *text != '\0';) {
		size_t length = utf8_length((const uint8_t *)text, strnlen(text, 4));
		bool is_printable = length > 0 && !utf8_is_control((const uint8_t *)text);
		length = is_printable ? length : 1;
		cost += *text == '"' || *text == '\\' ? 2 : length;
		if (cost >= size)
			break;
		buffer = mempcpy(buffer, is_printable ? text : " ", length);
		text += length;
	}
	*buffer = '\0';
}

void error_vset(struct error_message *message, const char *format, va_list arguments)
{
	char text[sizeof message->text];
	(void)vsnprintf(text, sizeof text, format, arguments);
	copy_printable(message->text, sizeof message->text, text);
}

int error_set(struct error_message *message, int error, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	error_vset(message, format, arguments);
	va_end(arguments);
	return error;
}
