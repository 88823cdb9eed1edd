/*
 * The file in which a bridge or a member saves the membership that it saw last. It helps to find the cluster when the members in raft.conf
 * are down or gone. It is only a hint, so it is not synced: a truncated file fails its checksum, and is ignored.
 */
#ifndef RAFT_KV_KV_CLIENT_LINKS_SAVED_MEMBERS_H
#define RAFT_KV_KV_CLIENT_LINKS_SAVED_MEMBERS_H

#include "kv/protocol/admin.h"
#include "kv/protocol/request.h"

#define SAVED_MEMBERS_NAME "members"

struct saved_members {
	struct kv_membership membership;
	/* The members that raft.conf had when the writer started. The count is 0 in the files of releases before 0.6. */
	struct kv_membership configured;
};

/* Returns 0, -EBADMSG if the file is corrupt or for a cluster with another name, or another negative errno. */
int saved_members_read(const char *path, const char *cluster_name, struct saved_members *ret) __attribute__((warn_unused_result));
/* Puts the file's contents into the frame, which the caller frees even after a failure. Returns 0 or -ENOMEM. */
int saved_members_encode(const char *cluster_name, const struct saved_members *saved, struct kv_frame *frame)
	__attribute__((warn_unused_result));
/* Replaces the file atomically. Returns 0 or a negative errno. */
int saved_members_write(const char *path, const char *cluster_name, const struct saved_members *saved) __attribute__((warn_unused_result));

/* Returns true if raft.conf, which now has the members `configured`, was edited in a way that contradicts the saved membership. The host
 * may then be a clone or a drill, and the saved members may be those of the original cluster. */
bool saved_members_are_outdated(const struct saved_members *saved, const struct kv_membership *configured);

#endif
