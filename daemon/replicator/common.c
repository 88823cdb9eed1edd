/* What all groups use: the configuration in force, the other members, frames to them, and the journal. */
#include "daemon/base/assert.h"
#include "daemon/replicator/common.h"

#include <stdarg.h>
#include <stdio.h>

#define REPEATED_US 500000u
#define PAUSE_US 5000000u /* after a longer pause the claim counts from the start again */
#define GREET_US 1000000u
#define LOG_TEXT_MAX 1024u

const struct raft_config *replica_config(const struct replica *replica, uint64_t *ret_index)
{
	uint64_t index = 0;
	const struct raft_config *config = raft_config_in_force(replica->core, &index);
	if (ret_index != NULL)
		*ret_index = index;
	return config != NULL && config->n_members > 0 ? config : NULL;
}

const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id)
{
	const struct raft_config *config = replica_config(replica, NULL);
	return config != NULL ? raft_config_find(config, id) : NULL;
}

bool replica_is_known(const struct replica *replica, uint64_t id)
{
	return replica_find_member(replica, id) != NULL || raft_config_find(&replica->options.founders, id) != NULL;
}

/* The other members ----------------------------------------------------------------------------------- */

/* A slot may be taken from a peer that is no longer known. That peer is disconnected now, because nothing remembers it afterwards. */
struct replica_peer *replica_find_peer(struct replica *replica, uint64_t id)
{
	struct replica_peer *unused = NULL, *left = NULL;
	if (id == replica->options.raft.id)
		return NULL;
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++) {
		struct replica_peer *peer = &replica->peers[k];
		if (peer->id == id)
			return peer;
		if (peer->id == 0 && unused == NULL)
			unused = peer;
		else if (peer->id != 0 && left == NULL && !replica_is_known(replica, peer->id))
			left = peer;
	}
	if (!replica_is_known(replica, id))
		return NULL;
	struct replica_peer *slot = unused != NULL ? unused : left;
	raft_assert(slot != NULL); /* configuration and file together have no more members than there are slots */
	if (slot->id != 0)
		replica->transport->ops->remove_peer(replica->transport, slot->id);
	*slot = (struct replica_peer){.id = id};
	return slot;
}

struct replica_peer *replica_look_up_peer(const struct replica *replica, uint64_t id)
{
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++)
		if (replica->peers[k].id == id)
			return &replica->peers[k];
	return NULL;
}

/* Nothing was ever promised to anybody from this directory, and it holds nothing of any cluster: a snapshot that is here, or may be, but
 * is not installed yet, replaces at the next start whatever was founded meanwhile. One that was refused, or has rotted, is of some cluster,
 * too: that start may see it otherwise, or take what was founded for the rest of a log that is lost. */
bool replica_is_blank(const struct replica *replica)
{
	struct storage_snapshot_progress received;
	uint64_t config_index = 0;
	(void)replica_config(replica, &config_index);
	if (config_index != 0)
		return false; /* asked in every turn: the usual case first */
	storage_received(replica->storage, &received);
	return replica->status.last_index == 0 && replica->status.base_index == 0 &&
	       replica->status.hard_state.term == 0 && received.phase != STORAGE_SNAPSHOT_FINISHING &&
	       !storage_snapshot_any(replica->storage);
}

bool replica_is_first_founder(const struct replica *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	return founders->n_members > 0 && founders->members[0].id == replica->options.raft.id;
}

unsigned replica_agreed_level(const struct replica *replica)
{
	unsigned limit = replica->options.level_limit;
	unsigned least = replica->level > replica->levels->heard ? replica->level : replica->levels->heard;
	if (limit == 0 || limit >= replica->options.level_max)
		return replica->options.level_max;
	return limit > least ? limit : least;
}

/* The member is known not to understand what the log holds, or has not said yet what it understands. */
static bool is_too_old(struct replica *replica, uint64_t id)
{
	const struct replica_peer *peer = replica_find_peer(replica, id);
	const struct raft_config_member *member = replica_find_member(replica, id);
	if (peer != NULL && peer->level != 0)
		return peer->level < replica->level;
	/* Nothing was heard of it. A member was counted when the level rose, or was taken in for what it said later. */
	return member == NULL || (member->incarnation == 0 && member->role != RAFT_MEMBER_VOTER);
}

bool replica_may_send_log(struct replica *replica, uint64_t peer)
{
	return replica->level == RAFT_LEVEL_MIN || !is_too_old(replica, peer);
}

