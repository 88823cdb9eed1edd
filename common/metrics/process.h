/*
 * What the kernel knows of this process, for metrics and status.
 */
#ifndef RAFT_KV_METRICS_PROCESS_H
#define RAFT_KV_METRICS_PROCESS_H

#include "common/metrics/text.h"

uint64_t metrics_resident_bytes(void); /* 0: /proc is hidden by the sandbox */
uint64_t metrics_cpu_us(void);	       /* user and system time */

/* Writes the metrics that every program has. started_us: when it began, by CLOCK_MONOTONIC. */
void metrics_process(struct metrics_text *text, uint64_t started_us);

#endif
