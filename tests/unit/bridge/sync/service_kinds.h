/* The kinds of service that the simulation runs. */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SERVICE_KINDS_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SERVICE_KINDS_H

#include "tests/unit/bridge/sync/simulated_systemd.h"

#include <stddef.h>

extern const struct service_kind service_kinds[];
extern const size_t n_service_kinds;

const struct service_kind *service_kind_named(const char *name);

#endif
