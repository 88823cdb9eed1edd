/* Decodes the properties of a unit. A further property needs a field in unit.h, and a row in properties.c. */
#ifndef RAFT_KV_COMMON_HOST_SYSTEMD_PROPERTIES_H
#define RAFT_KV_COMMON_HOST_SYSTEMD_PROPERTIES_H

#include "common/host/systemd/unit.h"

#include <systemd/sd-bus.h>

/* Stores the reply to GetAll in a unit that is all zeros. Returns 0 or a negative errno. */
int systemd_decode_properties(sd_bus_message *reply, struct systemd_unit *unit) __attribute__((warn_unused_result));

#endif
