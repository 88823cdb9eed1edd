/*
 * The session carries requests from the streams to the members and back. It numbers the writes, queues the reads, keeps deadlines, and
 * retries. The sections are: submitting and answering, deadlines, status, retries, replies of members, sending, the turn.
 */
#include "bridge/engine/internal.h"

#include "bridge/engine/status.h"
#include "daemon/base/entry.h"
#include "daemon/base/minmax.h"

#include <stdio.h>
#include <string.h>

#define HOLD_MS_MIN 5u /* the shortest pause before a request is resent after a member has answered "try again" */
#define HOLD_MS_MAX 50u
#define RESEND_MS_MIN 1000u /* requests are sent again after this time without progress */
#define RESEND_MS_MAX 8000u
/* The cause of a failed write if the store has reached its size limit. The value lies outside enum kv_answer, because members answer
 * KV_ANSWER_DISK_FULL for both a full store and a full disk. */
#define CAUSE_STORE_FULL KV_ANSWERS

#define READS_MAX 65536u			 /* the limit for unanswered reads, because a read's id has 16 bits for its slot */
/* No further read is sent while the answers to the reads in flight are expected to total this many bytes. */
#define READS_EXPECTED_MAX (64u * 1024u * 1024u)

/* Recent successes and failures. Writes, reads and stale reads each have one such record. */
struct record {
	uint64_t worked_ms; /* when a request last succeeded */
	uint8_t refusal;    /* the cause (enum kv_answer) of the last refusal since a request last succeeded; 0: none */
	bool failed;	    /* a request has failed under the present leader, and no request has succeeded since */
};

/* Finds a read by the id with which it was last sent. */
struct read_table {
	struct request **slots;
	uint16_t *free; /* the numbers of the n_free slots that are empty */
	uint32_t capacity, n_free;
	uint64_t counter; /* counts every sending of a read, to make ids unique */
};

struct read_queue {
	struct request_list all; /* the oldest first */
	struct request *cursor;	 /* the first read that may have to be sent; NULL: none */
	unsigned member;	 /* the member to which a read was last sent */
	uint64_t n_in_flight;
	uint64_t expected_bytes; /* the estimated total size of the answers to the reads in flight */
	/* The last time at which the oldest read was answered, or at which a read was sent while no other read was in flight. */
	uint64_t progress_ms;
	uint64_t hold_until_ms;
	uint64_t pace_ms;   /* how long the reads will pause the next time that a member refuses a read */
	uint64_t resend_ms; /* after this time without progress, all reads are sent again */
	struct record record;
};

enum session_loss {
	SESSION_KNOWN,	 /* the members know the session, as far as this process can tell */
	SESSION_EXPIRED, /* the members have forgotten the session */
	SESSION_BROKEN,	 /* the members' state of the session does not match what this process has sent */
	SESSION_FOREIGN, /* the cluster was founded again, restored or recovered */
};

struct session {
	struct engine *engine;
	struct members *members;
	/* the value of members_generation() when the requests in flight were sent; another value means that a leader was found since */
	uint64_t generation_seen;
	/* the value of members_founding() for the session's cluster; another value means that the cluster was founded again */
	uint64_t founding;
	char unreachable[2][384]; /* error texts for "the leader cannot be reached": [0] for reads, [1] for writes */
	char denied[384];	  /* the error text with a member's reason for refusing this host's access key */

	uint64_t id;	      /* the session's id in the store; 0: not registered */
	uint64_t incarnation; /* counts the sessions of this process; replies for an earlier session are ignored */
	uint64_t nonce;
	bool plain;		/* the members are too old for nonces, so the session is registered without a nonce */
	uint64_t registered_ms; /* when the unanswered KV_REGISTER was sent; 0: none is in flight */
	/* An enum session_loss. Unless it is SESSION_KNOWN, no writes are sent: the session waits for outstanding answers, and is then
	 * replaced. */
	uint8_t lost;

	struct window window;
	uint64_t write_progress_ms;
	uint64_t write_hold_until_ms;
	uint64_t yielding;	 /* The sequence number of a refused write that the writes of other streams should overtake; 0: none. */
	/* The cluster has refused a transaction step that publishes a message. Until this time, such steps are disabled in new writes. */
	uint64_t muted_until_ms;
	uint64_t write_pace_ms;
	uint64_t write_resend_ms;
	struct record write_record;
	uint32_t n_returning;	 /* unanswered writes that return stored values */
	/* the expected size of the answer to a write that returns stored values; 0: no such write was answered yet */
	uint32_t returned_bytes;
	uint64_t send_again_ms;	 /* when to retry after a frame could not be sent; 0: no retry is due */

	struct deadlines deadlines; /* one deadline for each unanswered request */
	struct read_table table;
	struct read_queue reads;
	struct read_queue stale;
	struct status status;
	struct request_list
		status_requests; /* All waiting `status` requests share one round of questions to the members. */
	struct session_counters counters;
};

/* A bridge may always have this many unanswered writes that return stored values. Four bridges with 16 results of 1 MiB each fill the 64
 * MiB that members keep for results. */
#define RETURNING_MIN 16u
#define RETURNING_BYTES_EXPECTED (16u * 1024u * 1024u)

/* The queues of reads. A read may be sent many times; only the answer to the last attempt is used ------- */

static uint32_t reads_count(const struct read_table *table)
{
	return table->capacity - table->n_free;
}

static bool grow_table(struct read_table *table)
{
	uint32_t capacity = table->capacity == 0 ? 256 : table->capacity * 2;
	struct request **slots = capacity <= READS_MAX ? memory_resize(table->slots, capacity, sizeof(void *)) : NULL;
	if (slots == NULL)
		return false;
	table->slots = slots;
	uint16_t *numbers = memory_resize(table->free, capacity, sizeof(uint16_t));
	if (numbers == NULL)
		return false;
	table->free = numbers;
	for (; table->capacity < capacity; table->capacity++) {
		slots[table->capacity] = NULL;
		numbers[table->n_free++] = (uint16_t)table->capacity;
	}
	return true;
}

static struct read_queue *queue_of(struct session *session, const struct request *request)
{
	return request->kind == REQUEST_READ ? &session->reads : &session->stale;
}

static bool is_question(const struct request *read)
{
	return read->type != KV_REQUEST_GET && read->type != KV_REQUEST_READ && read->type != KV_REQUEST_RANGE;
}

/* Stops counting the read as in flight. */
static void land(struct read_queue *queue, struct request *request)
{
	if (request->id == 0)
		return;
	raft_assert(queue->n_in_flight > 0 && queue->expected_bytes >= request->expected_size);
	queue->n_in_flight--;
	queue->expected_bytes -= request->expected_size;
	request->id = 0;
}

