/*
 * Two processes that run as the same member: a machine was copied with its data directory, or an id was given twice. Both vote, so two
 * leaders of one term and lost writes are possible. The core cannot tell them apart; their connections can.
 *
 * A member has one connection to this one, and opens another only after that is closed. So two processes are running when two
 * connections both bring frames some seconds after the newer one began.
 */
#include "daemon/replicator/duplicates.h"

#include "daemon/replicator/journal.h"
#include "daemon/replicator/peers.h"

#include <stdio.h>

#define OVERLAP_US 5000000u /* frames of a closed connection may wait here, but not this long */
#define SILENT_US 10000000u /* then it is closed, or its process has stopped */
#define TELL_US 1000000u

/* The place of this connection, or of the one that was silent for the longest time. */
static struct replica_sender *note(struct replica_peer *peer, const struct transport_event *arrived, uint64_t now_us)
{
	struct replica_sender *sender = &peer->senders[0];
	for (unsigned k = 0; k < REPLICA_SENDERS_MAX && sender->connection != arrived->connection; k++)
		if (peer->senders[k].connection == arrived->connection || peer->senders[k].seen_us < sender->seen_us)
			sender = &peer->senders[k];
	if (sender->connection != arrived->connection) {
		*sender = (struct replica_sender){.connection = arrived->connection, .since_us = now_us};
		(void)snprintf(sender->address, sizeof sender->address, "%s", arrived->address);
	}
	sender->seen_us = now_us;
	return sender;
}

static bool are_both_in_use(const struct replica_sender *a, const struct replica_sender *b, uint64_t now_us)
{
	uint64_t overlap_us = (a->since_us > b->since_us ? a->since_us : b->since_us) + OVERLAP_US;
	return a->connection != 0 && b->connection != 0 && a->seen_us >= overlap_us && b->seen_us >= overlap_us &&
	       now_us < a->seen_us + SILENT_US && now_us < b->seen_us + SILENT_US;
}

void replica_note_sender(struct replica *replica, uint64_t from, const struct transport_event *arrived)
{
	struct replica_peer *peer = arrived->connection != 0 ? replica_look_up_peer(replica, from) : NULL;
	if (peer == NULL)
		return;
	const struct replica_sender *sender = note(peer, arrived, replica->now_us);
	for (unsigned k = 0; k < REPLICA_SENDERS_MAX; k++) {
		const struct replica_sender *other = &peer->senders[k];
		if (other == sender || replica->now_us < peer->duplicate_told_us + TELL_US ||
		    !are_both_in_use(sender, other, replica->now_us))
			continue;
		peer->duplicate_told_us = replica->duplicates->noticed_us = replica->now_us;
		replica->duplicates->id = from;
		replica_log_lasting(replica, (struct replica_about){.peer = from}, 2, "duplicate-member",
				    "two processes run as member %llu, at %s and %s. Stop one of them at once: writes "
				    "can be lost. A copied machine needs an id of its own and an empty data directory",
				    (unsigned long long)from, other->address, sender->address);
	}
}

uint64_t replica_duplicate(const struct replica *replica)
{
	return replica->duplicates->id != 0 && replica->now_us < replica->duplicates->noticed_us + SILENT_US
		       ? replica->duplicates->id
		       : 0;
}
