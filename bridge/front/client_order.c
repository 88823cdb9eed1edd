/*
 * See client.h: which requests of a connection may be under way together.
 *
 * A read sees the writes before it on its connection, and none after it. So an ordinary read is never under way together with a write. A
 * read by way of the log may be: it is a transaction that writes nothing, and has its place among the writes. It costs an entry of the log,
 * so a read that meets no write goes the ordinary way.
 *
 * The log fails where reads do not: while the leader's disk is full, for instance. A read that failed there is asked again the ordinary way,
 * as if it had waited for the writes before it. It must not see a later write, so it is stranded until the outcome of all writes is known.
 */
#include "bridge/front/client_internal.h"

#include "daemon/base/assert.h"
#include "kv/request.h"

/* More reads than these wait for their answers before a write: one round for all of them costs less than an entry of the log for each. */
#define TAKEN_ALONG_MAX 16u

uint32_t client_expected_size(const struct client *client)
{
	return client->estimate != 0 ? client->estimate : client->clients->estimate;
}

void client_note_large(struct client *client, const struct request *request, bool is_large)
{
	const uint8_t *key;
	uint16_t key_size;
	if (request->type != KV_REQUEST_RANGE &&
	    kv_steps_peek_key(request->bytes, request->asked_size, &key, &key_size))
		large_keys_note(&client->clients->large_keys, key, key_size, is_large);
}

static bool reads_large_key(const struct client *client, const struct request *request)
{
	struct kv_steps steps = {.cursor = request->bytes, .size = request->asked_size};
	struct kv_step step;
	if (client->clients->large_keys.n == 0)
		return false;
	while (kv_steps_next(&steps, &step))
		if (large_keys_has(&client->clients->large_keys, step.key, step.key_size))
			return true;
	return false;
}

static const char too_late_text[] = "no answer within request_timeout_ms; try again";

/* By way of the log ------------------------------------------------------------------------------------ */

static bool may_be_logged(const struct client *client, const struct request *request)
{
	const struct session *session = client->clients->options.session;
	return request->kind == REQUEST_READ && request->type != KV_REQUEST_RANGE && !client->deleting &&
	       client_expected_size(client) <= LOGGED_VALUE_MAX && session_takes_logged_reads(session) &&
	       session_has_room_for_values(session) && !reads_large_key(client, request);
}

static void make_logged(struct request *request)
{
	raft_assert(!request->in_session && request->key_size == 0);
	request->kind = REQUEST_WRITE;
	request->operation = KV_TRANSACTION;
	request->returns = request->logged = true;
}

/* The reads that were not sent yet, if there are no others and none after them is answered: it would show an older state than they. NULL:
 * there are. */
static struct request *find_unsent(struct client *client)
{
	struct request *first = NULL;
	unsigned n = client->unanswered[GROUP_READS];
	if (n == 0 || n > TAKEN_ALONG_MAX || client->n_parked > 0 || client->n_stranded > 0)
		return NULL;
	for (struct request *request = client->head; request != NULL; request = request->next) {
		if (request_group(request) != GROUP_READS)
			continue;
		if (request->answer != ANSWER_NONE && first == NULL)
			continue;
		if (request->answer != ANSWER_NONE || request->in_flight || !may_be_logged(client, request))
			return NULL;
		first = first != NULL ? first : request;
	}
	return first;
}

/* A write need not wait for reads that were read from the socket together with it. */
static void take_reads_along(struct client *client, uint64_t now_ms)
{
	struct session *session = client->clients->options.session;
	for (struct request *request = find_unsent(client); request != NULL; request = request->next) {
		if (request_group(request) != GROUP_READS || request->answer != ANSWER_NONE)
			continue;
		session_withdraw(session, request);
		make_logged(request);
		request->overtakes = true;
		client->unanswered[GROUP_READS]--;
		client->unanswered[GROUP_WRITES]++;
		client->n_logged++;
		uint64_t since_ms = request->since_ms;
		int r = session_submit(session, request, now_ms, now_ms);
		raft_assert(r == 0); /* a write always is taken */
		session_keep_time(session, request, since_ms);
	}
}

