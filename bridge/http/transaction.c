/* Runs a plan with optimistic concurrency: it reads the session, then the keys, and then commits if none of them has changed. */
#include "bridge/http/call.h"

#include "bridge/http/quorum.h"

/* An attempt fails only because another write has succeeded, so this limit is reached only under extreme contention. */
#define ATTEMPTS_MAX 200u
#define UNTIL_CONVERTED " until the operator has completed the upgrade of this cluster"

const char transaction_contended[] = "other clients keep changing these keys; try again";

static enum lane_id lane_for(const struct http_plan *plan, bool writes)
{
	size_t size = 0;
	for (unsigned k = 0; k < plan->n_operations; k++)
		size += plan->operations[k].value.size;
	if (plan->n_operations == 0)
		return LANE_SESSIONS;
	return !writes ? LANE_READS : size > SMALL_SIZE_MAX ? LANE_LARGE_WRITES : LANE_WRITES;
}

static void on_expiry_reply(struct http_call *call, void *context, const struct link_line *line)
{
	(void)context;
	call->expiry_failed |= line->kind != LINK_OK && line->kind != LINK_MISMATCH;
	if (--call->n_pending == 0)
		call->retry(call);
}

bool transaction_complete_expiry(struct http_call *call)
{
	for (unsigned k = 0; !call->expiry_failed && !call->is_stale && k < call->plan.n_entries; k++) {
		if (!call->plan.entries[k].expired)
			continue;
		side_keys_write_expiry(lane_request(LANE_WRITES, on_expiry_reply, call, NULL), &call->plan.entries[k]);
		call->n_pending++;
	}
	return call->n_pending > 0;
}

/* `context` is not NULL if the request writes. */
static void on_commit_reply(struct http_call *call, void *context, const struct link_line *line)
{
	if (line->kind == LINK_MISMATCH) {
		call->retry(call);
		return;
	}
	if (!call_record_error(call, line, context != NULL))
		call->revision = line->revision;
	call->done(call);
}

static void commit(struct http_call *call, bool writes)
{
	enum lane_id lane = lane_for(&call->plan, writes);
	struct evbuffer *out =
		writes ? lane_request(lane, on_commit_reply, call, call) : call_read(call, lane, "txn", on_commit_reply, NULL);
	if (writes)
		append_text(out, "txn");
	call->encoding->write_commit(out, &call->plan, writes);
}

static void evaluate(struct http_call *call)
{
	struct http_plan *plan = &call->plan;
	if (call->problem.status != 0) {
		call->done(call);
		return;
	}
	size_t stored_size = 0, reply_size = 0;
	for (unsigned k = 0; k < plan->n_entries; k++)
		stored_size += plan->entries[k].value.size;
	if (transaction_complete_expiry(call))
		return;
	plan->held_max = call->encoding->held_max;
	bool writes = plan_evaluate(&call->scratch, plan);
	for (unsigned k = 0; k < plan->n_operations; k++) {
		const struct http_operation *operation = &plan->operations[k];
		for (unsigned n = 0; n < operation->n_results; n++)
			reply_size += operation->results[n].key.size + operation->results[n].value.size;
	}
	bool has_trees = plan_count_trees(plan) > 0;
	stored_size += has_trees ? TREE_SIZE_MAX : 0; /* A tree can grow to this size before the commit. */
	if (stored_size > PLAN_SIZE_MAX || reply_size > PLAN_SIZE_MAX)
		call->problem = (struct http_problem){413, "the values of these keys are too large together: the limit is 60 MiB"};
	else if (call_memory_is_short(reply_size))
		call->problem = call_memory_problem;
	/* Several operations that write nothing must still have seen one state, which a transaction of only conditions confirms. */
	if (call->problem.status == 0 && (writes || ((plan->n_operations > 1 || has_trees) && call->reads_differ)))
		commit(call, writes);
	else
		call->done(call);
}

void transaction_record_read(struct http_call *call, const struct link_line *line)
{
	if (call_record_error(call, line, false))
		return;
	call->reads_differ |= call->revision != 0 && call->revision != line->revision;
	call->revision = line->revision;
}

/* Ends a reading `txn` with an operation that the store rejects unless it has the call's encoding. It adds one line to the reply. */
static void write_fence(struct evbuffer *out, const struct http_call *call)
{
	append_text(out, call->encoding->read_operation);
	write_word(out, word_of(call->encoding->session_prefix));
	append_text(out, "\n");
}

static bool is_fence_line(const struct http_call *call, const struct link_line *line)
{
	return line->kind == LINK_KEY && line_word_is(&line->key, call->encoding->session_prefix);
}

static void on_entry_line(struct http_call *call, void *context, const struct link_line *line)
{
	if (is_fence_line(call, line))
		return;
	struct link_line kept = *line;
	kept.value = call_keep(call, line->value);
	call->encoding->add_line(&call->scratch, context, &kept);
	if (line->kind == LINK_KEY)
		return;
	transaction_record_read(call, line);
	if (--call->n_pending == 0)
		evaluate(call);
}

