/*
 * Runs systemctl, for the commands that start or restart the units of this host. Queries use systemd/query.h instead.
 */
#ifndef RAFT_KV_COMMON_HOST_SYSTEMCTL_H
#define RAFT_KV_COMMON_HOST_SYSTEMCTL_H

#include <stdint.h>

/* Runs systemctl with a NULL-terminated list of arguments, and discards its stdout. CTL_FAILED: the error was printed.
 * CTL_TIMEOUT: systemctl was ended at the deadline, but systemd continues the job. */
int ctl_systemctl(const char *const *arguments, uint64_t deadline_us);
/* Does the same for another program. */
int ctl_run_program(const char *program, const char *const *arguments, uint64_t deadline_us);

#endif
