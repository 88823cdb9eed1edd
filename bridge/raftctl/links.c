/* See links.h. */
#include "links.h"

#include "fail.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define LEADER_ID 0u /* of all questions who leads; the others count from 1 */

/* Connecting takes three round trips, and an answer one more. */
#define CONNECT_LOCAL_US 500000u
#define CONNECT_REMOTE_US 2000000u

uint64_t ctl_now_us(void)
{
	struct timespec now;
	int r = clock_gettime(CLOCK_MONOTONIC, &now);
	raft_assert(r == 0);
	return (uint64_t)now.tv_sec * 1000000u + (uint64_t)now.tv_nsec / 1000u;
}

uint64_t ctl_now_ms(void)
{
	return ctl_now_us() / 1000u;
}

/* Whether connections to this endpoint never leave the host. */
static bool is_local(const char *endpoint)
{
	static const char *const prefixes[] = {"ipc://", "tcp://127.", "tcp://localhost:", "tcp://[::1]:"};
	for (size_t k = 0; k < sizeof prefixes / sizeof prefixes[0]; k++)
		if (strncmp(endpoint, prefixes[k], strlen(prefixes[k])) == 0)
			return true;
	return false;
}

static int open_link(struct ctl_links *links, const struct config *config, const struct config_member *member)
{
	raft_assert(links->n < RAFT_MEMBERS_MAX);
	struct ctl_link *to = &links->links[links->n];
	*to = (struct ctl_link){.member = member};
	int r = link_open(&to->link, links->context, kv_cluster_id(config->cluster_name), member->client,
			  config_is_keyed(config, member->client));
	if (r == -ENOKEY) {
		(void)ctl_fail(CTL_FAILED, "%s", links->access->why);
		return r;
	}
	if (r < 0) {
		(void)ctl_fail(CTL_FAILED, "cannot open a connection to member %llu at %s: %s",
			       (unsigned long long)member->id, member->client, strerror(-r));
		return r;
	}
	links->n++;
	if (!is_local(member->client))
		links->connect_us = CONNECT_REMOTE_US;
	return 0;
}

int ctl_links_open(const struct access *access, const struct config *config, uint64_t id, struct ctl_links *ret_links)
{
	*ret_links = (struct ctl_links){.access = access, .next_id = LEADER_ID + 1, .connect_us = CONNECT_LOCAL_US};
	leader_search_init(&ret_links->leader);
	int r = zmq_context_new(&ret_links->context);
	if (r < 0) {
		(void)ctl_fail(CTL_FAILED, "cannot start ZeroMQ: %s", strerror(-r));
		return r;
	}
	zmq_context_set_keys(ret_links->context, &access->keys);
	for (unsigned k = 0; k < config->n_members; k++) {
		if (id != 0 && config->members[k].id != id)
			continue;
		r = open_link(ret_links, config, &config->members[k]);
		if (r < 0)
			return r;
	}
	raft_assert(ret_links->n > 0);
	return 0;
}

void ctl_links_close(struct ctl_links *links)
{
	for (unsigned k = 0; k < links->n; k++)
		link_close(&links->links[k].link);
	zmq_context_free(links->context);
	*links = (struct ctl_links){0};
}

bool ctl_links_report_refusal(const struct ctl_links *links)
{
	char text[ACCESS_TEXT_SIZE];
	for (unsigned k = 0; k < links->n; k++) {
		const struct ctl_link *link = &links->links[k];
		if (!link->refused)
			continue;
		(void)ctl_fail(CTL_UNREACHABLE, "member %llu at %s refuses the connection: %s",
			       (unsigned long long)link->member->id, link->member->client,
			       access_explain(links->access, (enum transport_refusal)link->refusal, text));
		return true;
	}
	return false;
}

bool ctl_links_ask(struct ctl_links *links, unsigned k, uint8_t type, const uint8_t *body, uint32_t size)
{
	raft_assert(k < links->n);
	struct ctl_link *to = &links->links[k];
	to->asked_id = 0;
	if (!to->link.up)
		return false;
	uint64_t id = links->next_id++;
	uint8_t *room = link_add(&to->link, id, type, size);
	if (room == NULL)
		return false;
	if (size > 0)
		memcpy(room, body, size);
	if (link_send(&to->link) < 0)
		return false;
	to->asked_id = id;
	return true;
}

void ctl_links_ask_who_leads(struct ctl_links *links, unsigned k)
{
	raft_assert(k < links->n);
	struct link *link = &links->links[k].link;
	if (!link->up || !leader_search_may_ask(&links->leader, k, ctl_now_ms()) ||
	    link_add(link, LEADER_ID, KV_REQUEST_LEADER, 0) == NULL)
		return;
	bool sent = link_send(link) == 0;
	leader_search_note_question(&links->leader, k, sent, ctl_now_ms());
}

