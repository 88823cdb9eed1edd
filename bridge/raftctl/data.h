/*
 * Data directories of stopped members: finds the member of a directory, opens one for reading, and makes a new one from a state.
 * Knows nothing of where the state comes from.
 */
#ifndef RAFTCTL_DATA_H
#define RAFTCTL_DATA_H

#include "bridge/raftctl/raftctl.h"
#include "daemon/storage/storage.h"
#include "kv/store/store.h"

/* Returns the text for a result of the storage, which is a STORAGE_E_ value or a negative errno. */
const char *ctl_data_error(int result);

/* The id of the member that the directory of --data belongs to: that of --id, or of the member with this directory in raft.conf.
 * 0: there is none; this was reported. */
uint64_t ctl_data_owner(const struct ctl *ctl);

/* Whether a running member uses the directory; reports it. */
bool ctl_data_is_in_use(const char *directory);

/* Keeps members from starting in the directory until *ret_fd is closed; -1: no member has ever run in it. CTL_OK, or CTL_FAILED
 * after saying that one runs. */
int ctl_data_hold(const char *directory, int *ret_fd) __attribute__((warn_unused_result));

/* Opens the directory of a stopped member for reading. Says what is wrong. CTL_OK: *ret_storage is to be freed. */
int ctl_data_open(const struct ctl *ctl, const char *directory, uint64_t id, struct storage **ret_storage,
		  struct storage_state *ret_state) __attribute__((warn_unused_result));

/* Reads the newest list of access keys from the directory of a stopped member. *ret is NULL if its log has no list. */
int ctl_data_read_keys(const struct ctl *ctl, const char *directory, uint64_t id, struct keyring **ret)
	__attribute__((warn_unused_result));

struct ctl_new_data {
	uint64_t id;
	uint64_t index;	     /* of the last entry in the state; never 0 */
	uint64_t entry_term; /* of that entry */
	uint64_t term;	     /* that the member knows of; its next one is higher */
	uint64_t time_ms;    /* not before that of any entry */
	unsigned level;	     /* feature level of the state; 0: of any */
	bool others_join; /* the other members of the configuration file join with blank directories; false: it is alone */
};

/* Makes the empty directory one whose member, the only voter, goes on from this state, under a new incarnation. Says what
 * is wrong. */
int ctl_data_create(const struct ctl *ctl, const char *directory, const struct ctl_new_data *data,
		    struct kv_store *store) __attribute__((warn_unused_result));

/* restore.c: reads a backup, and reports damage. CTL_OK: *ret_store is to be freed. NULL: only compares the checksum. */
struct kv_backup_header;
int ctl_read_backup(const char *path, struct kv_backup_header *ret_header, struct kv_store **ret_store)
	__attribute__((warn_unused_result));

/* Makes names in the directory durable. 0 or negative errno. */
int ctl_sync_directory(const char *directory) __attribute__((warn_unused_result));

#endif
