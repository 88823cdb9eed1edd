/* Detects that the gateway cannot reach a quorum, for whatever reason, and ends the requests that would otherwise keep waiting. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_QUORUM_H
#define RAFT_KV_BRIDGE_HTTP_STORE_QUORUM_H

#include <event2/event.h>
#include <stdbool.h>
#include <stdint.h>

/* An outage begins after this time without a reply from a quorum. An election takes at most a few seconds. A session that is renewed within
 * its TTL outlasts a cut by at least ten seconds, so its holder learns of the outage before it can lose a lock. */
#define OUTAGE_AFTER_MS 8000u

/* on_outage runs repeatedly during an outage, to end the waits that are not on a lane. */
void quorum_init(struct event_base *base, void (*on_outage)(bool may_be_slow));
/* The quorum is monitored until no call is left and it has replied. An idle gateway sends nothing. */
void quorum_add_call(void);
void quorum_remove_call(void);
bool quorum_is_recent(void); /* Returns true if a quorum has replied within the last second. */
bool quorum_is_lost(void);
uint64_t quorum_silence_ms(void); /* This is the time since the last reply from a quorum, or since the gateway started. */
uint64_t quorum_outages_count(void);
bool quorum_bridge_is_silent(void); /* Returns true if no quorum replies, and the bridge has not even replied to the last ping. */
/* Returns the bridge's explanation if no quorum replies because a member holds the feature level back, and otherwise NULL. */
const char *quorum_level_text(void);

#endif