/* Removes the read from its queue and from the table. `in_session` stays set, so that the read is not freed while it is being answered. */
static void remove_read(struct session *session, struct request *request)
{
	struct read_table *table = &session->table;
	struct read_queue *queue = queue_of(session, request);
	raft_assert(table->slots[request->slot] == request);
	land(queue, request);
	table->slots[request->slot] = NULL;
	table->free[table->n_free++] = request->slot;
	if (queue->cursor == request)
		queue->cursor = TAILQ_NEXT(request, entry);
	TAILQ_REMOVE(&queue->all, request, entry);
}

/* Marks all reads in flight to this member for resending. With MEMBERS_NONE, all reads are marked. */
static void reads_restart(struct read_queue *queue, int member)
{
	queue->cursor = TAILQ_FIRST(&queue->all);
	for (struct request *request = queue->cursor; request != NULL && queue->n_in_flight > 0;
	     request = TAILQ_NEXT(request, entry))
		if (member == MEMBERS_NONE || request->member == member)
			land(queue, request);
}

static void read_again(struct read_queue *queue, struct request *request)
{
	land(queue, request);
	queue->cursor = TAILQ_FIRST(&queue->all);
}

/* Life ------------------------------------------------------------------------------------------------ */

struct session *session_new(struct engine *engine)
{
	struct session *session = memory_zero(1, sizeof *session);
	if (session == NULL)
		return NULL;
	session->engine = engine;
	session->members = engine->members;
	session->nonce = engine->options.nonce;
	session->write_pace_ms = session->reads.pace_ms = session->stale.pace_ms = HOLD_MS_MIN;
	session->write_resend_ms = session->reads.resend_ms = session->stale.resend_ms = RESEND_MS_MIN;
	TAILQ_INIT(&session->reads.all);
	TAILQ_INIT(&session->stale.all);
	TAILQ_INIT(&session->status_requests);
	window_init(&session->window);
	deadlines_init(&session->deadlines);
	return session;
}

/* Takes the request out of the session, and frees it unless its stream still holds it. */
static void session_end(struct session *session, struct request *request)
{
	raft_assert(request->in_session);
	request->in_session = false;
	request_release(session->engine->options.pool, request);
}

/* The caller must free the streams before the session, because freeing a stream removes its reads from the session. */
void session_free(struct session *session)
{
	struct window_write *write;
	struct request *request;
	if (session == NULL)
		return;
	while ((write = window_forget(&session->window)) != NULL)
		session_end(session, request_of_write(write));
	while ((write = TAILQ_FIRST(&session->window.waiting)) != NULL) {
		window_remove(&session->window, write);
		session_end(session, request_of_write(write));
	}
	while ((request = TAILQ_FIRST(&session->status_requests)) != NULL) {
		TAILQ_REMOVE(&session->status_requests, request, entry);
		session_end(session, request);
	}
	window_fini(&session->window);
	memory_free(session->table.slots);
	memory_free(session->table.free);
	memory_free(session);
}

/* Requests -------------------------------------------------------------------------------------------- */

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
	uint64_t timeout_ms = session->engine->options.timeout_ms;
	return request->timeout_ms != 0 && request->timeout_ms < timeout_ms ? request->timeout_ms : timeout_ms;
}

/* Returns the time at which a request's timeout starts, which is normally now. While other requests of the same kind are failing, the
 * timeout starts at the request's arrival, so that pipelined requests fail together instead of one timeout after another. */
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
	request->write =
		(struct window_write){.size = KV_COMMAND_HEADER_SIZE + request->key_size + request->value_size};
	window_push(&session->window, &request->write, request->urgent);
	if (request->own == NULL)
		set_deadline(session, request, &session->write_record, read_ms, now_ms);
	session->n_returning += request->returns;
	session->counters.writes++;
}

