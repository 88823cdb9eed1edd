/* See client.h: answers in the order of their requests, written once a turn. */
#include "bridge/front/client_internal.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

size_t client_output_max(const struct client *client)
{
	if (client->clients->output_bytes >= OUTPUT_BYTES_SCARCE)
		return CLIENT_OUTPUT_MIN;
	return client->stuffed ? CLIENT_STUFFED_OUTPUT : CLIENT_OUTPUT_MAX;
}

/* A request that the codec answered itself has the answer's bytes; the codec writes all others. */
static void emit(struct client *client, const struct answer *answer)
{
	struct clients *clients = client->clients;
	struct output output = {.pool = clients->options.pool, .buffer = &client->out};
	size_t before = client->out.capacity;
	raft_assert(answer->kind != ANSWER_NONE);
	if (client->dead || client->closing)
		return;
	client->writing = true;
	if (answer->asked == REQUEST_LOCAL && answer->kind == ANSWER_TEXT)
		output_add(&output, answer->data, answer->size);
	else
		client->speaker.codec->write(&client->speaker, answer, &output);
	client->writing = false;
	if (output.failed)
		client_kill(client);
	client_mark_dirty(client);
	client_count_output(client, before);
}

void client_emit_problem(struct client *client, const struct line_problem *problem)
{
	emit(client, &(struct answer){.asked = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = problem});
}

/* The queue -------------------------------------------------------------------------------------------- */

void client_append(struct client *client, struct request *request)
{
	raft_assert(request->client == NULL && request->next == NULL);
	request->client = client;
	if (client->tail != NULL)
		client->tail->next = request;
	else
		client->head = request;
	client->tail = request;
	client->n_requests++;
	if (request->answer == ANSWER_NONE) {
		client->unanswered[request_group(request)]++;
		client->n_logged = (uint16_t)(client->n_logged + request->logged);
	}
}

static void pop(struct client *client)
{
	struct request *request = client->head;
	client->head = request->next;
	if (client->head == NULL)
		client->tail = NULL;
	raft_assert(client->n_requests > 0 && request->client == client);
	client->n_requests--;
	request->next = NULL;
	request->client = NULL;
	if (request->value != NULL)
		client->stash_bytes -= request->value_size;
	request_release(client->clients->options.pool, request);
}

static bool has_room_for(const struct client *client, const struct request *request, uint32_t size)
{
	/* The next one in turn is taken whatever its size, so that a connection always gets on. */
	if (request == client->head)
		return client->out.len < client_output_max(client);
	return client->out.len + client->stash_bytes + size < client_output_max(client);
}

/* Keeps an answer until its turn. False: no memory. */
static bool stash(struct client *client, struct request *request, const uint8_t *data, uint32_t size)
{
	raft_assert(request->value == NULL);
	if (size == 0)
		return true; /* a write whose fate is open is sent again: its own value_size stays */
	request->value = pool_get(client->clients->options.pool, size, &request->value_capacity);
	if (request->value == NULL)
		return false;
	memcpy(request->value, data, size);
	request->value_size = size;
	client->stash_bytes += size;
	return true;
}

static void expect(uint32_t *estimate, uint32_t size, uint32_t fading)
{
	uint32_t faded = *estimate - *estimate / fading;
	*estimate = size >= faded ? size + 1 : faded;
}

static void take_back_answer(struct client *client, struct request *request)
{
	if (request->value != NULL)
		client->stash_bytes -= request->value_size;
	pool_put(client->clients->options.pool, request->value, request->value_capacity);
	request->value = NULL;
	request->value_size = request->asked_size; /* it may go by way of the log next */
	request->answer = ANSWER_NONE;
	client->unanswered[GROUP_READS]++;
}

/* This read and all after it are to be sent again: a later one must not show an older value. */
static void park_from(struct client *client, struct request *request)
{
	for (; request != NULL; request = request->next) {
		if (request_group(request) != GROUP_READS || request->answer == ANSWER_PROBLEM || request->stranded)
			continue;
		if (request->parked)
			break; /* and so are all after it */
		if (request->answer != ANSWER_NONE)
			take_back_answer(client, request);
		else
			session_withdraw(client->clients->options.session, request);
		request->parked = true;
		client->n_parked++;
	}
	client_mark_ready(client);
}

/* The same for one whose answer has just arrived. */
static bool park(struct client *client, struct request *request)
{
	raft_assert(!request->parked);
	request->parked = true;
	client->n_parked++;
	park_from(client, request->next);
	return false;
}

/* A copy of an earlier read that was sent later may have brought a newer value. */
static bool is_outdated(const struct client *client, const struct request *request)
{
	return request->kind == REQUEST_READ && request->answer != ANSWER_PROBLEM && request->id < client->last_read;
}

/* A read may show an older state than one before it, of which a copy was sent later. It is asked again at once, before a write may follow.
 * all: not only the next read is looked at. */
static void park_outdated(struct client *client, bool all)
{
	uint64_t last = client->last_read;
	for (struct request *request = client->head; request != NULL && !request->parked; request = request->next) {
		if (request->kind != REQUEST_READ || request->answer == ANSWER_PROBLEM || request->stranded)
			continue;
		if ((request->answer != ANSWER_NONE || request->in_flight) && request->id < last) {
			park_from(client, request);
			return;
		}
		if (!all)
			return;
		if (request->answer != ANSWER_NONE)
			last = request->id;
	}
}

