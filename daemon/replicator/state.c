/* Implements the helpers on a replica's state that all groups of the replicator share. */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/replicator/state.h"

#include <stdarg.h>
#include <stdio.h>
#include <sys/timerfd.h>

#define REPEATED_US 500000u
#define CLAIM_KEPT_US 5000000u /* a claim of another member expires unless it is repeated within this time */
#define GREET_US 1000000u
#define LOG_TEXT_MAX 1024u

unsigned replica_n_forks;

int replica_enter(struct replicator *replica, bool needs_wall_clock)
{
	int r = replica_check_caller(replica);
	if (r != 0)
		return r;
	replica_read_now(replica);
	if (needs_wall_clock)
		replica->wall_ms = replica_read_clock_us(replica, CLOCK_REALTIME) / 1000u;
	return replica->failed;
}

/*
 * Setting a timer is expensive, especially on a virtual machine. A timer that fires too early only costs one event loop iteration, so it is
 * moved only if it would fire soon. A timer that has fired stays readable as long as each iteration leaves work for the next.
 */
void replica_arm_timer(struct replicator *replica, uint64_t deadline_us)
{
	uint64_t now_us = replica->now_us;
	bool fired = replica->armed_us <= now_us;
	bool fires_too_early = !fired && replica->armed_us - now_us < (deadline_us - now_us) / 4;
	if (replica->timer_fd < 0 || (fired ? deadline_us <= now_us : deadline_us >= replica->armed_us && !fires_too_early))
		return;
	if (deadline_us == 0)
		deadline_us = 1; /* a time in the past fires at once, whereas zero would disarm the timer */
	struct itimerspec when = {.it_value = {(time_t)(deadline_us / 1000000u), (long)(deadline_us % 1000000u) * 1000}};
	int r = timerfd_settime(replica->timer_fd, TFD_TIMER_ABSTIME, &when, NULL);
	raft_assert(r == 0);		 /* it fails only for a bad descriptor */
	replica->armed_us = deadline_us; /* setting the timer has cleared its earlier expiry */
}

void replica_wake(struct replicator *replica)
{
	replica->work_left = true;
	replica_arm_timer(replica, 0);
}

int replica_save_file(struct replicator *replica, const char *name, const uint8_t *bytes, size_t size)
{
	static const enum disk_job_type jobs[] = {DISK_JOB_STREAM, DISK_JOB_SYNC, DISK_JOB_RENAME};
	struct disk_job job = {.lane = DISK_LANE_BACKGROUND, .size = size, .buf = bytes};
	int r = 0;

	(void)snprintf(job.name, sizeof job.name, "%s" DISK_TEMPORARY_SUFFIX, name);
	(void)snprintf(job.new_name, sizeof job.new_name, "%s", name);
	for (size_t k = 0; r == 0 && k < sizeof jobs / sizeof *jobs; k++) {
		job.type = jobs[k];
		r = replica->disk->ops->run(replica->disk, &job);
	}
	return r;
}

bool replica_is_due(const struct replicator *replica, uint64_t *last_us, uint64_t interval_us)
{
	if (*last_us != 0 && replica->now_us < *last_us + interval_us)
		return false;
	*last_us = replica->now_us;
	return true;
}

bool replica_record_claim(const struct replicator *replica, struct replica_claim *claim, uint64_t from, uint64_t certain_us,
			  uint64_t kept_us)
{
	if (replica->now_us >= claim->until_us)
		*claim = (struct replica_claim){.first_us = replica->now_us};
	claim->from = from;
	claim->until_us = replica->now_us + kept_us;
	if (claim->is_certain || replica->now_us < claim->first_us + certain_us)
		return false;
	claim->is_certain = true;
	return true;
}

bool replica_believes(const struct replicator *replica, const struct replica_claim *claim)
{
	return claim->is_certain && replica->now_us < claim->until_us;
}

bool replica_is_repeated(const struct replicator *replica, struct replica_claim *claim, uint64_t from)
{
	if (claim->from != from)
		claim->until_us = 0;
	return replica_record_claim(replica, claim, from, REPEATED_US, CLAIM_KEPT_US) || claim->is_certain;
}

