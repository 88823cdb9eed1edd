#include "bridge/http/server/preview.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/base/allocator.h"
#include "kv/client/base/line.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#define HEAD_SIZE_MAX (2 * HEADERS_SIZE_MAX) /* evhttp does not count the line ends. */
#define HEAD_GROWTH 512u

struct bytes preview_header(const struct request_preview *preview, const char *name)
{
	size_t name_size = strlen(name);
	for (const char *line = strchr(preview->head, '\n'); line != NULL; line = strchr(line, '\n')) {
		if (strncasecmp(++line, name, name_size) != 0 || line[name_size] != ':')
			continue;
		const char *value = line + name_size + 1;
		value += strspn(value, " ");
		size_t size = strcspn(value, "\n");
		while (size > 0 && (value[size - 1] == ' ' || value[size - 1] == '\t'))
			size--;
		return (struct bytes){(const uint8_t *)value, size};
	}
	return (struct bytes){0};
}

struct bytes preview_target(const struct request_preview *preview)
{
	const char *target = preview->head + strcspn(preview->head, " \n");
	target += *target == ' ';
	const char *version = memrchr(target, ' ', strcspn(target, "\n"));
	return (struct bytes){(const uint8_t *)target, version != NULL ? (size_t)(version - target) : 0};
}

static void feed_head(struct request_preview *preview, char c)
{
	if (c == '\r')
		return;
	if (preview->head_size == HEAD_SIZE_MAX || (c == '\n' && preview->head_size > 0 && preview->head[preview->head_size - 1] == '\n')) {
		struct bytes coding = preview_header(preview, "Transfer-Encoding");
		bool is_chunked = coding.size == strlen("chunked") && strncasecmp((const char *)coding.data, "chunked", coding.size) == 0;
		preview->state = is_chunked ? PREVIEW_CHUNK_SIZE : PREVIEW_DONE;
		const char *length = (const char *)preview_header(preview, "Content-Length").data;
		if (!is_chunked && length != NULL && isdigit((uint8_t)*length))
			preview->body_size = strtoul(length, NULL, 10);
		return;
	}
	if (preview->head_size % HEAD_GROWTH == 0)
		preview->head = memory_resize(preview->head, 1, preview->head_size + HEAD_GROWTH + 1);
	raft_assert(preview->head != NULL);
	preview->head[preview->head_size++] = c;
	preview->head[preview->head_size] = '\0';
}

/* Anything but a plain number ends the preview, so a byte of the data is never taken for a chunk extension. */
static void feed_chunk_line(struct request_preview *preview, uint8_t *c)
{
	int digit = line_hex_digit(*c);
	if (*c == '\n') {
		if (preview->has_chunk_size)
			preview->state = preview->chunk_size > 0 ? PREVIEW_CHUNK_DATA : PREVIEW_DONE;
		preview->body_size += min_u64(preview->chunk_size, SIZE_MAX - preview->body_size);
		preview->has_chunk_size = false;
	} else if (preview->state == PREVIEW_CHUNK_EXTENSION || *c == '\r') {
		return;
	} else if (digit >= 0 && preview->chunk_size <= SIZE_MAX / 16) {
		preview->chunk_size = preview->chunk_size * 16 + (size_t)digit;
		preview->has_chunk_size = true;
	} else if (preview->has_chunk_size && (*c == ';' || *c == ' ' || *c == '\t')) {
		*c = ' ';
		preview->state = PREVIEW_CHUNK_EXTENSION;
	} else {
		preview->state = PREVIEW_DONE;
	}
}

void preview_feed(struct request_preview *preview, uint8_t *bytes, size_t size)
{
	for (size_t at = 0; at < size && preview->state != PREVIEW_DONE;) {
		if (preview->state == PREVIEW_HEAD) {
			feed_head(preview, (char)bytes[at++]);
		} else if (preview->state == PREVIEW_CHUNK_DATA) {
			size_t skipped = min_u64(size - at, preview->chunk_size);
			at += skipped;
			preview->chunk_size -= skipped;
			if (preview->chunk_size == 0)
				preview->state = PREVIEW_CHUNK_SIZE;
		} else {
			feed_chunk_line(preview, &bytes[at++]);
		}
	}
}

void preview_reset(struct request_preview *preview)
{
	memory_free(preview->head);
	*preview = (struct request_preview){0};
}
