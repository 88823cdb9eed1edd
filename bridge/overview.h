/*
 * The whole cluster as this bridge sees it, for the page in a browser: asks every member for its status and for what happened to it lately.
 * Nothing runs while nobody looks at the page.
 *
 * What this must not know: HTTP.
 */
#ifndef RAFT_KV_BRIDGE_OVERVIEW_H
#define RAFT_KV_BRIDGE_OVERVIEW_H

#include "bridge/engine/engine.h"
#include "daemon/page/page.h"

#define OVERVIEW_WAIT_MS 500u /* for the answers of one round */

struct overview {
	struct engine *engine;	 /* not owned */
	const char *cluster;	 /* the same */
	uint64_t round;
	uint64_t deadline_ms; /* of the round that is under way; 0: none is */
	struct overview_member {
		uint64_t id; /* 0: none */
		bool owes_status, owes_story, owes_applications;
		bool told;
		struct kv_member_status status;
		uint64_t newest; /* event known */
	} all[RAFT_MEMBERS_MAX];
	struct kv_applications applications; /* as the leader knows them */
	struct kv_story story; /* of all members, and what this bridge has seen itself */
};

void overview_begin(struct overview *overview, uint64_t now_ms);
void overview_take(struct overview *overview, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
/* Every connected member has answered, or the time is over. */
bool overview_is_complete(const struct overview *overview, uint64_t now_ms);
/* Ends the round. */
void overview_write(struct overview *overview, struct metrics_text *text, uint64_t now_ms);

#endif
