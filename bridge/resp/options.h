/* Parses the expiry options of SET, GETEX and the EXPIRE commands. */
#ifndef RAFT_KV_BRIDGE_RESP_OPTIONS_H
#define RAFT_KV_BRIDGE_RESP_OPTIONS_H

#include "bridge/resp/internal.h"

enum resp_time { RESP_TIME_NONE, RESP_EX, RESP_PX, RESP_EXAT, RESP_PXAT };

/* Returns the unit for EX, PX, EXAT or PXAT, and RESP_TIME_NONE for any other word. */
enum resp_time resp_time_option(const struct line_word *word);
bool resp_time_is_valid(const struct resp_call *call, enum resp_time unit, int64_t time);
/* Sets the step's deadline from the time in `word`. If the time is invalid or not positive, writes the error reply and returns false. */
bool resp_set_time(struct resp_call *call, struct kv_step *step, enum resp_time unit, const struct line_word *word);

#endif
