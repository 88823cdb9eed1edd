/*
 * Converts between a cluster's membership and the configuration, for raft-bridge and raftctl. The functions are pure. They must not know
 * about connections, or about the consequences of a membership change.
 */
#ifndef RAFT_KV_KV_CLIENT_LINKS_MEMBERSHIP_H
#define RAFT_KV_KV_CLIENT_LINKS_MEMBERSHIP_H

#include "common/config/config.h"
#include "kv/protocol/admin.h"
#include "kv/protocol/request.h"

#include <stdbool.h>

/* Decodes the reply to KV_REQUEST_MEMBERS. Returns false and leaves *ret unchanged if the reply is malformed or names no members. */
bool membership_from_answer(const struct kv_answer_body *answer, struct kv_membership *ret);

/* Makes a membership of the configured members. Its log index is 0. */
void membership_from_config(const struct config *config, struct kv_membership *ret);

/* Replaces the members in the configuration. A member that was already configured keeps its data directory. It also keeps its configured
 * endpoint where `membership` gives none. */
void membership_to_config(const struct kv_membership *membership, struct config *config);

#endif
