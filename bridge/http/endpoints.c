/* The endpoints of the API. Each one turns its request into a plan or a listing, and the outcome into a reply. */
#include "bridge/http/call.h"

#include "bridge/http/encode.h"
#include "bridge/http/metrics.h"
#include "bridge/http/ui/ui.h"
#include "common/base/assert.h"

#include <inttypes.h>
#include <limits.h>
#include <sys/random.h>
#include <unistd.h>

#define DATACENTER_DEFAULT "dc1"
#define DATACENTER_SIZE_MAX 64u

static const char *datacenter; /* It is NULL unless the operator has configured a name. */

static struct http_operation *add_operation(struct http_call *call, enum http_verb verb)
{
	struct http_operation *operation = arena_get(&call->arena, sizeof *operation);
	*operation = (struct http_operation){.verb = verb, .key = call->key, .flags = call->target.flags, .index = call->target.cas};
	call->plan.operations = operation;
	call->plan.n_operations = 1;
	return operation;
}

static struct line_word host_name(void)
{
	static char name[HOST_NAME_MAX + 1];
	(void)gethostname(name, sizeof name - 1);
	return word_of(name);
}

/* /v1/kv ----------------------------------------------------------------------------------------------- */

static void reply_key(struct http_call *call)
{
	if (call_rejected(call, call->problem))
		return;
	const struct http_entry *entry = call->plan.entries;
	if (blocking_defers(call, (struct blocking_query){.key = call->key}, entry->expired ? 0 : entry->revision))
		return;
	if (!entry->exists) {
		call_reply(call, 404, "text/plain");
	} else if (call->target.raw) {
		evbuffer_add(call_output(call), entry->value.data, entry->value.size);
		call_reply(call, 200, "application/octet-stream");
	} else {
		append_text(call_output(call), "[");
		encode_entry(call_output(call), entry);
		call_reply_json(call, "]");
	}
}

static void read_keys(struct http_call *call)
{
	if (call->target.keys || call->target.recurse) {
		key_list_serve(call);
	} else {
		(void)add_operation(call, VERB_GET);
		transaction_run(call, reply_key);
	}
}

static void get_keys(struct http_call *call)
{
	if (call_rejected(call, check_key(call->key, call->target.keys || call->target.recurse)))
		return;
	if (slashes_are_doubled(call))
		slashes_resolve(call, read_keys);
	else
		read_keys(call);
}

static void reply_outcome(struct http_call *call)
{
	if (call_rejected(call, call->problem))
		return;
	const char *error = call->plan.failed ? call->plan.operations[0].error : NULL;
	if (error == plan_invalid_session || error == plan_too_many_locks)
		call_reject(call, (struct http_problem){error == plan_invalid_session ? 500 : 400, error});
	else
		call_reply_json(call, error == NULL ? "true" : "false");
}

static void put_key(struct http_call *call)
{
	const struct http_target *target = &call->target;
	bool acquires = target->acquire.data != NULL, releases = target->release.data != NULL;
	struct http_operation *operation = add_operation(call, acquires		 ? VERB_LOCK
							       : releases	 ? VERB_UNLOCK
							       : target->has_cas ? VERB_CAS
										 : VERB_SET);
	operation->value = call_body(call);
	operation->session = acquires ? target->acquire : target->release;
	if (acquires + releases + target->has_cas > 1)
		call_reject(call, (struct http_problem){400, "Conflicting flags: use only one of cas, acquire and release"});
	else if (!call_rejected(call, check_operation(&call->plan, operation)))
		transaction_put(call, reply_outcome);
}

static void delete_keys(struct http_call *call)
{
	if (call_rejected(call, check_key(call->key, call->target.recurse)))
		return;
	if (call->target.recurse && call->target.has_cas) {
		call_reject(call, (struct http_problem){400, "Conflicting flags: use only one of cas and recurse"});
	} else if (call->target.recurse) {
		tree_delete_run(call, reply_outcome);
	} else {
		(void)add_operation(call, call->target.has_cas ? VERB_DELETE_CAS : VERB_DELETE);
		transaction_run(call, reply_outcome);
	}
}

/* /v1/txn ---------------------------------------------------------------------------------------------- */

static void reply_transaction(struct http_call *call)
{
	if (call_rejected(call, call->problem))
		return;
	if (call->read != NULL)
		call_add_consistency_headers(call);
	encode_transaction(call_output(call), &call->plan, call->revision);
	call_reply(call, call->plan.failed ? 409 : 200, JSON_TYPE);
}

static void run_transaction(struct http_call *call)
{
	transaction_run(call, reply_transaction);
}