static void emit_head(struct client *client, const uint8_t *data, uint32_t size)
{
	const struct request *request = client->head;
	if (request->kind == REQUEST_READ && request->answer != ANSWER_PROBLEM)
		client->last_read = request->id;
	const struct answer answer = request_answer(request, data, size);
	emit(client, &answer);
	pop(client);
}

void client_emit_answered(struct client *client)
{
	while (client->head != NULL && client->head->answer != ANSWER_NONE) {
		if (is_outdated(client, client->head)) {
			park_from(client, client->head);
			return;
		}
		const struct request *head = client->head;
		/* Without a value, the size is of what was asked. */
		emit_head(client, head->value, head->value != NULL ? head->value_size : 0);
	}
}

bool clients_answered(void *arg, struct request *request, const uint8_t *data, uint32_t size)
{
	struct client *client = request->client;
	enum order_group group = request_group(request);
	raft_assert(*(struct clients **)arg == client->clients && request->answer != ANSWER_NONE);
	if (client->dead)
		return true;
	if (request->logged && !request->hopeless && request->answer == ANSWER_PROBLEM &&
	    client_strand(client, request))
		return true;
	if (request->repeats)
		client->deleting = false;
	client->n_logged = (uint16_t)(client->n_logged - request->logged);
	if ((group == GROUP_READS || request->logged) && request->answer != ANSWER_PROBLEM) {
		expect(&client->estimate, size, 8);
		expect(&client->clients->estimate, size, 64);
		client_note_size(client, request, size);
	}
	if (group == GROUP_READS && request->answer != ANSWER_PROBLEM) {
		if (is_outdated(client, request) || !has_room_for(client, request, size))
			return park(client, request);
	}
	if (request == client->head) {
		client->unanswered[group]--;
		emit_head(client, data, size);
		client_emit_answered(client);
		if (group == GROUP_READS)
			park_outdated(client, false);
	} else {
		bool kept = request->kind == REQUEST_LOCAL || stash(client, request, data, size);
		if (!kept && group == GROUP_READS && request->answer != ANSWER_PROBLEM)
			return park(client, request);
		if (!kept)
			client_kill(client);
		client->unanswered[group]--;
		if (request->kind == REQUEST_READ)
			park_outdated(client, true);
	}
	if (client->in.len > 0 || client->held != NULL || client->n_parked > 0 || client->n_stranded > 0 ||
	    (client->watched & EV_READ) == 0)
		client_mark_ready(client);
	return true;
}

static void answer_local(struct client *client, const struct answer *answer)
{
	if (client->head == NULL) {
		emit(client, answer);
		return;
	}
	struct request *request = request_new(client->clients->options.pool,
					      &(struct request_call){.kind = REQUEST_LOCAL}, &key_space_all);
	if (request == NULL || !stash(client, request, answer->data, answer->size)) {
		if (request != NULL)
			request_release(client->clients->options.pool, request);
		client_kill(client);
		return;
	}
	request->answer = (uint8_t)answer->kind;
	if (answer->problem != NULL)
		request->problem = *answer->problem;
	request->form = answer->form;
	client_append(client, request);
}

void client_answer(struct client *client, const void *data, size_t size)
{
	raft_assert(size <= UINT32_MAX);
	answer_local(
		client,
		&(struct answer){.asked = REQUEST_LOCAL, .kind = ANSWER_TEXT, .data = data, .size = (uint32_t)size});
}

void client_answer_problem(struct client *client, const struct line_problem *problem)
{
	answer_local(client, &(struct answer){.asked = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = problem});
}

void client_push(struct client *client, const void *data, size_t size)
{
	if (!client->dead && client->out.len > client_output_max(client) + CLIENT_UNREAD_MAX)
		client_shed_slow(client); /* it would get messages for ever */
	else
		emit(client,
		     &(struct answer){
			     .asked = REQUEST_LOCAL, .kind = ANSWER_TEXT, .data = data, .size = (uint32_t)size});
}

void client_refuse(struct client *client, const struct request_call *call, const struct line_problem *problem)
{
	answer_local(client,
		     &(struct answer){
			     .asked = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .form = call->form, .problem = problem});
}

/* Writing ---------------------------------------------------------------------------------------------- */

void client_write(struct client *client)
{
	struct buffer *out = &client->out;
	bool was_full = out->len + client->stash_bytes >= client_output_max(client);
	raft_assert(!client->dead);
	while (out->len > 0) {
		ssize_t n = send(client->fd, out->bytes + out->at, out->len, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
			break;
		if (n <= 0) {
			client_kill(client);
			return;
		}
		raft_assert((size_t)n <= out->len);
		out->at += (uint32_t)n;
		out->len -= (uint32_t)n;
	}
	if (client->watching)
		client_watch_resume(client);
	client->stuffed = client->stuffed && out->len > 0;
	client->drained |= was_full && out->len + client->stash_bytes < client_output_max(client);
	short reads = client_may_run_ahead(client) ? EV_READ : client->watched & EV_READ;
	client_watch(client, (short)(reads | (out->len > 0 ? EV_WRITE : 0)));
	if (out->len == 0 && out->bytes != NULL) {
		client->clients->output_bytes -= out->capacity;
		buffer_release(client->clients->options.pool, out);
	}
	if (client->in.len > 0 || client->held != NULL || client->n_parked > 0 ||
	    ((client->watched & EV_READ) == 0 && !client->eof))
		client_mark_ready(client);
}
