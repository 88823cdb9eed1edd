/* Draws and clears the progress line on a terminal. */
#include "common/host/progress.h"

#include "common/base/clock.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#define INTERVAL_MS 250u

static int shown_width;

void progress_show(const char *what, uint64_t done, uint64_t total)
{
	static uint64_t next_ms;
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);
	if (now_ms < next_ms)
		return;
	bool is_first_call = next_ms == 0;
	next_ms = now_ms + INTERVAL_MS;
	if (is_first_call || isatty(STDERR_FILENO) != 1)
		return;
	progress_clear();
	shown_width = fprintf(stderr, "%s: %" PRIu64, what, done);
	if (total != 0)
		shown_width += fprintf(stderr, " of %" PRIu64, total);
}

void progress_clear(void)
{
	if (shown_width > 0)
		(void)fprintf(stderr, "\r%*s\r", shown_width, "");
	shown_width = 0;
}
