/*
 * Tests a cluster of five in which a compromised member with a valid key sends random messages. Raft trusts its members, so data may be
 * lost and members may be removed. But no member may crash or hang. After the key is revoked, the cluster must continue or log why it
 * cannot.
 *
 * Usage: test_replica_rogue [SEED [N]]
 */
#include "tests/unit/daemon/replicator/replica_cluster.h"

#include "daemon/raft/config_codec.h"

#include <stdio.h>

#define MEMBERS 5u
#define ROGUE 5u
#define RUNS 30u

static uint64_t seed_first = 1, seed_count = RUNS;
static unsigned n_well; /* runs after which all honest members still worked */

struct rogue {
	struct replica_cluster *cluster;
	uint64_t random;
	uint64_t incarnation; /* the id of the rogue member's real data directory */
	struct raft_entry entries[4];
	uint8_t config[RAFT_CONFIG_SIZE_MAX];
	uint8_t bytes[64];
};

static uint64_t below(struct rogue *rogue, uint64_t n)
{
	rogue->random ^= rogue->random << 13;
	rogue->random ^= rogue->random >> 7;
	rogue->random ^= rogue->random << 17;
	return rogue->random % n;
}

/* Returns `number` or a value close to it. */
static uint64_t near(struct rogue *rogue, uint64_t number)
{
	uint64_t more = below(rogue, 8);
	return more < 5 ? number : more == 5 ? number + 1 : more == 6 ? number + 1 + below(rogue, 20) : number - (number > 0);
}

/* Makes `entry` a configuration with a random member removed. Returns false if there are too few members. */
static bool draw_config(struct rogue *rogue, unsigned to, struct raft_entry *entry)
{
	uint64_t index = 0;
	const struct raft *core = cluster_node(rogue->cluster, to)->replica->core;
	const struct raft_config *known = raft_config_at(core, cluster_status(rogue->cluster, to).last_index, &index);
	if (known == NULL || known->n_members < 3)
		return false;
	struct raft_config config = *known;
	(void)raft_config_remove(&config, config.members[below(rogue, config.n_members)].id);
	entry->size = (uint32_t)raft_config_encode(&config, rogue->config);
	entry->data = rogue->config;
	entry->type = RAFT_ENTRY_CONFIG;
	return true;
}

static void draw_entries(struct rogue *rogue, struct wire_message *message, const struct replicator_status *status, bool with_config)
{
	message->append.n_entries = message->term == 0 ? 0 : (uint32_t)below(rogue, 4);
	message->append.entries = rogue->entries;
	for (unsigned k = 0; k < message->append.n_entries; k++) {
		struct raft_entry *entry = &rogue->entries[k];
		*entry = (struct raft_entry){.term = message->term, .time_ms = 1700000000000u, .type = RAFT_ENTRY_COMMAND};
		memset(rogue->bytes, (int)below(rogue, 256), sizeof rogue->bytes);
		entry->data = rogue->bytes;
		entry->size = (uint32_t)(1 + below(rogue, sizeof rogue->bytes));
		if (below(rogue, 8) == 0)
			*entry = (struct raft_entry){.term = message->term, .type = RAFT_ENTRY_NOOP};
	}
	if (with_config && message->append.n_entries > 0)
		/* If draw_config() fails, the entry stays a command. */
		(void)draw_config(rogue, (unsigned)message->to, &rogue->entries[0]);
	message->append.prev_index = near(rogue, below(rogue, 2) == 0 ? status->last_index : status->commit);
	message->append.prev_term = near(rogue, status->term);
	if (message->append.prev_term > message->term)
		message->append.prev_term = message->term;
	message->append.commit = near(rogue, message->append.prev_index + message->append.n_entries);
	message->append.round = near(rogue, 5);
}

static void draw_submission(struct rogue *rogue, struct wire_message *message, const struct replicator_status *status)
{
	memset(rogue->bytes, 0, sizeof rogue->bytes);
	rogue->bytes[0] = (uint8_t)below(rogue, 40); /* id of the submitting process */
	rogue->bytes[8] = (uint8_t)near(rogue, 1);   /* sequence number of the command */
	for (unsigned k = 0; k < 2; k++)
		rogue->entries[k] = (struct raft_entry){.term = 1,
							.type = below(rogue, 8) > 0 ? RAFT_ENTRY_SUBMITTED : RAFT_ENTRY_CONFIG,
							.size = 20,
							.data = rogue->bytes};
	message->submit.oldest = near(rogue, 1);
	message->submit.applied = near(rogue, status->applied);
	message->submit.n_entries = 1 + (below(rogue, 8) == 0);
	message->submit.entries = rogue->entries;
}

