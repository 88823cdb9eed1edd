/* Parses and formats the dates and points in history of the command line. */
#include "daemon/raftctl/base/dates.h"

#include "kv/client/base/line.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

struct date_text date_format(uint64_t time_ms)
{
	struct date_text date;
	time_t seconds = (time_t)(time_ms / 1000u);
	struct tm tm;
	size_t len = gmtime_r(&seconds, &tm) != NULL ? strftime(date.text, sizeof date.text, "%Y-%m-%dT%H:%M:%S", &tm) : 0;
	if (len > 0)
		(void)snprintf(date.text + len, sizeof date.text - len, ".%03uZ", (unsigned)(time_ms % 1000u));
	else
		(void)snprintf(date.text, sizeof date.text, "%" PRIu64 "ms", time_ms); /* The time is too large for a calendar date. */
	return date;
}

bool date_is_in_seconds(uint64_t time_ms)
{
	return time_ms >= UINT64_C(1000000000) && time_ms < UINT64_C(10000000000);
}

/* Parses an optional fraction of a second, and returns the text after it. */
static const char *parse_fraction(const char *text, uint64_t *ret_ms)
{
	*ret_ms = 0;
	if (*text != '.' && *text != ',')
		return text;
	for (unsigned weight = 100; isdigit((unsigned char)*++text); weight /= 10)
		*ret_ms += (uint64_t)(*text - '0') * weight;
	return text;
}

/* Parses an ISO 8601 date. Without a zone it is local time, as for journalctl --since. */
static bool parse_date(const char *text, uint64_t *ret_ms)
{
	struct tm tm = {.tm_isdst = -1}, zone = {0};
	uint64_t fraction_ms = 0;
	const char *at = strptime(text, "%Y-%m-%d", &tm);
	if (at != NULL && (*at == ' ' || toupper((unsigned char)*at) == 'T'))
		at = strptime(at + 1, "%H:%M", &tm);
	if (at != NULL && *at == ':')
		at = strptime(at + 1, "%S", &tm);
	if (at == NULL)
		return false;
	at = parse_fraction(at, &fraction_ms);
	at += strspn(at, " ");
	bool is_local = *at == '\0';
	if (!is_local && strcasecmp(at, "UTC") != 0 && strcasecmp(at, "Z") != 0 &&
	    ((at = strptime(at, "%z", &zone)) == NULL || *at != '\0'))
		return false;
	int day = tm.tm_mday;
	time_t seconds = is_local ? mktime(&tm) : timegm(&tm) - zone.tm_gmtoff;
	*ret_ms = (uint64_t)seconds * 1000u + fraction_ms;
	return seconds >= 0 && tm.tm_mday == day; /* mktime turns February 30 into a day in March. */
}

const char *history_point_parse(const char *text, uint64_t now_ms, struct history_point *ret)
{
	static const char ago[] = " ago";
	struct bytes word = {(const uint8_t *)text, strlen(text)};
	uint8_t kind = KV_DEADLINE_NONE;
	uint64_t number = 0;
	*ret = (struct history_point){UINT64_MAX, UINT64_MAX};
	if (line_read_u64(&word, &number) && number <= KV_REVISION_MAX) {
		ret->revision = number;
		return NULL;
	}
	bool is_relative = word.size > strlen(ago) && strcasecmp(text + word.size - strlen(ago), ago) == 0;
	word.size -= is_relative ? strlen(ago) : 0;
	if (line_read_ttl(&word, &kind, &number) == NULL && kind == (is_relative ? KV_DEADLINE_AFTER : KV_DEADLINE_AT)) {
		ret->time_ms = !is_relative ? number : now_ms > number ? now_ms - number : 0;
		return !is_relative && date_is_in_seconds(number) ? DATE_IN_SECONDS_TEXT : NULL;
	}
	if (parse_date(text, &ret->time_ms))
		return NULL;
	return "write a revision, or a time like '2026-01-31 14:30' (local), 2026-01-31T13:30:00Z, '10m ago' or @MILLISECONDS";
}
