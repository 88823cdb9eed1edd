/* Sync owes a running service once it has disturbed one. It keeps these facts in one marker, which outlasts its process and the boot.
 * They never undo a stop. This code is pure. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_DEBT_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_DEBT_H

#include "bridge/sync/service/unit.h"

#define SYNC_DEPENDENTS_SIZE 3840U /* The whole marker fits into a fixed_string. */

struct sync_debt {
	/* Sync must still get the service running: it has not run stably since sync changed its files or restarted it, and nobody has
	 * stopped it. */
	bool is_owed;
	bool has_failed; /* The service is failing. This needs no debt, and new files do not clear it. */
	/* A forking unit with RemainAfterExit= has had a process, so the substate "exited" means that its daemon has died. */
	bool had_process;
	/* Sync's restarts have stopped these units, whose names each end with a space. It has started them for the invocation `served`. */
	char dependents[SYNC_DEPENDENTS_SIZE];
	struct sync_invocation served;
};

/* Returns the empty text if no marker is needed. */
struct fixed_string sync_debt_encode(const struct sync_debt *debt);
struct sync_debt sync_debt_decode(const char *marker);

/* Returns false if there is no room for the name. */
bool sync_debt_add_dependent(struct sync_debt *debt, const char *name);

#endif