/* Generates a random message for member `to`. */
static void draw(struct rogue *rogue, unsigned to, struct wire_message *message)
{
	struct replicator_status status = cluster_status(rogue->cluster, to);
	*message = (struct wire_message){.type = (uint8_t)(1 + below(rogue, WIRE_CLOCK_ANSWER)),
					 .from = ROGUE,
					 .from_incarnation = below(rogue, 16) == 0 ? 4711 : rogue->incarnation,
					 .to = to,
					 .term = near(rogue, status.term)};
	if (below(rogue, 4) == 0)
		message->type = (uint8_t)(WIRE_SUBMIT + below(rogue, 4));
	if (below(rogue, 32) == 0)
		message->type = WIRE_SUBMIT_REFUSAL;
	switch ((enum wire_type)message->type) {
	case WIRE_VOTE_REQUEST:
		message->vote_request.last_index = near(rogue, status.last_index);
		message->vote_request.last_term = message->term - (message->term > 0);
		message->vote_request.pre_vote = below(rogue, 2) == 0;
		message->vote_request.transfer = below(rogue, 2) == 0;
		break;
	case WIRE_VOTE_REPLY:
		message->vote_reply.granted = below(rogue, 4) > 0;
		message->vote_reply.pre_vote = below(rogue, 2) == 0;
		message->vote_reply.request_term = near(rogue, status.term);
		break;
	case WIRE_APPEND:
		draw_entries(rogue, message, &status, below(rogue, 200) == 0);
		break;
	case WIRE_APPEND_REPLY:
		message->append_reply.match = near(rogue, status.last_index);
		message->append_reply.round = near(rogue, 5);
		message->append_reply.rejected = below(rogue, 4) == 0;
		if (message->append_reply.rejected) {
			message->append_reply.prev_index = near(rogue, status.last_index);
			message->append_reply.conflict_index = near(rogue, status.commit);
			message->append_reply.conflict_term = near(rogue, status.term);
		}
		break;
	case WIRE_HELLO:
		message->hello.version_min = 1;
		message->hello.version_max = (uint16_t)(1 + below(rogue, 4));
		message->hello.blank = below(rogue, 4) == 0;
		break;
	case WIRE_SNAPSHOT_OFFER:
		message->snapshot_offer.index = near(rogue, status.last_index);
		message->snapshot_offer.term = near(rogue, status.term);
		message->snapshot_offer.size = below(rogue, 100000);
		break;
	case WIRE_SNAPSHOT_REQUEST:
		message->snapshot_request.index = near(rogue, status.snapshot_index);
		message->snapshot_request.term = near(rogue, 1);
		message->snapshot_request.size = (uint32_t)(1 + below(rogue, 200000));
		break;
	case WIRE_SNAPSHOT_CHUNK:
		message->snapshot_chunk.index = near(rogue, status.last_index);
		message->snapshot_chunk.term = near(rogue, status.term);
		message->snapshot_chunk.total = 64;
		message->snapshot_chunk.data = rogue->bytes;
		message->snapshot_chunk.size = 64;
		break;
	case WIRE_NOT_A_MEMBER:
		message->not_a_member.config_index = near(rogue, status.commit);
		break;
	case WIRE_CHECKPOINT:
		message->checkpoint.index = near(rogue, status.applied);
		message->checkpoint.hash = below(rogue, 3);
		message->checkpoint.majority = below(rogue, 6) == 0;
		message->checkpoint.undecided = !message->checkpoint.majority && below(rogue, 6) == 0;
		break;
	case WIRE_CLOCK_QUESTION:
		message->clock_question.majority_ms = near(rogue, status.time_ms);
		message->clock_question.provisional = below(rogue, 2) == 0;
		break;
	case WIRE_CLOCK_ANSWER:
		message->clock_answer.number = near(rogue, rogue->cluster->now_us);
		message->clock_answer.wall_ms = near(rogue, status.time_ms);
		message->clock_answer.time_ms = near(rogue, status.time_ms);
		break;
	case WIRE_KEYS: /* this type is never generated, because the test's members have no credentials */
	case WIRE_ENDPOINT:
		(void)snprintf(message->endpoint.peer, sizeof message->endpoint.peer, "%s:%u", below(rogue, 2) == 0 ? "test" : "moved",
			       ROGUE);
		break;
	case WIRE_SUBMIT:
		draw_submission(rogue, message, &status);
		break;
	case WIRE_ORIGIN_QUERY:
	case WIRE_ORIGIN_REPLY:
		message->origin.nonce = near(rogue, 1);
		break;
	case WIRE_MESSAGE:
	case WIRE_MESSAGE_RECEIPT:
		message->message.position = near(rogue, 1);
		break;
	case WIRE_SUBMIT_REFUSAL:
		message->submit_refusal.next = near(rogue, 1);
		message->submit_refusal.refusals = near(rogue, 1);
		break;
	case WIRE_READ_REQUEST:
	case WIRE_READ_REPLY:
		message->read.number = near(rogue, 1);
		message->read.index = near(rogue, status.commit);
		break;
	case WIRE_HASHES:
		message->hashes.first_index = near(rogue, status.applied);
		message->hashes.n = 1 + (uint32_t)below(rogue, sizeof rogue->bytes / 8);
		message->hashes.data = rogue->bytes;
		break;
	case WIRE_TIMEOUT_NOW:
		break;
	}
}

