/* Runs a check with `unit`, which passes while a unit of systemd is active. */
#ifndef RAFT_KV_BRIDGE_AGENT_CHECKS_UNIT_H
#define RAFT_KV_BRIDGE_AGENT_CHECKS_UNIT_H

#include "bridge/agent/checks/check.h"

/* Turns the unit's state, as a unit_handler of units.h gets it, into the check's result. */
void unit_check_report(struct local_check *check, const char *state, uint64_t now_ms);

#endif
