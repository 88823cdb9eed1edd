/*
 * Redirects paths with doubled slashes, which clients produce when they join a prefix and a name. Consul redirects all of them. Here other
 * protocols can store such keys, so a read is redirected only if it finds nothing under its literal name and something under the clean one.
 */
#include "bridge/http/kv/request.h"

#include "bridge/http/server/slashes.h"

struct name_probe {
	struct bytes name;
	bool found;
};

/* `context` is the pair of probes for the literal and the clean name, whose replies arrive in this order. */
static void on_probe_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct name_probe *literal = context, *clean = literal + 1, *probe = call->n_pending == 2 ? literal : clean;
	if (line->kind == REPLY_KEY) {
		probe->found = reads_prefix(call) || bytes_equal(line->key, probe->name);
		return;
	}
	(void)call_record_error(call, line, false);
	if (--call->n_pending > 0 || call_rejected(call, call->problem))
		return;
	if (clean->found && !literal->found)
		slashes_redirect(call->http);
	else
		call->done(call);
}

void redirect_or_read(struct store_call *call, store_step read)
{
	struct name_probe *probes = arena_get(&call->http->arena, 2 * sizeof *probes);
	probes[0].name = call->key;
	probes[1].name = slashes_clean(&call->http->arena, call->key);
	if (key_is_reserved(probes[1].name)) {
		read(call);
		return;
	}
	call->done = read;
	for (call->n_pending = 0; call->n_pending < 2; call->n_pending++) {
		struct evbuffer *out = call_read(call, LANE_READS, "scan", on_probe_line, probes);
		append_text(out, " -k --");
		write_word(out, probes[call->n_pending].name);
		append_text(out, " 1\n");
	}
}
