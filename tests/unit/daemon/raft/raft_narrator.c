/* Turns messages, steps and states into the lines of a transcript. An entry is written as index/term. */
#include "tests/unit/daemon/raft/raft_narrator.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define U "%" PRIu64

__attribute__((format(printf, 2, 3))) static void put(FILE *out, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void)vfprintf(out, format, arguments);
	va_end(arguments);
}

/* Starts a line about a member, below the message that caused it. */
#define say(out, node, format, ...) put(out, NARRATOR_INDENT "        " U " " format "\n", (node)->id, ##__VA_ARGS__)

static void put_append(FILE *out, const struct rc_flight *flight)
{
	const struct raft_append *append = &flight->message.append;

	put(out, "AppendEntries term=" U " prevLog=" U "/" U " entries=[", flight->message.term, append->prev_index, append->prev_term);
	for (uint32_t i = 0; i < append->n_entries; i++) {
		const struct rc_entry *entry = &flight->entries[i];

		put(out, "%s" U "/" U "%s%s", i > 0 ? ", " : "", append->prev_index + 1 + i, entry->term,
		    entry->type == RAFT_ENTRY_NOOP ? " no-op" : "", entry->type == RAFT_ENTRY_CONFIG ? " configuration" : "");
	}
	put(out, "] leaderCommit=" U " seq=" U, append->commit, append->round);
}

static void put_append_reply(FILE *out, const struct raft_message *message)
{
	const struct raft_append_reply *reply = &message->append_reply;

	put(out, "AppendEntries %s term=" U, reply->rejected ? "rejected" : "succeeded", message->term);
	if (!reply->rejected)
		put(out, " matchIndex=" U " seq=" U, reply->match, reply->round);
	else if (reply->prev_index > 0)
		put(out, " prevLogIndex=" U " hint=" U "/" U, reply->prev_index, reply->conflict_index, reply->conflict_term);
}

void narrate_message(FILE *out, const struct rc_flight *flight, bool lost)
{
	const struct raft_message *message = &flight->message;

	put(out, NARRATOR_INDENT U " %s " U "  ", message->from, lost ? "-x" : "->", message->to);
	switch (message->type) {
	case RAFT_MESSAGE_VOTE_REQUEST:
		put(out, "%s term=" U " lastLog=" U "/" U "%s", message->vote_request.pre_vote ? "PreVote" : "RequestVote", message->term,
		    message->vote_request.last_index, message->vote_request.last_term, message->vote_request.transfer ? " transfer" : "");
		break;
	case RAFT_MESSAGE_VOTE_REPLY:
		put(out, "%s %s term=" U, message->vote_reply.pre_vote ? "PreVote" : "RequestVote",
		    message->vote_reply.granted ? "granted" : "rejected", message->term);
		break;
	case RAFT_MESSAGE_APPEND:
		put_append(out, flight);
		break;
	case RAFT_MESSAGE_APPEND_REPLY:
		put_append_reply(out, message);
		break;
	case RAFT_MESSAGE_TIMEOUT_NOW:
		put(out, "TimeoutNow term=" U, message->term);
		break;
	}
	put(out, "\n");
}

static const char *progress_name(const struct raft_progress *peer)
{
	if (peer->snapshot)
		return "snapshot";
	return peer->probing ? "probe" : "replicate";
}

static const struct raft_progress *find_peer(const struct raft_status *status, uint64_t id)
{
	for (unsigned i = 0; i < status->n_peers; i++)
		if (status->peers[i].id == id)
			return &status->peers[i];
	return NULL;
}

static void narrate_role(FILE *out, const struct rc_node *node, const struct raft_status *before)
{
	const struct raft_status *now = &node->status;
	bool new_term = now->hard_state.term != before->hard_state.term;

	if (now->leader != RAFT_NO_MEMBER && now->leader != node->id && (new_term || now->leader != before->leader))
		say(out, node, "follows " U " in term " U, now->leader, now->hard_state.term);
	else if (new_term || now->role != before->role)
		say(out, node, "is %s in term " U, raft_role_name(now->role), now->hard_state.term);
	if (now->hard_state.vote != RAFT_NO_MEMBER && (new_term || now->hard_state.vote != before->hard_state.vote))
		say(out, node, "votes for " U, now->hard_state.vote);
}

static void narrate_log(FILE *out, const struct rc_node *node, const struct raft_status *before)
{
	const struct raft_update *update = &node->last;

	if (update->write.reset_index != 0)
		say(out, node, "replaces its log with the snapshot at " U "/" U, update->write.reset_index, update->write.reset_term);
	if (update->write.truncate_from != 0)
		say(out, node, "deletes its entries from " U " on", update->write.truncate_from);
	if (update->write.first_index != 0 && node->status.role == RAFT_LEADER)
		say(out, node, "appends " U "/" U, update->write.last_index, update->write.term);
	if (node->status.config_index != before->config_index)
		say(out, node, "uses the configuration at " U ", with %u voters", node->status.config_index, node->status.n_voters);
	if (node->status.commit != before->commit)
		say(out, node, "has commitIndex " U, node->status.commit);
	if (node->status.removed && !before->removed)
		say(out, node, "knows that it is removed");
}

