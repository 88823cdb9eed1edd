/* See session.h: what the members answer. README.md, "Writes", says why each answer is treated as it is. */
#include "bridge/engine/session_internal.h"

#include "daemon/base/assert.h"

#include <stdio.h>

#define MUTED_MS 1000u /* each refusal delays all writes, so the next attempt to publish waits this long */

static const char refused_text[] = "the members refused the request as malformed; this is a bug in raft-kv, please "
				   "report it";

static const char unknown_request_text[] = "not all members know this request, or feature_level_max holds it back; "
					   "nothing was written. See 'raftctl status'";

static const char taken_before_text[] =
	"a member refused the write, but an earlier leader may have taken it: read the key before "
	"you write it again";

/* A cluster refuses requests that some of its members do not know yet. */
static void answer_refused(struct session *session, struct request *request)
{
	bool is_new =
		request->kind == REQUEST_WRITE ? request->operation >= KV_TRANSACTION : request->type != KV_REQUEST_GET;
	session_answer_problem(session, request, is_new ? LINE_E_UNKNOWN_COMMAND : LINE_E_INTERNAL,
			       is_new ? unknown_request_text : refused_text);
}

/* Writes ----------------------------------------------------------------------------------------------- */

/* What a transaction answers with. True: it goes on with a further step. */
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
			session_repeat(session, request, now_ms);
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
	/* Answers come in order: those to later writes say nothing of one that was lost. */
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
		session_answer_store_full(session, request); /* and no earlier copy was applied */
	} else if (request->answer == ANSWER_NONE) {
		request->number = answer->number;
		request->answer = answer->status == KV_OK	   ? ANSWER_OK
				  : answer->status == KV_NOT_FOUND ? ANSWER_NOT_FOUND
								   : ANSWER_MISMATCH;
		session_answer(session, request, NULL, 0);
	}
	session_end(session, request);
}

/* The copy is in no log, or had no effect. Returns true if that is a cause to send again. */
static bool reject_write(struct session *session, struct request *request, uint64_t epoch, uint8_t cause)
{
	bool current = window_reject(&session->window, &request->write, epoch, cause);
	session->write_record.refusal = cause;
	/* Its client was told that it may be applied; now it surely is not, and shall not be a surprise later. */
	if (request->write.abandoned && !request->write.voided && request->write.copies == 0)
		session_void(session, request);
	return current;
}

/* The write will never be accepted: its place is filled with a command that does nothing. A transaction that publishes is first tried
 * without its messages, which clusters below KV_COMMAND_LEVEL_MESSAGE refuse. */