/* One hello for another, now and then: what an old one, that was on its way for long, made the other believe is put right. */
void replica_greet(struct replica *replica, struct replica_peer *peer)
{
	if (peer == NULL || (peer->greeted_us != 0 && replica->now_us < peer->greeted_us + GREET_US))
		return;
	peer->greeted_us = replica->now_us;
	replica_send_hello(replica, peer->id);
}

void replica_send_hello(struct replica *replica, uint64_t peer)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_HELLO, peer);
	const struct replica_peer *heard = replica_find_peer(replica, peer);
	wire.hello.version_min = (uint16_t)replica->level; /* an older program would misread the log */
	wire.hello.version_max = (uint16_t)replica_agreed_level(replica);
	wire.hello.blank = replica_is_blank(replica) && !replica->has_set_aside;
	if (wire.hello.blank && replica_is_first_founder(replica))
		wire.term = replica->founding->number;
	else if (heard != NULL)
		wire.term = heard->number;
	replica_send_wire(replica, &wire);
}

bool replica_is_former(const struct replica *replica)
{
	return replica->former->is_certain && replica->now_us < replica->former->last_us + FORMER_KEPT_US;
}

bool replica_meets_other_founding(const struct replica *replica)
{
	const struct replica_other_founding *other = replica->other_founding;
	return other->is_certain && replica->now_us < other->last_us + KEPT_US;
}

bool replica_yields_to_other_founding(const struct replica *replica)
{
	if (replica_is_former(replica))
		return true;
	if (!replica_meets_other_founding(replica))
		return false;
	return 2 * replica->status.n_voters <= replica->options.founders.n_members;
}

bool replica_is_foreign(struct replica *replica, const struct wire_message *wire)
{
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	if (member == NULL || member->incarnation == 0 || member->incarnation == wire->from_incarnation)
		return false;
	replica->frames->n_stale++;
	return true;
}

bool replica_is_repeated(const struct replica *replica, struct replica_claim *claim, uint64_t from)
{
	if (claim->from != from || replica->now_us >= claim->last_us + PAUSE_US)
		*claim = (struct replica_claim){.from = from, .first_us = replica->now_us};
	claim->last_us = replica->now_us;
	return replica->now_us >= claim->first_us + REPEATED_US;
}

void replica_send_wire(struct replica *replica, const struct wire_message *wire)
{
	size_t size = wire_encoded_size(wire);
	raft_assert(size > 0);
	uint8_t *frame = replica->transport->ops->prepare(replica->transport, size);
	if (frame == NULL)
		return; /* no memory: as if lost on the way; the transport counts it */
	wire_encode(wire, frame);
	(void)replica->transport->ops->send(replica->transport, wire->to); /* best effort; counted there */
}

struct wire_message replica_wire_message(const struct replica *replica, uint8_t type, uint64_t to)
{
	return (struct wire_message){
		.type = type,
		.cluster = replica->options.cluster,
		.from = replica->options.raft.id,
		.from_incarnation = replica->incarnation,
		.to = to,
	};
}

/* The journal ----------------------------------------------------------------------------------------- */

__attribute__((format(printf, 3, 0))) static void
log_event(const struct replica *replica, struct replicator_event *event, const char *format, va_list arguments)
{
	char text[LOG_TEXT_MAX];

	(void)vsnprintf(text, sizeof text, format, arguments); /* cut when too long */
	event->text = text;
	if (replica->core != NULL) {
		event->term = replica->status.hard_state.term;
		event->role = (unsigned)replica->status.role;
		event->leader = replica->status.leader;
	}
	if (replica->options.log_0_1 != NULL)
		replica->options.log_0_1(replica->machine_arg, event->level, event->name, text);
	else
		replica->machine->log(replica->machine_arg, event);
	event->text = NULL;
}

void replica_log(const struct replica *replica, int level, const char *event, const char *format, ...)
{
	struct replicator_event told = {.level = level, .name = event};
	va_list arguments;

	va_start(arguments, format);
	log_event(replica, &told, format, arguments);
	va_end(arguments);
}

void replica_log_about(const struct replica *replica, struct replica_about about, int level, const char *event,
		       const char *format, ...)
{
	struct replicator_event told = {.level = level, .name = event, .index = about.index, .peer = about.peer};
	va_list arguments;

	va_start(arguments, format);
	log_event(replica, &told, format, arguments);
	va_end(arguments);
}

void replica_log_lasting(const struct replica *replica, struct replica_about about, int level, const char *event,
			 const char *format, ...)
{
	struct replicator_event told = {
		.level = level, .name = event, .index = about.index, .peer = about.peer, .lasts = true};
	va_list arguments;

	va_start(arguments, format);
	log_event(replica, &told, format, arguments);
	va_end(arguments);
}