static bool submit_read(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
{
	struct read_table *table = &session->table;
	struct read_queue *queue = queue_of(session, request);
	if (table->n_free == 0 && !grow_table(table))
		return false;
	request->slot = table->free[--table->n_free];
	table->slots[request->slot] = request;
	TAILQ_INSERT_TAIL(&queue->all, request, entry);
	if (queue->cursor == NULL)
		queue->cursor = request;
	set_deadline(session, request, &queue->record, read_ms, now_ms);
	*(queue == &session->reads ? &session->counters.reads : &session->counters.stale_reads) += 1;
	return true;
}

static void submit_status(struct session *session, struct request *request, uint64_t now_ms);

bool session_submit(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
{
	raft_assert(!request->in_session && request->answer == ANSWER_NONE && request->kind <= REQUEST_STATUS);
	if (request->kind == REQUEST_WRITE) {
		if (now_ms < session->muted_until_ms && request->operation == KV_TRANSACTION)
			(void)kv_steps_mute(request->bytes, request->asked_size);
		submit_write(session, request, read_ms, now_ms);
	} else if (request->kind == REQUEST_STATUS) {
		submit_status(session, request, now_ms);
	} else if (!submit_read(session, request, read_ms, now_ms)) {
		return false;
	}
	request->in_session = true;
	return true;
}

void session_withdraw(struct session *session, struct request *request)
{
	deadlines_clear(&session->deadlines, &request->deadline);
	request->in_session = false;
	if (request->kind != REQUEST_WRITE) {
		remove_read(session, request);
		return;
	}
	window_remove(&session->window, &request->write);
	session->n_returning -= request->returns;
	session->counters.writes--;
}

/* Answers ---------------------------------------------------------------------------------------------- */

/* Hands the answer to the request's client, if there still is one. */
static void session_answer(struct session *session, struct request *request, const uint8_t *data, uint32_t size)
{
	raft_assert(request->answer != ANSWER_NONE);
	deadlines_clear(&session->deadlines, &request->deadline);
	if (request->kind == REQUEST_WRITE && request->returns) {
		raft_assert(session->n_returning > 0);
		session->n_returning--;
		expect(&session->returned_bytes, size, 64);
	}
	if (request->own != NULL)
		holds_written(session->engine->holds, request, data, size);
	else if (request->stream != NULL)
		stream_take_answer(request, data, size);
}

static void session_answer_problem(struct session *session, struct request *request, enum line_error error,
				   const char *text)
{
	if (request->answer != ANSWER_NONE)
		return; /* the request was already answered, for example when it timed out */
	if (request->total > 0) {
		error = LINE_E_UNKNOWN;
		text = "some of the keys were deleted, and others not; send the request again";
	}
	request->answer = ANSWER_PROBLEM;
	request->problem = (struct line_problem){.error = error, .text = text};
	*(error == LINE_E_UNKNOWN ? &session->counters.unknown : &session->counters.failed) += 1;
	session_answer(session, request, NULL, 0);
}

static void session_answer_store_full(struct session *session, struct request *request)
{
	if (request->lacks_time)
		session_answer_problem(
			session, request, LINE_E_BUSY,
			"a time to live needs the clocks of a majority of the members in raft.conf; nothing "
			"was written. Start the other members, or see 'raftctl time'");
	else if (request->over_quota)
		session_answer_problem(
			session, request, LINE_E_QUOTA,
			"the write does not fit the quota of this application; nothing was written. Delete "
			"keys, or raise max in its [socket] section of raft.conf");
	else
		session_answer_problem(session, request, LINE_E_STORE_FULL,
				       "the store has reached its memory limit; nothing was written. Delete keys, or "
				       "raise store_max in raft.conf");
}

/* Returns the error text for a request that no leader served. The text lives as long as the session. */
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

/* Answers a failed request with the error for `cause`, its last rejection (enum kv_answer; 0: none). */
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

/* Replaces a refused write by a no-op, to find out whether an earlier attempt was applied. If so, the members answer the no-op with the
 * result of that attempt. */
static void session_probe_write(struct session *session, struct request *request)
{
	make_nothing(request);
	window_shrink(&session->window, &request->write, KV_COMMAND_HEADER_SIZE);
}

/* Replaces a failed write by a no-op, because the members accept no gap in the sequence numbers. */
static void session_void(struct session *session, struct request *request)
{
	raft_assert(request->write.copies == 0);
	make_nothing(request);
	window_void(&session->window, &request->write, KV_COMMAND_HEADER_SIZE);
}

static const char unknown_text[] = "no answer within request_timeout_ms; the write may have been applied, or may be "
				   "later: read the key before you write it again";

/* Deadlines -------------------------------------------------------------------------------------------- */

/* Records that a request has failed, and returns the cause to report. A request that was never refused itself (`cause` is 0) gets the
 * cause of the leader's last refusal of a similar request. If the leader has refused none and similar requests succeed, the cause is
 * "busy". */
static uint8_t note_failure(const struct session *session, struct record *record, uint8_t cause, uint64_t now_ms)
{
	record->failed = true;
	if (cause != 0 || members_leader(session->members, now_ms) == MEMBERS_NONE)
		return cause;
	bool others_work = record->worked_ms != 0 && record->worked_ms + session->engine->options.timeout_ms > now_ms;
	return record->refusal == 0 && others_work ? KV_ANSWER_BUSY : record->refusal;
}

/* Fails a write that has timed out or will not be accepted. The client gets "unknown" if an attempt may have been applied. `cause` is an
 * enum kv_answer, CAUSE_STORE_FULL, or 0 if not known. */
static void session_fail_write(struct session *session, struct request *request, uint8_t cause)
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

/* Extends a request's deadline to a full timeout after the last success of a similar request, and returns true if it did. Only a request
 * with the flag `aged` is extended, for example a request whose timeout started early while similar requests were failing. */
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

/* Returns the earliest time at which a resent write could be answered. A write with an earlier deadline is not resent. */
static uint64_t session_next_answer_ms(const struct session *session, uint64_t now_ms)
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
	remove_read(session, request);
	request->number = request->cause;
	if (is_question(request))
		session_answer_problem(session, request, request->copies > 0 ? LINE_E_UNKNOWN : LINE_E_NO_QUORUM, "");
	else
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
			expire_read(session, queue_of(session, request), request, now_ms);
	}
}

/* Status ---------------------------------------------------------------------------------------------- */

static void submit_status(struct session *session, struct request *request, uint64_t now_ms)
{
	if (TAILQ_EMPTY(&session->status_requests))
		status_ask(&session->status, session->members, now_ms);
	TAILQ_INSERT_TAIL(&session->status_requests, request, entry);
}

static void finish_status(struct session *session, uint64_t now_ms)
{
	struct status *status = &session->status;
	char text[STATUS_TEXT_MAX];
	uint8_t facts[KV_STATUS_SIZE];
	struct request *request;
	if (TAILQ_EMPTY(&session->status_requests) || !status_is_complete(status, session->members, now_ms))
		return;
	const struct kv_member_status *newest = status_newest(status);
	if (newest != NULL)
		kv_status_encode(facts, newest);
	size_t size = status_write(status, session->members, text);
	while ((request = TAILQ_FIRST(&session->status_requests)) != NULL) {
		TAILQ_REMOVE(&session->status_requests, request, entry);
		request->answer = ANSWER_TEXT;
		if (request->type == STATUS_CALL_FACTS)
			session_answer(session, request, facts, newest != NULL ? sizeof facts : 0);
		else
			session_answer(session, request, (const uint8_t *)text, (uint32_t)size);
		session_end(session, request);
	}
}

/* Sending again ---------------------------------------------------------------------------------------- */

static void double_up(uint64_t *pause_ms, uint64_t max_ms)
{
	*pause_ms = min_u64(2 * *pause_ms, max_ms);
}

static void session_restart_writes(struct session *session, uint64_t now_ms)
{
	window_restart(&session->window);
	session->write_progress_ms = now_ms;
	session->counters.restarts++;
}

/* Schedules all unanswered writes to be sent again after a pause. */
static void session_hold_writes(struct session *session, uint64_t now_ms)
{
	session_restart_writes(session, now_ms);
	session->write_hold_until_ms = now_ms + session->write_pace_ms;
	double_up(&session->write_pace_ms, HOLD_MS_MAX);
}

/* Lets the writes of other streams overtake a refused write (session->yielding). Waits until neither the refused write nor a later write
 * can be in any member's log. Then gives the writes of throttled streams back to their streams, and sends the remaining writes at once. */
static void make_way(struct session *session, uint64_t now_ms)
{
	struct window *window = &session->window;
	struct window_write *write, *kept = NULL;
	if (now_ms >= session->write_hold_until_ms)
		session->yielding = 0; /* the refused write is resent now, so other writes can overtake it only after it is refused again */
	if (session->yielding == 0)
		return;
	while ((write = window_give_back(window)) != NULL)
		session_end(session, request_of_write(write));
	if (window->numbered.tail > session->yielding)
		return;
	session->yielding = session->write_hold_until_ms = 0;
	while ((write = kept != NULL ? TAILQ_NEXT(kept, entry) : TAILQ_FIRST(&window->waiting)) != NULL) {
		struct request *request = request_of_write(write);
		if (request->stream != NULL && request->stream->paced > 0 && !request->paced)
			stream_take_back(request);
		else
			kept = write;
	}
}

