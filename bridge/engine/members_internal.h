/*
 * What members.c (connections and frames), members_leader.c (who leads) and members_follow.c (who belongs to the cluster)
 * share. Nobody else includes this.
 */
#ifndef RAFT_KV_BRIDGE_MEMBERS_INTERNAL_H
#define RAFT_KV_BRIDGE_MEMBERS_INTERNAL_H

#include "bridge/common/leader.h"
#include "bridge/common/link.h"
#include "bridge/engine/members.h"

/* Ids of this module's own questions: the owner's begin at MEMBERS_ID_MIN. */
#define ID_LEADER 0u
#define ID_MEMBERSHIP 1u

/* How the bridge reaches a member. It connects to the client endpoint. If the member also has a socket for bridges of its host
 * (config_local_endpoint), the bridge changes to that one before it sends anything. */
enum member_path {
	PATH_PORT,
	PATH_LOCAL,
	PATH_PORT_ONLY, /* the member did not answer at its socket; the next connection tries the socket again */
};

struct member {
	uint64_t id; /* 0: the number is free */
	char endpoint[KV_ENDPOINT_MAX + 1];
	struct link link;
	enum member_path path;
	uint64_t path_ms;	  /* when PATH_LOCAL began */
	uint64_t sent_ms;	  /* when the first frame since the last receipt was sent; 0: none was */
	uint64_t follows;	  /* the leader that it named last, 0: none */
	bool keyed;		  /* its connection uses keys */
	bool refused;		  /* the last connection failed because of keys */
	uint64_t without_data_ms; /* when it said last that it has not received the data; 0: never */
	bool woken;
};

struct members {
	struct members_events events;
	const struct config *config; /* not owned, as the next two */
	const struct access *access;
	struct zmq_context *context;
	uint64_t cluster;
	uint64_t silence_ms;
	uint64_t bad_frames;

	/* Who leads */
	struct leader_search search;
	uint64_t generation;
	uint64_t missed_ms; /* since when none can be sent to; 0: one can */
	bool missed;	    /* the journal says so */

	/* Who belongs to the cluster */
	struct kv_membership file;  /* of the configuration: ids and endpoints for clients */
	struct kv_membership known; /* as the members told last, in this process or an earlier one */
	struct kv_membership heard; /* to be followed at the end of members_receive, if has_heard */
	bool has_heard;
	int heard_from;
	uint64_t index;	    /* of the membership that is followed; 0: the file's */
	uint64_t asked_ms;  /* when the membership was asked for last */
	bool wanted;	    /* it should be asked for soon */
	bool partial;	    /* some of it could not be connected to: tried again when it is heard of again */
	bool uses_known;    /* the connections are to `known`, not to `file` */
	bool file_is_new;   /* it has changed and was not tried yet */
	uint64_t news_ms;   /* when anything was last received, or other members were tried */
	uint64_t founding;  /* changes when the members turn out to be of another founding of the cluster */
	uint64_t confirmed; /* generation whose leader has told the membership … */
	struct kv_membership confirmed_by; /* … which was this */

	unsigned n;
	struct member members[RAFT_MEMBERS_MAX];
};

/* members.c */
int members_open(struct members *members, uint64_t id, const char *endpoint) __attribute__((warn_unused_result));
void members_close(struct members *members, unsigned member, uint64_t now_ms);
void members_check_paths(struct members *members, uint64_t now_ms); /* gives up sockets that give no connection */

/* members_leader.c */
void members_take_claim(struct members *members, unsigned member, const struct kv_frame_item *item, uint64_t now_ms);

/* members_follow.c */
int members_begin(struct members *members, const struct members_options *options) __attribute__((warn_unused_result));
void members_take_membership(struct members *members, unsigned member, const struct kv_frame_item *item);
void members_follow(struct members *members, uint64_t now_ms); /* what was heard */
void members_ask_membership(struct members *members, int leader, uint64_t now_ms);
uint64_t members_membership_due_ms(const struct members *members);
void members_try_others(struct members *members, uint64_t now_ms);

#endif
