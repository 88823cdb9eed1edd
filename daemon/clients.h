/*
 * The clients of one member (bridges, raftctl) and the replies that gather for them during one turn of the loop: one
 * frame a client and turn, however many replies. A client is remembered only while it waits for something.
 *
 * What this must not know: what requests mean, the store.
 */
#ifndef RAFT_KV_CLIENTS_H
#define RAFT_KV_CLIENTS_H

#include "daemon/account.h"
#include "daemon/member.h"
#include "daemon/metrics/text.h"
#include "daemon/transport/transport.h"
#include "kv/protocol/request.h"

#include <sys/queue.h>

#define CLIENTS_MAX 1024u	     /* waiting at the same time; more are told to come back */
#define CLIENTS_WAITING_MAX 1000000u /* writes that wait, and reads that wait; more are answered "busy" */

struct client {
	struct clients *all; /* NULL: the slot is free */
	uint64_t connection;
	bool blocked;	    /* its queue was full at the last try: the frame waits, and nothing large is added to it */
	uint32_t waiting;   /* requests that will be answered later; their parts count them */
	uint64_t returning; /* writes.c: bytes of values that the answers to its writes will have */
	uint64_t read_round;	 /* reads.c: the round in which it has spent the share of a turn */
	uint64_t kept;		 /* its part of the account */
	struct reply *gathering; /* holds the bytes of `frame`; NULL: there are no replies */
	struct kv_frame frame;
	uint32_t last_size;		/* of the frame at the last try to send one */
	STAILQ_HEAD(, reply) unwritten; /* frames that libzmq has */
};

struct clients {
	const struct member *member;
	struct transport *transport;
	struct account account;
	uint64_t frames, frame_bytes, bad_frames; /* received */
	uint64_t dropped_frames;		  /* of replies: the client is gone or does not read */
	uint64_t refused_connections;		  /* as the journal last heard */
	unsigned n_slots;			  /* the slots behind these are free */
	struct client slots[CLIENTS_MAX];
};

/* The client at this connection, new if need be; NULL when CLIENTS_MAX wait. */
struct client *clients_find(struct clients *clients, uint64_t connection);
unsigned clients_count(const struct clients *clients);
/* Sends what has gathered, and forgets clients that wait for nothing. It asks for a turn while a client has no room. */
uint64_t clients_tend(struct clients *clients);
void clients_fini(struct clients *clients);

/* False: reads have to wait, until the client has read earlier replies or others have. clients_tend asks for a turn meanwhile. */
static inline bool client_has_room(const struct client *client)
{
	return !client->blocked &&
	       (STAILQ_EMPTY(&client->unwritten) ||
		account_has_room(&client->all->account, client->kept, ACCOUNT_REPLY, 2 * (uint64_t)KV_FRAME_SIZE_MAX));
}

/* All answers get the member's term. One that finds no room is replaced by a short one, so that the client asks again: "unknown" for a write
 * that was applied, "busy" for others. */
void client_answer_write(struct client *client, uint64_t id, const struct kv_reply *reply, bool pace);
void client_answer(struct client *client, uint64_t id, struct kv_answer_body answer);
void client_answer_plain(struct client *client, uint64_t id, enum kv_answer answer, uint64_t number);
/* Room for a successful answer with size bytes of data, which the caller fills. NULL: there was no room. */
uint8_t *client_answer_data(struct client *client, uint64_t id, size_t size);
/* A definite no, with words for the operator. */
void client_refuse(struct client *client, uint64_t id, const char *text);
/* Tells the client what a result of the replicator means, and returns that answer. */
enum kv_answer client_answer_result(struct client *client, uint64_t id, int result);
/* A result of the replicator in words, for an operator whose change was refused. */
const char *clients_explain(int result);

/* Scratch for one long answer. */
#define CLIENTS_PAGE_SIZE (3u * KV_PAGE_SIZE_MAX)
uint8_t *clients_page(void);

/* How long requests take, from samples: one request at a time is measured. Other answers cost a comparison. */
struct timing {
	uint64_t ticket; /* of the request that is measured; 0: none is */
	uint64_t began_us;
	uint64_t count;
	struct metrics_histogram durations;
};
void timing_begin(struct timing *timing, uint64_t ticket);
void timing_count(struct timing *timing, bool success);

static inline void timing_end(struct timing *timing, uint64_t ticket, bool success)
{
	if (timing->ticket == ticket && ticket != 0)
		timing_count(timing, success);
}

#endif
