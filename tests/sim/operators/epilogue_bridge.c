/* Connects a bridge's engine to the processes of an epilogue. epilogue_bridge.h describes the checks. */
#include "tests/sim/operators/epilogue_bridge.h"

#include "common/base/assert.h"
#include "daemon/raftd/operations/answers.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#define REQUEST_US (UINT64_C(10) * EPILOGUE_STEP_US) /* The network and the disks of an epilogue complete a request within this time. */
#define TIMEOUT_MS 5000U
#define SILENCE_MS 1000U

static int open_link(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	struct bridge_link *link = &((struct world_bridge *)arg)->links[member];
	(void)id;
	(void)snprintf(link->endpoint, sizeof link->endpoint, "%s", endpoint);
	return 0;
}

static void close_link(void *arg, unsigned member)
{
	struct bridge_link *link = &((struct world_bridge *)arg)->links[member];
	kv_frame_free(&link->replies);
	*link = (struct bridge_link){0};
}

static bool is_alive(const struct bridge_link *link)
{
	return link->process != NULL && link->process->replica != NULL && link->process->n_starts == link->start;
}

/* Replies to a bridge's request. A simulated member has one endpoint for both peers and clients. */
static void serve_request(struct bridge_link *link, const struct kv_frame_item *item)
{
	uint8_t data[sizeof(struct kv_membership)];
	struct replicator_status status = process_status(link->process);
	struct kv_answer_body body = {.data = data};

	if (item->type == KV_REQUEST_LEADER) {
		body = answers_leader(&status, data);
	} else {
		struct replicator_membership logged;
		struct kv_membership told;
		raft_assert(item->type == KV_REQUEST_MEMBERS);
		replicator_get_membership(link->process->replica, &logged);
		answers_membership(&logged, &told);
		answers_hide_endpoints(&status, &told);
		for (uint32_t k = 0; k < told.count; k++)
			memcpy(told.members[k].client, told.members[k].peer, sizeof told.members[k].client);
		kv_membership_encode(data, &told);
		body.size = (uint32_t)kv_membership_size(&told);
	}
	body.term = status.term;
	if (link->replies.n_items == 0)
		kv_frame_begin(&link->replies);
	uint8_t *reply = kv_frame_add(&link->replies, item->id, item->type, KV_REPLY_BODY_SIZE(body.size));
	raft_assert(reply != NULL);
	kv_reply_encode(reply, &body);
}

static int send_frame(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	struct bridge_link *link = &((struct world_bridge *)arg)->links[member];
	struct kv_frame_reader reader;
	struct kv_frame_item item;

	if (!is_alive(link))
		return -EAGAIN;
	int r = kv_frame_read(frame, size, KV_FRAME_REQUESTS, SIM_CLUSTER, &reader);
	raft_assert(r == KV_FRAME_OK);
	while (kv_frame_next(&reader, &item))
		serve_request(link, &item);
	return 0;
}

static void on_log(void *arg, const struct engine_log_entry *entry)
{
	const struct world *world = ((struct world_bridge *)arg)->world;
	sim_note(world->sim, "epilogue at %" PRIu64 ": bridge: %s", world->now_us, entry->text);
}

static void on_learned(void *arg, const struct kv_membership *membership)
{
	((struct world_bridge *)arg)->remembered = *membership;
}

static void on_chose_cluster(void *arg, const struct cluster_ids *ids)
{
	((struct world_bridge *)arg)->cluster_ids = *ids;
}

void world_bridge_restart(struct world_bridge *bridge)
{
	const struct engine_options options = {
		.links = {.connect = open_link, .disconnect = close_link, .send = send_frame, .arg = bridge},
		.events = {.log = on_log, .learned = on_learned, .chose_cluster = on_chose_cluster, .arg = bridge},
		.pool = &bridge->pool,
		.cluster = SIM_CLUSTER,
		.configured = &bridge->file,
		.remembered = bridge->remembered.count > 0 ? &bridge->remembered : NULL,
		.cluster_ids = bridge->cluster_ids,
		.nonce = 1,
		.timeout_ms = TIMEOUT_MS,
		.silence_ms = SILENCE_MS};

	world_bridge_stop(bridge);
	int r = engine_new(&options, &bridge->engine);
	raft_assert(r == 0);
	engine_want_leader(bridge->engine, 0);
}

