/*
 * The list of access keys that counts for a cluster, and changes of it. It stands in the cluster's log, or else in authorized_keys of each
 * member. This file finds out which, so that commands need not. Errors are reported.
 */
#ifndef RAFTCTL_KEY_LIST_H
#define RAFTCTL_KEY_LIST_H

#include "bridge/raftctl/raftctl.h"
#include "daemon/keys/view.h"

#include <stdbool.h>

/* What the members have answered. */
struct key_views {
	unsigned n;
	uint64_t ids[RAFT_MEMBERS_MAX];
	struct key_view views[RAFT_MEMBERS_MAX];
	bool one_will_do; /* set by the caller: the list in the log of one current member is enough */
	bool refused;	  /* none has answered, and one refuses the keys of this host */
};

struct key_list {
	struct ctl *ctl;
	char path[KEY_PATH_SIZE]; /* of authorized_keys */
	struct keyring *file;	  /* what that holds */
	bool is_member_host; /* the file names members. That of a host with programs only has just the cluster's keys */
	struct key_views members;
	bool in_log;		    /* a member has answered with a list from the log */
	const struct keyring *ring; /* the newest such list; otherwise the file */
	bool has_key_option;	    /* the command line names the private key */
	char key_path[KEY_PATH_SIZE + 40];
};

/* Reads raft.conf and authorized_keys, and asks the members. key_list_close is due, whatever the result. */
int key_list_open(struct ctl *ctl, struct key_list *ret) __attribute__((warn_unused_result));
void key_list_close(struct key_list *list);

struct key_change {
	const struct key_line *added;
	size_t n_added;
	const struct key *removed;
	size_t n_removed;
};

/* Before any file is written: refuses to work on a file that is outdated, or that the members do not read. */
int key_list_check(const struct key_list *list) __attribute__((warn_unused_result));
/* With a list in the log: this host has a key that may make the change, and that stays. Connections use it from now on. */
bool key_list_may_change(struct key_list *list, const struct key_change *change);
/* Changes the list in the log and waits for the members, or changes the file. Lines of list->ring are invalid afterwards. */
int key_list_change(struct key_list *list, const struct key_change *change) __attribute__((warn_unused_result));
/* Puts the authorized_keys of this member into the log. */
int key_list_adopt(struct key_list *list, uint64_t id) __attribute__((warn_unused_result));
/* Goes by the file of this host from now on. */
void key_list_use_file(struct key_list *list);

/* Makes authorized_keys a copy of the list in the log, unless it is a newer one. *ret_changed may be NULL. */
int key_list_save(struct key_list *list, bool *ret_changed) __attribute__((warn_unused_result));
/* key_list_open and key_list_save, for a cluster with or without keys. */
int key_list_refresh(struct ctl *ctl) __attribute__((warn_unused_result));

enum key_lists {
	KEY_LISTS_AGREE,
	KEY_LISTS_DIFFER,	 /* the members go by files, and not all have the same keys */
	KEY_LISTS_COPY_OUTDATED, /* authorized_keys of this host has other keys than the list in the log */
};
/* Asks the members of these links that are connected. */
enum key_lists key_lists_compare(const struct ctl *ctl, struct ctl_links *links);

/* False: member `id` of this host would not start with the keys that are here now, or the others would refuse it; `why` has the reason. */
bool key_check_member(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

/* Writes it to authorized_keys, where a restored or recovered cluster finds it. A newer copy there stays. */
int key_list_save_from_data(const struct ctl *ctl, const char *directory, uint64_t id)
	__attribute__((warn_unused_result));

#endif
