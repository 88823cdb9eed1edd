/* Writes the elements of RESP2 and RESP3 replies. */
#include "bridge/proxy/resp/protocol.h"

#include "common/base/assert.h"
#include "kv/format/number.h"

#include <stdio.h>
#include <string.h>

#define HEADER_SIZE_MAX 24u /* a type byte, a 64-bit number and CRLF */

static void end_line(uint8_t *buf)
{
	buf[0] = '\r';
	buf[1] = '\n';
}

void resp_put_bytes(struct resp_writer *writer, const void *bytes, size_t size)
{
	output_add(writer->output, bytes, size);
}

/* Formats a type byte, the number and CRLF into `buf`. Returns the length. */
static size_t write_header(uint8_t *buf, char type, int64_t number)
{
	buf[0] = (uint8_t)type;
	size_t size = 1 + kv_integer_write(number, buf + 1);
	end_line(buf + size);
	return size + 2;
}

static void put_header(struct resp_writer *writer, char type, int64_t number)
{
	uint8_t *buf = output_reserve(writer->output, HEADER_SIZE_MAX);
	if (buf != NULL)
		output_use(writer->output, write_header(buf, type, number));
}

void resp_put_simple(struct resp_writer *writer, const char *text)
{
	resp_put_bytes(writer, "+", 1);
	resp_put_bytes(writer, text, strlen(text));
	resp_put_bytes(writer, "\r\n", 2);
}

void resp_put_verror(struct resp_writer *writer, const char *format, va_list arguments)
{
	va_list again;
	va_copy(again, arguments);
	int size = vsnprintf(NULL, 0, format, arguments);
	raft_assert(size >= 0);
	char *text = (char *)output_reserve(writer->output, (size_t)size + 4);
	if (text != NULL) {
		text[0] = '-';
		(void)vsnprintf(text + 1, (size_t)size + 1, format, again);
		for (char *c = text; c <= text + size; c++)
			if (*c == '\r' || *c == '\n')
				*c = ' ';
		end_line((uint8_t *)text + 1 + size);
		output_use(writer->output, (size_t)size + 3);
	}
	va_end(again);
}

void resp_put_error(struct resp_writer *writer, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	resp_put_verror(writer, format, arguments);
	va_end(arguments);
}

void resp_put_integer(struct resp_writer *writer, int64_t number)
{
	put_header(writer, ':', number);
}

void resp_put_string(struct resp_writer *writer, const void *bytes, size_t size)
{
	uint8_t *buf = output_reserve(writer->output, HEADER_SIZE_MAX + size + 2);
	if (buf == NULL)
		return;
	size_t at = write_header(buf, '$', (int64_t)size);
	if (size > 0)
		memcpy(buf + at, bytes, size);
	end_line(buf + at + size);
	output_use(writer->output, at + size + 2);
}

void resp_put_joined(struct resp_writer *writer, const struct bytes *first, const struct bytes *second)
{
	put_header(writer, '$', (int64_t)(first->size + second->size));
	resp_put_bytes(writer, first->data, first->size);
	resp_put_bytes(writer, second->data, second->size);
	resp_put_bytes(writer, "\r\n", 2);
}

void resp_put_text(struct resp_writer *writer, const char *text)
{
	resp_put_string(writer, text, strlen(text));
}

void resp_put_verbatim(struct resp_writer *writer, const void *text, size_t size)
{
	if (writer->version < 3) {
		resp_put_string(writer, text, size);
		return;
	}
	put_header(writer, '=', (int64_t)size + 4);
	resp_put_bytes(writer, "txt:", 4);
	resp_put_bytes(writer, text, size);
	resp_put_bytes(writer, "\r\n", 2);
}

void resp_put_null(struct resp_writer *writer)
{
	if (writer->version < 3)
		resp_put_bytes(writer, "$-1\r\n", 5);
	else
		resp_put_bytes(writer, "_\r\n", 3);
}

void resp_put_null_array(struct resp_writer *writer)
{
	if (writer->version < 3)
		resp_put_bytes(writer, "*-1\r\n", 5);
	else
		resp_put_bytes(writer, "_\r\n", 3);
}

void resp_put_array(struct resp_writer *writer, size_t n)
{
	put_header(writer, '*', (int64_t)n);
}

void resp_put_map(struct resp_writer *writer, size_t n_pairs)
{
	put_header(writer, writer->version < 3 ? '*' : '%', (int64_t)(writer->version < 3 ? 2 * n_pairs : n_pairs));
}

void resp_put_set(struct resp_writer *writer, size_t n)
{
	put_header(writer, writer->version < 3 ? '*' : '~', (int64_t)n);
}

void resp_put_push(struct resp_writer *writer, size_t n)
{
	put_header(writer, writer->version < 3 ? '*' : '>', (int64_t)n);
}

void resp_put_before(struct resp_writer *writer, uint32_t mark, void (*put)(struct resp_writer *, size_t), size_t n)
{
	uint8_t header[HEADER_SIZE_MAX];
	uint32_t end = resp_mark(writer);
	put(writer, n);
	if (writer->output->failed)
		return;
	uint8_t *bytes = writer->output->buffer->bytes + writer->output->buffer->at;
	size_t size = resp_mark(writer) - end;
	memcpy(header, bytes + end, size);
	memmove(bytes + mark + size, bytes + mark, end - mark);
	memcpy(bytes + mark, header, size);
}
