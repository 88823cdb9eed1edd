/* Commands and reads that the owner has submitted on this member, from the call to the answer. */
#ifndef RAFT_KV_REPLICA_SUBMIT_H
#define RAFT_KV_REPLICA_SUBMIT_H

#include "daemon/replicator/pending.h"
#include "daemon/replicator/replica_internal.h"
#include "daemon/replicator/snapshot_meta.h"

#include <endian.h>
#include <string.h>

#define REPLICA_SUBMITTED_READS_MAX 65536u

/* The first RAFT_ENTRY_TAG_SIZE bytes of a submitted entry. */
struct submit_tag {
	uint64_t run;	 /* random, for one start of one member */
	uint64_t number; /* counts the commands of that run from 1 */
};

static inline struct submit_tag submit_tag_read(const struct raft_entry *entry)
{
	uint64_t words[2];
	memcpy(words, entry->data, sizeof words);
	return (struct submit_tag){le64toh(words[0]), le64toh(words[1])};
}

/* The counts n_* are of elements at the front of their queue. */
struct replica_submitted {
	uint64_t run;
	uint64_t timeout_us; /* 0: none */
	uint64_t term;	     /* of the last applied entry: requests go to the leader of this term only */
	uint64_t refusals;   /* as that leader has counted them in its newest refusal */

	struct pending_queue commands;
	uint64_t first_command; /* the number of the oldest one */
	uint64_t bytes;		/* that all of them take */
	size_t n_exposed;	/* were sent in this term and not refused, and so may be in the log */
	size_t n_sent;		/* were sent since the last retry began; more than n_exposed after a refusal */
	uint64_t sent_bytes;
	uint64_t commands_retry_us;
	unsigned n_retries; /* since a command was applied */

	struct pending_queue reads;
	uint64_t first_read; /* the number of the oldest one */
	size_t n_asked;
	size_t n_confirmed;
	uint64_t reads_retry_us;

	struct snapshot_runs applied_runs; /* of all members; snapshot_install.c replaces them together with the state */
};

static inline bool replica_has_submitted(const struct replica *replica)
{
	return (replica->submitted->commands.count | replica->submitted->reads.count) != 0;
}

void replica_submitted_start(struct replica *replica);
void replica_submitted_fini(struct replica *replica);
/* In each turn before entries are applied: sends what the leader may lack. */
int replica_pass_on_submitted(struct replica *replica) __attribute__((warn_unused_result));
/* Notes a submitted entry that is about to be applied, and returns its ticket; 0: nobody waits for it here. */
uint64_t replica_take_submitted_ticket(struct replica *replica, uint64_t index, const struct raft_entry *entry);
/* A snapshot has replaced the state as of entry applied_before: answers the commands that are in it. */
void replica_answer_installed(struct replica *replica, uint64_t applied_before);
void replica_on_submit_refusal(struct replica *replica, const struct wire_message *wire);
/* In each turn after entries are applied: answers reads, and requests whose time is over. */
void replica_answer_submitted(struct replica *replica);
void replica_on_read_reply(struct replica *replica, const struct wire_message *wire);
uint64_t replica_submitted_deadline_us(const struct replica *replica);

#endif
