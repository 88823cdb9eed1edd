/* Quotes fixed strings for the commands that raftctl's messages advise. */
#ifndef RAFT_KV_COMMON_HOST_SHELL_QUOTE_H
#define RAFT_KV_COMMON_HOST_SHELL_QUOTE_H

#include "common/base/fixed_string.h"

/* Returns the text as one word of a shell command. Quotes are added only if they are needed. */
struct fixed_string shell_quote(const char *text);

#endif