/* Moves the writes to a new session, because the old session is no longer valid or has run out of sequence numbers. Writes that may have
 * been applied in the old session are answered with "unknown". */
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
	if (replaced && session->engine->holds != NULL)
		holds_forget(session->engine->holds, now_ms);
}

/* Leaves the session if the cluster was founded again, because another bridge may get the same session number there. */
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
	reads_restart(queue, MEMBERS_NONE);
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
	/* failures under the old leader say nothing about the new leader */
	session->write_record.failed = session->reads.record.failed = false;
	session_restart_writes(session, now_ms);
	restart_reads(&session->reads, now_ms);
	if (session->lost != SESSION_KNOWN)
		leave_session(session, now_ms);
}

/* Asks the leader for a sign of life if the requests in flight make no progress. If the stall continues, sends the requests again,
 * because a member may drop answers when its queues are full. */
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
		double_up(&session->write_resend_ms, RESEND_MS_MAX);
		session->registered_ms = 0;
		session_restart_writes(session, now_ms);
	}
	if (reads && now_ms >= session->reads.progress_ms + session->reads.resend_ms) {
		double_up(&session->reads.resend_ms, RESEND_MS_MAX);
		restart_reads(&session->reads, now_ms);
	}
}

static void check_stale_progress(struct session *session, uint64_t now_ms)
{
	struct read_queue *queue = &session->stale;
	if (queue->n_in_flight == 0 || now_ms < queue->progress_ms + members_silence_ms(session->members) / 2)
		return;
	const struct request *oldest = TAILQ_FIRST(&queue->all);
	while (oldest->id == 0)
		oldest = TAILQ_NEXT(oldest, entry);
	if (is_question(oldest))
		/* An operator's question is not resent, because its answer (a page of a backup, a snapshot) may take a long time. */
		return;
	int other = members_any(session->members, now_ms);
	if (!members_is_silent(session->members, oldest->member, now_ms))
		members_poke(session->members, oldest->member, now_ms);
	else if (other != MEMBERS_NONE && !members_is_silent(session->members, (unsigned)other, now_ms))
		/* The reads are resent only to a member that answers, because a silent member would just queue them. */
		reads_restart(queue, oldest->member);
	if (now_ms >= queue->progress_ms + queue->resend_ms) {
		double_up(&queue->resend_ms, RESEND_MS_MAX);
		restart_reads(queue, now_ms);
	}
}

/* Replies. The section "Writes" of bridge/README.md has the reasons ------------------------------------- */

/* After the cluster has refused a published message, none is sent for this long, because each refusal delays all writes. */
#define MUTED_MS 1000u

static const char refused_text[] = "the members refused the request as malformed; this is a bug in raft-kv, please "
				   "report it";

static const char unknown_request_text[] = "not all members know this request, or feature_level_max holds it back; "
					   "nothing was written. See 'raftctl status'";

static const char taken_before_text[] =
	"a member refused the write, but an earlier leader may have taken it: read the key before "
	"you write it again";

/* Answers a request that the members refused as invalid. For newer types of request, the error says that not all members know the type
 * yet. */
static void answer_refused(struct session *session, struct request *request)
{
	bool is_new =
		request->kind == REQUEST_WRITE ? request->operation >= KV_TRANSACTION : request->type != KV_REQUEST_GET;
	session_answer_problem(session, request, is_new ? LINE_E_UNKNOWN_COMMAND : LINE_E_INTERNAL,
			       is_new ? unknown_request_text : refused_text);
}

/* Replies to writes ------------------------------------------------------------------------------------ */

/* Answers a finished transaction and returns false. A transaction that repeats until no keys remain (request->repeats) may be
 * unfinished: it is then submitted again, and the function returns true. */
static bool finish_transaction(struct session *session, struct request *request, const struct kv_answer_body *answer,
			       uint64_t now_ms)
{
	struct kv_results results;
	struct kv_result result;
	if (answer->status == KV_RESULTS_GONE || !kv_results_decode(answer->data, answer->size, &results)) {
		session_answer_problem(session, request, LINE_E_UNKNOWN,
				       "the transaction was executed, but the members no longer know its results; read "
				       "its keys");
		return false;
	}
	if (request->repeats && answer->status == KV_DONE && kv_results_next(&results, &result)) {
		request->total += (uint64_t)result.number;
		if (result.more && request->stream != NULL && request->operation == KV_TRANSACTION) {
			deadlines_clear(&session->deadlines, &request->deadline);
			submit_write(session, request, now_ms, now_ms);
			return true;
		}
	}
	request->number = answer->number;
	request->answer = answer->status == KV_DONE ? ANSWER_RESULTS : ANSWER_CHECK_FAILED;
	session_answer(session, request, answer->data, answer->size);
	return false;
}

static void finish_write(struct session *session, struct request *request, const struct kv_answer_body *answer,
			 uint64_t now_ms)
{
	/* Only an answer to the oldest write counts as progress, because that write may have been dropped even if later writes are
	 * answered. */
	if (request->write.sequence == window_acknowledged(&session->window)) {
		session->write_progress_ms = now_ms;
		session->write_resend_ms = RESEND_MS_MIN;
	}
	session->write_record = (struct record){.worked_ms = now_ms};
	window_done(&session->window, &request->write);
	session->write_pace_ms = HOLD_MS_MIN;
	if (request->answer == ANSWER_NONE && answer->status >= KV_DONE) {
		if (finish_transaction(session, request, answer, now_ms))
			return;
	} else if (request->answer == ANSWER_NONE && request->operation == KV_NOTHING && answer->number == 0) {
		/* the no-op that replaced the write was applied, so the write itself never was */
		session_answer_store_full(session, request);
	} else if (request->answer == ANSWER_NONE) {
		request->number = answer->number;
		request->answer = answer->status == KV_OK	   ? ANSWER_OK
				  : answer->status == KV_NOT_FOUND ? ANSWER_NOT_FOUND
								   : ANSWER_MISMATCH;
		session_answer(session, request, NULL, 0);
	}
	session_end(session, request);
}

