/* A length of time in two units, for people: 45s, 3m20s, 8h00m, 2d05h. */
#ifndef RAFTCTL_SPAN_H
#define RAFTCTL_SPAN_H

#include <stdint.h>

struct ctl_span {
	char text[32];
};

struct ctl_span ctl_span(uint64_t ms);
/* With its sign, rounded to seconds: +8h00m, -3s, 0s. */
struct ctl_span ctl_signed_span(int64_t ms);

#endif
