/* See span.h. */
#include "bridge/raftctl/span.h"

#include <inttypes.h>
#include <stdio.h>

static struct ctl_span format(const char *sign, uint64_t s)
{
	struct ctl_span span;
	char *text = span.text;
	if (s < 60)
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "s", sign, s);
	else if (s < 3600)
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "m%02us", sign, s / 60, (unsigned)(s % 60));
	else if (s < 86400)
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "h%02um", sign, s / 3600, (unsigned)(s % 3600 / 60));
	else
		(void)snprintf(text, sizeof span, "%s%" PRIu64 "d%02uh", sign, s / 86400, (unsigned)(s % 86400 / 3600));
	return span;
}

struct ctl_span ctl_span(uint64_t ms)
{
	return format("", ms / 1000u);
}

struct ctl_span ctl_signed_span(int64_t ms)
{
	uint64_t s = ((ms < 0 ? 0 - (uint64_t)ms : (uint64_t)ms) + 500u) / 1000u;
	return format(s == 0 ? "" : ms < 0 ? "-" : "+", s);
}
