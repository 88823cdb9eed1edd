/* Creates and replaces the tokens of this host's HTTP gateways. The functions print their errors, and return an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_HTTP_TOKEN_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_HTTP_TOKEN_H

#include "common/base/fixed_string.h"

/* Returns random hexadecimal digits, in the form that raft-http.socket writes too. */
int http_token_make(struct fixed_string *ret) __attribute__((warn_unused_result));

/* Replaces the generated tokens of all gateways, and restarts the gateways that run. A token in another form is the operator's, and stays.
 */
int http_token_replace_generated(void) __attribute__((warn_unused_result));

#endif
