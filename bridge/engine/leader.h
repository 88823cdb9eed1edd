/*
 * Looks for the leader among the members: whom to ask KV_REQUEST_LEADER, when, and whose claim to believe. Only a member that says so
 * itself is taken for the leader. members.c sends the questions and passes the answers on.
 *
 * Members are numbered below RAFT_MEMBERS_MAX. A leader stays known until it is denied or a claim of a higher term
 * replaces it.
 */
#ifndef RAFT_KV_BRIDGE_LEADER_H
#define RAFT_KV_BRIDGE_LEADER_H

#include "daemon/base/entry.h"
#include "kv/protocol/request.h"

#include <stdbool.h>
#include <stdint.h>

#define LEADER_NONE (-1)

struct leader_search {
	int leader;	   /* LEADER_NONE: not known */
	uint64_t term;	   /* of the newest leader that was known */
	uint64_t lost_ms;  /* since when none is known */
	uint64_t round_ms; /* when the last round of questions began */
	uint64_t pace_ms;  /* from then to the next one */
	struct {
		uint64_t asked_ms;
		unsigned unanswered;
	} members[RAFT_MEMBERS_MAX];
};

void leader_search_init(struct leader_search *search);

/* While no leader is known all members are asked in rounds, which become rarer until they are `pace_max_ms` apart. True: a round begins. */
bool leader_search_begin_round(struct leader_search *search, uint64_t pace_max_ms, uint64_t now_ms)
	__attribute__((warn_unused_result));
uint64_t leader_search_due_ms(const struct leader_search *search); /* when the next round is due */
void leader_search_hurry(struct leader_search *search);		   /* the next round comes soon after the last one */
void leader_search_begin_anew(struct leader_search *search);	   /* the next round comes at once */

/* False: the member has not answered the last questions. Its queue must not fill with more of them. */
bool leader_search_may_ask(const struct leader_search *search, unsigned member, uint64_t now_ms);
void leader_search_note_question(struct leader_search *search, unsigned member, bool sent, uint64_t now_ms);
/* The answer of a connected member. True: it is the leader from now on, and was not before. */
bool leader_search_take(struct leader_search *search, unsigned member, const struct kv_answer_body *answer,
			uint64_t now_ms);

/* The member does not lead any more, or does not answer. */
void leader_search_deny(struct leader_search *search, unsigned member, uint64_t now_ms);
/* The connection to the member is gone: questions to it will not be answered, and it does not lead. */
void leader_search_forget(struct leader_search *search, unsigned member, uint64_t now_ms);

#endif
