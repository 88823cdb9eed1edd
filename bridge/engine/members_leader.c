/* See members.h: who leads, and why nobody does. */
#include "bridge/engine/members_internal.h"

#include "daemon/base/assert.h"
#include "daemon/service/service.h"

#include <stdarg.h>
#include <stdio.h>

#define PACE_MS_MAX 50u	       /* between two rounds of questions, when somebody waits for a leader */
#define PACE_IDLE_MS_MAX 1000u /* when nobody does */
#define MISSED_MS 3000u	       /* without a leader for this long, the journal says why */
#define WITHOUT_DATA_MS 1000u  /* a member that lacks the data is asked again after this long */

/* The leader that is known ------------------------------------------------------------------------------ */

int members_leader(const struct members *members, uint64_t now_ms)
{
	int leader = members->search.leader;
	if (leader == LEADER_NONE || members_is_silent(members, (unsigned)leader, now_ms))
		return MEMBERS_NONE;
	raft_assert(members->members[leader].link.up);
	return leader;
}

uint64_t members_leader_id(const struct members *members)
{
	return members->search.leader == LEADER_NONE ? 0 : members->members[members->search.leader].id;
}

uint64_t members_generation(const struct members *members)
{
	return members->generation;
}

static bool is_without_data(const struct member *member, uint64_t now_ms)
{
	return member->without_data_ms != 0 && now_ms < member->without_data_ms + WITHOUT_DATA_MS;
}

void members_note_without_data(struct members *members, unsigned member, uint64_t now_ms)
{
	raft_assert(member < members->n);
	members->members[member].without_data_ms = now_ms;
}

int members_any(const struct members *members, uint64_t now_ms)
{
	int best = members_leader(members, now_ms);
	for (unsigned k = 0; k < members->n && best == MEMBERS_NONE; k++)
		if (members->members[k].link.up && !members_is_silent(members, k, now_ms) &&
		    !is_without_data(&members->members[k], now_ms))
			best = (int)k;
	for (unsigned k = 0; k < members->n && best == MEMBERS_NONE; k++)
		if (members->members[k].link.up && !members_is_silent(members, k, now_ms))
			best = (int)k;
	for (unsigned k = 0; k < members->n && best == MEMBERS_NONE; k++)
		if (members->members[k].link.up)
			best = (int)k;
	return best;
}

/* Finding it ------------------------------------------------------------------------------------------- */

void members_deny(struct members *members, unsigned member, uint64_t now_ms)
{
	leader_search_deny(&members->search, member, now_ms);
}

static void note_new_leader(struct members *members, uint64_t term_before)
{
	const struct member *leader = &members->members[members->search.leader];
	struct service_fields fields = {.term = members->search.term, .leader = leader->id, .peer = leader->id};
	if (members->search.term < term_before)
		members->index = 0; /* of a log that is no more */
	if (!members->missed)	    /* else members_tick says it */
		service_log_fields(6, "leader-found", &fields, "member %llu leads in term %llu",
				   (unsigned long long)leader->id, (unsigned long long)members->search.term);
	members->generation++;
	members->wanted = true;
	members->asked_ms = 0; /* at once: it is not confirmed before */
}

void members_take_claim(struct members *members, unsigned k, const struct kv_frame_item *item, uint64_t now_ms)
{
	struct member *member = &members->members[k];
	struct kv_answer_body answer;
	uint64_t term = members->search.term;
	if (!member->link.up || !kv_reply_decode(item->body, item->size, &answer))
		return;
	member->follows = answer.answer == KV_ANSWER_NOT_LEADER ? answer.number : 0;
	if (leader_search_take(&members->search, k, &answer, now_ms))
		note_new_leader(members, term);
}

static void ask_who_leads(struct members *members, unsigned k, uint64_t now_ms)
{
	if (members->members[k].id == 0 || !leader_search_may_ask(&members->search, k, now_ms))
		return;
	raft_assert(members->members[k].link.frame.n_items == 0);
	if (members_add(members, k, ID_LEADER, KV_REQUEST_LEADER, 0) == NULL)
		return;
	bool sent = members_send(members, k, now_ms) == 0;
	leader_search_note_question(&members->search, k, sent, now_ms);
}

void members_poke(struct members *members, unsigned k, uint64_t now_ms)
{
	raft_assert(k < members->n);
	if (now_ms >= members->search.members[k].asked_ms + members->silence_ms / 2)
		ask_who_leads(members, k, now_ms);
}

