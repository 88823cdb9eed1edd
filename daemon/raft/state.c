/*
 * Small functions over the core's state that all other files use: peers, quorums, this member's place in the configuration, and the output
 * of a step. Nothing here changes a term, a role or the log.
 */
#include "daemon/raft/internal.h"

#include <string.h>

void raft_trace(struct raft *core, enum raft_trace_type type, uint64_t a, uint64_t b)
{
	struct raft_update *out = core->out;

	raft_assert(out);
	if (out->n_traces < RAFT_TRACES_MAX)
		out->traces[out->n_traces++] = (struct raft_trace){.type = type, .a = a, .b = b};
}

/* Adds a message to the update, and returns it so that the caller can fill in its body. */
struct raft_message *raft_emit(struct raft *core, enum raft_message_type type, uint64_t to, uint64_t term)
{
	struct raft_message *message = &core->messages[core->n_messages];

	raft_assert(core->n_messages < RAFT_MESSAGES_MAX);
	raft_assert(to != core->options.id);
	core->n_messages++;
	memset(message, 0, sizeof(*message));
	message->type = type;
	message->from = core->options.id;
	message->to = to;
	message->term = term;
	return message;
}

/* The generator is Vigna's splitmix64. For intervals of seconds, the bias of the remainder is below 2^-40. */
uint64_t raft_random_below(struct raft *core, uint64_t n)
{
	uint64_t z = core->random += 0x9e3779b97f4a7c15u;

	raft_assert(n > 0);
	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	return (z ^ (z >> 31)) % n;
}

const struct raft_peer *raft_find_peer_const(const struct raft *core, uint64_t id)
{
	for (unsigned i = 0; i < core->n_peers; i++)
		if (core->peers[i].kind != RAFT_PEER_FREE && core->peers[i].id == id)
			return &core->peers[i];
	return NULL;
}

struct raft_peer *raft_find_peer(struct raft *core, uint64_t id)
{
	return (struct raft_peer *)raft_find_peer_const(core, id);
}

/* Returns true if a leader sends its log to this peer. */
bool raft_peer_replicates(const struct raft_peer *peer)
{
	return peer->kind == RAFT_PEER_MEMBER || peer->kind == RAFT_PEER_LEAVING;
}

/* Returns the bytes of the entries that were sent to the peer and are not acknowledged yet. */
uint64_t raft_peer_inflight(const struct raft *core, const struct raft_peer *peer)
{
	uint64_t match = peer->progress.match > core->log.base_index ? peer->progress.match : core->log.base_index;

	raft_assert(peer->progress.next > match);
	return raft_log_bytes(&core->log, match, peer->progress.next - 1);
}

unsigned raft_quorum(const struct raft *core)
{
	return core->n_voters / 2 + 1;
}

uint64_t raft_quorum_value(const struct raft *core, uint64_t self, uint64_t (*get)(const struct raft_peer *peer))
{
	uint64_t values[RAFT_MEMBERS_MAX + 1]; /* ascending */
	unsigned n = 0;

	for (unsigned i = 0; i <= core->n_peers; i++) {
		bool is_self = i == core->n_peers;
		uint64_t value = is_self ? self : get(&core->peers[i]);
		unsigned at = n;

		if (is_self ? !core->self_voter : !core->peers[i].voter)
			continue;
		for (; at > 0 && values[at - 1] > value; at--)
			values[at] = values[at - 1];
		values[at] = value;
		n++;
	}
	raft_assert(n == core->n_voters && n > 0);
	return values[n - raft_quorum(core)];
}

/* Returns this member's entry in a configuration, or NULL. An entry with another incarnation stands for another data directory. */
const struct raft_config_member *raft_find_self(const struct raft *core, const struct raft_config *config)
{
	const struct raft_config_member *member = raft_config_find(config, core->options.id);

	if (member && member->incarnation != 0 && core->options.incarnation != 0 && member->incarnation != core->options.incarnation)
		return NULL;
	return member;
}

/* Returns true if the latest configuration is not known to be committed. */
bool raft_config_pending(const struct raft *core)
{
	const struct raft_config_record *latest = raft_configs_latest(&core->configs);

	return latest && latest->index > core->commit;
}

/* A voter that the latest change removes or demotes may still lead until the change is committed, because it may hold entries that the
 * others need, including the change itself. It does not count its own vote (dissertation, section 4.2.2). */
static bool was_voter_before_change(const struct raft *core)
{
	const struct raft_config_member *member;

	if (core->configs.n < 2 || !raft_config_pending(core))
		return false;
	member = raft_find_self(core, &core->configs.records[core->configs.n - 2].config);
	return member && member->role == RAFT_MEMBER_VOTER;
}

bool raft_may_campaign(const struct raft *core)
{
	return core->self_voter || was_voter_before_change(core);
}

/* A learner votes when it is asked, because the candidate may know of a promotion that the learner has not seen. Otherwise the failure of
 * one voter could stop the cluster forever. An empty member does not vote, nor does one whose id now belongs to another incarnation,
 * because they have lost what a voter must remember. */
bool raft_may_vote(const struct raft *core)
{
	return core->self_member || was_voter_before_change(core);
}

/* Returns true if this member is the only voter, so that it is a quorum by itself. */
bool raft_leads_alone(const struct raft *core)
{
	return core->self_voter && core->n_voters == 1;
}
