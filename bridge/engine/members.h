/*
 * The members of a cluster: frames to them, who leads, who belongs to it.
 *
 * Only a member that says so itself is taken for the leader; when none is known, or the one that is stays silent, all
 * that can be reached are asked, at growing intervals. The members are those that the log names. The configuration file, and what
 * was known when the process last ran, only say whom to ask first. A member keeps its number as long as it is one; a number may be free,
 * members_id is 0 then.
 *
 * What this must not know: what the requests mean, and who waits for them.
 */
#ifndef RAFT_KV_BRIDGE_MEMBERS_H
#define RAFT_KV_BRIDGE_MEMBERS_H

#include "bridge/engine/engine.h"

#define MEMBERS_NONE (-1)

struct members;

/* The options outlive the members. *ret_members is to be freed after a failure, too. */
int members_new(const struct engine_options *options, struct members **ret_members) __attribute__((warn_unused_result));
/* The configuration file was read again. Its members are tried when no other one answers. */
void members_configure(struct members *members, const struct kv_membership *configured);
struct members *members_free(struct members *members); /* NULL is fine; returns NULL */

unsigned members_count(const struct members *members);		     /* numbers ever given out; some may be free */
uint64_t members_id(const struct members *members, unsigned member); /* 0: the number is free */
struct engine_member members_describe(const struct members *members, unsigned member, uint64_t now_ms);
bool members_is_up(const struct members *members, unsigned member);
/* The member has owed an answer for silence_ms. */
bool members_is_silent(const struct members *members, unsigned member, uint64_t now_ms);
void members_link(struct members *members, unsigned member, enum engine_link link, uint64_t now_ms);
uint32_t members_take_lost(struct members *members); /* bits: the connections that have ended since the last call */

/* The member that leads, is connected and is not silent, or MEMBERS_NONE. */
int members_leader(const struct members *members, uint64_t now_ms);
/* The id of the leader last known, 0: none. */
uint64_t members_leader_id(const struct members *members);
/* Changes whenever a leader is found, also the same one anew: everything unanswered is then to be sent again. */
uint64_t members_generation(const struct members *members);
bool members_orders_reads(const struct members *members); /* the leader last known takes KV_GET_ORDERED */
/* False: the leader was just found and has not named the members yet, so the bridge does not know which founding of the cluster it
 * speaks to. Requests that rely on the store's record of earlier ones must wait. */
bool members_is_confirmed(const struct members *members);
/* Changes when the members turn out to belong to another founding of the cluster than before: it was founded anew, restored,
 * or recovered. Its store knows nothing of earlier requests. */
uint64_t members_founding(const struct members *members);
/* Where the leader listens that other members name and that cannot be reached from here; NULL: there is no such leader. */
const char *members_unreachable_leader(const struct members *members, uint64_t *ret_id);
/* No member can be reached, and one refuses the connection because of keys, or this host has none. */
bool members_refuse(const struct members *members);
/* A member for a read that may be stale. MEMBERS_NONE: none is connected. */
int members_any(const struct members *members, uint64_t now_ms);
/* The member has not received the cluster's data yet: for a while members_any returns it only when there is no other. */
void members_note_without_data(struct members *members, unsigned member, uint64_t now_ms);
/* The member answered that it does not lead (any more). */
void members_deny(struct members *members, unsigned member, uint64_t now_ms);
/* Asks the member for a sign of life, at most twice in silence_ms. */
void members_poke(struct members *members, unsigned member, uint64_t now_ms);

/* Adds a request to the member's next frame. NULL: the frame is full, send it first; or no memory. */
uint8_t *members_add(struct members *members, unsigned member, uint64_t id, uint8_t type, uint32_t size);
/* Sends what was added, if anything. Negative errno: nothing of it was sent, and all of it is forgotten. */
int members_send(struct members *members, unsigned member, uint64_t now_ms) __attribute__((warn_unused_result));
/* Adds one request and sends it. False: it was not sent. */
bool members_ask(struct members *members, unsigned member, uint64_t id, uint8_t type, const uint8_t *body,
		 uint32_t size, uint64_t now_ms);

/* False: the frame is damaged, or of another cluster; the journal says so. */
bool members_read_frame(struct members *members, unsigned member, const uint8_t *frame, size_t size,
			struct kv_frame_reader *ret_replies, uint64_t now_ms);
/* An answer with an id of type ID_MEMBERS. */
void members_reply(struct members *members, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
/* Connects to the members that the answers have named, and to no others. At the beginning of a turn. */
void members_follow(struct members *members, uint64_t now_ms);
/* Asks for the leader and the membership when that is due. wanted: a request waits for a leader. */
void members_tick(struct members *members, uint64_t now_ms, bool wanted);
/* When members_tick wants to be called. */
uint64_t members_due_ms(const struct members *members, uint64_t now_ms, bool wanted);

/* Time in which a healthy member answers something. */
uint64_t members_silence_ms(const struct members *members);

/* A note for the owner's journal. about: its other fields, or NULL. */
void members_log(const struct members *members, int level, const char *event, const struct engine_note *about,
		 const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
