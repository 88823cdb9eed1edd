/* Reads durations as Go writes them, and so as clients of Consul do. */
#ifndef RAFT_KV_COMMON_BASE_DURATION_H
#define RAFT_KV_COMMON_BASE_DURATION_H

#include <ctype.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* Consumes the unit at *text, and returns it in nanoseconds. Returns 0 if there is none. */
static inline double duration_read_unit(const uint8_t **text, const uint8_t *end)
{
	static const struct {
		const char *name;
		double ns;
	} units[] = {{"ns", 1}, {"us", 1e3}, {"\xc2\xb5s", 1e3}, {"ms", 1e6}, {"s", 1e9}, {"m", 60e9}, {"h", 3600e9}};
	for (size_t k = 0; k < sizeof units / sizeof *units; k++) {
		size_t size = strlen(units[k].name);
		if ((size_t)(end - *text) >= size && memcmp(*text, units[k].name, size) == 0) {
			*text += size;
			return units[k].ns;
		}
	}
	return 0;
}

/* Reads a duration such as 15s, 1m30s or 8.5ms, and rounds it up to milliseconds. */
static inline bool duration_parse(const void *data, size_t size, uint64_t *ret_ms)
{
	if (size == 0 || size > 64)
		return false;
	const uint8_t *text = data, *end = text + size;
	double ns = 0;
	if (size == 1 && *text == '0') /* Only zero needs no unit. */
		text = end;
	while (text < end) {
		double number = 0, divisor = 1;
		bool has_digits = false, has_point = false;
		for (; text < end && (isdigit(*text) || (*text == '.' && !has_point)); text++) {
			if (*text == '.') {
				has_point = true;
				continue;
			}
			has_digits = true;
			number = number * 10 + (*text - '0');
			divisor *= has_point ? 10 : 1;
		}
		double unit_ns = duration_read_unit(&text, end);
		if (!has_digits || unit_ns == 0)
			return false;
		ns += number * unit_ns / divisor;
	}
	if (ns > 9e18)
		return false;
	*ret_ms = ((uint64_t)ns + 999999) / 1000000;
	return true;
}

#endif
