#include "bridge/http/encode.h"

#include "common/base/assert.h"
#include "common/base/base64.h"

#include <inttypes.h>

void encode_string(struct evbuffer *out, struct line_word text)
{
	size_t copied = 0;
	append_text(out, "\"");
	for (size_t at = 0, length; at < text.size; at += length) {
		uint8_t c = text.data[at];
		length = c < 0x80 ? c >= ' ' && c != '"' && c != '\\' : line_utf8_length(text.data + at, text.size - at);
		if (length > 0)
			continue;
		/* line_utf8_length rejects the control characters U+0080 to U+009F, which are valid UTF-8. */
		bool is_control = c == 0xc2 && at + 1 < text.size && (text.data[at + 1] & 0xe0) == 0x80;
		evbuffer_add(out, text.data + copied, at - copied);
		evbuffer_add_printf(out, "\\u%04x", is_control ? text.data[at + 1] : c < 0x80 ? c : 0xfffd);
		length = is_control ? 2 : 1;
		copied = at + length;
	}
	if (copied < text.size)
		evbuffer_add(out, text.data + copied, text.size - copied);
	append_text(out, "\"");
}

void encode_base64(struct evbuffer *out, struct line_word value)
{
	struct evbuffer_iovec space;
	size_t size = BASE64_LENGTH(value.size) + 2;
	int n = evbuffer_reserve_space(out, (ev_ssize_t)size, &space, 1);
	raft_assert(n == 1);
	char *text = space.iov_base;
	*text++ = '"';
	text = base64_encode(BASE64_STANDARD, value.data, value.size, text);
	*text = '"';
	space.iov_len = size;
	evbuffer_commit_space(out, &space, 1);
}

void encode_entry(struct evbuffer *out, const struct http_entry *entry)
{
	append_text(out, "{\"Key\":");
	encode_string(out, entry->key);
	append_text(out, ",\"Value\":");
	if (entry->value.size > 0)
		encode_base64(out, entry->value);
	else
		append_text(out, "null");
	if (entry->holder.size > 0) {
		append_text(out, ",\"Session\":");
		encode_string(out, entry->holder);
	}
	evbuffer_add_printf(out,
			    ",\"Flags\":%" PRIu64 ",\"LockIndex\":%" PRIu64 ",\"CreateIndex\":%" PRIu64 ",\"ModifyIndex\":%" PRIu64 "}",
			    entry->flags, entry->lock_index, entry->revision, entry->revision);
}

void encode_session(struct evbuffer *out, const struct http_session *session)
{
	append_text(out, "{\"ID\":");
	encode_string(out, session->id);
	append_text(out, ",\"Name\":");
	encode_string(out, session->name);
	append_text(out, ",\"Node\":");
	encode_string(out, session->node);
	append_text(out, ",\"TTL\":");
	encode_string(out, session->ttl);
	evbuffer_add_printf(
		out,
		",\"LockDelay\":%" PRIu64 ",\"Behavior\":\"%s\",\"NodeChecks\":[],\"ServiceChecks\":null,\"CreateIndex\":%" PRIu64
		",\"ModifyIndex\":%" PRIu64 "}",
		session->delay_ms * 1000000, session->deletes ? "delete" : "release", session->create_index, session->create_index);
}

void encode_transaction(struct evbuffer *out, const struct http_plan *plan, uint64_t revision)
{
	const char *comma = "";
	append_text(out, plan->failed ? "{\"Results\":null,\"Errors\":[" : "{\"Errors\":null,\"Results\":[");
	for (unsigned k = 0; k < plan->n_operations; k++) {
		const struct http_operation *operation = &plan->operations[k];
		if (operation->error != NULL) {
			evbuffer_add_printf(out, "%s{\"OpIndex\":%u,\"What\":", comma, k);
			encode_string(out, word_of(operation->error));
			append_text(out, "}");
			comma = ",";
		}
		for (unsigned n = 0; !plan->failed && n < operation->n_results; n++) {
			struct http_entry entry = operation->results[n];
			entry.revision = entry.written ? revision : entry.revision;
			evbuffer_add_printf(out, "%s{\"KV\":", comma);
			encode_entry(out, &entry);
			append_text(out, "}");
			comma = ",";
		}
	}
	append_text(out, "]}");
}
