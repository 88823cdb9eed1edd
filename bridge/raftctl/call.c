/* See call.h. The request engine finds the leader and repeats requests. This file waits for the engine's result and prints any error. */
#include "bridge/raftctl/call.h"

#include "bridge/raftctl/fail.h"

#include "bridge/base/key_space.h"
#include "bridge/engine/engine.h"
#include "daemon/base/clock.h"
#include "daemon/base/minmax.h"

#include <time.h>

/* If no connection succeeds in this time, raftctl reports the members as unreachable. It waits longer for members on other hosts. */
#define CONNECT_US 1000000u
#define PACE_US 20000u	    /* Pause between two checks for a new leader. */

static int report_unreachable(const struct ctl_links *links)
{
	const struct config_member *first = links->links[0].member;
	if (ctl_links_report_refusal(links))
		return CTL_UNREACHABLE;
	if (links->n == 1)
		return ctl_fail(
			CTL_UNREACHABLE,
			"cannot connect to member %llu at %s. Is it running, and does the packet filter there let "
			"this host through?",
			(unsigned long long)first->id, first->client);
	return ctl_fail(CTL_UNREACHABLE,
			"cannot connect to any of the %u members (the first is at %s). " CTL_ARE_THEY_RUNNING, links->n,
			first->client);
}

static bool all_refuse(const struct ctl_links *links)
{
	for (unsigned k = 0; k < links->n; k++)
		if (!links->links[k].refused)
			return false;
	return true;
}

static int await_connection(const struct ctl_call *call)
{
	struct ctl_links *links = call->links;
	uint64_t until_us =
		min_u64(clock_us(CLOCK_MONOTONIC) + max_u64(links->connect_us, CONNECT_US), call->deadline_us);
	struct ctl_event event;
	int r = 0;
	while (r == 0) {
		for (unsigned k = 0; k < links->n; k++)
			if (links->links[k].up)
				return CTL_OK;
		if (all_refuse(links) || clock_us(CLOCK_MONOTONIC) >= until_us)
			return report_unreachable(links);
		r = ctl_links_wait(links, until_us, &event);
	}
	return ctl_sockets_failed(r);
}

int ctl_call_keys(struct ctl_call *call, const struct request_call *request,
		  void (*take)(void *arg, const struct answer *answer), void *arg)
{
	struct ctl_links *links = call->links;
	struct request_call limited = *request;
	struct ctl_event event;
	int code = await_connection(call), r = 0;
	if (code != CTL_OK)
		return code;
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC), deadline_ms = call->deadline_us / 1000u;
	limited.timeout_ms = deadline_ms > now_ms ? (uint32_t)min_u64(deadline_ms - now_ms, UINT32_MAX) : 1;
	links->take = take;
	links->arg = arg;
	struct stream *stream = stream_new(links->engine, links);
	if (stream == NULL || !stream_submit(stream, &limited, &key_space_all, now_ms, now_ms))
		code = ctl_out_of_memory();
	while (code == CTL_OK && r == 0 && links->take != NULL)
		r = ctl_links_wait(links, UINT64_MAX, &event);
	stream_free(stream);
	return r < 0 ? ctl_sockets_failed(r) : code;
}

/* Operators' questions --------------------------------------------------------------------------------- */

struct outcome {
	bool replied;
	bool in_doubt;	 /* An attempt to send the request got no answer, so the request may have been executed. */
	uint8_t refusal; /* The last refusal, as an enum kv_answer. 0: there was no refusal. */
};

static void take_outcome(void *arg, const struct answer *answer)
{
	struct outcome *outcome = arg;
	outcome->replied = answer->kind == ANSWER_OK;
	outcome->in_doubt = outcome->replied ? answer->number > 0 : answer->problem->error == LINE_E_UNKNOWN;
	outcome->refusal = outcome->replied ? 0 : (uint8_t)answer->number;
}

static int report_no_reply(const struct ctl_call *call, bool writes, bool to_leader, const struct outcome *outcome)
{
	const char *unchanged = writes && !call->wrote ? " Nothing was changed." : "";
	const char *refusal = outcome->refusal != 0 ? kv_answer_text(outcome->refusal) : "";
	const char *colon = outcome->refusal != 0 ? ": " : "";
	if (!to_leader && outcome->refusal == KV_ANSWER_NOT_READY)
		return ctl_fail(CTL_TIMEOUT, "the member has not received the data of the cluster yet. Try again "
					     "later, or ask another member");
	if (outcome->in_doubt)
		return ctl_fail(CTL_TIMEOUT, "no answer in time. %s",
				writes ? "The change may or may not have taken effect: check before you repeat it"
				       : "Try again, or run 'raftctl status'");
	if (outcome->refusal == KV_ANSWER_DISK_FULL)
		return ctl_fail(CTL_FAILED, "%s.%s Free some space there, then try again", refusal, unchanged);
	if (!to_leader)
		return ctl_fail(CTL_TIMEOUT, "no answer in time%s%s", colon, refusal);
	return ctl_fail(CTL_TIMEOUT, "no leader answered in time%s%s.%s Run 'raftctl status'", colon, refusal,
			unchanged);
}