static void refuse_write(struct session *session, struct request *request, uint64_t epoch, uint64_t now_ms)
{
	bool current = reject_write(session, request, epoch, KV_ANSWER_BAD_REQUEST);
	if (request->write.copies > 0) {
		session_answer_problem(session, request, LINE_E_UNKNOWN, taken_before_text);
		request->write.abandoned = true;
		session_probe_write(session, request); /* or it would be refused for ever, and all writes after it */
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

/* The leader takes no write that adds to the store. Its client is told at once: deletes wait after it. */
static void take_store_full(struct session *session, struct request *request, uint64_t epoch, uint64_t now_ms)
{
	bool current = reject_write(session, request, epoch, CAUSE_STORE_FULL);
	struct window_write *write = &request->write;
	if (write->copies > 0)
		session_probe_write(session, request);
	else if (!write->voided)
		session_fail_write(session, request, CAUSE_STORE_FULL);
	if (current) /* without a pause: the writes behind it may be those of another application */
		session_restart_writes(session, now_ms);
}

/* Its client is told at once, and reads that wait for it go on. Others of the same frame may be refused yet, so it ends with them, after the
 * frame. */
static void end_write_early(struct session *session, struct request *request, uint64_t now_ms)
{
	if (request->write.copies > 0 || !request->deadline.set)
		return;
	deadlines_clear(&session->deadlines, &request->deadline);
	deadlines_set(&session->deadlines, &request->deadline, now_ms);
}

/* A copy that is sent shortly before the deadline has no answer by then, and the client would be told that the write may have been applied. */
static void end_last_try(struct session *session, struct request *request, uint64_t now_ms)
{
	/* The leader returns the values of those before it first: it has more time while these are answered. */
	request->aged |= request->returns && request->write.copies == 0;
	if (request->deadline.ms <= session_next_answer_ms(session, now_ms))
		end_write_early(session, request, now_ms);
}

/* The leader has no room now. */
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

/* One before it was rejected, or did not reach the log: all are sent again. */
static void take_out_of_order(struct session *session, struct request *request, uint64_t epoch, uint64_t expected,
			      uint64_t now_ms)
{
	const struct window *window = &session->window;
	if (!reject_write(session, request, epoch, KV_ANSWER_BUSY)) {
		end_last_try(session, request, now_ms);
		return;
	}
	if (expected < window_acknowledged(window) || expected > request->write.sequence) {
		/* The members' idea of the session is not one that this process ever had. */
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

/* This process has no answer to it, so another client does: in a cluster that was founded again, another bridge got this session. */
static void take_acknowledged(struct session *session, struct request *request, uint64_t epoch)
{
	if (session->lost == SESSION_KNOWN)
		members_log(
			session->members, 3, "session-broken", NULL,
			"another client uses session %llu and has acknowledged write %llu; registering another session",
			(unsigned long long)session->id, (unsigned long long)request->write.sequence);
	(void)reject_write(session, request, epoch, KV_ANSWER_OK); /* lost whatever the epoch */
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
		(void)reject_write(session, request, epoch, KV_ANSWER_OK); /* lost whatever the epoch */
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
	/* No status that there is: a broken member. The write's fate cannot be found out any more. */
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
		return; /* of an earlier session, or answered before */
	struct request *request = request_of_write(write);
	/* An older epoch is as good as any other older one. */
	uint64_t epoch = ((id >> 44) & 0xfff) == (window->epoch & 0xfff) ? window->epoch : window->epoch - 1;
	switch ((enum kv_answer)answer->answer) {
	case KV_ANSWER_OK:
		/* Only one member's answers come in order: another one may have answered a read before this write was applied. */
		if (session->reads.n_in_flight > 0 && member != session->reads.member)
			reads_restart(&session->reads);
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
		break; /* not answers to a write */
	}
}

/* The key of this host allows no writes. Without a session, none has a number. */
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
		session->write_record.refusal = answer->answer; /* the writes that wait fail for this reason */
	if (answer->answer == KV_ANSWER_REFUSED)
		take_denial(session, answer);
	else if (answer->answer == KV_ANSWER_NOT_LEADER || answer->answer == KV_ANSWER_UNKNOWN)
		members_deny(session->members, member, now_ms);
	else if (answer->answer == KV_ANSWER_BAD_REQUEST && !session->plain)
		session->plain = true; /* the cluster is of an older level */
	else
		session_hold_writes(session, now_ms);
}

/* Reads ------------------------------------------------------------------------------------------------ */

/* ANSWER_NONE: the answer makes no sense. */
static enum answer_kind read_answer(const struct request *request, const struct kv_answer_body *answer)
{
	struct kv_results results;
	struct kv_range_page page;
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
		return;			/* as if lost */
	if (request == queue->oldest) { /* as for writes */
		queue->progress_ms = now_ms;
		queue->resend_ms = RESEND_MS_MIN;
	}
	session_begin_end_of_read(session, queue, request);
	queue->pace_ms = HOLD_MS_MIN;
	queue->record = (struct record){.worked_ms = now_ms};
	request->number = answer->number;
	request->answer = (uint8_t)kind;
	session_answer(session, request, answer->data, answer->size);
	session_end(session, request);
}

static void hold_read(struct read_queue *queue, struct request *request, uint8_t cause, uint64_t now_ms)
{
	request->cause = queue->record.refusal = cause;
	reads_again(queue, request);
	if (queue->hold_until_ms > now_ms)
		return; /* others of the same frame were rejected too */
	queue->hold_until_ms = now_ms + queue->pace_ms;
	queue->pace_ms = queue->pace_ms * 2 < HOLD_MS_MAX ? queue->pace_ms * 2 : HOLD_MS_MAX;
}

static void take_read(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		      uint64_t now_ms)
{
	struct request *request = reads_find(&session->table, id);
	if (request == NULL || request->member != member)
		return; /* sent again since, or its client is gone */
	struct read_queue *queue = request->kind == REQUEST_READ ? &session->reads : &session->stale;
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
		reads_again(queue, request);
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
		session_begin_end_of_read(session, queue, request);
		answer_refused(session, request);
		session_end(session, request);
		break;
	}
}

void session_reply(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	if (answer->size > KV_RESULTS_SIZE_MAX && request_id_type(id) == ID_READ)
		return;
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
		status_take(&session->status, member, id & ID_REST_MASK, answer);
		break;
	default:
		break; /* an id that was never given out */
	}
}
