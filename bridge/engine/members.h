/*
 * Connections to the members of a cluster: frames out, answers in, who leads, who belongs to it.
 *
 * Only a member that says so itself is taken for the leader; when none is known, or the one that is stays silent, all
 * that can be reached are asked, at growing intervals. The members are those that the log names. The configuration file, and what
 * was known when the process last ran, only say whom to ask first. A member keeps its number as long as it is one; a number may be free,
 * members_id is 0 then.
 *
 * What this must not know: what the requests mean, who waits for them, files, the event loop: the owner watches the
 * descriptors and calls in.
 */
#ifndef RAFT_KV_BRIDGE_MEMBERS_H
#define RAFT_KV_BRIDGE_MEMBERS_H

#include "bridge/common/access.h"
#include "daemon/config/config.h"
#include "daemon/transport/zmq_socket.h"
#include "kv/admin.h"
#include "kv/request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MEMBERS_NONE (-1)
#define MEMBERS_ID_MIN (UINT64_C(1) << 61) /* of the owner's requests */
#define MEMBERS_WHY_MAX 4096u

struct members;

struct members_events {
	/* An answer from a member, other than to this module's own questions. Valid during the call. */
	void (*reply)(void *arg, unsigned member, const struct kv_frame_item *item);
	/* The connection is gone, and what was sent over it will not be answered. */
	void (*lost)(void *arg, unsigned member);
	/* There is a new member, with descriptors to watch. False: it cannot be watched, and is forgotten. Also for those of
	 * the configuration. */
	bool (*opened)(void *arg, unsigned member, int fd, int monitor_fd);
	/* The member's descriptors are about to be closed. */
	void (*closing)(void *arg, unsigned member);
	/* The members told who they are, for the first time or differently: worth remembering. May be NULL. */
	void (*learned)(void *arg, const struct kv_membership *membership);
	void *arg;
};

struct members_options {
	const struct config *config;		/* outlives the members */
	const struct access *access;		/* the same */
	struct zmq_context *context;		/* the same; has the keys of access */
	const struct kv_membership *remembered; /* what `learned` was told last; NULL: nothing */
	struct members_events events;
};
int members_new(const struct members_options *options, struct members **ret_members)
	__attribute__((warn_unused_result));
/* The configuration file was read again. Its members are tried when no other one answers. */
void members_configure(struct members *members);
struct members *members_free(struct members *members); /* NULL is fine; returns NULL */

unsigned members_count(const struct members *members);		     /* numbers ever given out; some may be free */
uint64_t members_id(const struct members *members, unsigned member); /* 0: the number is free */
const char *members_endpoint(const struct members *members, unsigned member);
bool members_is_up(const struct members *members, unsigned member);
/* It was sent something a while ago, and nothing has come from it since. */
bool members_is_silent(const struct members *members, unsigned member, uint64_t now_ms);
void members_wake(struct members *members, unsigned member); /* a descriptor was readable */

/* The member to send to now: it leads, is connected and not silent. MEMBERS_NONE: hold what needs one. */
int members_leader(const struct members *members, uint64_t now_ms);
/* The id of the leader last known, 0: none. */
uint64_t members_leader_id(const struct members *members);
/* Changes whenever a leader is found, also the same one anew: everything unanswered is then to be sent again. */
uint64_t members_generation(const struct members *members);
/* False: the leader was just found and has not named the members yet, so the bridge does not know which founding of the cluster it
 * speaks to. Requests that rely on the store's record of earlier ones must wait. */
bool members_is_confirmed(const struct members *members);
/* Changes when the members turn out to belong to another founding of the cluster than before: it was founded anew, restored,
 * or recovered. Its store knows nothing of earlier requests. */
uint64_t members_founding(const struct members *members);
/* Where the leader listens that other members name and that cannot be reached from here; NULL: there is no such leader. */
const char *members_unreachable_leader(const struct members *members, uint64_t *ret_id);
/* Why there is no leader: what each member says, or that it cannot be reached. */
void members_why(const struct members *members, uint64_t now_ms, char text[MEMBERS_WHY_MAX]);
/* No member can be reached, and one refuses the connection because of keys, or this host has none. */
bool members_refuse(const struct members *members);
/* A member for a read that may be stale. MEMBERS_NONE: none is connected. */
int members_any(const struct members *members, uint64_t now_ms);
/* The member has not received the cluster's data yet: for a while members_any returns it only when there is no other. */
void members_note_without_data(struct members *members, unsigned member, uint64_t now_ms);
/* The member answered that it does not lead (any more). */
void members_deny(struct members *members, unsigned member, uint64_t now_ms);
/* Nothing has come for a while: asks the member for a sign of life, at most so often. */
void members_poke(struct members *members, unsigned member, uint64_t now_ms);

/* Adds a request to the member's next frame. NULL: the frame is full, send it first; or no memory. */
uint8_t *members_add(struct members *members, unsigned member, uint64_t id, uint8_t type, uint32_t size);
/* Sends what was added, if anything. Negative errno: nothing of it was sent, and all of it is forgotten. */
int members_send(struct members *members, unsigned member, uint64_t now_ms) __attribute__((warn_unused_result));

/* Takes what has arrived at the members that were woken or used since. */
void members_receive(struct members *members, uint64_t now_ms);
/* Asks around when there is need. wanted: somebody waits for a leader. */
void members_tick(struct members *members, uint64_t now_ms, bool wanted);
/* When members_tick wants to be called. */
uint64_t members_due_ms(const struct members *members, uint64_t now_ms, bool wanted);
/* After the last use in a loop turn: true when there is something to receive at once. */
bool members_pending(struct members *members);

/* Time in which a healthy member answers something. */
uint64_t members_silence_ms(const struct members *members);

#endif
