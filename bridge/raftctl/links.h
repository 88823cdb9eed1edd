/*
 * Runs an engine with a connection, called a link, to each member of a configuration. Each link has one question at a time, and answers to
 * earlier questions are dropped. This module does not interpret the questions.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_LINKS_H
#define RAFT_KV_BRIDGE_RAFTCTL_LINKS_H

#include "bridge/base/memory.h"
#include "bridge/common/access.h"
#include "daemon/config/config.h"
#include "kv/protocol/request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CTL_NO_LEADER (-1)
/* The request id for all questions that call.c asks. ctl_links_wait does not report their answers as CTL_NEWS_ANSWER. */
#define CTL_CALL_ID UINT64_MAX

struct answer;

struct ctl_link {
	const struct config_member *member;
	bool up;
	bool refused;			/* The last attempt to connect failed because of access keys. */
	enum transport_refusal refusal; /* Why the member refused the connection. This field is valid only if `refused` is set. */
	uint64_t asked_id;		/* the id of the question in flight to this member; 0: none */

	/* The remaining fields are private to links.c. */
	uint64_t connection;	      /* The engine changes this number when it reconnects. */
	bool answered;		      /* `answer` has arrived and was not reported yet. */
	struct kv_answer_body answer; /* answer.data points into the buffer `data`. */
	struct buffer data;
};

/* The engine points to this struct, so it must not be moved while it is open. */
struct ctl_links {
	struct engine *engine;
	struct wires *wires;
	struct pool pool;
	const struct access *access;
	uint64_t next_id;
	uint64_t connect_us; /* A member that is not connected after this time counts as unreachable. */
	/* The leader's index in `links`, or CTL_NO_LEADER. Call engine_want_leader to start the search for the leader. */
	int leader;
	unsigned replier; /* Index of the link that received the latest answer. */
	unsigned n;
	struct ctl_link links[RAFT_MEMBERS_MAX];
	/* This callback gets the answer to a request that reads or writes keys. The pointer is reset to NULL after the call. */
	void (*take)(void *arg, const struct answer *answer);
	void *arg;
};

/* Connects to all members of the configuration, or only to member `id` if it is not 0. Returns 0, or prints an error and returns a negative
 * errno. Call ctl_links_close in both cases.
 * Sets connect_us to half a second if all members are on this host, and otherwise to two seconds. The caller may change connect_us. */
int ctl_links_open(const struct access *access, const struct config *config, uint64_t id, struct ctl_links *ret_links)
	__attribute__((warn_unused_result));
void ctl_links_close(struct ctl_links *links);

/* If a member refuses this host's keys, prints which member and what to do, and returns true. */
bool ctl_links_report_refusal(const struct ctl_links *links);

/* Sends a question to the member of link k. An earlier unanswered question is forgotten. Returns false and sends nothing if the link is
 * down or memory is short. */
bool ctl_links_ask(struct ctl_links *links, unsigned k, uint8_t type, const uint8_t *body, uint32_t size);

enum ctl_news {
	CTL_NEWS_NONE,	 /* The deadline has passed, or links->take was called. */
	CTL_NEWS_ANSWER, /* The link's question was answered. The answer is valid until the next ctl_links_wait. */
	CTL_NEWS_LEADER, /* links->leader has changed. */
	CTL_NEWS_UP,
	CTL_NEWS_REFUSED, /* The member does not accept the connection. The link's `refusal` has the reason. */
	CTL_NEWS_DOWN, /* The connection was lost. The link's question is forgotten, and may or may not have arrived. */
};
struct ctl_event {
	enum ctl_news news;
	unsigned link;
	struct kv_answer_body answer;
};

/* Waits for the next event of any link, at most until deadline_us of CLOCK_MONOTONIC. A frame that cannot be decoded is reported on stderr
 * and skipped. Returns 0, or a negative errno if the sockets cannot be used. */
int ctl_links_wait(struct ctl_links *links, uint64_t deadline_us, struct ctl_event *ret_event)
	__attribute__((warn_unused_result));

/* Error messages end with this advice when raftctl cannot connect to any member. */
#define CTL_ARE_THEY_RUNNING "Are they running, and does the packet filter there let this host through?"

#endif
