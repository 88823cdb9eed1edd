/*
 * See call.h. The engine finds the leader and repeats requests for keys. An operator's question has no number in a session, and this file
 * asks it again: at most one copy is in flight.
 */
#include "bridge/raftctl/call.h"

#include "bridge/raftctl/fail.h"

#include "bridge/base/key_space.h"
#include "bridge/engine/engine.h"
#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/base/minmax.h"

#include <string.h>
#include <time.h>

/* Without any connection for this long, no member runs: waiting for the whole timeout would not help. Longer when the links
 * allow more. */
#define CONNECT_US 1000000u
#define PACE_US 20000u	    /* before a member that refused is asked again */
#define SILENCE_US 1000000u /* an answer of the leader may be lost */

struct search {
	struct ctl_call *call;
	const struct ctl_question *question;
	bool any;			     /* any member may answer */
	uint64_t connect_us;		     /* give up at this time unless a link is up */
	bool connected;			     /* at least one link was up */
	bool asked;			     /* the question is in flight, to `link` */
	unsigned link;
	unsigned first;	   /* any: the link to be asked first */
	uint64_t next_us;  /* it is not sent earlier than this */
	bool maybe;	   /* a member may have executed an earlier copy of the question */
	uint8_t refusal;   /* the newest refusal */
	bool refused;	   /* refusal is set */
};

static void start(struct search *search, struct ctl_call *call, const struct ctl_question *question)
{
	*search = (struct search){.call = call, .question = question};
	uint64_t patience_us = call->links->connect_us > CONNECT_US ? call->links->connect_us : CONNECT_US;
	search->connect_us = min_u64(clock_us(CLOCK_MONOTONIC) + patience_us, call->deadline_us);
	for (unsigned k = 0; k < call->links->n; k++)
		search->connected = search->connected || call->links->links[k].up;
}

/* CTL_NO_LEADER: nobody can be asked now. */
static int choose_link(const struct search *search)
{
	const struct ctl_links *links = search->call->links;
	for (unsigned k = 0; search->any && k < links->n; k++)
		if (links->links[(search->first + k) % links->n].up)
			return (int)((search->first + k) % links->n);
	return search->any ? CTL_NO_LEADER : links->leader;
}

/* Sends the question when it is due, and returns when to look again. A member that is asked and falls silent may have executed it. */
static uint64_t step(struct search *search)
{
	const struct ctl_question *question = search->question;
	uint64_t now = clock_us(CLOCK_MONOTONIC),
		 next = search->connected ? search->call->deadline_us : search->connect_us;
	int link = choose_link(search);
	if (search->asked && !search->any && now >= search->next_us) {
		search->asked = false;
		search->maybe = true;
	}
	if (!search->asked && link != CTL_NO_LEADER && now >= search->next_us) {
		search->link = (unsigned)link;
		search->asked = ctl_links_ask(search->call->links, search->link, question->type, question->body,
					      question->size);
		/* By then the engine has noticed a leader that is silent. */
		search->next_us = now + PACE_US + (search->asked ? SILENCE_US : 0);
	}
	return search->next_us > now ? min_u64(next, search->next_us) : next;
}

/* The answer to the question. True: it is final. */
static bool take_answer(struct search *search, const struct kv_answer_body *answer)
{
	search->asked = false;
	search->next_us = clock_us(CLOCK_MONOTONIC) + PACE_US;
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
	case KV_ANSWER_NOT_FOUND:
	case KV_ANSWER_BAD_REQUEST:
	case KV_ANSWER_REFUSED:
		return true;
	case KV_ANSWER_UNKNOWN:
		search->maybe = true;
		return false;
	case KV_ANSWER_DISK_FULL:
		if (answer->number == KV_FULL_STORE && !search->maybe)
			return true; /* waiting does not help */
		break;
	case KV_ANSWER_NOT_LEADER:
	case KV_ANSWER_LOST:
	case KV_ANSWER_BUSY:
	case KV_ANSWER_NOT_READY:
		break;
	}
	search->first = search->link + 1;		  /* another member may be able to answer */
	search->refused = true;
	search->refusal = answer->answer;
	return false;
}

/* True: *event is the final answer to the question. */
static bool take_event(struct search *search, const struct ctl_event *event)
{
	switch (event->news) {
	case CTL_NEWS_UP:
		search->connected = true;
		break;
	case CTL_NEWS_DOWN:
		if (search->asked && event->link == search->link) {
			search->maybe = true;
			search->asked = false;
			search->next_us = 0;
		}
		break;
	case CTL_NEWS_ANSWER:
		/* A member that was silent for too long may answer when another one is asked. */
		return search->asked && event->link == search->link && take_answer(search, &event->answer);
	case CTL_NEWS_LEADER:
	case CTL_NEWS_REFUSED:
	case CTL_NEWS_NONE:
		break;
	}
	return false;
}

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