static int ask(struct ctl_call *call, enum request_kind kind, const struct ctl_question *question,
	       struct kv_answer_body *ret_answer)
{
	const struct request_call request = {.kind = kind,
					     .type = question->type,
					     .expected = CTL_CALL_ID,
					     .value = {question->body, question->size}};
	struct outcome outcome = {0};
	int code = ctl_call_keys(call, &request, take_outcome, &outcome);
	if (code != CTL_OK)
		return code;
	if (!outcome.replied)
		return report_no_reply(call, question->write, kind == REQUEST_READ, &outcome);
	call->link = call->links->replier;
	call->repeated = outcome.in_doubt;
	*ret_answer = call->links->links[call->link].answer;
	return ret_answer->data != NULL ? CTL_OK : ctl_out_of_memory();
}

int ctl_call_leader(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
{
	engine_want_leader(call->links->engine, 0);
	return ask(call, REQUEST_READ, question, ret_answer);
}

int ctl_call_any(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
{
	return ask(call, REQUEST_STALE, question, ret_answer);
}

int ctl_call_refused(const struct kv_answer_body *answer)
{
	if (answer->answer == KV_ANSWER_REFUSED && answer->size > 0)
		return ctl_fail(CTL_FAILED, "the member refused the request: %.*s", (int)answer->size,
				(const char *)answer->data);
	return ctl_fail(CTL_FAILED, "the member refused the request: %s", kv_answer_text(answer->answer));
}

int ctl_call_find_leader(struct ctl_call *call, uint64_t not_id, uint64_t *ret_id, uint64_t *ret_term)
{
	static const struct ctl_question question = {.type = KV_REQUEST_LEADER};
	const struct timespec pause = {.tv_nsec = PACE_US * 1000L};
	struct kv_answer_body answer = {0};
	int code;
	while ((code = ctl_call_leader(call, &question, &answer)) == CTL_OK) {
		*ret_id = call->links->links[call->link].member->id;
		*ret_term = answer.term;
		if (*ret_id != not_id)
			break;
		(void)nanosleep(&pause, NULL);
		if (clock_us(CLOCK_MONOTONIC) + PACE_US >= call->deadline_us)
			return ctl_fail(CTL_TIMEOUT, "no other member became leader in time: member %llu still leads",
					(unsigned long long)not_id);
	}
	return code;
}

/* All members ------------------------------------------------------------------------------------------ */

/* Returns the time at which to stop waiting for the missing answers. */
static uint64_t limit_us(const struct ctl_links *links, const struct ctl_round *round, const bool *answered)
{
	uint64_t limit = 0; /* The time until which the round waits for missing answers. It stays 0 if no answer is missing. */
	for (unsigned k = 0; k < links->n; k++) {
		if (answered[k] || links->links[k].refused)
			continue;
		if (links->links[k].up)
			return round->answer_us;
		limit = round->connect_us;
	}
	return limit;
}

int ctl_call_all(struct ctl_links *links, const struct ctl_round *round)
{
	bool answered[RAFT_MEMBERS_MAX] = {false};
	if (round->leader_will_do)
		engine_want_leader(links->engine, 0); /* The engine then looks for the leader as soon as a member connects. */
	for (unsigned k = 0; k < links->n; k++)
		(void)ctl_links_ask(links, k, round->type, NULL,
				    0); /* If the member is not connected yet, the loop below asks it later. */
	for (;;) {
		struct ctl_event event;
		uint64_t until_us = limit_us(links, round, answered);
		if (clock_us(CLOCK_MONOTONIC) >= until_us)
			return 0;
		int r = ctl_links_wait(links, until_us, &event);
		if (r < 0)
			return r;
		if (event.news == CTL_NEWS_UP)
			(void)ctl_links_ask(links, event.link, round->type, NULL, 0);
		if (event.news == CTL_NEWS_ANSWER) {
			answered[event.link] = true;
			if (event.answer.answer == KV_ANSWER_OK && round->take(round->arg, event.link, &event.answer))
				return 0;
		}
		int leader = links->leader;
		if (round->leader_will_do && leader != CTL_NO_LEADER && answered[leader])
			return 0;
	}
}
