/*
 * Reads and writes the dates and points in history that appear on raftctl's command line.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_DATES_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_DATES_H

#include <stdbool.h>
#include <stdint.h>

struct date_text {
	char text[40];
};

/* Formats milliseconds since 1970 as 2026-01-31T23:59:59.999Z. */
struct date_text date_format(uint64_t time_ms);

/* Returns true for a number of ten digits. As milliseconds it would be a date in 1970, so it was meant in seconds. */
bool date_is_in_seconds(uint64_t time_ms);
#define DATE_IN_SECONDS_TEXT "a date after @ is in milliseconds, so ten digits mean a day in 1970. For a date in seconds, append 000"

/* A point in the store's history. The field that does not limit it is UINT64_MAX. */
struct history_point {
	uint64_t revision, time_ms;
};

/* Parses a revision, a date with an optional time and zone, @MILLISECONDS, or "10m ago". Returns what is wrong, or NULL. */
const char *history_point_parse(const char *text, uint64_t now_ms, struct history_point *ret);

#endif