static void put_transaction(struct http_call *call)
{
	bool only_reads = true;
	if (call_rejected(call, decode_transaction(&call->arena, call_body(call), &call->plan)))
		return;
	for (unsigned k = 0; k < call->plan.n_operations; k++)
		only_reads &= verb_only_reads(call->plan.operations[k].verb);
	if (only_reads)
		call_start_read(call, run_transaction);
	else
		run_transaction(call);
}

/* /v1/session ------------------------------------------------------------------------------------------ */

static struct line_word new_session_id(struct arena *arena)
{
	uint8_t random[SESSION_ID_SIZE], *id = arena_get(arena, SESSION_ID_SIZE);
	ssize_t n = getrandom(random, sizeof random, 0);
	raft_assert(n == sizeof random);
	for (unsigned k = 0; k < SESSION_ID_SIZE; k++)
		id[k] = k == 8 || k == 13 || k == 18 || k == 23 ? '-' : (uint8_t) "0123456789abcdef"[random[k] % 16];
	return (struct line_word){id, SESSION_ID_SIZE};
}

static void reply_created(struct http_call *call)
{
	if (call_rejected(call, call->problem))
		return;
	append_text(call_output(call), "{\"ID\":");
	encode_string(call_output(call), call->plan.session.id);
	call_reply_json(call, "}");
}

static void create_session(struct http_call *call)
{
	call->plan.action = PLAN_SESSION_CREATE;
	call->plan.session = (struct http_session){.id = new_session_id(&call->arena), .node = host_name()};
	if (!call_rejected(call, decode_session(&call->arena, call_body(call), &call->plan.session)))
		transaction_run(call, reply_created);
}

static void run_on_session(struct http_call *call, enum plan_session_action action, call_step done)
{
	call->plan.action = action;
	call->plan.session.id = call->key;
	if (is_session_id(call->key))
		transaction_run(call, done);
	else
		call_reject(call,
			    (struct http_problem){400, "the path must end with the ID of a session, as session/create has returned it"});
}

static void send_session(struct http_call *call)
{
	append_text(call_output(call), "[");
	if (call->plan.session.revision != 0)
		encode_session(call_output(call), &call->plan.session);
	call_reply_json(call, "]");
}

static void reply_renewed(struct http_call *call)
{
	if (call_rejected(call, call->problem))
		return;
	if (call->plan.session.revision == 0)
		call_reject(call, (struct http_problem){404, "Session not found: it has expired, was destroyed, or never existed"});
	else
		send_session(call);
}

static void renew_session(struct http_call *call)
{
	run_on_session(call, PLAN_SESSION_RENEW, reply_renewed);
}

static void destroy_session(struct http_call *call)
{
	run_on_session(call, PLAN_SESSION_DESTROY, reply_outcome);
}

static void reply_session(struct http_call *call)
{
	struct line_word key = arena_join(&call->arena, call->encoding->session_prefix, call->key);
	if (!call_rejected(call, call->problem) && !blocking_defers(call, (struct blocking_query){.key = key}, call->plan.session.revision))
		send_session(call);
}

static void get_session(struct http_call *call)
{
	run_on_session(call, PLAN_SESSION_READ, reply_session);
}

/* call->key is the node whose sessions are wanted, or empty for all. */
static void reply_sessions(struct http_call *call)
{
	if (call_rejected(call, call->problem) ||
	    blocking_defers(call, (struct blocking_query){.key = word_of(call->encoding->session_prefix), .is_prefix = true}, 0))
		return;
	const char *comma = "";
	append_text(call_output(call), "[");
	for (unsigned k = 0; k < call->plan.n_entries; k++) {
		const struct http_entry *entry = &call->plan.entries[k];
		struct http_session session;
		struct arena arena = {0};
		if (session_parse(&arena, word_after(entry->key, strlen(call->encoding->session_prefix)), entry->value, entry->revision,
				  &session) &&
		    (call->key.size == 0 || word_equals(session.node, call->key))) {
			append_text(call_output(call), comma);
			encode_session(call_output(call), &session);
			comma = ",";
		}
		arena_release(&arena);
	}
	call_reply_json(call, "]");
}

static void list_sessions(struct http_call *call)
{
	listing_run(call, word_of(call->encoding->session_prefix), LISTING_VALUES, reply_sessions);
}

/* /v1/agent and /v1/status ----------------------------------------------------------------------------- */

static void get_agent(struct http_call *call)
{
	struct evbuffer *out = call_output(call);
	evbuffer_add_printf(out, "{\"Config\":{\"Datacenter\":\"%s\",\"NodeName\":", datacenter != NULL ? datacenter : DATACENTER_DEFAULT);
	encode_string(out, host_name());
	append_text(out, "},\"Member\":{\"Name\":");
	encode_string(out, host_name());
	call_reply_json(call, "},\"Meta\":{\"raft-kv\":\"" RAFT_KV_VERSION "\"}}");
}

