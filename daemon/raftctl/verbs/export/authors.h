/*
 * Prints the authors of log entries for `raftctl history`. An entry has only a fingerprint of the credential, so the host and the role
 * come from the cluster's present list of credentials.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_AUTHORS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_AUTHORS_H

#include "common/json/writer.h"
#include "common/keys/keys.h"
#include "common/keys/view.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Asks the member for its credentials. ret->list is NULL if it has none. The caller calls key_view_fini in any case. */
int authors_fetch_keys(struct ctl *ctl, uint64_t member, struct key_view *ret) __attribute__((warn_unused_result));

/* These two take an encoded author (kv/format/author.h), or NULL if the entry has none. `keys` may be NULL. */
void authors_print_text(const struct keyring *keys, const uint8_t *author);
void authors_write_json(const struct keyring *keys, const uint8_t *author, struct json *json);

#endif
