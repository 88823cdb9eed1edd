/* Removes keys from the list of credentials, for `key remove` and `member remove`. The functions print their results and errors, and return
 * an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEY_REMOVAL_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEY_REMOVAL_H

#include "daemon/raftctl/local/key_list.h"

/* Selects the keys to remove: a single key, all keys with a given name or host, or the keys of a member. */
struct key_choice {
	/* the public key, key name or host that the operator gave; NULL: the keys are selected by member id */
	const char *word;
	bool is_key;
	struct key key;
	uint64_t member;
	char host[KEY_COMMENT_MAX + 1]; /* the host of the selected member */
	bool is_shared;			/* Another member has the same host, so the host's operator keys stay. */
};

int key_remove_choice(struct key_list *list, struct key_choice *choice) __attribute__((warn_unused_result));

/* Call this before member `id` is removed. It fails if the member's host would remain an operator without the operator's request, or if
 * --revoke-credentials would revoke the key that raftctl uses. So an operator key always remains. */
int key_check_member_removal(struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));
/* Does what `key remove member ID` does. */
int key_remove_member(struct ctl *ctl, uint64_t id) __attribute__((warn_unused_result));

#endif