/* Takes the next reply of the current frame that counts. True: *ret_event holds it. */
static bool take_reply(struct ctl_links *links, unsigned k, struct ctl_event *ret_event)
{
	struct ctl_link *from = &links->links[k];
	struct kv_frame_item item;
	while (kv_frame_next(&from->replies, &item)) {
		if (item.id != LEADER_ID && item.id != from->asked_id)
			continue; /* to a question that was forgotten */
		if (!kv_reply_decode(item.body, item.size, &ret_event->answer))
			continue; /* the deadline ends the wait */
		ret_event->news = item.id == LEADER_ID ? CTL_NEWS_LEADER : CTL_NEWS_ANSWER;
		if (ret_event->news == CTL_NEWS_ANSWER)
			from->asked_id = 0;
		else if (from->link.up)
			leader_search_take(&links->leader, k, &ret_event->answer, ctl_now_ms());
		return true;
	}
	return false;
}

/* Takes frames until one holds a reply. 1: *ret_event holds it, 0: there is none, or negative errno. */
static int take_frames(struct ctl_links *links, unsigned k, struct ctl_event *ret_event)
{
	struct ctl_link *from = &links->links[k];
	struct link_frame frame;
	for (;;) {
		if (take_reply(links, k, ret_event))
			return 1;
		int r = link_receive(&from->link, &frame);
		if (r <= 0)
			return r;
		if (frame.result == KV_FRAME_OK)
			from->replies = frame.replies;
		else
			(void)ctl_fail(CTL_FAILED, "raftctl %s does not understand the answer of member %llu at %s: %s",
				       RAFT_KV_VERSION, (unsigned long long)from->member->id, from->member->client,
				       kv_frame_result_name(frame.result));
	}
}

/* Looks at link k without waiting. 1: *ret_event, 0: nothing, negative errno. */
static int look(struct ctl_links *links, unsigned k, struct ctl_event *ret_event)
{
	struct ctl_link *from = &links->links[k];
	*ret_event = (struct ctl_event){.link = k};
	int r = take_frames(links, k, ret_event);
	if (r != 0)
		return r;
	switch (link_event(&from->link)) {
	case ZMQ_LINK_UP:
		from->refused = false;
		ret_event->news = CTL_NEWS_UP;
		return 1;
	case ZMQ_LINK_DOWN:
		from->asked_id = 0;
		leader_search_forget(&links->leader, k, ctl_now_ms());
		ret_event->news = CTL_NEWS_DOWN;
		return 1;
	case ZMQ_LINK_REFUSED:
		from->refused = true;
		from->refusal = zmq_socket_refusal(from->link.socket);
		ret_event->news = CTL_NEWS_REFUSED;
		return 1;
	case ZMQ_LINK_UNKNOWN_HOST:
	case ZMQ_LINK_NONE:
		break;
	}
	return 0;
}

/* Sleeps until a descriptor is ready or the deadline passes. 0 or negative errno. */
static int sleep_until(const struct ctl_links *links, uint64_t deadline_us)
{
	struct pollfd fds[2 * RAFT_MEMBERS_MAX];
	nfds_t n = 0;
	for (unsigned k = 0; k < links->n; k++) {
		fds[n++] = (struct pollfd){.fd = zmq_socket_fd(links->links[k].link.socket), .events = POLLIN};
		fds[n++] = (struct pollfd){.fd = zmq_socket_monitor_fd(links->links[k].link.socket), .events = POLLIN};
	}
	uint64_t now = ctl_now_us();
	uint64_t left = deadline_us > now ? deadline_us - now : 0;
	struct timespec timeout = {.tv_sec = (time_t)(left / 1000000u), .tv_nsec = (long)(left % 1000000u * 1000u)};
	if (ppoll(fds, n, &timeout, NULL) < 0 && errno != EINTR)
		return -errno;
	return 0;
}

int ctl_links_wait(struct ctl_links *links, uint64_t deadline_us, struct ctl_event *ret_event)
{
	for (;;) {
		bool pending = false;
		for (unsigned k = 0; k < links->n; k++) {
			int r = look(links, k, ret_event);
			if (r != 0)
				return r < 0 ? r : 0;
		}
		for (unsigned k = 0; k < links->n; k++)
			pending = pending || zmq_socket_pending(links->links[k].link.socket);
		if (pending)
			continue; /* looking at one socket may have brought news to another */
		if (ctl_now_us() >= deadline_us)
			break;
		int r = sleep_until(links, deadline_us);
		if (r < 0)
			return r;
	}
	*ret_event = (struct ctl_event){.news = CTL_NEWS_NONE};
	return 0;
}
