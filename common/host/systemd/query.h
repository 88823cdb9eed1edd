/*
 * Asks systemd about units, with sd-bus. Each query has a connection of its own, and is repeated if
 * `systemctl daemon-reexec` interrupts it. Deadlines are times of CLOCK_MONOTONIC, and the functions return CTL_OK, CTL_FAILED or
 * CTL_TIMEOUT.
 *
 * In a chroot, a query succeeds without a result, as systemctl does: a list is empty, and so are all properties of a unit, even its id.
 */
#ifndef RAFT_KV_COMMON_HOST_SYSTEMD_QUERY_H
#define RAFT_KV_COMMON_HOST_SYSTEMD_QUERY_H

#include "common/host/systemd/unit.h"

#include <stddef.h>
#include <sys/types.h>

/* Returns the deadline for a query whose command has no time limit of its own. */
uint64_t systemd_default_deadline_us(void);

/* Reads all properties in one call, so that they describe one moment, and prints any error. A name without a type means a service.
 * systemd loads the unit if necessary, and gives a missing one the load state "not-found". It rejects the name of a template. */
int systemd_read_unit(const char *name, uint64_t deadline_us, struct systemd_unit *ret) __attribute__((warn_unused_result));
/* Does the same, but prints nothing, and stores the error message instead. */
int systemd_read_unit_quietly(const char *name, uint64_t deadline_us, struct systemd_unit *ret, struct fixed_string *ret_error)
	__attribute__((warn_unused_result));

/* Returns the system unit to which the process belongs, or "". It reads only /proc. */
struct fixed_string systemd_unit_of_process(pid_t pid);

struct systemd_listed_unit {
	char id[SYSTEMD_NAME_SIZE];
	char active_state[SYSTEMD_WORD_SIZE];
	bool has_job;
};

struct systemd_unit_list {
	struct systemd_listed_unit *units;
	size_t n;
};

/* Lists the loaded units that match a shell pattern, sorted by id, and prints any error. The caller frees ret->units in either case. */
int systemd_list_units(const char *pattern, uint64_t deadline_us, struct systemd_unit_list *ret) __attribute__((warn_unused_result));

#endif