/* The configuration ----------------------------------------------------------------------------------- */

const struct raft_config *replica_config(const struct replicator *replica)
{
	uint64_t index;
	const struct raft_config *config = raft_config_in_force(replica->core, &index);
	return config != NULL && config->n_members > 0 ? config : NULL;
}

const struct raft_config *replica_config_or_file(const struct replicator *replica)
{
	const struct raft_config *config = replica_config(replica);
	return config != NULL ? config : &replica->options.file_config;
}

/* A leader appends a configuration only after the previous configuration is committed. So all but the newest are committed, even if the
 * local commit index is lower. */
const struct raft_config *replica_committed_config(const struct replicator *replica, uint64_t *ret_index)
{
	uint64_t newest_index = replica->status.config_index;

	if (newest_index <= replica->status.commit) {
		*ret_index = newest_index;
		return replica_config(replica);
	}
	*ret_index = 0;
	return raft_config_at(replica->core, newest_index - 1, ret_index);
}

const struct raft_config_member *replica_find_member(const struct replicator *replica, uint64_t id)
{
	const struct raft_config *config = replica_config(replica);
	return config != NULL ? raft_config_find(config, id) : NULL;
}

/*
 * A directory with a snapshot never counts as uninitialised, even if the snapshot is corrupted, was rejected, or is not installed yet. If a
 * cluster were bootstrapped there, the next start might load the old snapshot and treat the new log as its continuation.
 */
bool replica_is_blank(const struct replicator *replica)
{
	struct storage_snapshot_progress received;

	if (replica->status.last_index != 0 || replica_term(replica) != 0)
		return false;
	storage_received(replica->storage, &received);
	return received.phase != STORAGE_SNAPSHOT_FINISHING && !storage_snapshot_any(replica->storage);
}

bool replica_is_bootstrap_member(const struct replicator *replica)
{
	const struct raft_config *file_config = &replica->options.file_config;
	return file_config->n_members > 0 && file_config->members[0].id == replica->options.raft.id;
}

unsigned replica_agreed_level(const struct replicator *replica)
{
	unsigned limit = replica->options.level_limit;

	if (limit == 0 || limit >= replica->options.level_max)
		return replica->options.level_max;
	return (unsigned)max_u64(limit, max_u64(replica->level, replica->heard_level));
}

bool replica_is_too_low(const struct replicator *replica, unsigned level)
{
	return level < RAFT_LEVEL_SERVED && replica_agreed_level(replica) >= RAFT_LEVEL_SERVED;
}

bool replica_is_too_old(const struct replicator *replica, const struct replica_peer *peer)
{
	return peer != NULL && peer->level != 0 && replica_is_too_low(replica, peer->level);
}

bool replica_is_fenced(const struct replicator *replica)
{
	return replica->is_fenced;
}

static bool is_incomplete(const struct replicator *replica)
{
	const struct raft_config *config = replica_config(replica);
	return config != NULL && config->origin.voters_needed != 0;
}

bool replica_is_suspended(const struct replicator *replica)
{
	return replica->is_fenced || replica_believes(replica, &replica->claiming_leader) ||
	       (replica_believes(replica, &replica->other_leader) && is_incomplete(replica));
}

/* Peers, and frames to them --------------------------------------------------------------------------- */

struct replica_peer *replica_find_peer(const struct replicator *replica, uint64_t id)
{
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++)
		if (replica->peers[k].id == id)
			return (struct replica_peer *)&replica->peers[k];
	return NULL;
}

bool replica_knows_level(const struct replicator *replica, uint64_t id)
{
	const struct replica_peer *peer = replica_find_peer(replica, id);

	if (peer != NULL && peer->level != 0)
		return peer->level >= replica->level && !replica_is_too_old(replica, peer);
	/* Without a hello the configuration decides. Each voter, and each recorded data directory, has confirmed the level. */
	const struct raft_config_member *member = replica_find_member(replica, id);
	return replica->level == RAFT_LEVEL_MIN || (member != NULL && (member->incarnation != 0 || member->role == RAFT_MEMBER_VOTER));
}

