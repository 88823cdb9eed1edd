/* See members.h. */
#include "bridge/engine/members_internal.h"

#include "daemon/base/assert.h"
#include "daemon/service/service.h"
#include "daemon/transport/endpoint.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define RECEIVE_FRAMES_PER_TURN 64u
#define LOCAL_MS 1000u /* for the handshake with a member on this host */

/* Life ------------------------------------------------------------------------------------------------- */

static struct member *find_slot(struct members *members)
{
	for (unsigned k = 0; k < members->n; k++)
		if (members->members[k].id == 0)
			return &members->members[k];
	return members->n < RAFT_MEMBERS_MAX ? &members->members[members->n++] : NULL;
}

static void close_member(struct members *members, struct member *member)
{
	members->events.closing(members->events.arg, (unsigned)(member - members->members));
	link_close(&member->link);
	*member = (struct member){0};
}

/* 0, or negative errno: the member's number is free. */
static int open_link(struct members *members, struct member *member, const char *endpoint, bool keyed)
{
	int r = link_open(&member->link, members->context, members->cluster, endpoint, keyed);
	if (r < 0) {
		*member = (struct member){0};
		return r;
	}
	member->woken = true;
	if (members->events.opened(members->events.arg, (unsigned)(member - members->members),
				   zmq_socket_fd(member->link.socket), zmq_socket_monitor_fd(member->link.socket)))
		return 0;
	close_member(members, member);
	return -ENOMEM;
}

int members_open(struct members *members, uint64_t id, const char *endpoint)
{
	struct member *member = find_slot(members);
	size_t len = strlen(endpoint);
	if (member == NULL)
		return -E2BIG;
	raft_assert(len <= KV_ENDPOINT_MAX);
	*member = (struct member){.id = id, .keyed = config_is_keyed(members->config, endpoint)};
	memcpy(member->endpoint, endpoint, len + 1);
	return open_link(members, member, member->endpoint, member->keyed);
}

/* Replaces the connection. local: the endpoint of the member's socket on this host, or NULL. */
static void change_path(struct members *members, struct member *member, enum member_path path, const char *local)
{
	members->events.closing(members->events.arg, (unsigned)(member - members->members));
	link_close(&member->link);
	member->path = path;
	if (open_link(members, member, local != NULL ? local : member->endpoint, local == NULL && member->keyed) < 0)
		members->partial = true;
}

/* True: the member has a socket on this host, and the connection to its port was replaced. */
static bool go_local(struct members *members, struct member *member, uint64_t now_ms)
{
	char local[CONFIG_ENDPOINT_MAX + 1];
	if (member->path != PATH_PORT || !config_local_endpoint(members->config, member->id, member->endpoint, local) ||
	    !endpoint_is_served(local))
		return false;
	leader_search_forget(&members->search, (unsigned)(member - members->members), now_ms);
	change_path(members, member, PATH_LOCAL, local);
	member->path_ms = now_ms;
	return true;
}

void members_check_paths(struct members *members, uint64_t now_ms)
{
	for (unsigned k = 0; k < members->n; k++) {
		struct member *member = &members->members[k];
		if (member->path == PATH_LOCAL && !member->link.up && now_ms >= member->path_ms + LOCAL_MS)
			change_path(members, member, PATH_PORT_ONLY, NULL);
	}
}

int members_new(const struct members_options *options, struct members **ret_members)
{
	struct members *members = calloc(1, sizeof *members);
	if (members == NULL)
		return -ENOMEM;
	members->events = options->events;
	members->config = options->config;
	members->access = options->access;
	members->context = options->context;
	members->cluster = kv_cluster_id(options->config->cluster_name);
	members->silence_ms = options->config->election_timeout_max_ms;
	leader_search_init(&members->search);
	int r = members_begin(members, options);
	if (r < 0) {
		members_free(members);
		return r;
	}
	*ret_members = members;
	return 0;
}

struct members *members_free(struct members *members)
{
	for (unsigned k = 0; members != NULL && k < members->n; k++)
		if (members->members[k].id != 0)
			close_member(members, &members->members[k]);
	free(members);
	return NULL;
}

void members_close(struct members *members, unsigned k, uint64_t now_ms)
{
	struct member *member = &members->members[k];
	bool was_up = member->link.up;
	member->link.up = false;
	leader_search_forget(&members->search, k, now_ms);
	if (was_up)
		members->events.lost(members->events.arg, k);
	close_member(members, member);
}

unsigned members_count(const struct members *members)
{
	return members->n;
}

static struct member *get_member(struct members *members, unsigned member)
{
	raft_assert(member < members->n);
	return &members->members[member];
}

static const struct member *look_at_member(const struct members *members, unsigned member)
{
	raft_assert(member < members->n);
	return &members->members[member];
}

uint64_t members_id(const struct members *members, unsigned member)
{
	return look_at_member(members, member)->id;
}

const char *members_endpoint(const struct members *members, unsigned member)
{
	return look_at_member(members, member)->endpoint;
}

bool members_is_up(const struct members *members, unsigned member)
{
	return look_at_member(members, member)->link.up;
}

bool members_is_silent(const struct members *members, unsigned member, uint64_t now_ms)
{
	uint64_t sent_ms = look_at_member(members, member)->sent_ms;
	return sent_ms != 0 && now_ms >= sent_ms + members->silence_ms;
}

