/* Connects to systemd over the system bus, and asks it about a shutdown. */
#ifndef RAFT_KV_BRIDGE_AGENT_BASE_SYSTEMD_H
#define RAFT_KV_BRIDGE_AGENT_BASE_SYSTEMD_H

#include <stdbool.h>
#include <systemd/sd-bus.h>

#define SYSTEMD "org.freedesktop.systemd1"
#define SYSTEMD_MANAGER SYSTEMD, "/org/freedesktop/systemd1", SYSTEMD ".Manager" /* the destination, path and interface of a call */
#define SYSTEMD_UNIT_NAME_SIZE 256u

int systemd_connect(sd_bus **ret_bus); /* Returns a negative errno after a failure. The caller closes the bus in either case. */

/* These functions block until systemd has replied, and return false if it cannot be asked. */
bool systemd_is_stopping(void);
/* Returns true and a unit's name if systemd is stopping a unit other than the agent's own at this moment. Units that only wait for their
 * turn to stop do not count. */
bool systemd_stops_another_unit(char ret_name[SYSTEMD_UNIT_NAME_SIZE]);

#endif
