/*
 * Serves the requests by which a new host joins with a token. common/keys/README.md, "Invitations", has the rules.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_INVITATIONS_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_INVITATIONS_H

#include "daemon/raftd/requests/access.h"

void invitations_answer_list(const struct access *access, struct client *client, const struct kv_frame_item *item);
void invitations_trade(const struct access *access, struct client *client, const struct kv_frame_item *item);
void invitations_answer_cluster_key(const struct access *access, struct client *client, const struct kv_frame_item *item);

#endif
