/* See session.h: requests in, deadlines, and what happens at the end of a loop turn. */
#include "bridge/engine/session_internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"

#include <errno.h>
#include <stdio.h>

/* Writes in flight that return stored values. Four bridges with so many of the largest fill what the members keep of them. */
#define RETURNING_MIN 16u
#define RETURNING_BYTES_EXPECTED (16u * 1024u * 1024u)

/* Life ------------------------------------------------------------------------------------------------- */

struct session *session_new(const struct session_options *options)
{
	struct session *session = memory_zero(1, sizeof *session);
	if (session == NULL)
		return NULL;
	raft_assert(options->pool != NULL && options->timeout_ms > 0);
	session->options = *options;
	session->members = options->members;
	session->nonce = options->nonce;
	session->write_pace_ms = session->reads.pace_ms = session->stale.pace_ms = HOLD_MS_MIN;
	session->write_resend_ms = session->reads.resend_ms = session->stale.resend_ms = RESEND_MS_MIN;
	window_init(&session->window);
	deadlines_init(&session->deadlines);
	return session;
}

static void drop(struct session *session, struct request *request)
{
	deadlines_clear(&session->deadlines, &request->deadline);
	request->in_session = false;
	request->stream = NULL; /* connections go before the session */
	request_release(session->options.pool, request);
}

static void drop_reads(struct session *session, struct read_queue *queue)
{
	while (queue->oldest != NULL) {
		struct request *request = queue->oldest;
		reads_remove(&session->table, queue, request);
		drop(session, request);
	}
}

struct session *session_free(struct session *session)
{
	if (session == NULL)
		return NULL;
	struct window_write *write;
	struct request *request;
	while ((write = window_forget(&session->window)) != NULL)
		drop(session, request_of_write(write));
	while ((write = window_drop(&session->window)) != NULL)
		drop(session, request_of_write(write));
	drop_reads(session, &session->reads);
	drop_reads(session, &session->stale);
	while ((request = status_next(&session->status)) != NULL)
		drop(session, request);
	window_fini(&session->window);
	reads_fini(&session->table);
	memory_free(session);
	return NULL;
}

/* Requests --------------------------------------------------------------------------------------------- */

bool session_has_room(const struct session *session)
{
	return window_has_room(&session->window) && reads_count(&session->table) < READS_MAX;
}

bool session_has_room_for_values(const struct session *session)
{
	uint64_t n = session->n_returning;
	return n < RETURNING_MIN ||
	       (session->returned_bytes > 0 && n * session->returned_bytes < RETURNING_BYTES_EXPECTED);
}

static uint64_t timeout_of(const struct session *session, const struct request *request)
{
	uint64_t timeout_ms = session->options.timeout_ms;
	return request->timeout_ms != 0 && request->timeout_ms < timeout_ms ? request->timeout_ms : timeout_ms;
}

/* A request that waited for others of its connection has all its time yet when its turn comes, unless nothing of its kind
 * works: then its time runs from when it was read, and it fails with those before it and not after them. */
static uint64_t begins_ms(const struct session *session, enum request_kind kind, const struct record *record,
			  uint64_t read_ms, uint64_t now_ms)
{
	if (read_ms < now_ms &&
	    (record->failed || (kind != REQUEST_STALE && members_leader(session->members, now_ms) == MEMBERS_NONE)))
		return read_ms > record->worked_ms ? read_ms : record->worked_ms;
	return now_ms;
}

uint64_t session_write_begins_ms(const struct session *session, uint64_t read_ms, uint64_t now_ms)
{
	return begins_ms(session, REQUEST_WRITE, &session->write_record, read_ms, now_ms);
}

static void set_deadline(struct session *session, struct request *request, const struct record *record,
			 uint64_t read_ms, uint64_t now_ms)
{
	request->since_ms = begins_ms(session, (enum request_kind)request->kind, record, read_ms, now_ms);
	request->aged = request->since_ms < now_ms;
	deadlines_set(&session->deadlines, &request->deadline, request->since_ms + timeout_of(session, request));
}

