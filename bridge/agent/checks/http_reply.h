/* Reads the reply to an HTTP check. Only the status matters, so no header and no body is parsed. */
#ifndef RAFT_KV_BRIDGE_AGENT_CHECKS_HTTP_REPLY_H
#define RAFT_KV_BRIDGE_AGENT_CHECKS_HTTP_REPLY_H

#include "kv/catalog/definition.h"

#include <event2/buffer.h>

#define HTTP_REPLY_INCOMPLETE 0
#define HTTP_REPLY_INVALID (-1)

/* Returns the status of the final reply, or one of the two constants above. Interim replies, such as 100 Continue, are removed from the
 * input. The final reply stays there, so a call after more input has arrived returns the same status. */
int http_reply_read_status(struct evbuffer *input);
enum check_status http_reply_check_status(int status);

#endif
