/* Reports the errors of a backup, restore or recovery to the program. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_MESSAGE_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_MESSAGE_H

#include "daemon/replicator/replicator.h"

/* Writes the text into `message`, which has REPLICATOR_MESSAGE_MAX bytes, and returns `result`. */
int recovery_report(char *message, int result, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Converts a STORAGE_E_ value to a result of the library. Zero and errno values stay as they are. */
int replica_result_from_storage(int result);

#endif
