/* Runs a plan with optimistic concurrency: it reads the session, then the keys, and then commits if none of them has changed. */
#include "bridge/http/call.h"

/* An attempt fails only because another write has succeeded, so this limit is reached only under extreme contention. */
#define ATTEMPTS_MAX 200u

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
	bool writes = plan_evaluate(plan);
	for (unsigned k = 0; k < plan->n_operations; k++) {
		const struct http_operation *operation = &plan->operations[k];
		reply_size += operation->key.size + (verb_returns_values(operation->verb) ? operation->result.value.size : 0);
	}
	if (stored_size > PLAN_SIZE_MAX || reply_size > PLAN_SIZE_MAX)
		call->problem = (struct http_problem){413, "the values of these keys are too large together: the limit is 60 MiB"};
	else if (call_memory_is_short(reply_size))
		call->problem = call_memory_problem;
	/* Several operations that write nothing must still have seen one state, which a transaction of only conditions confirms. */
	if (call->problem.status == 0 && (writes || (plan->n_operations > 1 && call->reads_differ)))
		call->encoding->write_commit(lane_request(lane_for(plan, writes), on_commit_reply, call, writes ? call : NULL), plan,
					     writes);
	else
		call->done(call);
}

static void record_read(struct http_call *call, const struct link_line *line)
{
	if (call_record_error(call, line, false))
		return;
	call->reads_differ |= call->revision != 0 && call->revision != line->revision;
	call->revision = line->revision;
}

static void on_entry_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct link_line kept = *line;
	kept.value = call_keep(call, line->value);
	call->encoding->add_line(&call->scratch, context, &kept);
	if (line->kind == LINK_KEY)
		return;
	record_read(call, line);
	if (--call->n_pending == 0)
		evaluate(call);
}

/* Each key has a request of its own, because one transaction returns at most 1 MiB. */
static void read_entries(struct http_call *call)
{
	struct http_plan *plan = &call->plan;
	plan_list_entries(&call->scratch, plan);
	call->n_pending = plan->n_entries;
	for (struct http_entry *entry = plan->entries; entry < plan->entries + plan->n_entries; entry++)
		call->encoding->write_read(call_read(call, lane_for(plan, false), "txn", on_entry_line, entry), plan, entry);
	if (plan->n_entries == 0)
		evaluate(call);
}

static void on_session_line(struct http_call *call, void *context, const struct link_line *line)
{
	struct http_session *session = &call->plan.session;
	(void)context;
	if (line->kind == LINK_KEY) {
		if (line->revision != 0 && !session_parse(&call->scratch, session->id, line->value, line->revision, session))
			call->problem =
				(struct http_problem){500, "the session's record under " RESERVED_PREFIX " is corrupted; delete it"};
		return;
	}
	record_read(call, line);
	if (call->problem.status != 0)
		call->done(call);
	else
		read_entries(call);
}

static void attempt(struct http_call *call)
{
	struct http_plan *plan = &call->plan;
	arena_release(&call->scratch);
	call->revision = 0;
	call->reads_differ = false;
	if (call->n_attempts++ == ATTEMPTS_MAX) {
		call->problem = (struct http_problem){500, "other clients keep changing these keys; try again"};
		call->done(call);
	} else if (plan->action == PLAN_SESSION_NONE || plan->action == PLAN_SESSION_CREATE) {
		read_entries(call);
	} else {
		struct evbuffer *out = call_read(call, lane_for(plan, false), "txn", on_session_line, NULL);
		plan->session = (struct http_session){.id = plan->session.id};
		append_text(out, call->encoding->session_read);
		write_key(out, call->encoding->session_prefix, plan->session.id);
		append_text(out, "\n");
	}
}

void transaction_run(struct http_call *call, call_step done)
{
	call->done = done;
	call->retry = attempt;
	call->n_attempts = 0;
	attempt(call);
}