/* Notes that one attempt of the write was refused or had no effect. Returns true if all unanswered writes must be sent again. */
static bool reject_write(struct session *session, struct request *request, uint64_t epoch, uint8_t cause)
{
	bool current = window_reject(&session->window, &request->write, epoch, cause);
	session->write_record.refusal = cause;
	/* The client was already told "unknown", and now every attempt has been refused. Replace the write by a no-op, so that it cannot
	 * take effect much later. */
	if (request->write.abandoned && !request->write.voided && request->write.copies == 0)
		session_void(session, request);
	return current;
}

/* Handles a write that will never be accepted: it is replaced by a no-op. A transaction that publishes messages is first retried without
 * them, because clusters below KV_COMMAND_LEVEL_MESSAGE refuse messages. */
static void refuse_write(struct session *session, struct request *request, uint64_t epoch, uint64_t now_ms)
{
	bool current = reject_write(session, request, epoch, KV_ANSWER_BAD_REQUEST);
	if (request->write.copies > 0) {
		session_answer_problem(session, request, LINE_E_UNKNOWN, taken_before_text);
		request->write.abandoned = true;
		/* Replace the refused write by a no-op, because the members would otherwise refuse it and all later writes for ever. */
		session_probe_write(session, request);
	} else if (request->operation == KV_TRANSACTION && kv_steps_mute(request->bytes, request->asked_size)) {
		session->muted_until_ms = now_ms + MUTED_MS;
	} else {
		answer_refused(session, request);
		if (!request->write.voided)
			session_void(session, request);
	}
	if (current)
		session_hold_writes(session, now_ms);
}

/* Fails a write at once because the store is full. Waiting would hold up the deletes that follow it. */
static void take_store_full(struct session *session, struct request *request, uint64_t epoch, uint64_t now_ms)
{
	bool current = reject_write(session, request, epoch, CAUSE_STORE_FULL);
	struct window_write *write = &request->write;
	if (write->copies > 0)
		session_probe_write(session, request);
	else if (!write->voided)
		session_fail_write(session, request, CAUSE_STORE_FULL);
	if (current) /* Resend the later writes without a pause, because they may come from an application whose quota is not full. */
		session_restart_writes(session, now_ms);
}

/* Makes the write fail by moving its deadline to now. Failing it directly would be too early, because the rest of the frame that is
 * being read may refuse later writes too. */
static void end_write_early(struct session *session, struct request *request, uint64_t now_ms)
{
	if (request->write.copies > 0 || !request->deadline.set)
		return;
	deadlines_clear(&session->deadlines, &request->deadline);
	deadlines_set(&session->deadlines, &request->deadline, now_ms);
}

/* Fails a refused write early if a retry could not be answered before the deadline. The client would otherwise be told "unknown" instead
 * of "nothing was written". */
static void end_last_try(struct session *session, struct request *request, uint64_t now_ms)
{
	/* A write that returns stored values may be refused only because earlier such writes are still pending. Setting `aged` allows
	 * the refused write's deadline to be extended if those earlier writes succeed. */
	request->aged |= request->returns && request->write.copies == 0;
	if (request->deadline.ms <= session_next_answer_ms(session, now_ms))
		end_write_early(session, request, now_ms);
}

/* Handles a write that the leader refused for lack of room: all writes are retried after a pause. */
static void take_no_room(struct session *session, struct request *request, uint64_t epoch, uint8_t cause,
			 uint64_t now_ms)
{
	if (reject_write(session, request, epoch, cause))
		session_hold_writes(session, now_ms);
	if (cause == KV_ANSWER_DISK_FULL && session->write_record.failed)
		end_write_early(session, request, now_ms);
	else
		end_last_try(session, request, now_ms);
}

/* Handles a gap in the sequence numbers. An earlier write was refused or did not reach the log, so all writes are sent again. */
static void take_out_of_order(struct session *session, struct request *request, uint64_t epoch, uint64_t expected,
			      uint64_t now_ms)
{
	const struct window *window = &session->window;
	if (!reject_write(session, request, epoch, KV_ANSWER_BUSY)) {
		end_last_try(session, request, now_ms);
		return;
	}
	if (expected < window_acknowledged(window) || expected > request->write.sequence) {
		/* The members expect an impossible sequence number next: that of a write that was already answered, or of a write after
		 * the write that they have just refused. So their state of the session is wrong. */
		members_log(session->members, 3, "session-broken", NULL,
			    "session %llu: the members expect write %llu, but the first unanswered one is %llu; "
			    "registering another session",
			    (unsigned long long)session->id, (unsigned long long)expected,
			    (unsigned long long)window_acknowledged(window));
		session->lost = SESSION_BROKEN;
		return;
	}
	session_hold_writes(session, now_ms);
	end_last_try(session, request, now_ms);
}

/* Handles the members' answer that the write's result was already acknowledged. Only another bridge with the same session id can have
 * acknowledged it. Two bridges can get the same id if the cluster was founded again. */
static void take_acknowledged(struct session *session, struct request *request, uint64_t epoch)
{
	if (session->lost == SESSION_KNOWN)
		members_log(
			session->members, 3, "session-broken", NULL,
			"another client uses session %llu and has acknowledged write %llu; registering another session",
			(unsigned long long)session->id, (unsigned long long)request->write.sequence);
	/* reject_write may return true to have all writes resent. That result is ignored, because the session will be replaced. */
	(void)reject_write(session, request, epoch, KV_ANSWER_OK);
	session->lost = SESSION_BROKEN;
}

static void take_applied(struct session *session, struct request *request, uint64_t epoch,
			 const struct kv_answer_body *answer, uint64_t now_ms)
{
	switch ((enum kv_status)answer->status) {
	case KV_OK:
	case KV_NOT_FOUND:
	case KV_CAS_MISMATCH:
	case KV_DONE:
	case KV_CHECK_FAILED:
	case KV_RESULTS_GONE:
		finish_write(session, request, answer, now_ms);
		return;
	case KV_NO_SESSION:
		/* reject_write may return true to have all writes resent. That result is ignored, because the session will be replaced. */
		(void)reject_write(session, request, epoch, KV_ANSWER_OK);
		if (session->lost == SESSION_KNOWN)
			session->lost = SESSION_EXPIRED;
		return;
	case KV_OUT_OF_ORDER:
		take_out_of_order(session, request, epoch, answer->number, now_ms);
		return;
	case KV_WINDOW_FULL:
		take_no_room(session, request, epoch, KV_ANSWER_BUSY, now_ms);
		return;
	case KV_ALREADY_ACKNOWLEDGED:
		take_acknowledged(session, request, epoch);
		return;
	case KV_BAD_COMMAND:
		refuse_write(session, request, epoch, now_ms);
		return;
	}
	/* Only a broken member answers with a status outside enum kv_status. The outcome of the write can then no longer be found out. */
	members_log(session->members, 3, "broken-answer", &(struct engine_note){.lasting = true},
		    "a member answered write %llu with the unknown status %u",
		    (unsigned long long)request->write.sequence, answer->status);
	session_answer_problem(session, request, LINE_E_UNKNOWN,
			       "a member sent an answer that makes no sense; read the key before you "
			       "write it again");
	finish_write(session, request, answer, now_ms);
}

