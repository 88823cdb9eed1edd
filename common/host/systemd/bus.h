/* Reaches systemd in the way that systemctl does, so that a query works wherever an action works, and concerns the same systemd. */
#ifndef RAFT_KV_COMMON_HOST_SYSTEMD_BUS_H
#define RAFT_KV_COMMON_HOST_SYSTEMD_BUS_H

#include <stdbool.h>
#include <stdint.h>
#include <systemd/sd-bus.h>

/* Returns true in a chroot, or if SYSTEMD_OFFLINE is set. A systemd that is reachable there does not manage the files that raftctl sees. */
bool systemd_is_offline(void);

/* Connects, so that the next call on the connection times out at the deadline, which is a time of CLOCK_MONOTONIC. Returns 0 or a negative
 * errno, such as -ETIMEDOUT. The caller closes *ret in either case. */
int systemd_connect(uint64_t deadline_us, sd_bus **ret, sd_bus_error *error) __attribute__((warn_unused_result));

#endif
