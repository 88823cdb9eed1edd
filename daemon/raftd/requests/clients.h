/*
 * Tracks a member's clients (bridges and raftctl), and collects their replies. All replies to a client in one turn of the event loop are
 * sent as one frame. A client is remembered only while it has pending requests or unwritten replies. No reply is sent to a client whose
 * credential has been revoked, even if its request arrived earlier.
 *
 * What this must not know: what requests mean, the store.
 */
#ifndef RAFT_KV_CLIENTS_H
#define RAFT_KV_CLIENTS_H

#include "daemon/raftd/limits/bridges.h"
#include "daemon/raftd/limits/budget.h"
#include "daemon/raftd/member.h"
#include "common/metrics/text.h"
#include "common/transport/transport.h"
#include "kv/protocol/request.h"

#include <sys/queue.h>

#define CLIENTS_WAITING_MAX 1000000u /* limit of pending writes, and of pending reads; further requests are answered "busy" */

struct replica_keys;

struct client {
	struct clients *all; /* NULL: the slot is free */
	LIST_ENTRY(client) bucket_link;
	uint64_t connection;
	bool blocked;	    /* the client's send queue was full at the last attempt, so the frame is kept and gets no large replies */
	bool gone;	    /* the connection had ended at the last attempt */
	bool has_key;	    /* the client has proved `key` */
	bool is_revoked;    /* the list of credentials with the generation `keys_generation` lacks `key` */
	uint32_t waiting;   /* number of pending requests; reads.c and writes.c update it */
	uint64_t returning; /* expected bytes of values in the replies to the client's pending writes */
	uint64_t read_round;	 /* the last value of reads.pass in which the client used up a turn's share of work */
	uint64_t kept;		 /* bytes of the client's pending reads and replies in the account */
	uint64_t write_bytes;	 /* bytes of its pending writes; counted separately, so that queued replies do not block writes */
	struct reply *gathering; /* holds the bytes of `frame`; NULL: there are no replies */
	struct kv_frame frame;
	uint32_t last_size;		/* size of the frame at the last attempt to send */
	STAILQ_HEAD(, reply) unwritten; /* frames that were passed to libzmq and are not freed yet */
	struct key key;
	uint64_t keys_generation;
};

struct clients {
	const struct member *member;
	struct transport *transport;
	const struct replica_keys *keys; /* the credentials that this member accepts */
	struct budget account;
	uint64_t transport_max; /* the most that libzmq keeps for clients, besides the replies in the account */
	uint64_t frames, frame_bytes, bad_frames; /* received */
	uint64_t dropped_frames;		  /* replies dropped because the client is gone or does not read */
	uint64_t refused_connections;		  /* the count when refused connections were last logged */
	unsigned n_slots;			  /* all slots from this index on are free */
	unsigned first_free;			  /* all slots before this index are in use */
	LIST_HEAD(, client) buckets[CLIENT_BUCKETS];
	struct client slots[CLIENTS_MAX];
};

/* Sets the limit for all memory that clients can cause. `memory` is what the member may use in all. */
void clients_init(struct clients *clients, const struct member *member, uint64_t memory);
/* The sum of all memory that clients have caused, and its limit. libzmq's queues count with the most that they may hold. */
uint64_t clients_memory(const struct clients *clients);
uint64_t clients_memory_max(const struct clients *clients);

/* Returns the client of this connection, and adds it if it is new. Returns NULL if all slots are in use. */
struct client *clients_find(struct clients *clients, uint64_t connection);
/* Records the credential of the client's latest frame, and the generation of the list in which that credential was found. */
static inline void client_set_key(struct client *client, const struct key *key, uint64_t keys_generation)
{
	client->key = *key;
	client->keys_generation = keys_generation;
	client->has_key = true;
	client->is_revoked = false;
}

/* Returns true, and closes the connection, if its key is no longer in the list of credentials. */
bool clients_close_if_revoked(struct clients *clients, uint64_t connection, const struct key *key);
unsigned clients_count(const struct clients *clients);
/* Sends the collected replies, and forgets idle clients. When memory or slots are short, closes the connections of clients that do not
 * read. Returns a short timeout while any client has no room for replies. */
uint64_t clients_tend(struct clients *clients);
void clients_fini(struct clients *clients);

/* Returns false if the client's reads must wait until earlier replies have been written. clients_tend polls meanwhile. */
static inline bool client_has_room(const struct client *client)
{
	return !client->blocked &&
	       (STAILQ_EMPTY(&client->unwritten) ||
		budget_allows(&client->all->account, client->kept, BUDGET_REPLY, 2 * (uint64_t)KV_FRAME_SIZE_MAX));
}

/* Sends the collected replies if they fill 64 KiB, so that they are encrypted, transferred and formatted while the member serves the next
 * reads. Only reads use such small frames, because they can wait for a full send queue, and the replies to applied writes cannot. */
void client_send_read_replies(struct client *client);
/* The client_answer functions add the member's term to each reply. If there is no room for a reply, they send a short one that makes the
 * client retry. That is "unknown" for an applied write, and "busy" for any other request. */
void client_answer_write(struct client *client, uint64_t id, const struct kv_reply *reply, bool pace);
void client_answer(struct client *client, uint64_t id, struct kv_answer_body answer);
void client_answer_plain(struct client *client, uint64_t id, enum kv_answer answer, uint64_t number);
/* Adds a successful reply, and returns a buffer of `size` bytes for the caller to fill. Returns NULL if there is no room. */
uint8_t *client_answer_data(struct client *client, uint64_t id, size_t size);
/* Refuses a request for good, with a message for the operator. */
void client_refuse(struct client *client, uint64_t id, const char *text);
/* Replies with the answer that corresponds to a result code of the replicator, and returns that answer. */
enum kv_answer client_answer_result(struct client *client, uint64_t id, int result);
/* Returns a message that tells an operator why the replicator refused a change. */
const char *clients_explain(int result);

/* clients_page returns a shared scratch buffer of this size, for building one long reply. */
#define CLIENTS_PAGE_SIZE (3u * KV_PAGE_SIZE_MAX)
uint8_t *clients_page(void);

/* A histogram of request durations. Only one request at a time is measured, so all other requests cost just a comparison. */
struct timing {
	uint64_t ticket; /* ticket of the request being measured; 0: none */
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
