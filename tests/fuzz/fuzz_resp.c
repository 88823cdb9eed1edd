/*
 * Feeds arbitrary bytes to the Redis protocol parser in pieces. It must not crash, and must not buffer more than the size limits allow.
 * A store executes the commands, so that the encoding of replies is fuzzed too. Depending on the piece size, the connection is marked as
 * busy, or incomplete requests are skipped.
 */
#include "tests/unit/bridge/proxy/resp/resp_world.h"

#include "bridge/proxy/resp/protocol.h"
#include "common/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct resp_world world;
	/* The first byte sets the size of the pieces in which the remaining input is fed to the codec. */
	size_t piece = size > 0 ? data[0] + 1u : 1;
	resp_world_init(&world, &key_space_all);
	for (size_t at = 1; at < size && !world.ended; at += piece) {
		world.codec_state.busy = piece % 2 == 0;
		resp_world_feed(&world, data + at, size - at < piece ? size - at : piece);
		if (world.in.len > 0 && !world.ended && piece % 8 == 7) {
			world.codec_state.codec->skip(&world.codec_state, world.in.bytes + world.in.at, world.in.len);
			buffer_release(&world.pool, &world.in);
		}
		raft_assert(world.in.len <= RESP_REQUEST_SIZE_MAX + RESP_LINE_SIZE_MAX);
	}
	resp_world_fini(&world);
	return 0;
}