static void narrate_progress(FILE *out, const struct rc_node *node, const struct raft_status *before)
{
	for (unsigned i = 0; node->status.role == RAFT_LEADER && before->role == RAFT_LEADER && i < node->status.n_peers; i++) {
		const struct raft_progress *peer = &node->status.peers[i];
		const struct raft_progress *old = find_peer(before, peer->id);

		if (!old || old->probing != peer->probing || old->snapshot != peer->snapshot)
			say(out, node, "has " U " in state %s", peer->id, progress_name(peer));
	}
}

void narrate_step(FILE *out, const struct rc_node *node, const struct raft_status *before, const struct raft_event *event)
{
	if (event->type == RAFT_EVENT_PERSISTED && node->status.durable_index > before->durable_index)
		say(out, node, "has fsynced its log up to " U, node->status.durable_index);
	else if (event->type == RAFT_EVENT_PERSISTED && node->disk_base > 0)
		say(out, node, "has fsynced term=" U " votedFor=" U " and a log that begins after " U, node->disk_hard.term,
		    node->disk_hard.vote, node->disk_base);
	else if (event->type == RAFT_EVENT_PERSISTED)
		say(out, node, "has fsynced term=" U " votedFor=" U, node->disk_hard.term, node->disk_hard.vote);
	narrate_role(out, node, before);
	narrate_progress(out, node, before);
	narrate_log(out, node, before);
	for (size_t i = 0; i < node->last.n_reads_ready; i++)
		say(out, node, "may serve read " U " at index " U, node->last.reads_ready[i].read_id, node->last.reads_ready[i].read_index);
	for (size_t i = 0; i < node->last.n_reads_failed; i++)
		say(out, node, "fails read " U, node->last.reads_failed[i]);
}

/* Writes the terms of a log's entries. A dash stands for an entry that only a snapshot holds. */
static void put_log(FILE *out, const struct rc_log *log, uint64_t base, const char *separator)
{
	for (size_t i = 0; i < log->n; i++) {
		put(out, "%s", i > 0 ? separator : "");
		if (i < base)
			put(out, "-");
		else
			put(out, U, log->entries[i].term);
	}
}

static const char *role_of(const struct rc_node *node)
{
	return node->core ? raft_role_name(node->status.role) : "down";
}

void narrate_cluster(FILE *out, const struct rc_cluster *cluster)
{
	for (uint64_t id = 1; id <= cluster->n_nodes; id++) {
		const struct rc_node *node = &cluster->nodes[id];

		put(out, NARRATOR_INDENT U "  %-13s  term=" U "  commitIndex=%-2" PRIu64 "  log=[", id, role_of(node),
		    node->core ? node->status.hard_state.term : node->disk_hard.term, node->commit);
		put_log(out, node->core ? &node->log : &node->disk, node->base, " ");
		put(out, "]\n");
	}
}

static const char *latest_read(const struct rc_node *node)
{
	if (node->n_reads == 0)
		return "none";
	if (node->reads[node->n_reads - 1].failed)
		return "failed";
	return node->reads[node->n_reads - 1].ready ? "ready" : "waiting";
}

bool narrate_property(FILE *out, const struct rc_node *node, const char *name)
{
	const struct raft_status *status = &node->status;
	const char *dot = strchr(name, '.');
	const struct raft_progress *peer = dot ? find_peer(status, strtoull(dot + 1, NULL, 10)) : NULL;
	const struct {
		const char *name;
		uint64_t value;
	} numbers[] = {
		{"term", status->hard_state.term}, {"votedFor", status->hard_state.vote}, {"leader", status->leader},
		{"commitIndex", status->commit},   {"voters", status->n_voters},	  {"removed", status->removed},
	};

	for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++) {
		if (strcmp(name, numbers[i].name) == 0) {
			put(out, U, numbers[i].value);
			return true;
		}
	}
	if (strcmp(name, "role") == 0)
		put(out, "%s", role_of(node));
	else if (strcmp(name, "log") == 0)
		put_log(out, &node->log, node->base, ",");
	else if (strcmp(name, "read") == 0)
		put(out, "%s", latest_read(node));
	else if (peer && strstr(name, "matchIndex.") == name)
		put(out, U, peer->match);
	else if (peer && strstr(name, "state.") == name)
		put(out, "%s", progress_name(peer));
	else
		return false;
	return true;
}