static void on_delay_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct http_entry *entry = context;
	entry->delayed = line->kind == LINK_MISMATCH;
	if (!entry->delayed)
		transaction_record_read(call, line);
	if (--call->n_pending == 0)
		evaluate(call);
}

static void read_delay(struct http_call *call, struct http_entry *entry)
{
	struct evbuffer *out = call_read(call, lane_for(&call->plan, false), "txn", on_delay_line, entry);
	leases_write_undelayed(out, entry);
	append_text(out, "\n");
	call->n_pending++;
}

/* Each key has a request of its own, because one transaction returns at most 1 MiB. */
static void read_keys(struct http_call *call)
{
	struct http_plan *plan = &call->plan;
	plan_list_entries(plan);
	for (struct http_entry *entry = plan->entries; call->problem.status == 0 && entry < plan->entries + plan->n_entries; entry++) {
		if (entry->exists) /* It was read with a tree. */
			continue;
		struct evbuffer *out = call_read(call, lane_for(plan, false), "txn", on_entry_line, entry);
		call->encoding->write_read(out, entry);
		write_fence(out, call);
		call->n_pending++;
		if (entry->wanted && call->encoding == &lease_encoding)
			read_delay(call, entry);
	}
	if (call->n_pending == 0)
		evaluate(call);
}

static void read_entries(struct http_call *call)
{
	plan_begin_entries(&call->scratch, &call->plan);
	tree_read_run(call, read_keys);
}

static void read_session_record(struct http_call *call, const struct link_line *line)
{
	struct http_session *session = &call->plan.session;
	bool has_leases = call->encoding == &lease_encoding;
	if (line->revision == 0 || is_fence_line(call, line) || (has_leases && line->details.lease_left_ms == 0))
		return;
	if (!session_parse(&call->scratch, session->id, line->value, line->revision, session) ||
	    (has_leases && line->details.attributes.attachment != KV_ATTACH_ANCHOR))
		call->problem = (struct http_problem){500, "invalid session: its record was overwritten; create a new session"};
	if (has_leases)
		session->n_keys = 0; /* The record of a converted session still lists the keys that it had. */
}

static void on_session_line(struct http_call *call, void *context, const struct link_line *line)
{
	const struct http_plan *plan = &call->plan;
	(void)context;
	if (line->kind == LINK_KEY) {
		read_session_record(call, line);
		return;
	}
	if (plan->action != PLAN_SESSION_NONE || line->kind != LINK_OK)
		transaction_record_read(call, line);
	if (call->problem.status == 0 && call->encoding == &side_key_encoding) {
		if (plan->action == PLAN_SESSION_CREATE && plan->session.life_ms == 0)
			call->problem = (struct http_problem){400, "a session needs a TTL, such as {\"TTL\": \"15s\"}," UNTIL_CONVERTED};
		else if (plan_count_trees(plan) > 0)
			call->problem = (struct http_problem){400, "use ?recurse instead of get-tree and delete-tree" UNTIL_CONVERTED};
	}
	read_entries(call);
}

/* A plan that creates a session or has trees makes this read too, because it must know that its encoding is the store's. */
static void read_session(struct http_call *call)
{
	struct http_plan *plan = &call->plan;
	struct evbuffer *out = call_read(call, lane_for(plan, false), "txn", on_session_line, NULL);
	if (plan->action != PLAN_SESSION_CREATE)
		plan->session = (struct http_session){.id = plan->session.id};
	append_text(out, call->encoding->read_operation);
	write_key(out, call->encoding->session_prefix, plan->session.id);
	append_text(out, "\n");
}

static void attempt(struct http_call *call)
{
	arena_release(&call->scratch);
	call->revision = 0;
	call->reads_differ = false;
	if (call->n_attempts++ == ATTEMPTS_MAX) {
		call->problem = (struct http_problem){500, transaction_contended};
		call->done(call);
	} else if (call->plan.action == PLAN_SESSION_NONE && plan_count_trees(&call->plan) == 0) {
		read_entries(call);
	} else {
		read_session(call);
	}
}

void transaction_run(struct http_call *call, call_step done)
{
	call->done = done;
	call->retry = attempt;
	call->n_attempts = 0;
	attempt(call);
}

void transaction_put(struct http_call *call, call_step done)
{
	/* An encoding is first tried with a read, because a write that the store rejects delays the other writes of the bridge. So is a
	 * quorum that has been silent, because a failed read proves that nothing was written, while a failed write leaves that in doubt. */
	if (call->plan.operations->verb != VERB_SET || call->encoding != &lease_encoding || call->n_switches > 0 || !quorum_is_recent()) {
		transaction_run(call, done);
		return;
	}
	call->done = done;
	call->retry = attempt;
	leases_write_put(lane_request(lane_for(&call->plan, true), on_commit_reply, call, call), call->plan.operations);
}
