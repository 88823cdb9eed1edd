#include "tests/sim/clients/host_witnesses.h"

#include "common/base/assert.h"
#include "daemon/raftd/requests/witness.h"
#include "tests/sim/checks/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TAG_SIZE_MAX sizeof "@4294967295"

/* The state of the leader when it accepted the premise of a frame. */
struct host_premise {
	struct host_send sent;
	struct host_testimony leader;
	uint64_t applied;
	uint64_t incarnations[SIM_MEMBERS_MAX];
	uint32_t voters;
};

static void *append(void *array, uint32_t *n, size_t size)
{
	if ((*n & (*n - 1)) == 0)
		array = reallocarray(array, *n == 0 ? 1 : (size_t)2 * *n, size);
	raft_assert(array != NULL);
	++*n;
	return array;
}

struct host_testimony host_witnesses_testify(const struct host *host, unsigned member, const struct host_item *query)
{
	const struct replicator *replica = host->sim->members[member].replica;
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	return (struct host_testimony){.asked = query->sent.number,
				       .identity = replica->identity,
				       .incarnation = replica->incarnation,
				       .term = status.hard_state.term,
				       .member = member};
}

static bool has_true_premise(const struct sim *sim, unsigned member, struct kv_frame_reader reader)
{
	struct kv_frame_item item;
	while (kv_frame_next(&reader, &item))
		if (item.type == KV_REQUEST_WITNESSED)
			return witness_accepts_premise(sim->members[member].replica, item.body, item.size);
	return false;
}

uint32_t host_witnesses_accept(struct host *host, unsigned member, const struct host_item *frame, struct kv_frame_reader reader)
{
	const struct replicator *replica = host->sim->members[member].replica;
	struct replicator_membership membership;
	if (!has_true_premise(host->sim, member, reader))
		return 0;
	host->premises = append(host->premises, &host->n_premises, sizeof *host->premises);
	struct host_premise *premise = &host->premises[host->n_premises - 1];
	*premise = (struct host_premise){
		.sent = frame->sent, .leader = host_witnesses_testify(host, member, frame), .applied = replica->applied};
	replicator_get_membership(replica, &membership);
	for (unsigned k = 0; k < membership.n_members; k++) {
		const uint64_t number = membership.members[k].id - 1;
		if (membership.members[k].role == REPLICATOR_VOTER && number < SIM_MEMBERS_MAX) {
			premise->voters |= 1U << number;
			premise->incarnations[number] = membership.members[k].incarnation;
		}
	}
	return host->n_premises;
}

void host_witnesses_add_tag(const struct host *host, const struct host_item *read, struct kv_answer_body *answer)
{
	uint8_t *page = host->sim->hosts->page;
	if (read->tag == 0 || answer->answer != KV_ANSWER_OK || memcmp(read->bytes + KV_GET_BODY_SIZE(0), "h/", 2) != 0)
		return;
	memcpy(page, answer->data, answer->size);
	answer->size += (uint32_t)snprintf((char *)page + answer->size, TAG_SIZE_MAX, "@%" PRIu32, read->tag);
	answer->data = page;
}

void host_witnesses_record(struct host *host, const struct host_testimony *testimony)
{
	host->testimonies = append(host->testimonies, &host->n_testimonies, sizeof *host->testimonies);
	host->testimonies[host->n_testimonies - 1] = *testimony;
}

/* Returns a bit for each voter that has confirmed the premise. */
static uint32_t find_confirmations(const struct host *host, const struct host_premise *premise)
{
	uint32_t confirmed = 1U << premise->leader.member;
	for (uint32_t k = premise->sent.n_testimonies; k < host->n_testimonies; k++) {
		const struct host_testimony *testimony = &host->testimonies[k];
		if (testimony->asked > premise->sent.number && testimony->identity == premise->leader.identity &&
		    testimony->incarnation == premise->incarnations[testimony->member] && testimony->term <= premise->leader.term)
			confirmed |= 1U << testimony->member;
	}
	return confirmed & premise->voters;
}

void host_witnesses_check(const struct host *host, const char *reply)
{
	struct sim *sim = host->sim;
	const char *tag = strchr(reply, '@');
	if (tag == NULL)
		return;
	const struct host_premise *premise = &host->premises[strtoul(tag + 1, NULL, 10) - 1];
	const unsigned leader = premise->leader.member + 1;
	if (premise->sent.led_term > premise->leader.term)
		sim_fail(sim, "host %u delivers a value of member %u, which was replaced before the read", host->number, leader);
	if (premise->applied < premise->sent.committed)
		sim_fail(sim,
			 "host %u delivers a value of member %u from entry %" PRIu64 ", and entry %" PRIu64
			 " was committed before the read",
			 host->number, leader, premise->applied, premise->sent.committed);
	if (2 * __builtin_popcount(find_confirmations(host, premise)) <= __builtin_popcount(premise->voters))
		sim_fail(sim, "host %u delivers a value of member %u, which no quorum has confirmed since the read", host->number, leader);
	sim->counts.witnessed_reads++;
}

void host_witnesses_free(struct host *host)
{
	free(host->premises);
	free(host->testimonies);
}