/* The members do not speak HTTP, so the address at which a client reaches the leader is that of this gateway. */
static void on_leader_line(struct http_call *call, void *context, const struct link_line *line)
{
	(void)context;
	if (line->kind == LINK_KEY)
		return;
	if (!line_word_is(&line->key, "no_quorum") && call_record_error(call, line, false)) {
		call_reject(call, call->problem);
		return;
	}
	encode_string(call_output(call), word_of(line->kind == LINK_OK ? call->address : ""));
	call_reply(call, 200, JSON_TYPE);
}

static void get_leader(struct http_call *call)
{
	append_text(lane_request(LANE_READS, on_leader_line, call, NULL), "txn get " RESERVED_PREFIX "\n");
}

/* Routing ---------------------------------------------------------------------------------------------- */

/* A path that ends with a slash is followed by a key, a session ID or a node. */
static const struct {
	const char *path;
	call_step get, put, delete;
} endpoints[] = {
	{"/v1/kv/", .get = get_keys, .put = put_key, .delete = delete_keys},
	{"/v1/txn", .put = put_transaction},
	{"/v1/session/create", .put = create_session},
	{"/v1/session/renew/", .put = renew_session},
	{"/v1/session/destroy/", .put = destroy_session},
	{"/v1/session/info/", .get = get_session},
	{"/v1/session/list", .get = list_sessions},
	{"/v1/session/node/", .get = list_sessions},
	{"/v1/agent/self", .get = get_agent},
	{"/v1/status/leader", .get = get_leader},
	{"/metrics", .get = http_metrics_serve},
	{UI_API "access", .put = ui_probe_access},
	{UI_API "key", .get = ui_get_key, .put = ui_save_key, .delete = ui_delete_key},
	{UI_API "folder", .get = ui_list_folder},
	{UI_API "count", .get = ui_count_folder},
	{UI_API "delete-batch", .put = ui_delete_batch},
	{UI_API "sessions", .get = ui_list_sessions},
};

bool endpoints_set_datacenter(const char *name)
{
	size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_");
	datacenter = name;
	return size > 0 && size <= DATACENTER_SIZE_MAX && name[size] == '\0';
}

static struct http_problem check_datacenter(struct http_call *call)
{
	char text[128 + DATACENTER_SIZE_MAX];
	if (datacenter == NULL || call->target.datacenter.size == 0 || line_word_is(&call->target.datacenter, datacenter))
		return (struct http_problem){0};
	(void)snprintf(text, sizeof text, "No path to datacenter: this gateway serves only dc=%s", datacenter);
	return (struct http_problem){500, (const char *)arena_copy(&call->arena, word_of(text)).data};
}

void endpoints_serve(struct http_call *call)
{
	enum evhttp_cmd_type method = evhttp_request_get_command(call->request);
	if (call_rejected(call, check_datacenter(call)))
		return;
	if (line_word_is(&call->target.path, "/v1/kv"))
		call->target.path = word_of("/v1/kv/");
	for (size_t k = 0; k < sizeof endpoints / sizeof *endpoints; k++) {
		struct line_word path = word_of(endpoints[k].path);
		if (path.data[path.size - 1] == '/' ? !word_begins(call->target.path, path) : !word_equals(call->target.path, path))
			continue;
		call->key = word_after(call->target.path, path.size);
		call_step serve = method == EVHTTP_REQ_GET	? endpoints[k].get
				  : method == EVHTTP_REQ_PUT	? endpoints[k].put
				  : method == EVHTTP_REQ_DELETE ? endpoints[k].delete
								: NULL;
		if (serve != NULL) {
			if (method == EVHTTP_REQ_GET)
				call_start_read(call, serve);
			else
				serve(call);
			return;
		}
		const char *allowed = endpoints[k].delete != NULL ? "GET, PUT, DELETE" : endpoints[k].put != NULL ? "PUT" : "GET";
		evhttp_add_header(evhttp_request_get_output_headers(call->request), "Allow", allowed);
		call_reject(call, (struct http_problem){405, "this endpoint does not have this method; writes use PUT (curl -X PUT)"});
		return;
	}
	if (slashes_are_doubled(call)) {
		/* Many clients follow a redirect with GET, and would take its success for that of their write. */
		if (method == EVHTTP_REQ_GET)
			slashes_redirect(call);
		else
			call_reject(call, (struct http_problem){400, "the path has a doubled slash; remove it"});
		return;
	}
	/* The status is not 404, which clients would take for an empty result. */
	call_reject(call, (struct http_problem){501, "raft-http does not have this endpoint. It serves /v1/kv/, /v1/session/, /v1/txn, "
						     "/v1/agent/self and /v1/status/leader, but no services, health checks or ACLs"});
}
