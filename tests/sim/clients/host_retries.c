/* Checks that a bridge's retries do not repeat the load that made it slow (docs/maintainers/invariants.md, rule 14), and that it
 * sends no write to a new leader for a Redis program that has given up. */
#include "tests/sim/clients/hosts_internal.h"

#include "bridge/proxy/connections/internal.h"
#include "common/base/assert.h"
#include "common/base/hash.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A write gets its reply within this many request timeouts after it was first sent, even if it had to make way for others. */
#define TIMEOUTS_MAX 3U
#define RESEND_AFTER_MS 500U /* A shorter interruption need not drop a write. */

static struct kv_frame_reader read_frame(const uint8_t *frame, size_t size)
{
	struct kv_frame_reader reader;
	int r = kv_frame_read(frame, size, KV_FRAME_REQUESTS, SIM_CLUSTER, &reader);
	raft_assert(r == KV_FRAME_OK);
	return reader;
}

/* Finds the frame's next numbered write. */
static bool next_write(struct kv_frame_reader *reader, struct kv_command *ret_command)
{
	struct kv_frame_item item;
	while (kv_frame_next(reader, &item))
		if (item.type == KV_REQUEST_COMMAND && kv_command_decode(item.body, item.size, ret_command) == KV_DECODE_OK &&
		    ret_command->sequence != 0)
			return true;
	return false;
}

static void check_first_copy(const struct host *host, const struct host_link *link, const struct kv_command *command)
{
	struct kv_command earlier;
	for (const struct host_item *frame = TAILQ_FIRST(&link->requests[0]); frame != NULL; frame = TAILQ_NEXT(frame, entry)) {
		if (frame->connection != link->connection || frame->sent_us <= host->resend_reason_us)
			continue;
		for (struct kv_frame_reader reader = read_frame(frame->bytes, frame->size); next_write(&reader, &earlier);)
			if (earlier.session == command->session && earlier.sequence == command->sequence)
				sim_miss(host->sim, "host %u sends write %" PRIu64 " again while its first copy is in flight", host->number,
					 command->sequence);
	}
}

static void check_age(struct host *host, const struct kv_command *put)
{
	uint64_t hash = hash_bytes(put->value, put->value_size) ^ (put->session << 32 | put->sequence);
	if (hash != host->put_hash)
		host->put_ms = host_now_ms(host);
	host->put_hash = hash;
	if (host_now_ms(host) > host->put_ms + ((uint64_t)TIMEOUTS_MAX * host->timeout_ms))
		sim_miss(host->sim, "host %u still sends the value of write %" PRIu64 ", long after its client was answered", host->number,
			 put->sequence);
}

void host_record_abandoned(struct host *host)
{
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct engine_member member = engine_get_member(host->engine, k, host_now_ms(host));
		for (unsigned n = 0; member.leads && n < HOST_PROGRAMS; n++) {
			struct host_program *program = &host->programs[n];
			const struct host_socket *socket = &host->sockets[n];
			const bool has_left = !socket->open && socket->client != NULL &&
					      stream_waits_since_ms(socket->client->stream) <= host_now_ms(host) - RESEND_AFTER_MS;
			if (program->redis && has_left && member.silent && program->abandoned_at == 0)
				program->abandoned_at = member.id;
			else if (!member.silent && program->abandoned_at == member.id)
				program->abandoned_at = 0; /* The same leader works again. */
		}
	}
}

static void check_not_abandoned(const struct host *host, const struct host_program *program, const uint8_t *frame, size_t size)
{
	for (unsigned k = program->first; k != program->end; k++) {
		const uint32_t number = program->ops[k % HOST_OPS_MAX].value;
		char text[32];
		if (number == 0)
			continue;
		const int len = snprintf(text, sizeof text, "<%u:%u>", host->sim->hosts->values[number].key, number);
		if (memmem(frame, size, text, (size_t)len) != NULL)
			sim_miss(host->sim, "host %u sends value %u to a new leader, although its Redis program has left", host->number,
				 number);
	}
}

void host_check_retries(struct host *host, unsigned member, const uint8_t *frame, size_t size)
{
	struct kv_frame_reader reader = read_frame(frame, size);
	struct kv_command command;
	if (!next_write(&reader, &command))
		return;
	for (const struct host_program *program = host->programs; program < host->programs + HOST_PROGRAMS; program++)
		if (program->abandoned_at != 0 && program->abandoned_at != engine_leader_id(host->engine))
			check_not_abandoned(host, program, frame, size);
	check_first_copy(host, &host->links[member], &command);
	if (command.operation == KV_PUT)
		check_age(host, &command);
}
