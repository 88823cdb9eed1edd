/*
 * The members of a cluster: frames to them, the leader, and the membership.
 *
 * A member counts as the leader only if it says so itself. While no leader is known, or the leader is silent, all reachable members are
 * asked at growing intervals. The log decides who the members are. The configuration file and the remembered membership only say whom to
 * ask first. A member keeps its number while it belongs to the cluster. members_id returns 0 for a free number.
 *
 * This module must not know what the requests mean, or who waits for them.
 */
#ifndef RAFT_KV_BRIDGE_ENGINE_MEMBERS_H
#define RAFT_KV_BRIDGE_ENGINE_MEMBERS_H

#include "bridge/engine/engine.h"

#define MEMBERS_NONE (-1)

struct members;

/* `options` must outlive *ret_members. The caller must free *ret_members even after a failure. */
int members_new(const struct engine_options *options, struct members **ret_members) __attribute__((warn_unused_result));
/* Stores the member list of a reloaded configuration file. The bridge connects to the listed members only when none of its current
 * members answers. */
void members_configure(struct members *members, const struct kv_membership *configured);
struct members *members_free(struct members *members); /* NULL is fine; returns NULL */

/* Returns one more than the highest member number that was ever used. Lower numbers may be unused. */
unsigned members_count(const struct members *members);
uint64_t members_id(const struct members *members, unsigned member); /* returns 0 if no member has the number `member` */
struct engine_member members_describe(const struct members *members, unsigned member, uint64_t now_ms);
bool members_is_up(const struct members *members, unsigned member);
/* Returns true if the bridge has waited at least silence_ms for an answer from the member. */
bool members_is_silent(const struct members *members, unsigned member, uint64_t now_ms);
void members_link(struct members *members, unsigned member, enum engine_link link, uint64_t now_ms);
uint32_t members_take_lost(struct members *members); /* a bit for each member whose connection has ended since the last call */

/* The member that leads, is connected and is not silent, or MEMBERS_NONE. */
int members_leader(const struct members *members, uint64_t now_ms);
/* Returns the id of the last known leader, or 0 if there is none. */
uint64_t members_leader_id(const struct members *members);
/* Returns a number that changes whenever the bridge finds a leader, even the same leader again. After each change, the caller must
 * resend all unanswered requests. */
uint64_t members_generation(const struct members *members);
bool members_orders_reads(const struct members *members); /* true if the last known leader supports KV_GET_ORDERED */
/* Returns false until a newly found leader has reported the membership. A request that depends on earlier requests must wait for that
 * report, because only the report shows whether the cluster was bootstrapped again and has forgotten them. */
bool members_is_confirmed(const struct members *members);
/* Returns a number that changes when the bridge learns that the cluster was bootstrapped again, restored or recovered. The cluster's
 * store then knows nothing of the bridge's earlier requests. */
uint64_t members_founding(const struct members *members);
/* Returns the endpoint of a leader that other members name, but that this host cannot reach. Returns NULL if there is no such leader. */
const char *members_unreachable_leader(const struct members *members, uint64_t *ret_id);
/* Returns true if no member is connected and access keys are a cause: this host has none, or a member rejects them. */
bool members_refuse(const struct members *members);
/* Chooses a member for a stale read. Returns MEMBERS_NONE if no member is connected. */
int members_any(const struct members *members, uint64_t now_ms);
/* Notes that the member has not received the cluster's data yet. For a second, members_any prefers other members. */
void members_note_without_data(struct members *members, unsigned member, uint64_t now_ms);
/* Notes that the member has answered that it does not lead. */
void members_deny(struct members *members, unsigned member, uint64_t now_ms);
/* From now on, the member with this id does not count as leader. 0: any member may lead. */
void members_pass_over(struct members *members, uint64_t id, uint64_t now_ms);
/* Asks the member for a sign of life, at most twice in silence_ms. */
void members_poke(struct members *members, unsigned member, uint64_t now_ms);

/* Adds a request to the member's next frame. Returns NULL if the frame is full and must be sent first, or if memory is short. */
uint8_t *members_add(struct members *members, unsigned member, uint64_t id, uint8_t type, uint32_t size);
/* Sends the added requests, if any. After a negative errno nothing was sent, and the requests are dropped. */
int members_send(struct members *members, unsigned member, uint64_t now_ms) __attribute__((warn_unused_result));
/* Adds one request to the member's next frame, and sends that frame. Returns false if the request was not sent. */
bool members_ask(struct members *members, unsigned member, uint64_t id, uint8_t type, const uint8_t *body,
		 uint32_t size, uint64_t now_ms);

/* Opens a frame of replies. Logs and returns false if the frame is damaged or from another cluster. */
bool members_read_frame(struct members *members, unsigned member, const uint8_t *frame, size_t size,
			struct kv_frame_reader *ret_replies, uint64_t now_ms);
/* Handles a member's answer to a request that this module sent itself. The ids of such requests have the type ID_MEMBERS. */
void members_reply(struct members *members, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
/* Connects to the members in the latest membership that the cluster has reported, and disconnects from all others. Call this at the
 * start of a turn of the event loop. */
void members_follow(struct members *members, uint64_t now_ms);
/* Asks who leads and who the members are, if those requests are due. `wanted` says that a client's request waits for a leader. */
void members_tick(struct members *members, uint64_t now_ms, bool wanted);
/* Returns when members_tick must be called next. */
uint64_t members_due_ms(const struct members *members, uint64_t now_ms, bool wanted);

/* Returns the longest time that a healthy member takes to send some answer. */
uint64_t members_silence_ms(const struct members *members);

/* Passes a log message to the program that runs the engine. `about` holds further journal fields for the message, or is NULL. */
void members_log(const struct members *members, int level, const char *event, const struct engine_note *about,
		 const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