void members_wake(struct members *members, unsigned member)
{
	get_member(members, member)->woken = look_at_member(members, member)->id != 0;
}

uint64_t members_silence_ms(const struct members *members)
{
	return members->silence_ms;
}

/* Frames ----------------------------------------------------------------------------------------------- */

uint8_t *members_add(struct members *members, unsigned k, uint64_t id, uint8_t type, uint32_t size)
{
	return link_add(&get_member(members, k)->link, id, type, size);
}

int members_send(struct members *members, unsigned k, uint64_t now_ms)
{
	struct member *member = get_member(members, k);
	if (member->link.frame.n_items == 0)
		return 0;
	/* Also when it is not connected: then the socket may try to connect again, see zmq_socket.c. */
	int r = link_send(&member->link);
	member->woken = true; /* any use may have taken the descriptor's signal */
	if (r == 0 && member->sent_ms == 0)
		member->sent_ms = now_ms;
	return r;
}

static void take_frame(struct members *members, unsigned k, struct link_frame *frame, uint64_t now_ms)
{
	struct kv_frame_item item;
	if (frame->result != KV_FRAME_OK) {
		members->bad_frames++;
		service_log_lasting(4, "bad-reply-frame", &(struct service_fields){.peer = get_member(members, k)->id},
				    "dropped an answer of %zu bytes from member %llu at %s: %s; check that both are of "
				    "the same cluster and version",
				    frame->size, (unsigned long long)get_member(members, k)->id,
				    get_member(members, k)->endpoint, kv_frame_result_name(frame->result));
		return;
	}
	get_member(members, k)->sent_ms = 0;
	members->news_ms = now_ms;
	while (kv_frame_next(&frame->replies, &item)) {
		if (item.id >= MEMBERS_ID_MIN)
			members->events.reply(members->events.arg, k, &item);
		else if (item.id == ID_MEMBERSHIP)
			members_take_membership(members, k, &item);
		else
			members_take_claim(members, k, &item, now_ms);
	}
}

static void take_link_events(struct members *members, unsigned k, uint64_t now_ms)
{
	struct member *member = get_member(members, k);
	struct service_fields fields = {.peer = member->id};
	char text[ACCESS_TEXT_SIZE];
	for (;;) {
		switch (link_event(&member->link)) {
		case ZMQ_LINK_NONE:
			return;
		case ZMQ_LINK_UNKNOWN_HOST:
			service_log_lasting(
				4, "member-unreachable", &fields,
				"cannot connect to member %llu at %s: the name of its host cannot be looked up; "
				"trying again",
				(unsigned long long)member->id, member->endpoint);
			break;
		case ZMQ_LINK_REFUSED:
			if (member->path == PATH_LOCAL)
				break; /* members_check_paths returns to the port */
			member->refused = true;
			members->partial |= member->keyed != config_is_keyed(members->config, member->endpoint);
			service_log_lasting(
				4, "access-refused", &fields, "member %llu at %s refuses the connection: %s",
				(unsigned long long)member->id, member->endpoint,
				access_explain(members->access, zmq_socket_refusal(member->link.socket), text));
			break;
		case ZMQ_LINK_UP:
			if (go_local(members, member, now_ms))
				return;
			member->refused = false;
			member->sent_ms = 0;
			members->wanted = true;
			if (members->search.leader == LEADER_NONE)
				leader_search_hurry(&members->search);
			service_log_fields(7, "member-connected", &fields, "connected to member %llu%s",
					   (unsigned long long)member->id,
					   member->path == PATH_LOCAL ? " through its socket on this host" : "");
			break;
		case ZMQ_LINK_DOWN:
			member->sent_ms = 0;
			member->follows = 0;
			members->wanted = true;
			service_log_fields(7, "member-disconnected", &fields, "lost the connection to member %llu",
					   (unsigned long long)member->id);
			leader_search_forget(&members->search, k, now_ms);
			members->events.lost(members->events.arg, k);
			if (member->path == PATH_LOCAL) {
				change_path(members, member, PATH_PORT, NULL);
				return;
			}
			member->path = PATH_PORT;
			break;
		}
	}
}

static void receive_from(struct members *members, unsigned k, uint64_t now_ms)
{
	struct member *member = get_member(members, k);
	struct link_frame frame;
	/* Answers first: a member that answered and then died has answered. */
	for (unsigned n = 0; n < RECEIVE_FRAMES_PER_TURN; n++) {
		int r = link_receive(&member->link, &frame);
		if (r < 0)
			service_log_lasting(3, "member-socket-failed", &(struct service_fields){.peer = member->id},
					    "cannot receive from member %llu at %s: %s", (unsigned long long)member->id,
					    member->endpoint, strerror(-r));
		if (r != 1)
			break;
		take_frame(members, k, &frame, now_ms);
	}
	take_link_events(members, k, now_ms);
}

void members_receive(struct members *members, uint64_t now_ms)
{
	for (unsigned k = 0; k < members->n; k++)
		if (members->members[k].woken)
			receive_from(members, k, now_ms);
	members_follow(members, now_ms);
}

bool members_pending(struct members *members)
{
	bool pending = false;
	for (unsigned k = 0; k < members->n; k++) {
		struct member *member = get_member(members, k);
		if (!member->woken)
			continue;
		member->woken = zmq_socket_pending(member->link.socket);
		pending = pending || member->woken;
	}
	return pending;
}
