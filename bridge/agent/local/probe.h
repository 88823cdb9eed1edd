/* Runs a TCP or HTTP check again and again. It connects only to this host, resolves no name, follows no redirect and keeps no body. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_PROBE_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_PROBE_H

#include "kv/catalog/definition.h"

typedef void (*probe_handler)(void *arg, enum check_status status, const char *output);

/* Rejects a check that names another host. `address` is that of the service, or empty. Any numeric address is accepted, because it may
 * move to this host later; until then the check fails without connecting. */
int probe_validate(const struct check_definition *check, const char *address, struct error_message *problem);
/* The check must be valid and outlive the probe. The handler is first called from the event loop, and must not free the probe. */
struct check_probe *probe_new(const struct check_definition *check, const char *address, probe_handler handler, void *arg);
void probe_restart(struct check_probe *probe); /* Checks at once, and at short intervals while a starting service fails. */
void probe_free(struct check_probe *probe);

#endif
