/*
 * A fenced member serves nobody, also after a restart. A recovery fences the members that kept their old data, and a cluster fences an
 * embedded member that has bootstrapped beside it. ../README.md, "Several clusters with one name", has the rules.
 *
 * A copy of a data directory can be recovered anywhere, so the claim of a recovery alone proves nothing. A member believes it only from
 * the process that has replaced the recovered member. That process echoes a nonce which was sent to the member's address in the log.
 */
#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "daemon/replicator/members/members.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>

/* The file contains the incarnation of the fenced directory, so it no longer applies after the directory was quarantined and reset. */
#define FENCE_FILE "fenced"
#define FENCE_FILE_SIZE 8U
#define QUERY_US 250000U
#define SAVE_RETRY_US 10000000U

bool replica_may_be_second_founding(const struct replicator *replica)
{
	const struct raft_config *config = replica_config(replica);

	return replica->options.is_embedded && config != NULL && config->origin.recovered_incarnation == 0 &&
	       config->origin.recovered_identity == 0;
}

static bool is_lone_founder(const struct replicator *replica)
{
	return replica_may_be_second_founding(replica) && replica->status.self_voter && replica->status.n_voters == 1;
}

static void report(struct replicator *replica, uint64_t other_id)
{
	if (is_lone_founder(replica))
		replica_log_about(replica, ABOUT_PEER(other_id), LOG_CRIT, "other-founding",
				  "this member runs a cluster of its own, but another cluster with the same name counts it as a member, so "
				  "it rejects writes and reads. See \"A fenced member\" in replicator(3)");
	else
		replica_log_about(replica, ABOUT_PEER(other_id), LOG_CRIT, "former-data",
				  "the cluster was recovered without this member, which still has the old data and rejects writes and "
				  "reads. See %s",
				  replica_advice(replica, "\"If a lost host comes back\" in raft-kv-recovery(7)",
						 "\"A fenced member\" in replicator(3)"));
}

static void fence(struct replicator *replica, uint64_t other_id)
{
	replica->is_fenced = true;
	report(replica, other_id);
}

void replica_fence_founder(struct replicator *replica, uint64_t other_id)
{
	if (!replica->is_fenced && is_lone_founder(replica))
		fence(replica, other_id);
}

int replica_fence_start(struct replicator *replica, char *message)
{
	uint8_t bytes[FENCE_FILE_SIZE];
	int64_t n = replica->disk->ops->read(replica->disk, FENCE_FILE, 0, bytes, sizeof bytes);

	if (n == -ENOENT)
		return 0;
	if (n < 0) {
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot read the file \"" FENCE_FILE "\" in the data directory: %s",
			       strerror((int)-n));
		return (int)n;
	}
	replica->is_fenced = replica->fence.is_saved = n < (int64_t)sizeof bytes || get_le64(bytes) == replica->incarnation;
	if (replica->is_fenced)
		report(replica, 0);
	return 0;
}

void replica_tick_fence(struct replicator *replica)
{
	if (!replica->is_fenced || replica->fence.is_saved || !replica_is_due(replica, &replica->fence.save_tried_us, SAVE_RETRY_US))
		return;
	uint8_t bytes[FENCE_FILE_SIZE];
	put_le64(bytes, replica->incarnation);
	int r = replica_save_file(replica, FENCE_FILE, bytes, sizeof bytes);
	replica->fence.is_saved = r == 0;
	if (r != 0)
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_ERR, "former-data",
				    "cannot write the file \"" FENCE_FILE
				    "\" in the data directory: %s. After a restart this member may serve "
				    "its outdated data",
				    strerror(-r));
}

/* The nonce differs for each peer and each start of this member. */
static uint64_t nonce_for(const struct replicator *replica, uint64_t id)
{
	uint8_t bytes[16];

	put_le64(bytes, replica->options.raft.seed);
	put_le64(bytes + 8, id);
	return hash_bytes(bytes, sizeof bytes);
}

void replica_query_origin(struct replicator *replica, const struct replica_frame *frame)
{
	struct replica_peer *peer = frame->peer;

	if (replica->is_fenced || frame->by_config != SENDER_OTHER_DIRECTORY || peer == NULL || replica->is_displaced ||
	    strcmp(peer->endpoints[peer->source], peer->endpoints[ENDPOINT_LOG]) != 0)
		return;
	if (!replica_is_due(replica, &peer->origin_asked_us, QUERY_US))
		return;
	struct wire_message query = replica_wire_message(replica, WIRE_ORIGIN_QUERY, peer->id);
	query.origin.nonce = nonce_for(replica, peer->id);
	replica_send_wire(replica, &query);
}

void replica_on_origin_query(struct replicator *replica, const struct replica_frame *frame)
{
	const struct raft_config *config = replica_config(replica);

	if (config == NULL || config->origin.recovered_incarnation == 0)
		return;
	struct wire_message reply = replica_wire_message(replica, WIRE_ORIGIN_REPLY, frame->wire.from);
	reply.origin.nonce = frame->wire.origin.nonce;
	reply.origin.recovered_incarnation = config->origin.recovered_incarnation;
	replica_send_wire(replica, &reply);
	replica_release_temporary_peer(replica, frame->wire.from); /* Other old members may be waiting to be fenced. */
}

void replica_on_origin_reply(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;

	if (replica->is_fenced || frame->by_config != SENDER_OTHER_DIRECTORY || wire->origin.nonce != nonce_for(replica, wire->from) ||
	    wire->origin.recovered_incarnation != replica_find_member(replica, wire->from)->incarnation)
		return;
	fence(replica, wire->from);
}
