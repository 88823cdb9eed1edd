/* The answer to a client's `status`: asks every member for its facts, and writes one line of text for each member. */
#ifndef RAFT_KV_BRIDGE_ENGINE_STATUS_H
#define RAFT_KV_BRIDGE_ENGINE_STATUS_H

#include "bridge/engine/members.h"
#include "daemon/base/entry.h"

#define STATUS_TEXT_MAX (RAFT_MEMBERS_MAX * 512u)

struct status {
	uint64_t round; /* counts the calls of status_ask, so that late answers to earlier calls are ignored */
	uint64_t deadline_ms;
	bool answered[RAFT_MEMBERS_MAX];
	struct kv_member_status members[RAFT_MEMBERS_MAX];
};

void status_ask(struct status *status, struct members *members, uint64_t now_ms);
void status_note_answer(struct status *status, unsigned member, uint64_t id, const struct kv_answer_body *answer);
/* Returns true once every connected member has answered, or the deadline has passed. */
bool status_is_complete(const struct status *status, const struct members *members, uint64_t now_ms);
/* Returns the length of the text. */
size_t status_write(const struct status *status, const struct members *members, char text[STATUS_TEXT_MAX]);
/* Returns the status of the leader, or else of the member that has applied most. Returns NULL if no member has answered. */
const struct kv_member_status *status_newest(const struct status *status);

#endif
