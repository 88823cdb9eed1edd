/*
 * The wire codec between members: one message, one frame. Pure functions over bytes.
 *
 * A frame is a header (magic, version, type, cluster, sender, receiver, term, checksum), a fixed body for its
 * type, and for appends the entries. README.md has the byte table. A decoder trusts nothing: every length is
 * checked before use, every reserved byte must be zero, the checksum is verified before any field is believed.
 */
#ifndef RAFT_KV_WIRE_H
#define RAFT_KV_WIRE_H

#include "common/transport/transport.h"
#include "daemon/raft/message.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WIRE_VERSION 2u /* the newest. A frame without an identity has version 1 */
#define WIRE_FRAME_SIZE_MAX TRANSPORT_MEMBER_FRAME_MAX
#define WIRE_ENTRIES_MAX 16384u		    /* in one append */
#define WIRE_KEY_SIZE 32u
#define WIRE_KEYS_LIST_MAX (128u * 1024u)
#define WIRE_ENDPOINT_MAX 200u		    /* characters */
#define WIRE_HASHES_MAX 8192u		    /* in one frame */
#define WIRE_MESSAGE_SIZE_MAX 16384u
#define WIRE_CHUNK_BYTES_MAX (256u * 1024u) /* of a snapshot in one frame: delays a heartbeat behind it by little */

enum wire_type {
	WIRE_VOTE_REQUEST = 1,
	WIRE_VOTE_REPLY = 2,
	WIRE_APPEND = 3,
	WIRE_APPEND_REPLY = 4,
	WIRE_TIMEOUT_NOW = 5,
	WIRE_HELLO = 6,		   /* after connecting: who is there, with which versions */
	WIRE_SNAPSHOT_OFFER = 7,   /* leader: the log no longer reaches back to what you need; there is a snapshot */
	WIRE_SNAPSHOT_REQUEST = 8, /* receiver: send me this piece of it */
	WIRE_SNAPSHOT_CHUNK = 9,   /* that piece */
	WIRE_NOT_A_MEMBER = 10,	   /* to a stranger: you are not in the committed configuration */
	WIRE_CHECKPOINT = 11,	  /* leader: what is your state as of this entry? member: this. leader: that is wrong */
	WIRE_ENDPOINT = 12,	  /* leader or candidate, to a member that is silent: here I can be answered */
	WIRE_CLOCK_QUESTION = 13, /* leader or founder: what does your wall clock show? */
	WIRE_CLOCK_ANSWER = 14,
	WIRE_SUBMIT = 15,       /* to the leader: append these commands, unless you have already */
	WIRE_READ_REQUEST = 16, /* to the leader: what must I have applied to answer a read? */
	WIRE_READ_REPLY = 17,   /* leader: this entry */
	WIRE_HASHES = 18,       /* in tests of programs: the hashes of my state after these entries */
	WIRE_KEYS = 19,	      /* which access keys the sender uses, and the newest list that it knows */
	WIRE_SUBMIT_REFUSAL = 20, /* leader: I append nothing more of what you have sent so far */
	WIRE_ORIGIN_QUERY = 21,	  /* to a member of another cluster: was your cluster recovered from a directory of mine? */
	WIRE_ORIGIN_REPLY = 22,
	WIRE_MESSAGE = 23,	   /* a message of the program, outside the log */
	WIRE_MESSAGE_RECEIPT = 24, /* nothing up to this position is in flight any more */
};
#define WIRE_TYPES 25u /* the highest type, plus one */

