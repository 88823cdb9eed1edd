/*
 * For tests of programs: compares the states of the members after every entry, and so finds the command whose effect differs.
 *
 * Each member sends its hashes to all others, and compares those that it gets with its own. Of two members, the one that applies an entry
 * first has its own hash when the other's arrives. It stops if they differ, whoever is right: divergence.c has the vote that production needs.
 */
#include "daemon/replicator/every_entry.h"

#include "daemon/replicator/apply.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/message.h"
#include "daemon/replicator/new_directory.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define HASHES_KEPT 65536u

struct replica_every_entry {
	uint64_t first, end; /* the hashes of entries first … end - 1 are kept */
	uint64_t unsent;     /* the first entry whose hash was not sent */
	uint64_t hashes_le[HASHES_KEPT];
};

int replica_compare_every_entry(struct replica *replica)
{
	if (replica->machine->state_hash == NULL)
		return -EOPNOTSUPP;
	if (replica->every_entry == NULL)
		replica->every_entry = calloc(1, sizeof *replica->every_entry);
	return replica->every_entry != NULL ? 0 : -ENOMEM;
}

void replica_note_hash(struct replica *replica)
{
	struct replica_every_entry *kept = replica->every_entry;
	uint64_t index = replica->applying->applied;
	if (index != kept->end) /* the first entry, or the first after a snapshot */
		kept->first = index;
	kept->end = index + 1;
	if (kept->end - kept->first > HASHES_KEPT)
		kept->first++;
	kept->hashes_le[index % HASHES_KEPT] = htole64(replica->machine->state_hash(replica->machine_arg));
}

void replica_send_hashes(struct replica *replica)
{
	struct replica_every_entry *kept = replica->every_entry;
	const struct raft_config *config = replica_config(replica, NULL);
	if (config == NULL || replica->level < RAFT_LEVEL_SUBMIT)
		return;
	if (kept->unsent < kept->first)
		kept->unsent = kept->first;
	while (kept->unsent < kept->end) {
		struct wire_message wire = replica_wire_message(replica, WIRE_HASHES, 0);
		uint64_t n = WIRE_HASHES_MAX - kept->unsent % WIRE_HASHES_MAX; /* never past the end of the array */
		wire.hashes.first_index = kept->unsent;
		wire.hashes.n = (uint32_t)(n < kept->end - kept->unsent ? n : kept->end - kept->unsent);
		wire.hashes.data = (const uint8_t *)&kept->hashes_le[kept->unsent % HASHES_KEPT];
		for (unsigned k = 0; k < config->n_members; k++) {
			wire.to = config->members[k].id;
			if (wire.to != wire.from)
				replica_send_wire(replica, &wire);
		}
		kept->unsent += wire.hashes.n;
	}
}

void replica_on_hashes(struct replica *replica, const struct wire_message *wire)
{
	const struct replica_every_entry *kept = replica->every_entry;
	if (kept == NULL || replica_find_member(replica, wire->from) == NULL || replica_is_foreign(replica, wire))
		return;
	for (uint32_t k = 0; k < wire->hashes.n; k++) {
		uint64_t index = wire->hashes.first_index + k, other_le;
		memcpy(&other_le, wire->hashes.data + k * sizeof other_le, sizeof other_le);
		if (index < kept->first || index >= kept->end || other_le == kept->hashes_le[index % HASHES_KEPT])
			continue;
		replica_log_about(replica, (struct replica_about){.index = index, .peer = wire->from}, 2, "diverged",
				  "the state after entry %" PRIu64 " has hash %016" PRIx64 " here, but %016" PRIx64
				  " on member %" PRIu64 ". This member stops, because it compares after every entry",
				  index, le64toh(kept->hashes_le[index % HASHES_KEPT]), le64toh(other_le), wire->from);
		replica->failed = REPLICATOR_E_DIVERGED;
		return;
	}
}