/* Reports why there was no answer. */
static int give_up(const struct search *search)
{
	bool write = search->question->write;
	const char *unchanged = write && !search->call->wrote ? " Nothing was changed." : "";
	const char *refusal = search->refused ? kv_answer_text(search->refusal) : "";
	const char *before_refusal = search->refused ? ": " : "";
	if (!search->connected)
		return report_unreachable(search->call->links);
	if (search->any && search->refused && search->refusal == KV_ANSWER_NOT_READY)
		return ctl_fail(CTL_TIMEOUT, "the member has not received the data of the cluster yet. Try again "
					     "later, or ask another member");
	if (search->maybe || search->asked)
		return ctl_fail(CTL_TIMEOUT, "no answer in time. %s",
				write ? "The change may or may not have taken effect: check before you repeat it"
				      : "Try again, or run 'raftctl status'");
	if (search->refused && search->refusal == KV_ANSWER_DISK_FULL)
		return ctl_fail(CTL_FAILED, "%s.%s Free some space there, then try again", refusal, unchanged);
	if (search->any)
		return ctl_fail(CTL_TIMEOUT, "no answer in time%s%s", before_refusal, refusal);
	return ctl_fail(CTL_TIMEOUT, "no leader answered in time%s%s.%s Run 'raftctl status'", before_refusal, refusal,
			unchanged);
}

static int next_event(struct ctl_links *links, uint64_t until_us, struct ctl_event *ret_event)
{
	int r = ctl_links_wait(links, until_us, ret_event);
	if (r < 0)
		return ctl_fail(CTL_FAILED, "cannot use the connections to the members: %s", strerror(-r));
	return CTL_OK;
}

static bool all_refuse(const struct ctl_links *links)
{
	for (unsigned k = 0; k < links->n; k++)
		if (!links->links[k].refused)
			return false;
	return true;
}

static bool search_is_over(const struct search *search)
{
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	if (!search->connected && all_refuse(search->call->links))
		return true;
	return now >= search->call->deadline_us || (!search->connected && now >= search->connect_us);
}

static int run(struct search *search, struct kv_answer_body *ret_answer)
{
	raft_assert(search->question != NULL && search->call->links->n > 0);
	for (;;) {
		struct ctl_event event;
		int code = next_event(search->call->links, step(search), &event);
		if (code != CTL_OK)
			return code;
		if (take_event(search, &event)) {
			search->call->link = event.link;
			search->call->repeated = search->maybe;
			*ret_answer = event.answer;
			return CTL_OK;
		}
		if (search_is_over(search))
			return give_up(search);
	}
}

int ctl_call_leader(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
{
	struct search search;
	start(&search, call, question);
	engine_want_leader(call->links->engine);
	return run(&search, ret_answer);
}

int ctl_call_any(struct ctl_call *call, const struct ctl_question *question, struct kv_answer_body *ret_answer)
{
	struct search search;
	start(&search, call, question);
	search.any = true;
	search.first = call->link; /* the next page comes from the same member */
	return run(&search, ret_answer);
}

int ctl_call_keys(struct ctl_call *call, const struct request_call *request,
		  void (*take)(void *arg, const struct answer *answer), void *arg)
{
	struct ctl_links *links = call->links;
	struct request_call limited = *request;
	struct search search;
	struct ctl_event event = {0};
	int code = CTL_OK;
	start(&search, call, NULL);
	while (code == CTL_OK && !search.connected) {
		code = search_is_over(&search) ? report_unreachable(links)
					       : next_event(links, search.connect_us, &event);
		search.connected = code == CTL_OK && event.news == CTL_NEWS_UP;
	}
	if (code != CTL_OK)
		return code;
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC), deadline_ms = call->deadline_us / 1000u;
	limited.timeout_ms = deadline_ms > now_ms ? (uint32_t)(deadline_ms - now_ms) : 1;
	links->take = take;
	links->arg = arg;
	struct stream *stream = stream_new(links->engine, links);
	if (stream == NULL || !stream_submit(stream, &limited, &key_space_all, now_ms, now_ms))
		code = ctl_fail(CTL_FAILED, "out of memory");
	while (code == CTL_OK && links->take != NULL)
		code = next_event(links, UINT64_MAX, &event);
	stream_free(stream);
	return code;
}

int ctl_call_refused(const struct kv_answer_body *answer)
{
	if (answer->answer == KV_ANSWER_REFUSED && answer->size > 0)
		return ctl_fail(CTL_FAILED, "the member refused the request: %.*s", (int)answer->size,
				(const char *)answer->data);
	return ctl_fail(CTL_FAILED, "the member refused the request: %s", kv_answer_text(answer->answer));
}

int ctl_call_refused_new(void)
{
	return ctl_fail(CTL_FAILED,
			"not all members know this request, or feature_level_max holds it back. See 'raftctl "
			"status'");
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

/* How long to wait for the answers that are missing. */
static uint64_t limit_us(const struct ctl_links *links, const struct ctl_round *round, const bool *answered)
{
	uint64_t limit = 0; /* none is missing */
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
		engine_want_leader(links->engine); /* a new connection asks that first */
	for (unsigned k = 0; k < links->n; k++)
		(void)ctl_links_ask(links, k, round->type, NULL,
				    0); /* an unconnected member is asked when it comes up */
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
