/*
 * Who the members of a cluster are: by a configuration file, and by what a member tells. raft-bridge and raftctl both use it.
 *
 * Pure functions. What this must not know: connections, and what follows from a change.
 */
#ifndef RAFT_KV_COMMON_MEMBERSHIP_H
#define RAFT_KV_COMMON_MEMBERSHIP_H

#include "daemon/config/config.h"
#include "kv/protocol/admin.h"
#include "kv/protocol/request.h"

#include <stdbool.h>

/* The answer to KV_REQUEST_MEMBERS. False: it names no members, or cannot be read. *ret is unchanged then. */
bool membership_from_answer(const struct kv_answer_body *answer, struct kv_membership *ret);

/* The members of the file, of no entry: index is 0. */
void membership_from_config(const struct config *config, struct kv_membership *ret);

/* Puts the members into the configuration. What only the file says of a member stays: its data directory, and endpoints that were not told. */
void membership_to_config(const struct kv_membership *membership, struct config *config);

#endif
