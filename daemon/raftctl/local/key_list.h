/*
 * Finds and changes the list of credentials that a cluster uses. The list is in the cluster's log. Before the first start, and until the
 * leader has adopted a list, it is in authorized_keys of each member. This module hides that difference from the commands. All functions
 * print their errors.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEY_LIST_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEY_LIST_H

#include "common/host/files.h"
#include "common/keys/view.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Each member that replied has one entry here, with its list of keys. */
struct key_views {
	unsigned n;
	uint64_t ids[RAFT_MEMBERS_MAX];
	struct key_view views[RAFT_MEMBERS_MAX];
	/* If set, raftctl stops waiting for replies as soon as one member sends a list of keys from its Raft log. Only a member that has
	 * followed a leader since its start counts. */
	bool stop_at_first_log_list;
	bool refused; /* No member is connected, and at least one member rejects this host's keys. */
};

struct key_list {
	struct ctl *ctl;
	char file_path[KEY_PATH_SIZE];
	struct keyring *file; /* `file` holds the list that was read from authorized_keys. */
	/* authorized_keys contains member keys, so this host has a member. On other hosts, the file has only cluster keys. */
	bool is_member_host;
	struct key_views members;
	bool in_log; /* A member has replied with a list of keys from the Raft log. */
	/* the list of keys in effect: the newest list from the Raft log, or else the list from authorized_keys */
	const struct keyring *ring;
	bool has_key_option; /* The command line has --key. */
	struct fixed_string key_path;
};

/* Reads raft.conf and authorized_keys, and asks the members for their lists. Call key_list_close afterwards, also after an error. */
int key_list_open(struct ctl *ctl, struct key_list *ret) __attribute__((warn_unused_result));
void key_list_close(struct key_list *list);

struct key_change {
	const struct key_line *added;
	size_t n_added;
	const struct key *removed;
	size_t n_removed;
};

/* Fails if this host's authorized_keys may be outdated, or if the list is in the log of a stopped cluster. Call this before writing any
 * file. */
int key_list_check(const struct key_list *list) __attribute__((warn_unused_result));
/* Returns true if this host has a private key with the right to change the list in the log. A key that the change would remove does not
 * count. Later connections use the key that was found. */
bool key_list_may_change(struct key_list *list, const struct key_change *change);
/* If the list is in the log, changes it there and waits for the members. Otherwise changes authorized_keys. Pointers into list->ring are
 * invalid afterwards. */
int key_list_change(struct key_list *list, const struct key_change *change) __attribute__((warn_unused_result));
/* Proposes `next` to the leader with a request of this type. Also returns CTL_OK if the leader rejects it because the list has changed
 * meanwhile; the caller then retries. */
int key_list_propose(struct ctl *ctl, uint8_t type, const struct keyring *next) __attribute__((warn_unused_result));
/* Puts the list of keys from the authorized_keys of member `id` into the Raft log. */
int key_list_adopt(struct key_list *list, uint64_t id) __attribute__((warn_unused_result));
/* Ignores the members' lists from now on, and uses this host's authorized_keys. */
void key_list_use_file(struct key_list *list);

/* Copies the list of keys from the Raft log to authorized_keys, unless authorized_keys has a newer version. ret_changed may be NULL. */
int key_list_save(struct key_list *list, bool *ret_changed) __attribute__((warn_unused_result));
/* Fetches the cluster's list of keys and saves the list to authorized_keys. Does nothing if the cluster has no credentials. */
int key_list_refresh(struct ctl *ctl) __attribute__((warn_unused_result));

enum key_lists {
	KEY_LISTS_AGREE,
	KEY_LISTS_DIFFER,	   /* The members read their lists from files, and those files differ. */
	KEY_LISTS_COPY_OUTDATED,   /* This host's authorized_keys has a key that the list in the log has lost. */
	KEY_LISTS_COPY_INCOMPLETE, /* It only lacks newer keys, as after every join. */
};
/* Compares the lists of all members that are already connected. */
enum key_lists key_lists_compare(struct ctl *ctl);
/* Works like key_lists_compare, but first brings this host's authorized_keys up to date if this user may write it. */
enum key_lists key_lists_update_copy(struct ctl *ctl);

/* Asks the members of ctl->links for their lists. connect_us limits the wait for members that are not connected yet. */
void key_views_ask(struct ctl *ctl, uint64_t connect_us, struct key_views *members);
void key_views_forget(struct key_views *members);

/* Reads this host's authorized_keys. *ret is NULL if the cluster has no credentials. */
int key_list_read_file(const struct ctl *ctl, struct keyring **ret) __attribute__((warn_unused_result));
/* Finds out whether the list from a stopped member's directory should replace that of authorized_keys. Either list may be NULL. */
int key_list_is_newer(const struct ctl *ctl, const struct keyring *from_data, const struct keyring *file, bool *ret)
	__attribute__((warn_unused_result));
/* Copies such a list to authorized_keys, from which a restored or recovered cluster takes its list. The list loses its version. */
int key_list_save_if_newer(const struct ctl *ctl, struct keyring *from_data, const char *directory) __attribute__((warn_unused_result));
/* Reads the list from a stopped member's directory, and then works like key_list_save_if_newer. */
int key_list_save_from_data(const struct ctl *ctl, const char *directory, uint64_t id) __attribute__((warn_unused_result));

#endif