static void speak(struct rogue *rogue)
{
	unsigned to = 1 + (unsigned)below(rogue, MEMBERS - 1);
	struct wire_message message;
	if (cluster_node(rogue->cluster, to)->replica == NULL)
		return;
	draw(rogue, to, &message);
	cluster_arrives(rogue->cluster, message);
}

static void write_something(struct replica_cluster *cluster)
{
	unsigned leader = cluster_leader(cluster);
	if (leader != 0)
		(void)cluster_propose(cluster, leader, 1, 100); /* the proposal may be rejected */
}

/* Restarts stopped members, as an operator would. A member may stop only because it was told that it was removed. */
static void start_stopped(struct replica_cluster *cluster)
{
	for (unsigned id = 1; id < ROGUE; id++) {
		struct node *node = cluster_node(cluster, id);
		if (node->result == 0)
			continue;
		assert_int_equal(node->result, REPLICATOR_E_REMOVED);
		cluster_kill(cluster, id);
		node->result = cluster_start(cluster, id);
	}
}

/* Returns true if all honest members apply a new command. */
static bool is_well(struct replica_cluster *cluster)
{
	unsigned leader = cluster_leader(cluster);
	if (leader == 0 || cluster_propose(cluster, leader, 1, 10) != 0)
		return false;
	uint64_t index = cluster_status(cluster, leader).last_index;
	cluster_run_ms(cluster, 1000);
	for (unsigned id = 1; id < ROGUE; id++) {
		const struct node *node = cluster_node(cluster, id);
		if (node->result != 0 || cluster_status(cluster, id).applied < index)
			return false;
	}
	return true;
}

/* Returns true if a member has stopped as removed, or has logged a critical message. */
static bool is_told(struct replica_cluster *cluster)
{
	for (unsigned id = 1; id < ROGUE; id++)
		if (cluster_node(cluster, id)->result == REPLICATOR_E_REMOVED || cluster_journal_has(cluster, id, "\n2 "))
			return true;
	return false;
}

static void run(uint64_t seed)
{
	struct replica_cluster *cluster = cluster_new(MEMBERS);
	struct rogue rogue = {.cluster = cluster, .random = seed * 0x9e3779b97f4a7c15u | 1};
	cluster->keyed = true;
	cluster->options.snapshot_log_bytes = 20000;
	cluster_start_all(cluster);
	assert_int_not_equal(cluster_elect(cluster), 0);
	cluster_run_ms(cluster, 2000); /* lets all members become voters */
	rogue.incarnation = cluster_status(cluster, ROGUE).incarnation;
	cluster_kill(cluster, ROGUE);
	cluster->forger = ROGUE;
	for (unsigned ms = 0; ms < 3000; ms++) {
		for (uint64_t n = below(&rogue, 4); n > 0; n--)
			speak(&rogue);
		if (ms % 50 == 0)
			write_something(cluster);
		start_stopped(cluster);
		cluster_run_ms(cluster, 1);
	}
	cluster_run_ms(cluster, 10000); /* the rogue member is silent from here on */
	start_stopped(cluster);
	cluster_run_ms(cluster, 2000);
	bool well = is_well(cluster);
	if (!well && !is_told(cluster))
		fail_msg("seed %llu: the cluster has stopped and nobody says why", (unsigned long long)seed);
	cluster_free(cluster);
	n_well += well;
}

static void test_a_rogue_member_crashes_no_other(void **state)
{
	(void)state;
	for (uint64_t seed = seed_first; seed < seed_first + seed_count; seed++)
		run(seed);
	if (seed_count == RUNS)
		assert_in_range(n_well, RUNS / 4, RUNS - 1); /* the rogue member must harm the cluster in some runs, but not in all */
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_rogue_member_crashes_no_other)};
	if (argc > 1)
		seed_first = strtoull(argv[1], NULL, 10), seed_count = 1;
	if (argc > 2)
		seed_count = strtoull(argv[2], NULL, 10);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
