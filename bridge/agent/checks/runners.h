/* Declares the runner that each row of kv/catalog/check_kinds.def names, and the table of all runners. */
#ifndef RAFT_KV_BRIDGE_AGENT_CHECKS_RUNNERS_H
#define RAFT_KV_BRIDGE_AGENT_CHECKS_RUNNERS_H

#include "bridge/agent/checks/check.h"

#define CHECK_KIND(constant, read, runner, ...) extern const struct check_runner runner;
#include "kv/catalog/check_kinds.def"
#undef CHECK_KIND

extern const struct check_runner *const check_runners[]; /* The index is an enum check_kind. */

#endif
