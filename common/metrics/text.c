/* See text.h. */
#include "common/metrics/text.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define LINE_MAX_BYTES 1024u

struct metrics_text metrics_text(char *buf, size_t capacity)
{
	raft_assert(buf != NULL && capacity > 0);
	buf[0] = '\0';
	return (struct metrics_text){.buf = buf, .capacity = capacity};
}

void metrics_line(struct metrics_text *text, const char *format, ...)
{
	size_t room = min_u64(text->capacity - text->len, LINE_MAX_BYTES + 1); /* the room includes a newline and a NUL */
	va_list arguments;

	va_start(arguments, format);
	int n = vsnprintf(text->buf + text->len, room, format, arguments);
	va_end(arguments);
	if (n < 0 || (size_t)n + 2 > room) {
		text->overflow = true;
	} else {
		text->len += (size_t)n;
		text->buf[text->len++] = '\n';
	}
	text->buf[text->len] = '\0';
}

/* A part of a line. A part that was cut to fit here is still too long for metrics_line. */
struct part {
	char text[LINE_MAX_BYTES + 2];
};

/* The format's escapes: backslash and newline everywhere, the quote in values of labels. */
static struct part escape(const char *text, bool quoted)
{
	struct part part;
	size_t len = 0;

	for (; *text != '\0' && len < LINE_MAX_BYTES; text++) {
		if (*text == '\n' || *text == '\\' || (quoted && *text == '"'))
			part.text[len++] = '\\';
		part.text[len++] = *text == '\n' ? 'n' : *text;
	}
	part.text[len] = '\0';
	return part;
}

static struct part format_number(uint64_t value)
{
	struct part part;

	(void)snprintf(part.text, sizeof part.text, "%" PRIu64, value);
	return part;
}

/* Without zeros at the end: 0.000016, 0.5, 8. */
static struct part format_seconds(uint64_t value_us)
{
	struct part part;
	int n = snprintf(part.text, sizeof part.text, "%" PRIu64 ".%06" PRIu64, value_us / 1000000u,
			 value_us % 1000000u);

	while (part.text[n - 1] == '0')
		n--;
	if (part.text[n - 1] == '.')
		n--;
	part.text[n] = '\0';
	return part;
}

void metrics_family(struct metrics_text *text, const struct metrics_family *family)
{
	static const char *const types[] = {
		[METRICS_GAUGE] = "gauge", [METRICS_COUNTER] = "counter", [METRICS_HISTOGRAM] = "histogram"};

	text->family = *family;
	metrics_line(text, "# HELP %s %s", family->name, escape(family->help, false).text);
	metrics_line(text, "# TYPE %s %s", family->name, types[family->type]);
}

/* A histogram adds `suffix` to the family's name. */
static void sample(struct metrics_text *text, const char *suffix, struct metrics_labels labels, const char *value)
{
	const char *name = text->family.name;

	raft_assert(name != NULL);
	if (labels.name == NULL)
		metrics_line(text, "%s%s %s", name, suffix, value);
	else if (labels.name_2 == NULL)
		metrics_line(text, "%s%s{%s=\"%s\"} %s", name, suffix, labels.name, escape(labels.value, true).text,
			     value);
	else
		metrics_line(text, "%s%s{%s=\"%s\",%s=\"%s\"} %s", name, suffix, labels.name,
			     escape(labels.value, true).text, labels.name_2, escape(labels.value_2, true).text, value);
}

void metrics_value(struct metrics_text *text, struct metrics_labels labels, uint64_t value)
{
	sample(text, "", labels, format_number(value).text);
}

void metrics_seconds(struct metrics_text *text, struct metrics_labels labels, uint64_t value_us)
{
	sample(text, "", labels, format_seconds(value_us).text);
}

void metrics_single_signed_seconds(struct metrics_text *text, const struct metrics_family *family, int64_t value_ms)
{
	unsigned long long size_ms = value_ms < 0 ? 0 - (uint64_t)value_ms : (uint64_t)value_ms;

	metrics_family(text, family);
	metrics_line(text, "%s %s%llu.%03llu", family->name, value_ms < 0 ? "-" : "", size_ms / 1000, size_ms % 1000);
}

void metrics_count(struct metrics_histogram *histogram, uint64_t value_us)
{
	uint64_t high = value_us >> METRICS_BUCKET_SHIFT;
	unsigned k = high == 0 ? 0 : 64u - (unsigned)__builtin_clzll(high);

	histogram->buckets[k < METRICS_BUCKETS ? k : METRICS_BUCKETS - 1]++;
	histogram->sum_us += value_us;
}

void metrics_histogram(struct metrics_text *text, const struct metrics_histogram *histogram)
{
	uint64_t count = 0;

	raft_assert(text->family.type == METRICS_HISTOGRAM);
	for (unsigned k = 0; k < METRICS_BUCKETS; k++) {
		const struct part bound = format_seconds((uint64_t)1 << (k + METRICS_BUCKET_SHIFT));
		count += histogram->buckets[k];
		sample(text, "_bucket", METRICS_LABEL("le", k + 1 < METRICS_BUCKETS ? bound.text : "+Inf"),
		       format_number(count).text);
	}
	sample(text, "_sum", METRICS_NO_LABELS, format_seconds(histogram->sum_us).text);
	sample(text, "_count", METRICS_NO_LABELS, format_number(count).text);
}

void metrics_single(struct metrics_text *text, const struct metrics_family *family, uint64_t value)
{
	metrics_family(text, family);
	metrics_value(text, METRICS_NO_LABELS, value);
}

void metrics_single_seconds(struct metrics_text *text, const struct metrics_family *family, uint64_t value_us)
{
	metrics_family(text, family);
	metrics_seconds(text, METRICS_NO_LABELS, value_us);
}
