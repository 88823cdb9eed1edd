/*
 * Notices a raft-http of release 0.6 in a cluster whose HTTP sessions were converted. All its requests fail, and it cannot say why.
 *
 * A newer gateway also begins with the old layout of keys, but changes to the new one when it is rejected. So a client counts as an old
 * gateway if it is rejected again, some seconds later, without having tried the new layout.
 */
#include "kv/client/engine/internal.h"

#include "kv/format/http_layout.h"

#include <string.h>
#include <syslog.h>

#define REPEATED_S 3U
#define FORGET_MS 60000U

static bool uses_layout(const struct request *request, uint8_t layout)
{
	const size_t size = request->key_size + request->payload_size;
	const uint8_t *root = memmem(request->bytes, size, KV_RESERVED_FOLDER, strlen(KV_RESERVED_FOLDER));
	return root != NULL && kv_http_layout_of(root, size - (size_t)(root - request->bytes)) == layout;
}

void old_gateway_record_rejection(struct engine *engine, const struct request *request)
{
	struct stream *stream = request->stream;
	if (stream == NULL || !uses_layout(request, KV_HTTP_SIDE_KEYS))
		return;
	const uint16_t now_s = (uint16_t)(engine->now_ms / 1000);
	if (!stream->uses_old_layout)
		stream->old_layout_since_s = now_s;
	stream->uses_old_layout = true;
	if ((uint16_t)(now_s - stream->old_layout_since_s) < REPEATED_S)
		return;
	engine->old_gateway_until_ms = engine->now_ms + FORGET_MS;
	engine_log(engine, (struct engine_log_entry){.level = LOG_WARNING, .event = "old-gateway", .lasting = true},
		   "an HTTP gateway on this host is too old for the cluster, and its requests fail; upgrade raft-kv-http");
}

void old_gateway_record_request(struct stream *stream, const struct request *request)
{
	if (uses_layout(request, KV_HTTP_LEASES))
		stream->uses_old_layout = false;
}