static void take_write(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		       uint64_t now_ms)
{
	struct window *window = &session->window;
	struct window_write *write = window_find(window, id & ((UINT64_C(1) << 44) - 1));
	if (((id >> 56) & 31) != (session->incarnation & 31) || write == NULL)
		return; /* the write belongs to an earlier session, or is answered already */
	struct request *request = request_of_write(write);
	/* The epoch counts how often the writes were resent, and a request id holds only its low 12 bits. Those bits are enough to tell
	 * whether a reply belongs to the current epoch. */
	uint64_t epoch = ((id >> 44) & 0xfff) == (window->epoch & 0xfff) ? window->epoch : window->epoch - 1;
	if (answer->pace && request->stream != NULL) {
		request->stream->paced = PACED_WRITES;
		if (answer->answer == KV_ANSWER_BUSY && epoch == window->epoch && !request->paced)
			session->yielding = write->sequence;
	}
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
		/* Resend reads that went to another member. That member may have executed them before this write, and answers from
		 * different members arrive in any order. */
		if (session->reads.n_in_flight > 0 && member != session->reads.member)
			reads_restart(&session->reads, MEMBERS_NONE);
		take_applied(session, request, epoch, answer, now_ms);
		break;
	case KV_ANSWER_NOT_LEADER:
		if (reject_write(session, request, epoch, KV_ANSWER_NOT_LEADER))
			members_deny(session->members, member, now_ms);
		break;
	case KV_ANSWER_UNKNOWN:
		if (window_doubt(window, write, epoch))
			members_deny(session->members, member, now_ms);
		break;
	case KV_ANSWER_DISK_FULL:
		if (answer->number == KV_FULL_STORE) {
			request->over_quota = answer->size > 0;
			request->lacks_time = answer->status == KV_FULL_NO_TIME;
			take_store_full(session, request, epoch, now_ms);
			break;
		}
		take_no_room(session, request, epoch, answer->answer, now_ms);
		break;
	case KV_ANSWER_BUSY:
	case KV_ANSWER_NOT_READY:
		take_no_room(session, request, epoch, answer->answer, now_ms);
		break;
	case KV_ANSWER_BAD_REQUEST:
		refuse_write(session, request, epoch, now_ms);
		break;
	case KV_ANSWER_NOT_FOUND:
	case KV_ANSWER_LOST:
	case KV_ANSWER_REFUSED:
		break; /* a member never gives these answers to a write, so they are ignored */
	}
}

/* Fails all writes, because this host's access key does not allow writing. The session could not be registered, so all writes are still
 * in the waiting list. */
static void take_denial(struct session *session, const struct kv_answer_body *answer)
{
	struct window_write *write;
	(void)snprintf(session->denied, sizeof session->denied, "the member refused the request: %.*s",
		       (int)answer->size, (const char *)answer->data);
	while ((write = TAILQ_FIRST(&session->window.waiting)) != NULL)
		session_fail_write(session, request_of_write(write), KV_ANSWER_REFUSED);
}

static void take_register(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
			  uint64_t now_ms)
{
	if ((id & ID_REST_MASK) != (session->incarnation & ID_REST_MASK) || session->id != 0)
		return;
	session->registered_ms = 0;
	if (answer->answer == KV_ANSWER_OK && answer->status == KV_OK && answer->number != 0) {
		session->id = answer->number;
		session->counters.sessions++;
		session->write_pace_ms = HOLD_MS_MIN;
		session->write_resend_ms = RESEND_MS_MIN;
		members_log(session->members, 6, "session-registered", NULL, "registered session %llu",
			    (unsigned long long)session->id);
		return;
	}
	if (answer->answer == KV_ANSWER_DISK_FULL || answer->answer == KV_ANSWER_BUSY)
		/* if the writes that wait for the session's registration time out, they report this refusal as the cause */
		session->write_record.refusal = answer->answer;
	if (answer->answer == KV_ANSWER_REFUSED)
		take_denial(session, answer);
	else if (answer->answer == KV_ANSWER_NOT_LEADER || answer->answer == KV_ANSWER_UNKNOWN)
		members_deny(session->members, member, now_ms);
	else if (answer->answer == KV_ANSWER_BAD_REQUEST && !session->plain)
		session->plain = true; /* register again without a nonce, because the cluster's feature level does not support nonces */
	else
		session_hold_writes(session, now_ms);
}

/* Replies to reads ------------------------------------------------------------------------------------- */

/* Returns the kind of the answer to a read, or ANSWER_NONE if the answer is malformed. */
static enum answer_kind read_answer(const struct request *request, const struct kv_answer_body *answer)
{
	struct kv_results results;
	struct kv_range_page page;
	if (is_question(request))
		return ANSWER_OK;
	if (answer->size > KV_RESULTS_SIZE_MAX)
		return ANSWER_NONE;
	if (answer->answer == KV_ANSWER_NOT_FOUND)
		return ANSWER_NOT_FOUND;
	if (request->type == KV_REQUEST_GET)
		return answer->size <= KV_VALUE_SIZE_MAX ? ANSWER_VALUE : ANSWER_NONE;
	if (request->type == KV_REQUEST_RANGE)
		return kv_range_page_decode(answer->data, answer->size, &page) ? ANSWER_PAGE : ANSWER_NONE;
	if (!kv_results_decode(answer->data, answer->size, &results))
		return ANSWER_NONE;
	return answer->status == KV_DONE ? ANSWER_RESULTS : ANSWER_CHECK_FAILED;
}

static void finish_read(struct session *session, struct read_queue *queue, struct request *request,
			const struct kv_answer_body *answer, uint64_t now_ms)
{
	enum answer_kind kind = read_answer(request, answer);
	if (kind == ANSWER_NONE)
		return;				   /* a malformed answer is ignored, and the read is sent again later */
	/* Only an answer to the oldest read counts as progress, because that read may have been dropped even if later reads are
	 * answered. */
	if (request == TAILQ_FIRST(&queue->all)) {
		queue->progress_ms = now_ms;
		queue->resend_ms = RESEND_MS_MIN;
	}
	remove_read(session, request);
	queue->pace_ms = HOLD_MS_MIN;
	queue->record = (struct record){.worked_ms = now_ms};
	request->number = answer->number;
	request->answer = (uint8_t)kind;
	if (kind == ANSWER_OK) {
		const struct engine_events *events = &session->engine->options.events;
		events->replied(events->arg, request->member, request->expected, answer);
		request->number = request->copies;
	}
	session_answer(session, request, answer->data, answer->size);
	session_end(session, request);
}

