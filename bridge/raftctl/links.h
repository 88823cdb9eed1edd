/*
 * An engine with connections to the members of a configuration, and a loop that waits for it. Each link has one question at a time: only the
 * answer to the newest one counts. Knows nothing of what the questions mean.
 */
#ifndef RAFTCTL_LINKS_H
#define RAFTCTL_LINKS_H

#include "bridge/base/memory.h"
#include "bridge/common/access.h"
#include "daemon/config/config.h"
#include "kv/protocol/request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CTL_NO_LEADER (-1)

struct answer;

struct ctl_link {
	const struct config_member *member;
	bool up;
	bool refused;			/* the last connection failed because of keys … */
	enum transport_refusal refusal; /* … for this reason */

	/* Private. */
	uint64_t connection;	      /* as in struct engine_member */
	uint64_t asked_id;	      /* of the question without an answer, 0: none */
	bool answered;		      /* `answer` is news */
	struct kv_answer_body answer; /* its data are in `data` */
	struct buffer data;
};

/* It must not move while it is open. */
struct ctl_links {
	struct engine *engine;
	struct wires *wires;
	struct pool pool;
	const struct access *access;
	uint64_t next_id;
	uint64_t connect_us; /* how long a member may take to be connected before it counts as unreachable */
	int leader;	     /* the link whose member says that it leads; looked for only after engine_want_leader */
	unsigned n;
	struct ctl_link links[RAFT_MEMBERS_MAX];
	/* Gets the answer to the request of a stream whose owner is these links, and is NULL from then on. */
	void (*take)(void *arg, const struct answer *answer);
	void *arg;
};

/* Connects to all members of the configuration, or only to `id` if that is not 0, with these keys. Prints why it could not. Returns 0 or
 * negative errno; after either ctl_links_close is due. Sets connect_us to half a second for members on this host, and to two
 * seconds when one is elsewhere; the caller may change it. */
int ctl_links_open(const struct access *access, const struct config *config, uint64_t id, struct ctl_links *ret_links)
	__attribute__((warn_unused_result));
void ctl_links_close(struct ctl_links *links);

/* Prints which member refuses the keys of this host, and what to do. False: none does. */
bool ctl_links_report_refusal(const struct ctl_links *links);

/* Asks the member of link k. An earlier question without an answer is forgotten. False: the link is not up or memory is short, and
 * nothing was sent. */
bool ctl_links_ask(struct ctl_links *links, unsigned k, uint8_t type, const uint8_t *body, uint32_t size);

enum ctl_news {
	CTL_NEWS_NONE,	 /* the deadline has passed, or `take` was called */
	CTL_NEWS_ANSWER, /* to the question of this link. `answer` is valid until the next ctl_links_wait */
	CTL_NEWS_LEADER, /* links->leader has changed */
	CTL_NEWS_UP,
	CTL_NEWS_REFUSED, /* the member does not accept the connection: see refusal of its link */
	CTL_NEWS_DOWN,	  /* the question of this link may or may not have arrived; it is forgotten */
};
struct ctl_event {
	enum ctl_news news;
	unsigned link;
	struct kv_answer_body answer;
};

/* Waits for the next event of any link, at most until deadline_us of CLOCK_MONOTONIC. A frame that cannot be decoded is
 * reported on stderr and skipped. 0, or negative errno: the sockets cannot be used. */
int ctl_links_wait(struct ctl_links *links, uint64_t deadline_us, struct ctl_event *ret_event)
	__attribute__((warn_unused_result));

/* What to look at when no member can be connected to. */
#define CTL_ARE_THEY_RUNNING "Are they running, and does the packet filter there let this host through?"

#endif