struct wire_message {
	uint8_t type; /* enum wire_type */
	uint64_t cluster;
	uint64_t identity; /* of the sender's cluster; 0: the frame has none, as every hello */
	uint64_t from;
	uint64_t from_incarnation; /* of the sender's data directory */
	uint64_t to;
	uint64_t term; /* of a hello: a number that asks for an answer, or the one that it answers; 0: neither */
	union {
		union raft_body body;
		struct raft_vote_request vote_request;
		struct raft_vote_reply vote_reply;
		struct raft_append append;
		struct raft_append_reply append_reply;
		struct {
			uint16_t version_min, version_max;
			bool blank;
		} hello;
		struct {
			uint64_t index, term; /* of the last entry it covers: names the snapshot */
			uint64_t size;	      /* bytes of the whole file */
			uint64_t term_start;  /* the first entry of the sender's term; 0: the sender did not state it */
		} snapshot_offer;
		struct {
			uint64_t index, term;
			uint64_t offset;
			uint32_t size; /* wanted, 1 to WIRE_CHUNK_BYTES_MAX; a chunk may bring less */
		} snapshot_request;
		struct {
			uint64_t index, term;
			uint64_t offset;
			uint64_t total;	     /* bytes of the whole file */
			uint32_t size;	     /* bytes in data, 1 to WIRE_CHUNK_BYTES_MAX; offset + size <= total */
			const uint8_t *data; /* encode: not owned. decode: points into the frame */
		} snapshot_chunk;
		struct {
			uint64_t config_index; /* of the committed configuration that does not name the receiver */
		} not_a_member;
		struct {
			uint64_t index; /* of an applied entry */
			uint64_t
				hash; /* of the state as of that entry, the sender's or, with a verdict, the right one */
			bool majority;	/* verdict: most voters have this hash … */
			bool undecided; /* … or they have no hash in common, and this is the leader's */
		} checkpoint;
		struct {
			char peer[WIRE_ENDPOINT_MAX + 1]; /* no control characters, at least one, then zeros */
		} endpoint;
		struct {
			uint64_t number;      /* the answer repeats it */
			uint64_t majority_ms; /* the majority's time; 0: the sender has heard too few clocks */
			bool provisional;     /* the cluster's time waits for a majority's clocks */
		} clock_question;
		struct {
			uint64_t number;
			uint64_t wall_ms;
			uint64_t time_ms; /* the cluster's; 0: the sender does not know it */
			uint64_t log_ms;  /* of the sender's last entry */
		} clock_answer;
		struct {
			uint64_t oldest;  /* number of the oldest command that the sender waits for */
			uint64_t applied; /* up to this index the log has none of the commands that it waits for */
			uint32_t n_entries;		  /* at least 1 */
			const struct raft_entry *entries; /* as in an append */
			uint64_t refusals;		  /* of the newest refusal that the sender knows; 0: none */
		} submit;
		struct {
			uint64_t run;
			uint64_t next;	   /* the commands from this number on are not in the log */
			uint64_t refusals; /* frames with a lower count are not appended any more */
		} submit_refusal;
		struct {
			uint64_t run, number; /* chosen by the member that asks */
			uint64_t index;	      /* of a reply */
		} read;
		struct {
			uint64_t first_index;
			uint32_t n;	     /* 1 to WIRE_HASHES_MAX */
			const uint8_t *data; /* n times u64, little-endian. decode: points into the frame */
		} hashes;
		struct {
			uint64_t asks, answers; /* numbers of a leader's question; 0: none */
			uint64_t file_digest;	/* of the sender's authorized_keys */
			uint8_t own[WIRE_KEY_SIZE], served[WIRE_KEY_SIZE]; /* its public key, and the cluster's that it has */
			uint32_t size;					   /* of the list; 0: none follows */
			const uint8_t *list; /* encode: not owned. decode: points into the frame */
		} keys;
		struct {
			uint64_t nonce;			/* the reply echoes the query's */
			uint64_t recovered_incarnation; /* of a reply: as in struct raft_origin */
		} origin;
		struct {
			uint64_t position;   /* counts what was sent to this member, this message included; a receipt has only this field */
			uint32_t size;
			bool is_probe;	     /* it is not for the program, and only asks for a receipt */
			const uint8_t *data; /* encode: not owned. decode: points into the frame */
		} message;
	};
};

enum wire_result {
	WIRE_OK = 0,
	WIRE_E_SHORT = 1,   /* fewer bytes than a header, or than the lengths inside say */
	WIRE_E_MAGIC = 2,   /* not one of ours */
	WIRE_E_VERSION = 3, /* a newer version than this one knows */
	WIRE_E_CHECKSUM = 4,
	WIRE_E_FORMAT = 5, /* impossible contents behind a good checksum: unknown type, bad flag, bad size */
	WIRE_E_LIMIT = 6,  /* too many entries, or too large */
};
const char *wire_result_name(int result);

/* Bytes that wire_encode will write for this message; 0 if it is over a limit. */
size_t wire_encoded_size(const struct wire_message *message);

/* Writes exactly wire_encoded_size(message) bytes to buf, which has that room. */
void wire_encode(const struct wire_message *message, uint8_t *buf);

/* Decodes a frame. Entries go to `entries`, room for max_entries; more in the frame is WIRE_E_LIMIT. On anything
 * but WIRE_OK *ret_message is untouched. */
int wire_decode(const uint8_t *frame, size_t len, struct raft_entry *entries, uint32_t max_entries,
		struct wire_message *ret_message) __attribute__((warn_unused_result));

#endif