static void hold_read(struct read_queue *queue, struct request *request, uint8_t cause, uint64_t now_ms)
{
	request->cause = queue->record.refusal = cause;
	read_again(queue, request);
	if (queue->hold_until_ms > now_ms)
		return; /* the read queue is already paused, because an earlier read in the same frame was refused */
	queue->hold_until_ms = now_ms + queue->pace_ms;
	double_up(&queue->pace_ms, HOLD_MS_MAX);
}

static void take_read(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		      uint64_t now_ms)
{
	uint32_t slot = (uint32_t)(id & 0xffff);
	struct request *request = slot < session->table.capacity ? session->table.slots[slot] : NULL;
	if (request == NULL || request->id != id || request->member != member)
		return; /* the read was sent again since, or its client is gone */
	struct read_queue *queue = queue_of(session, request);
	request->copies -= answer->answer != KV_ANSWER_UNKNOWN;
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
	case KV_ANSWER_NOT_FOUND:
		finish_read(session, queue, request, answer, now_ms);
		break;
	case KV_ANSWER_NOT_LEADER:
	case KV_ANSWER_LOST:
	case KV_ANSWER_UNKNOWN:
		if (request->kind == REQUEST_STALE) {
			hold_read(queue, request, answer->answer, now_ms);
			break;
		}
		request->cause = queue->record.refusal = answer->answer;
		read_again(queue, request);
		members_deny(session->members, member, now_ms);
		break;
	case KV_ANSWER_BUSY:
	case KV_ANSWER_NOT_READY:
	case KV_ANSWER_DISK_FULL:
		if (request->kind == REQUEST_STALE && answer->answer == KV_ANSWER_NOT_READY)
			members_note_without_data(session->members, member, now_ms);
		hold_read(queue, request, answer->answer, now_ms);
		break;
	case KV_ANSWER_BAD_REQUEST:
	case KV_ANSWER_REFUSED:
		if (is_question(request)) {
			finish_read(session, queue, request, answer, now_ms);
			break;
		}
		remove_read(session, request);
		answer_refused(session, request);
		session_end(session, request);
		break;
	}
}

void session_reply(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	switch (request_id_type(id)) {
	case ID_REGISTER:
		take_register(session, member, id, answer, now_ms);
		break;
	case ID_WRITE:
		take_write(session, member, id, answer, now_ms);
		break;
	case ID_READ:
		take_read(session, member, id, answer, now_ms);
		break;
	case ID_STATUS:
		status_note_answer(&session->status, member, id, answer);
		break;
	default:
		break; /* the reply has a request id that this engine never issued */
	}
}

/* Sending: as few frames as possible ------------------------------------------------------------------- */

#define SEND_AGAIN_MS 2u

/* The requests in one frame. They are marked as unsent again if the frame cannot be sent. */
struct batch {
	unsigned member;
	struct read_queue *queue;
	uint64_t first_write; /* the sequence number of the frame's first write; 0: the frame has no write */
	uint64_t end_write;
	uint64_t counter; /* the number of reads sent before this frame; the ids of this frame's reads contain higher numbers */
	struct request *first_read;
	bool registers;
	bool full;
};

static uint64_t nonce_of(const struct session *session)
{
	return RAFT_LEVEL_MAX < KV_COMMAND_LEVEL_NONCE || session->plain ? 0 : session->nonce;
}

static void add_register(struct session *session, struct batch *batch, uint64_t now_ms)
{
	struct kv_command command = {.operation = KV_REGISTER, .expected = session->nonce, .nonce = nonce_of(session)};
	if (session->registered_ms != 0)
		return;
	uint8_t *body = members_add(session->members, batch->member, request_id(ID_REGISTER, session->incarnation),
				    KV_REQUEST_COMMAND, (uint32_t)kv_command_size(&command));
	if (body == NULL) {
		batch->full = true;
		return;
	}
	kv_command_encode(&command, body);
	session->registered_ms = now_ms;
	batch->registers = true;
}

static uint64_t write_id(const struct session *session, uint64_t sequence)
{
	raft_assert(sequence < UINT64_C(1) << 44);
	return request_id(ID_WRITE,
			  (session->incarnation & 31) << 56 | (session->window.epoch & 0xfff) << 44 | sequence);
}

static bool add_write(struct session *session, const struct batch *batch, const struct request *request)
{
	struct kv_command command = {
		.operation = request->operation,
		.session = session->id,
		.sequence = request->write.sequence,
		.acknowledged = window_acknowledged(&session->window),
		.expected = request->expected,
		.nonce = nonce_of(session),
		.key = request->bytes,
		.key_size = request->key_size,
		.value = request->bytes + request->key_size,
		.value_size = request->value_size,
	};
	raft_assert(kv_command_size(&command) == request->write.size);
	uint8_t *body = members_add(session->members, batch->member, write_id(session, request->write.sequence),
				    KV_REQUEST_COMMAND, request->write.size);
	if (body != NULL)
		kv_command_encode(&command, body);
	return body != NULL;
}

static void add_writes(struct session *session, struct batch *batch, uint64_t now_ms)
{
	struct window_write *write;
	if (window_is_empty(&session->window) || session->lost != SESSION_KNOWN ||
	    !members_is_confirmed(session->members) || now_ms < session->write_hold_until_ms)
		return;
	if (session->id == 0) {
		add_register(session, batch, now_ms);
		return;
	}
	while (!batch->full && (write = window_take(&session->window)) != NULL) {
		if (!add_write(session, batch, request_of_write(write))) {
			window_untake(&session->window, write->sequence);
			batch->full = true;
			break;
		}
		if (batch->first_write == 0)
			batch->first_write = write->sequence;
		batch->end_write = write->sequence + 1;
	}
}

static uint32_t read_size(const struct request *request)
{
	if (request->type == KV_REQUEST_RANGE || is_question(request))
		return request->asked_size;
	return request->type == KV_REQUEST_READ ? KV_READ_BODY_SIZE(request->asked_size)
						: KV_GET_BODY_SIZE(request->key_size);
}