void client_choose_way(struct client *client, struct request *request, uint64_t now_ms)
{
	bool writing = client->unanswered[GROUP_WRITES] > 0, reading = client->unanswered[GROUP_READS] > 0;
	if (writing && !reading && may_be_logged(client, request))
		make_logged(request);
	if (request->kind != REQUEST_WRITE)
		return;
	if (request->operation == KV_PUT || request->operation == KV_CAS)
		large_keys_note(&client->clients->large_keys, request->bytes, request->key_size,
				request->value_size > LOGGED_VALUE_MAX);
	if (reading)
		take_reads_along(client, now_ms);
	request->overtakes = request->logged || client->n_logged > 0;
}

/* Waiting ---------------------------------------------------------------------------------------------- */

bool client_waits_for_values(const struct client *client, const struct request *request)
{
	return request != NULL && request->returns && !session_has_room_for_values(client->clients->options.session);
}

/* Nothing but a hold is in flight with a hold: what follows may rest on the key. */
bool client_must_hold(const struct client *client, const struct request *request)
{
	if (request->kind == REQUEST_WATCH)
		return client->head != NULL; /* what it writes needs no order among other answers */
	if (client->unanswered[GROUP_HOLDS] > 0 && request_group(request) != GROUP_LOCAL)
		return true;
	switch (request_group(request)) {
	case GROUP_HOLDS:
		return client->unanswered[GROUP_READS] + client->unanswered[GROUP_WRITES] > 0;
	case GROUP_WRITES:
		return client->unanswered[GROUP_READS] > 0 || client->deleting ||
		       client_waits_for_values(client, request);
	case GROUP_READS:
		return client->unanswered[GROUP_WRITES] > 0;
	case GROUP_STATUS:
		return client->unanswered[GROUP_STATUS] > 0;
	case GROUP_LOCAL:
	case N_GROUPS:
		break;
	}
	return false;
}

/* Stranded reads --------------------------------------------------------------------------------------- */

/* The session still has the request, so that another takes its place on the connection. */
bool client_strand(struct client *client, struct request *request)
{
	struct request *copy, **link = &client->head;
	raft_assert(request->logged && request->answer == ANSWER_PROBLEM && request->client == client);
	copy = request_copy(client->clients->options.pool, request);
	if (copy == NULL)
		return false;
	while (*link != request)
		link = &(*link)->next;
	*link = copy;
	copy->next = request->next;
	copy->client = client;
	if (client->tail == request)
		client->tail = copy;
	request->next = NULL;
	request->client = NULL;
	copy->kind = REQUEST_READ;
	copy->returns = copy->logged = false;
	copy->answer = ANSWER_NONE;
	copy->stranded = true;
	client->unanswered[GROUP_WRITES]--;
	client->unanswered[GROUP_READS]++;
	client->n_logged--;
	client->n_stranded++;
	client_mark_ready(client);
	return true;
}

/* Nothing was written, and nothing will be. */
static bool has_failed(const struct request *request)
{
	return request->answer == ANSWER_PROBLEM && request->problem.error != LINE_E_UNKNOWN &&
	       request->problem.error != LINE_E_PARTIAL;
}

void client_free_stranded(struct client *client)
{
	const struct request *written = NULL; /* the last of them */
	if (client->n_stranded == 0 || client->unanswered[GROUP_WRITES] > 0)
		return;
	for (const struct request *request = client->head; request != NULL; request = request->next)
		if (request_group(request) == GROUP_WRITES && !has_failed(request))
			written = request;
	bool too_late = written != NULL;
	for (struct request *request = client->head; request != NULL; request = request->next) {
		too_late &= request != written;
		if (!request->stranded)
			continue;
		request->stranded = false;
		client->n_stranded--;
		if (too_late) {
			request->answer = ANSWER_PROBLEM;
			request->problem = (struct line_problem){.error = LINE_E_NO_QUORUM, .text = too_late_text};
			client->unanswered[GROUP_READS]--;
		} else {
			request->parked = true;
			client->n_parked++;
		}
	}
	client_emit_answered(client);
}
