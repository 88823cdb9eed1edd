/*
 * The member of this host on which `restore`, `recover` or `rejoin` works: its data directory, its raft.conf and its unit. None of these
 * functions stops a member or deletes its files. They print their errors, and return an exit status.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_OWN_MEMBER_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_OWN_MEMBER_H

#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/verbs/repair/census.h"

#define SEE_LOCKED_OUT "See \"Add a host that the cluster rejects\" in raft-kv-recovery(7)"

/* Callers keep this struct in static storage, because it is too large for the stack. */
struct own_member {
	struct config file; /* This is raft.conf before the command changes it. */
	const struct config_member *member;
	struct kv_membership saved; /* the members that this host saw last; the count is 0 if it has saved none */
	struct fixed_string directory;
	bool uses_directory; /* A running member has locked the directory, so the next three fields are empty. */
	bool has_files;
	bool is_unreadable;
	struct ctl_data_summary data;
	int host_lock, directory_lock;
};

/* Chooses the member, finishes an interrupted replacement of its directory, and reads the directory. Until own_member_close, other such
 * commands on this host wait. Call own_member_close also after an error. */
int own_member_open(struct ctl *ctl, struct own_member *ret) __attribute__((warn_unused_result));
void own_member_close(struct own_member *own);

/* Fills *ret with the client endpoints from raft.conf and from the saved membership. With with_itself, entry 0 is this host's member. */
void own_member_list_addresses(const struct own_member *own, bool with_itself, struct census *ret);

/* Says how to stop the member, and returns CTL_FAILED. */
int own_member_report_running(const struct ctl *ctl, const struct own_member *own);

/* Returns the text "entry N of term T, written at DATE" for the last entry of a directory. */
struct fixed_string own_member_describe_end(const struct ctl_data_summary *data);
/* Prints the line of a summary that says what the directory contains. */
void own_member_print_data(const struct own_member *own);

/* Asks the question unless --yes is given. Returns CTL_NEGATIVE unless the answer is yes. */
int own_member_confirm(const struct ctl *ctl, const char *question) __attribute__((warn_unused_result));

/* Creates the directory if it is missing, and keeps the member from starting there until own_member_start. */
int own_member_hold(const struct ctl *ctl, struct own_member *own) __attribute__((warn_unused_result));

/* Makes raft.conf list these members and those of this host, and forbids a bootstrap, so that an empty member waits for its cluster. */
int own_member_write_config(const struct ctl *ctl, const struct own_member *own, const struct kv_membership *members)
	__attribute__((warn_unused_result));

/* Puts the new files in place, and names the directory with the old ones. */
int own_member_install(const struct own_member *own, struct replacement *replacement) __attribute__((warn_unused_result));

/* Sends all further requests to the member, with a timeout that is long enough for its start. */
void own_member_talk_to(struct ctl *ctl, const struct own_member *own);

/* Starts the member's unit, and from then on talks to the member. The units use only the default raft.conf, so for another file the
 * function prints the command instead, and clears *ret_is_started. */
int own_member_start(struct ctl *ctl, struct own_member *own, bool *ret_is_started) __attribute__((warn_unused_result));

#endif