static void encode_read(const struct session *session, const struct request *request, uint8_t *body)
{
	uint8_t flags = 0;
	if (request->kind == REQUEST_STALE)
		flags = KV_GET_STALE;
	else if (request->follows_write && members_orders_reads(session->members))
		flags = KV_GET_ORDERED;
	if (request->type == KV_REQUEST_RANGE) {
		memcpy(body, request->bytes, request->asked_size);
		body[0] |= flags; /* the first byte of an encoded range holds its flags */
	} else if (request->type == KV_REQUEST_READ) {
		kv_read_encode(body, flags, request->bytes, request->asked_size);
	} else if (request->type == KV_REQUEST_GET) {
		kv_get_encode(body, flags, request->bytes, request->key_size);
	} else {
		memcpy(body, request->bytes, request->asked_size);
	}
}

static void add_reads(struct session *session, struct batch *batch, uint64_t now_ms)
{
	struct read_queue *queue = batch->queue;
	if (now_ms < queue->hold_until_ms || batch->full)
		return;
	for (; queue->cursor != NULL && queue->expected_bytes < READS_EXPECTED_MAX;
	     queue->cursor = TAILQ_NEXT(queue->cursor, entry)) {
		struct request *request = queue->cursor;
		if (request->id != 0)
			continue;
		uint64_t id = request_id(ID_READ, ++session->table.counter << 16 | request->slot);
		uint8_t *body = members_add(session->members, batch->member, id, request->type, read_size(request));
		if (body == NULL) {
			batch->full = true;
			return;
		}
		encode_read(session, request, body);
		if (queue->n_in_flight++ == 0)
			queue->progress_ms = now_ms;
		queue->expected_bytes += request->expected_size;
		queue->member = batch->member;
		request->member = (uint8_t)batch->member;
		request->id = id;
		request->copies++;
		if (batch->first_read == NULL)
			batch->first_read = request;
	}
}

/* Marks the batch's reads as unsent, because their frame could not be sent. */
static void take_reads_back(const struct batch *batch)
{
	batch->queue->cursor = batch->first_read;
	for (struct request *request = batch->first_read; request != NULL; request = TAILQ_NEXT(request, entry))
		if ((request->id & ID_REST_MASK) >> 16 > batch->counter) {
			land(batch->queue, request);
			request->copies--;
		}
}

static bool send_batch(struct session *session, struct batch *batch, uint64_t now_ms)
{
	if (batch->first_write == 0 && batch->first_read == NULL && !batch->registers) {
		if (batch->full)
			session->send_again_ms = now_ms + SEND_AGAIN_MS; /* no memory */
		return false;
	}
	if (members_send(session->members, batch->member, now_ms) < 0) {
		if (batch->first_write != 0)
			window_untake(&session->window, batch->first_write);
		if (batch->first_read != NULL)
			take_reads_back(batch);
		if (batch->registers)
			session->registered_ms = 0;
		session->send_again_ms = now_ms + SEND_AGAIN_MS;
		return false;
	}
	if (batch->registers || (batch->first_write != 0 && session->window.n_in_flight == 0))
		session->write_progress_ms = now_ms;
	if (batch->first_write != 0)
		window_sent(&session->window, batch->first_write, batch->end_write);
	session->counters.frames++;
	return true;
}

static void send_to(struct session *session, int member, struct read_queue *queue, uint64_t now_ms)
{
	struct batch batch;
	if (member == MEMBERS_NONE)
		return;
	do {
		batch = (struct batch){.member = (unsigned)member, .queue = queue, .counter = session->table.counter};
		if (queue == &session->reads)
			add_writes(session, &batch, now_ms);
		add_reads(session, &batch, now_ms);
	} while (send_batch(session, &batch, now_ms) && batch.full);
}

static void session_send(struct session *session, uint64_t now_ms)
{
	if (now_ms < session->send_again_ms)
		return;
	session->send_again_ms = 0;
	/* A leader that was found in this turn gets no requests until the next turn, because follow_leader must first mark the requests
	 * in flight for resending. */
	if (session->generation_seen == members_generation(session->members))
		send_to(session, members_leader(session->members, now_ms), &session->reads, now_ms);
	if (session->stale.cursor != NULL)
		send_to(session, members_any(session->members, now_ms), &session->stale, now_ms);
}

/* Turns ------------------------------------------------------------------------------------------------ */

static bool wants_leader(const struct session *session)
{
	return !window_is_empty(&session->window) || !TAILQ_EMPTY(&session->reads.all) ||
	       session->engine->wants_leader || watches_want_leader(session->engine->watches);
}

void session_turn(struct session *session, uint64_t now_ms)
{
	for (uint32_t lost = members_take_lost(session->members); lost != 0; lost &= lost - 1)
		reads_restart(&session->stale, __builtin_ctz(lost));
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
	make_way(session, now_ms);
	session_send(session, now_ms);
	members_tick(session->members, now_ms, wants_leader(session));
}

static uint64_t queue_due_ms(const struct read_queue *queue, uint64_t poke_ms, uint64_t now_ms)
{
	uint64_t due = UINT64_MAX;
	if (queue->n_in_flight > 0)
		due = min_u64(due,
			      queue->progress_ms + poke_ms > now_ms ? queue->progress_ms + poke_ms : now_ms + poke_ms);
	if (queue->cursor != NULL && queue->hold_until_ms > now_ms)
		due = min_u64(due, queue->hold_until_ms);
	return due;
}

uint64_t session_due_ms(struct session *session, uint64_t now_ms)
{
	uint64_t poke_ms = members_silence_ms(session->members) / 2 + 1;
	uint64_t due = members_due_ms(session->members, now_ms, wants_leader(session));
	due = min_u64(due, deadlines_due_ms(&session->deadlines));
	due = min_u64(due, queue_due_ms(&session->reads, poke_ms, now_ms));
	due = min_u64(due, queue_due_ms(&session->stale, poke_ms, now_ms));
	if (!TAILQ_EMPTY(&session->status_requests))
		due = min_u64(due, session->status.deadline_ms);
	if (session->window.n_in_flight > 0 || session->registered_ms != 0) {
		uint64_t progress = session->write_progress_ms + poke_ms;
		due = min_u64(due, progress > now_ms ? progress : now_ms + poke_ms);
	}
	if (session->write_hold_until_ms > now_ms)
		due = min_u64(due, session->write_hold_until_ms);
	if (session->send_again_ms != 0)
		due = min_u64(due, session->send_again_ms);
	return due;
}

void session_get_stats(const struct session *session, struct engine_stats *stats)
{
	const struct window *window = &session->window;
	stats->counters = session->counters;
	stats->queues = (struct session_queues){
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