void world_bridge_start(struct world_bridge *bridge, struct world *world, const struct raft_config *file)
{
	*bridge = (struct world_bridge){.world = world, .file.count = file->n_members};
	for (unsigned k = 0; k < file->n_members; k++) {
		bridge->file.members[k].id = file->members[k].id;
		memcpy(bridge->file.members[k].client, file->members[k].peer_endpoint, sizeof file->members[k].peer_endpoint);
	}
	world_bridge_restart(bridge);
}

void world_bridge_stop(struct world_bridge *bridge)
{
	bridge->engine = engine_free(bridge->engine);
	pool_fini(&bridge->pool);
	bridge->pool = (struct pool){0};
}

static void poll_link(struct world_bridge *bridge, unsigned member, uint64_t now_ms)
{
	struct bridge_link *link = &bridge->links[member];
	struct kv_frame replies = link->replies;

	link->replies = (struct kv_frame){0};
	if (replies.n_items > 0) {
		kv_frame_finish(&replies, KV_FRAME_REPLIES, SIM_CLUSTER);
		engine_receive(bridge->engine, member, replies.buf, replies.len, now_ms);
	}
	kv_frame_free(&replies);
	if (link->process != NULL && !is_alive(link)) {
		link->process = NULL;
		engine_link(bridge->engine, member, ENGINE_LINK_DOWN, now_ms);
	} else if (link->process == NULL && link->endpoint[0] != '\0') {
		link->process = world_find_listener(bridge->world, link->endpoint);
		if (link->process == NULL)
			return;
		link->start = link->process->n_starts;
		engine_link(bridge->engine, member, ENGINE_LINK_UP, now_ms);
	}
}

void world_bridge_run(struct world_bridge *bridge, uint64_t span_us)
{
	struct world *world = bridge->world;

	for (uint64_t end_us = world->now_us + span_us; world->now_us < end_us;) {
		world_run(world, UINT64_C(2) * EPILOGUE_STEP_US);
		for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
			poll_link(bridge, k, world->now_us / 1000);
		engine_tick(bridge->engine, world->now_us / 1000);
	}
}

static struct process *chosen_leader(const struct world_bridge *bridge)
{
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		if (engine_get_member(bridge->engine, k, bridge->world->now_us / 1000).leads && is_alive(&bridge->links[k]))
			return bridge->links[k].process;
	return NULL;
}

/* Waits for the reply to the world's newest request. After a failure the engine has to check its leader, as it would
 * after a rejection of its own request. */
static bool await_reply(struct world_bridge *bridge, bool was_accepted)
{
	struct world *world = bridge->world;

	world_bridge_run(bridge, REQUEST_US);
	if (was_accepted && world->completed_id == world->ticket)
		return true;
	engine_probe(bridge->engine, world->now_us / 1000);
	return false;
}

bool world_bridge_write(struct world_bridge *bridge, uint64_t number)
{
	struct process *leader = chosen_leader(bridge);

	if (!await_reply(bridge, leader != NULL && process_write(leader, number) == 0))
		return false;
	bridge->newest = number;
	return true;
}

bool world_bridge_read(struct world_bridge *bridge)
{
	struct process *leader = chosen_leader(bridge);
	const struct world *world = bridge->world;

	if (!await_reply(bridge, leader != NULL && process_read(leader) == 0))
		return false;
	if (world->read_number < bridge->newest)
		sim_fail(world->sim, "epilogue: a bridge reads an older value than before: %" PRIu64 " after %" PRIu64, world->read_number,
			 bridge->newest);
	bridge->newest = world->read_number;
	return true;
}

void world_bridge_expect_service(struct world_bridge *bridge, uint64_t limit_us, const char *when)
{
	struct world *world = bridge->world;

	for (uint64_t end_us = world->now_us + limit_us; world->now_us < end_us;) {
		(void)world_bridge_read(bridge);
		if (world_bridge_write(bridge, ++world->n_writes) && world_bridge_read(bridge))
			return;
	}
	sim_fail(world->sim, "epilogue: the cluster does not serve its bridge %s", when);
}