static void submit_write(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
{
	request->write.size = KV_COMMAND_HEADER_SIZE + request->key_size + request->value_size;
	if (request->urgent)
		window_push_first(&session->window, &request->write);
	else
		window_push(&session->window, &request->write);
	if (request->own == NULL)
		set_deadline(session, request, &session->write_record, read_ms, now_ms);
	request->in_session = true;
	session->n_returning += request->returns;
	session->counters.writes++;
}

void session_repeat(struct session *session, struct request *request, uint64_t now_ms)
{
	raft_assert(request->repeats && request->in_session && request->answer == ANSWER_NONE);
	deadlines_clear(&session->deadlines, &request->deadline);
	request->write = (struct window_write){0};
	submit_write(session, request, now_ms, now_ms);
}

static int submit_read(struct session *session, struct read_queue *queue, struct request *request, uint64_t read_ms,
		       uint64_t now_ms)
{
	int r = reads_push(&session->table, queue, request);
	if (r == 0)
		set_deadline(session, request, &queue->record, read_ms, now_ms);
	return r;
}

int session_submit(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
{
	raft_assert(!request->in_session && request->answer == ANSWER_NONE);
	switch ((enum request_kind)request->kind) {
	case REQUEST_WRITE:
		if (now_ms < session->muted_until_ms && request->operation == KV_TRANSACTION)
			(void)kv_steps_mute(request->bytes, request->asked_size);
		submit_write(session, request, read_ms, now_ms);
		return 0;
	case REQUEST_READ:
		session->counters.reads++;
		return submit_read(session, &session->reads, request, read_ms, now_ms);
	case REQUEST_STALE:
		session->counters.stale_reads++;
		return submit_read(session, &session->stale, request, read_ms, now_ms);
	case REQUEST_STATUS:
		request->in_session = true;
		status_add(&session->status, session->members, request, now_ms);
		return 0;
	case REQUEST_WATCH:
	case REQUEST_LOCAL:
	case REQUEST_HOLD:
		break;
	}
	raft_assert(request->kind != REQUEST_WATCH && request->kind != REQUEST_LOCAL && request->kind != REQUEST_HOLD);
	return -EINVAL;
}

void session_withdraw(struct session *session, struct request *request)
{
	raft_assert(request->kind == REQUEST_READ || request->kind == REQUEST_STALE);
	deadlines_clear(&session->deadlines, &request->deadline);
	reads_remove(&session->table, request->kind == REQUEST_READ ? &session->reads : &session->stale, request);
}

void session_leave(struct session *session, struct request *request)
{
	raft_assert(request->stream == NULL);
	if (request->in_session && (request->kind == REQUEST_READ || request->kind == REQUEST_STALE))
		session_withdraw(session, request);
	request_release(session->options.pool, request);
}

void session_end(struct session *session, struct request *request)
{
	raft_assert(request->in_session);
	request->in_session = false;
	request_release(session->options.pool, request);
}

void session_begin_end_of_read(struct session *session, struct read_queue *queue, struct request *request)
{
	reads_remove(&session->table, queue, request);
	request->in_session = true;
}

/* Answers ---------------------------------------------------------------------------------------------- */

/* Grows at once, and fades slowly. 0 stays for "not known": an answer may have no value at all. */
static void note_returned(struct session *session, uint32_t size)
{
	uint32_t faded = session->returned_bytes - session->returned_bytes / 64;
	session->returned_bytes = size >= faded ? size + 1 : faded;
}

void session_answer(struct session *session, struct request *request, const uint8_t *data, uint32_t size)
{
	raft_assert(request->answer != ANSWER_NONE);
	deadlines_clear(&session->deadlines, &request->deadline);
	if (request->kind == REQUEST_WRITE && request->returns) {
		raft_assert(session->n_returning > 0);
		session->n_returning--;
		note_returned(session, size);
	}
	session->options.answered(session->options.arg, request, data, size);
}

void session_answer_problem(struct session *session, struct request *request, enum line_error error, const char *text)
{
	if (request->answer != ANSWER_NONE)
		return; /* it was answered at its deadline */
	if (request->total > 0) {
		error = LINE_E_UNKNOWN;
		text = "some of the keys were deleted, and others not; send the request again";
	}
	request->answer = ANSWER_PROBLEM;
	request->problem = (struct line_problem){.error = error, .text = text};
	*(error == LINE_E_UNKNOWN ? &session->counters.unknown : &session->counters.failed) += 1;
	session_answer(session, request, NULL, 0);
}

void session_answer_store_full(struct session *session, struct request *request)
{
	if (request->over_quota)
		session_answer_problem(session, request, LINE_E_QUOTA,
				       "the write does not fit the quota of this application; nothing was written. Delete "
				       "keys, or raise max in its [socket] section of raft.conf");
	else
		session_answer_problem(session, request, LINE_E_STORE_FULL,
				       "the store has reached its memory limit; nothing was written. Delete keys, or "
				       "raise store_max in raft.conf");
}

/* Why the leader could not do what was asked; the text lives as long as the session. */
static const char *no_leader_text(struct session *session, bool writes)
{
	uint64_t id;
	const char *endpoint = members_unreachable_leader(session->members, &id);
	char *text = session->unreachable[writes];
	if (endpoint == NULL && members_refuse(session->members))
		return writes ? "the members do not accept the keys of this host, see 'journalctl -u raft-bridge'; "
				"nothing was written"
			      : "the members do not accept the keys of this host, see 'journalctl -u raft-bridge'";
	if (endpoint == NULL)
		return writes ? "no leader with a majority within request_timeout_ms; nothing was written, see "
				"'status' and try again"
			      : "no leader with a majority within request_timeout_ms; try again, or 'get -s KEY' for a "
				"read that may be stale";
	(void)snprintf(text, sizeof session->unreachable[0],
		       "member %llu leads, but this host cannot reach it at %s; %s", (unsigned long long)id, endpoint,
		       writes ? "nothing was written" : "'get -s KEY' reads from another member");
	return text;
}

/* The problem that a request ends with whose last rejection was `cause` (enum kv_answer, 0: there was none). */
static void answer_failure(struct session *session, struct request *request, uint8_t cause)
{
	bool writes = request->kind == REQUEST_WRITE;
	switch (cause) {
	case KV_ANSWER_BUSY:
		session_answer_problem(session, request, LINE_E_BUSY,
				       writes ? "the leader had no room until request_timeout_ms; nothing was "
						"written, try again later"
					      : "the leader had no room until request_timeout_ms; try again later");
		return;
	case KV_ANSWER_DISK_FULL:
		session_answer_problem(
			session, request, LINE_E_DISK_FULL,
			"the leader's disk is full; nothing was written, free space there and try again");
		return;
	case KV_ANSWER_REFUSED:
		session_answer_problem(session, request, LINE_E_DENIED, session->denied);
		return;
	case CAUSE_STORE_FULL:
		session_answer_store_full(session, request);
		return;
	default:
		if (request->kind == REQUEST_STALE) {
			session_answer_problem(session, request, LINE_E_NO_QUORUM,
					       cause == KV_ANSWER_NOT_READY
						       ? "the members that answer have not received the data yet; "
							 "start the others, or "
							 "try again later"
						       : "no member could answer within request_timeout_ms; see "
							 "'status' and try again");
			return;
		}
		session_answer_problem(session, request, LINE_E_NO_QUORUM, no_leader_text(session, writes));
	}
}

static void make_nothing(struct request *request)
{
	raft_assert(request->kind == REQUEST_WRITE);
	request->operation = KV_NOTHING;
	request->expected = 0;
	request->key_size = 0;
	request->value_size = 0;
}

void session_probe_write(struct session *session, struct request *request)
{
	make_nothing(request);
	window_shrink(&session->window, &request->write, KV_COMMAND_HEADER_SIZE);
}

void session_void(struct session *session, struct request *request)
{
	raft_assert(request->write.copies == 0);
	make_nothing(request);
	window_void(&session->window, &request->write, KV_COMMAND_HEADER_SIZE);
}

static const char unknown_text[] = "no answer within request_timeout_ms; the write may have been applied, or may be "
				   "later: read the key before you write it again";

/* Deadlines -------------------------------------------------------------------------------------------- */

/* A request of the kind has failed. One that was never sent fails for the reason that the leader gave for the others, or because there were
 * too many of them. */
static uint8_t note_failure(const struct session *session, struct record *record, uint8_t cause, uint64_t now_ms)
{
	record->failed = true;
	if (cause != 0 || members_leader(session->members, now_ms) == MEMBERS_NONE)
		return cause;
	bool others_work = record->worked_ms != 0 && record->worked_ms + session->options.timeout_ms > now_ms;
	return record->refusal == 0 && others_work ? KV_ANSWER_BUSY : record->refusal;
}

void session_fail_write(struct session *session, struct request *request, uint8_t cause)
{
	switch (window_expire(&session->window, &request->write)) {
	case WINDOW_FAILED:
		answer_failure(session, request, cause);
		session_end(session, request);
		break;
	case WINDOW_VOIDED:
		answer_failure(session, request, cause);
		session_void(session, request);
		break;
	case WINDOW_UNKNOWN:
		session_answer_problem(session, request, LINE_E_UNKNOWN, unknown_text);
		break;
	}
}

/* A request whose time began before its turn has all of it when its kind works again. */
static bool has_more_time(struct session *session, struct request *request, const struct record *record,
			  uint64_t answer_ms)
{
	uint64_t until_ms = record->worked_ms + timeout_of(session, request);
	if (!request->aged || until_ms <= answer_ms)
		return false;
	request->aged = false;
	deadlines_set(&session->deadlines, &request->deadline, until_ms);
	return true;
}

uint64_t session_next_answer_ms(const struct session *session, uint64_t now_ms)
{
	return now_ms < session->write_hold_until_ms ? session->write_hold_until_ms + session->write_pace_ms : now_ms;
}

static void expire_write(struct session *session, struct request *request, uint64_t now_ms)
{
	if (has_more_time(session, request, &session->write_record, session_next_answer_ms(session, now_ms)))
		return;
	session_fail_write(session, request,
			   note_failure(session, &session->write_record, request->write.cause, now_ms));
}

static void expire_read(struct session *session, struct read_queue *queue, struct request *request, uint64_t now_ms)
{
	if (has_more_time(session, request, &queue->record, now_ms))
		return;
	uint8_t cause = note_failure(session, &queue->record, request->cause, now_ms);
	session_begin_end_of_read(session, queue, request);
	answer_failure(session, request, cause);
	session_end(session, request);
}

static void expire(struct session *session, uint64_t now_ms)
{
	struct deadline *deadline;
	while ((deadline = deadlines_take(&session->deadlines, now_ms)) != NULL) {
		struct request *request = request_of_deadline(deadline);
		if (request->kind == REQUEST_WRITE)
			expire_write(session, request, now_ms);
		else
			expire_read(session, request->kind == REQUEST_READ ? &session->reads : &session->stale, request,
				    now_ms);
	}
}

static void finish_status(struct session *session, uint64_t now_ms)
{
	char text[STATUS_TEXT_MAX];
	uint8_t facts[KV_STATUS_SIZE];
	struct request *request;
	if (!status_is_complete(&session->status, session->members, now_ms))
		return;
	const struct kv_member_status *newest = status_newest(&session->status);
	if (newest != NULL)
		kv_status_encode(facts, newest);
	size_t size = status_write(&session->status, session->members, text);
	while ((request = status_next(&session->status)) != NULL) {
		request->answer = ANSWER_TEXT;
		if (request->type == STATUS_CALL_FACTS)
			session_answer(session, request, facts, newest != NULL ? sizeof facts : 0);
		else
			session_answer(session, request, (const uint8_t *)text, (uint32_t)size);
		session_end(session, request);
	}
}

/* Sending again ---------------------------------------------------------------------------------------- */

void session_restart_writes(struct session *session, uint64_t now_ms)
{
	window_restart(&session->window);
	session->write_progress_ms = now_ms;
	session->counters.restarts++;
}

void session_hold_writes(struct session *session, uint64_t now_ms)
{
	session_restart_writes(session, now_ms);
	session->write_hold_until_ms = now_ms + session->write_pace_ms;
	session->write_pace_ms *= 2;
	if (session->write_pace_ms > HOLD_MS_MAX)
		session->write_pace_ms = HOLD_MS_MAX;
}

/* The store has forgotten the session (too many others were used since), or its numbers are used up. Once nothing of it is
 * in flight, the writes move to a new one, but for those that may have been applied under the old. */
static void leave_session(struct session *session, uint64_t now_ms)
{
	struct window_write *write;
	static const char *const why[] = {
		[SESSION_KNOWN] = "has no numbers left",
		[SESSION_EXPIRED] = "has expired",
		[SESSION_BROKEN] = "does not fit what the members know of it",
		[SESSION_FOREIGN] = "belongs to the cluster as it was before",
	};
	if (session->lost == SESSION_EXPIRED)
		window_settle(&session->window);
	while ((write = window_forget(&session->window)) != NULL) {
		struct request *request = request_of_write(write);
		session_answer_problem(session, request, LINE_E_UNKNOWN, unknown_text);
		session_end(session, request);
	}
	bool replaced = session->lost == SESSION_FOREIGN || session->lost == SESSION_BROKEN;
	members_log(session->members, 5, "session-expired", NULL, "session %llu %s; registering another",
		    (unsigned long long)session->id, why[session->lost]);
	session->lost = SESSION_KNOWN;
	session->id = 0;
	session->incarnation++;
	session->nonce += UINT64_C(0x9e3779b97f4a7c15);
	session->plain = false;
	session->registered_ms = 0;
	session->write_progress_ms = now_ms;
	if (replaced && session->options.replaced != NULL)
		session->options.replaced(session->options.arg);
}

/* In another founding of the cluster the session's number may be another bridge's, or will be. */
static void check_founding(struct session *session, uint64_t now_ms)
{
	if (session->founding == members_founding(session->members))
		return;
	session->founding = members_founding(session->members);
	if (session->id == 0)
		return;
	session->lost = SESSION_FOREIGN;
	leave_session(session, now_ms);
}

static void restart_reads(struct read_queue *queue, uint64_t now_ms)
{
	reads_restart(queue);
	queue->progress_ms = now_ms;
	queue->hold_until_ms = 0;
}

static void follow_leader(struct session *session, uint64_t now_ms)
{
	if (session->generation_seen == members_generation(session->members))
		return;
	session->generation_seen = members_generation(session->members);
	session->registered_ms = 0;
	session->write_hold_until_ms = 0;
	session->write_record.failed = session->reads.record.failed = false; /* this leader may do better */
	session_restart_writes(session, now_ms);
	restart_reads(&session->reads, now_ms);
	if (session->lost != SESSION_KNOWN)
		leave_session(session, now_ms);
}

static void double_up(uint64_t *resend_ms)
{
	*resend_ms = *resend_ms * 2 < RESEND_MS_MAX ? *resend_ms * 2 : RESEND_MS_MAX;
}

/* Nothing has moved for a while although something is in flight: ask for a sign of life, and after long, send again: a
 * member may drop answers when its queues are full. */
static void check_progress(struct session *session, uint64_t now_ms)
{
	bool writes = session->window.n_in_flight > 0 || session->registered_ms != 0;
	bool reads = session->reads.n_in_flight > 0;
	int leader = writes || reads ? members_leader(session->members, now_ms) : MEMBERS_NONE;
	uint64_t poke_ms = members_silence_ms(session->members) / 2;
	if (leader == MEMBERS_NONE)
		return;
	if ((writes && now_ms >= session->write_progress_ms + poke_ms) ||
	    (reads && now_ms >= session->reads.progress_ms + poke_ms))
		members_poke(session->members, (unsigned)leader, now_ms);
	if (writes && now_ms >= session->write_progress_ms + session->write_resend_ms) {
		double_up(&session->write_resend_ms);
		session->registered_ms = 0;
		session_restart_writes(session, now_ms);
	}
	if (reads && now_ms >= session->reads.progress_ms + session->reads.resend_ms) {
		double_up(&session->reads.resend_ms);
		restart_reads(&session->reads, now_ms);
	}
}

static void check_stale_progress(struct session *session, uint64_t now_ms)
{
	struct read_queue *queue = &session->stale;
	uint64_t silence_ms = members_silence_ms(session->members);
	if (queue->n_in_flight == 0 || now_ms < queue->progress_ms + silence_ms / 2)
		return;
	for (struct request *request = queue->oldest; request != NULL; request = request->newer) {
		if (!request->in_flight)
			continue;
		if (members_is_silent(session->members, request->member, now_ms)) {
			int other = members_any(session->members, now_ms);
			/* When all are silent, copies would only pile up in their queues. */
			if (other != MEMBERS_NONE && !members_is_silent(session->members, (unsigned)other, now_ms))
				reads_restart_member(queue, request->member);
			break;
		}
		members_poke(session->members, request->member, now_ms);
		break;
	}
	if (now_ms >= queue->progress_ms + queue->resend_ms) {
		double_up(&queue->resend_ms);
		restart_reads(queue, now_ms);
	}
}

/* Turns ------------------------------------------------------------------------------------------------ */

static bool wants_leader(const struct session *session)
{
	return !window_is_empty(&session->window) || session->reads.oldest != NULL || session->others_wait;
}

void session_want_leader(struct session *session, bool wanted)
{
	session->others_wait = wanted;
}

void session_turn(struct session *session, uint64_t now_ms)
{
	for (uint32_t lost = members_take_lost(session->members); lost != 0; lost &= lost - 1)
		reads_restart_member(&session->stale, (unsigned)__builtin_ctz(lost));
	expire(session, now_ms);
	finish_status(session, now_ms);
	check_founding(session, now_ms);
	follow_leader(session, now_ms);
	check_progress(session, now_ms);
	check_stale_progress(session, now_ms);
	if (window_is_used_up(&session->window) ||
	    (session->lost != SESSION_KNOWN &&
	     (session->window.n_in_flight == 0 || now_ms >= session->write_progress_ms + RESEND_MS_MIN)))
		leave_session(session, now_ms);
	session_send(session, now_ms);
	members_tick(session->members, now_ms, wants_leader(session));
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t queue_due_ms(const struct read_queue *queue, uint64_t poke_ms, uint64_t now_ms)
{
	uint64_t due = UINT64_MAX;
	if (queue->n_in_flight > 0)
		due = earlier(due,
			      queue->progress_ms + poke_ms > now_ms ? queue->progress_ms + poke_ms : now_ms + poke_ms);
	if (queue->cursor != NULL && queue->hold_until_ms > now_ms)
		due = earlier(due, queue->hold_until_ms);
	return due;
}

uint64_t session_due_ms(struct session *session, uint64_t now_ms)
{
	uint64_t poke_ms = members_silence_ms(session->members) / 2 + 1;
	uint64_t due = members_due_ms(session->members, now_ms, wants_leader(session));
	due = earlier(due, deadlines_due_ms(&session->deadlines));
	due = earlier(due, queue_due_ms(&session->reads, poke_ms, now_ms));
	due = earlier(due, queue_due_ms(&session->stale, poke_ms, now_ms));
	due = earlier(due, status_due_ms(&session->status));
	if (session->window.n_in_flight > 0 || session->registered_ms != 0) {
		uint64_t progress = session->write_progress_ms + poke_ms;
		due = earlier(due, progress > now_ms ? progress : now_ms + poke_ms);
	}
	if (session->write_hold_until_ms > now_ms)
		due = earlier(due, session->write_hold_until_ms);
	if (session->send_again_ms != 0)
		due = earlier(due, session->send_again_ms);
	return due;
}

const struct session_counters *session_get_counters(const struct session *session)
{
	return &session->counters;
}

struct session_queues session_get_queues(const struct session *session)
{
	const struct window *window = &session->window;
	return (struct session_queues){
		.writes_waiting = window->n_waiting,
		.writes_waiting_max = WINDOW_WAITING_MAX,
		.writes_sent = window->numbered.tail - window->numbered.head,
		.writes_sent_max = WINDOW_NUMBERED_MAX,
		.reads = reads_count(&session->table),
		.reads_max = READS_MAX,
		.waiting_bytes = window->waiting_bytes,
		.waiting_bytes_max = WINDOW_WAITING_BYTES_MAX,
		.sent_bytes = window->numbered_bytes,
		.sent_bytes_max = WINDOW_NUMBERED_BYTES_MAX,
	};
}