struct wire_message replica_wire_message(const struct replicator *replica, uint8_t type, uint64_t to)
{
	return (struct wire_message){
		.type = type,
		.cluster = replica->options.storage.cluster_id,
		.identity = type != WIRE_HELLO ? replica->identity : 0,
		.from = replica->options.raft.id,
		.from_incarnation = replica->incarnation,
		.to = to,
	};
}

/* TimeoutNow must follow the entries that its receiver needs to win. A snapshot offer must follow the chunks that were sent before it. */
bool replica_is_control_type(uint8_t type)
{
	switch (type) {
	case WIRE_APPEND:
	case WIRE_TIMEOUT_NOW:
	case WIRE_SNAPSHOT_OFFER:
	case WIRE_SNAPSHOT_CHUNK:
	case WIRE_SUBMIT:
	case WIRE_HASHES:
	case WIRE_KEYS:
	case WIRE_MESSAGE:
		return false;
	default:
		return true;
	}
}

static void send_frame(struct replicator *replica, const struct wire_message *wire, bool is_control)
{
	const struct transport_ops *ops = replica->transport->ops;
	size_t size = wire_encoded_size(wire);
	raft_assert(size > 0);
	uint8_t *frame = ops->prepare(replica->transport, size);
	if (frame == NULL)
		return; /* the frame is dropped for lack of memory, and the transport counts the loss */
	wire_encode(wire, frame);
	/* Sending is best effort, and the transport counts failures. */
	(void)(is_control ? ops->send_control : ops->send)(replica->transport, wire->to);
}

void replica_send_control(struct replicator *replica, const struct wire_message *wire)
{
	send_frame(replica, wire, true);
}

void replica_send_wire(struct replicator *replica, const struct wire_message *wire)
{
	if (replica_is_control_type(wire->type))
		replica_send_control(replica, wire);
	else
		send_frame(replica, wire, false);
}

static struct wire_message make_hello(const struct replicator *replica, uint64_t to)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_HELLO, to);
	const struct replica_peer *peer = replica_find_peer(replica, to);

	wire.hello.version_min = (uint16_t)replica->level; /* a program below this feature level would misread the log */
	wire.hello.version_max = (uint16_t)replica_agreed_level(replica);
	wire.hello.blank = replica_is_blank(replica) && !replica->has_quarantined;
	if (wire.hello.blank && replica_is_bootstrap_member(replica))
		wire.term = replica->bootstrap_nonce;
	else if (peer != NULL)
		wire.term = peer->hello.number;
	return wire;
}

void replica_send_hello(struct replicator *replica, uint64_t to)
{
	struct wire_message wire = make_hello(replica, to);
	replica_send_wire(replica, &wire);
}

/* The receiver polls a new connection frequently until its first frame arrives, which costs CPU time. */
void replica_send_first_hello(struct replicator *replica, uint64_t to)
{
	struct wire_message wire = make_hello(replica, to);
	send_frame(replica, &wire, false);
	send_frame(replica, &wire, true);
}

void replica_greet(struct replicator *replica, struct replica_peer *peer)
{
	if (peer != NULL && replica_is_due(replica, &peer->greeted_us, GREET_US))
		replica_send_hello(replica, peer->id);
}

/* The journal ----------------------------------------------------------------------------------------- */

void replica_log_event(struct replicator *replica, struct replica_about about, bool lasts, int level, const char *name, const char *format,
		       ...)
{
	char text[LOG_TEXT_MAX];
	va_list arguments;
	const struct replicator_event event = {.level = level,
					       .name = name,
					       .text = text,
					       .term = replica_term(replica),
					       .role = (unsigned)replica->status.role,
					       .leader = replica->status.leader,
					       .index = about.index,
					       .peer = about.peer,
					       .lasts = lasts};

	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments); /* a long text is truncated */
	va_end(arguments);
	bool was_in_call = replica->is_in_call;
	replica->is_in_call = true;
	replica->machine.log(replica->machine_arg, &event);
	replica->is_in_call = was_in_call;
}
