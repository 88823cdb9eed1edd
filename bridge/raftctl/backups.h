/*
 * A directory with the last backups of a cluster: their names, which ones go, and how old the newest one is.
 */
#ifndef RAFTCTL_BACKUPS_H
#define RAFTCTL_BACKUPS_H

#include "daemon/config/config.h"
#include "daemon/metrics/json.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BACKUPS_PATH_SIZE (CONFIG_PATH_MAX + CONFIG_NAME_MAX + 40u)

/* The path of a backup that is made now: DIRECTORY/CLUSTER-YYYYMMDD-HHMMSS.backup, in UTC. */
void backups_name(const char *directory, const char *cluster, char ret[BACKUPS_PATH_SIZE]);

/* After a backup was written to `new_path`: keeps it and the newest backups with its identity in its directory, `keep` in all, and deletes
 * the older ones. Revisions decide what is newer, not dates. Also deletes what interrupted backups have left. Reports errors; returns an
 * exit code. */
int backups_prune(const char *new_path, const char *cluster, uint64_t identity, uint64_t keep)
	__attribute__((warn_unused_result));

/* Where raft-backup.timer is enabled on this host: prints how old the newest backup is. json: as a member of the current object.
 * False: it is too old. Elsewhere prints nothing. */
bool backups_report(const char *cluster, struct json *json);

#endif