/* Why there is none ------------------------------------------------------------------------------------ */

const char *members_unreachable_leader(const struct members *members, uint64_t *ret_id)
{
	for (unsigned k = 0; k < members->n; k++) {
		uint64_t id = members->members[k].link.up ? members->members[k].follows : 0;
		for (unsigned j = 0; id != 0 && j < members->n; j++) {
			if (members->members[j].id != id || members->members[j].link.up)
				continue;
			*ret_id = id;
			return members->members[j].endpoint;
		}
	}
	return NULL;
}

bool members_refuse(const struct members *members)
{
	bool refuse = members->access->why[0] != '\0';
	for (unsigned k = 0; k < members->n; k++) {
		if (members->members[k].id != 0 && members->members[k].link.up)
			return false;
		refuse = refuse || (members->members[k].id != 0 && members->members[k].refused);
	}
	return refuse;
}

static void __attribute__((format(printf, 3, 4))) add_text(char *text, size_t *len, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	int n = vsnprintf(text + *len, MEMBERS_WHY_MAX - *len, format, arguments);
	va_end(arguments);
	raft_assert(n >= 0);
	*len = *len + (size_t)n < MEMBERS_WHY_MAX ? *len + (size_t)n : MEMBERS_WHY_MAX - 1; /* cut when too long */
}

void members_why(const struct members *members, uint64_t now_ms, char text[MEMBERS_WHY_MAX])
{
	size_t len = 0;
	text[0] = '\0';
	for (unsigned k = 0; k < members->n; k++) {
		const struct member *member = &members->members[k];
		if (member->id == 0)
			continue;
		add_text(text, &len, "%smember %llu at %s ", len > 0 ? "; " : "", (unsigned long long)member->id,
			 member->endpoint);
		if (member->refused)
			add_text(text, &len, "refuses the keys of this host");
		else if (!member->link.up)
			add_text(text, &len, "cannot be reached");
		else if (members_is_silent(members, k, now_ms))
			add_text(text, &len, "does not answer");
		else if (member->follows != 0)
			add_text(text, &len, "says that member %llu leads", (unsigned long long)member->follows);
		else
			add_text(text, &len, "knows no leader");
	}
}

/* Says once that there is no leader, and once that there is one again. */
static void note_leader(struct members *members, int leader, uint64_t now_ms)
{
	char why[MEMBERS_WHY_MAX];
	if (leader != MEMBERS_NONE) {
		if (members->missed)
			service_log_fields(5, "leader-found",
					   &(struct service_fields){.leader = members_leader_id(members)},
					   "member %llu leads, after %llu s without a leader",
					   (unsigned long long)members_leader_id(members),
					   (unsigned long long)(now_ms - members->missed_ms) / 1000);
		members->missed = false;
		members->missed_ms = 0;
		return;
	}
	if (members->missed_ms == 0)
		members->missed_ms = now_ms;
	if (members->missed || now_ms < members->missed_ms + MISSED_MS)
		return;
	members->missed = true;
	members_why(members, now_ms, why);
	service_log(4, "leader-missing", "no leader for %u s: %s", MISSED_MS / 1000, why);
}

/* Time ------------------------------------------------------------------------------------------------- */

void members_tick(struct members *members, uint64_t now_ms, bool wanted)
{
	members_check_paths(members, now_ms);
	int leader = members_leader(members, now_ms);
	members_ask_membership(members, leader, now_ms);
	note_leader(members, leader, now_ms);
	if (leader != MEMBERS_NONE)
		return;
	members_try_others(members, now_ms);
	if (!leader_search_begin_round(&members->search, wanted ? PACE_MS_MAX : PACE_IDLE_MS_MAX, now_ms))
		return;
	for (unsigned k = 0; k < members->n; k++)
		ask_who_leads(members, k, now_ms);
}

uint64_t members_due_ms(const struct members *members, uint64_t now_ms, bool wanted)
{
	int leader = members_leader(members, now_ms);
	if (leader == MEMBERS_NONE)
		return leader_search_due_ms(&members->search);
	uint64_t sent_ms = members->members[leader].sent_ms;
	uint64_t due_ms = members_membership_due_ms(members);
	if (wanted && sent_ms != 0 && sent_ms + members->silence_ms < due_ms)
		due_ms = sent_ms + members->silence_ms;
	return due_ms;
}
