#include "tests/sim/members/bandwidth.h"

#include "common/base/minmax.h"
#include "daemon/replicator/wire.h"
#include "tests/sim/checks/check.h"

#include <inttypes.h>

static void check_not_in_flight(struct sim *sim, const struct wire_message *message, struct sim_payload *last, struct sim_payload next)
{
	next.life = sim->members[message->to - 1].life;
	if (sim->now_us < last->arrives_us && next.life == last->life && next.stream == last->stream && next.first < last->end &&
	    last->first < next.end)
		sim_miss(sim, "member %" PRIu64 " sends %s to member %" PRIu64 " again while the first copy is in flight", message->from,
			 message->type == WIRE_APPEND ? "entries" : "a snapshot chunk", message->to);
	*last = next;
}

static void check_payload(struct sim *sim, struct sim_connection *connection, const uint8_t *frame, size_t len)
{
	struct wire_message message;
	struct sim_payload payload = {.arrives_us = connection->arrives_us};
	if (wire_decode(frame, len, sim->checks->scratch, WIRE_ENTRIES_MAX, &message) != WIRE_OK)
		return;
	if (message.type == WIRE_APPEND && message.append.n_entries > 0) {
		payload.stream = message.term;
		payload.first = message.append.prev_index + 1;
		payload.end = payload.first + message.append.n_entries;
		check_not_in_flight(sim, &message, &connection->entries, payload);
	} else if (message.type == WIRE_SNAPSHOT_CHUNK) {
		payload.stream = message.snapshot_chunk.index;
		payload.first = message.snapshot_chunk.offset;
		payload.end = payload.first + message.snapshot_chunk.size;
		check_not_in_flight(sim, &message, &connection->chunk, payload);
	}
}

uint64_t sim_connection_carry(struct sim *sim, struct sim_connection *connection, uint64_t bytes_per_s, const uint8_t *frame, size_t len,
			      uint64_t delay_us)
{
	bool takes_time = bytes_per_s != 0 && len > SIM_SMALL_BYTES;

	connection->idle_us = max_u64(connection->idle_us, sim->now_us) + (takes_time ? len * 1000000U / bytes_per_s : 0);
	connection->arrives_us = max_u64(connection->arrives_us, connection->idle_us + delay_us);
	if (takes_time)
		check_payload(sim, connection, frame, len);
	return connection->arrives_us - sim->now_us;
}
