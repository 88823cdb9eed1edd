/* See client.h: watching and ending connections. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "daemon/base/assert.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define DROPPED_PIECES_MAX 64u /* of input that nobody reads any more: a Unix socket holds far less */
#define LOOK_AGAIN_US 10000    /* a client that waits for nothing does not tell that it has read its answers */
#define REMOTE_READING_MS 500u /* that a client on TCP has to read an answer when the bridge stops */

/* Lists ------------------------------------------------------------------------------------------------ */

static void unlist(struct client *client)
{
	struct clients *clients = client->clients;
	switch ((enum client_list)client->list) {
	case LIST_NONE:
		break;
	case LIST_READY:
		TAILQ_REMOVE(&clients->ready, client, waiting);
		break;
	case LIST_STARVED:
		TAILQ_REMOVE(&clients->starved, client, waiting);
		break;
	case LIST_RETURNING:
		TAILQ_REMOVE(&clients->returning, client, waiting);
		break;
	}
	client->list = LIST_NONE;
}

void client_mark_ready(struct client *client)
{
	struct clients *clients = client->clients;
	if (client->dead || client->list == LIST_READY)
		return;
	unlist(client);
	client->list = LIST_READY;
	TAILQ_INSERT_TAIL(&clients->ready, client, waiting);
}

void client_mark_dirty(struct client *client)
{
	if (client->is_dirty)
		return;
	client->is_dirty = true;
	STAILQ_INSERT_TAIL(&client->clients->dirty, client, dirty);
}

/* Connections ------------------------------------------------------------------------------------------ */

/* The client sends requests that will not be executed, or has closed the connection. */
static void drop_piece(struct client *client)
{
	ssize_t n = recv(client->fd, client->clients->shared, SHARED_SIZE, MSG_DONTWAIT);
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR))
		client_kill(client);
}

static void on_client(evutil_socket_t fd, short what, void *arg)
{
	struct client *client = arg;
	raft_assert(client->fd == fd);
	if (client->closing) {
		drop_piece(client);
		return;
	}
	if (client->watched == WATCH_GONE) {
		/* A half-closed connection does not count: the client still reads. */
		struct pollfd closed = {.fd = fd, .events = client_leaves_at_end(client) ? POLLRDHUP : 0};
		if (poll(&closed, 1, 0) > 0)
			client_kill(client);
		return;
	}
	if ((what & EV_READ) != 0)
		client_readable(client);
	if ((what & EV_WRITE) != 0)
		client_mark_dirty(client);
}

void client_watch(struct client *client, short what)
{
	short events = (short)(what | EV_PERSIST);
	if ((what & (EV_READ | EV_WRITE)) == 0) {
		what = client->watching || !LIST_EMPTY(&client->holds) ? WATCH_GONE : 0;
		events = EV_READ | EV_ET | EV_PERSIST; /* one event for each change, and no more while input waits */
	}
	if (client->watched == what || client->dead)
		return;
	if (client->watched != 0)
		event_del(&client->event);
	client->watched = 0;
	if (what == 0)
		return;
	if (event_assign(&client->event, client->clients->options.base, client->fd, events, on_client, client) < 0 ||
	    event_add(&client->event, NULL) < 0) {
		client_kill(client);
		return;
	}
	client->watched = what;
}

void client_kill(struct client *client)
{
	if (client->dead)
		return;
	if (client->watched != 0)
		event_del(&client->event);
	client->watched = 0;
	client->dead = true;
	client_mark_dirty(client);
}

bool client_is_finished(const struct client *client)
{
	if (client->closing || client->out.len > 0 || client->head != NULL || client->held != NULL)
		return false;
	return client->quitting || (client->eof && client->in.len == 0);
}

static void leave_requests(struct client *client)
{
	client_watch_leave(client);
	struct session *session = client->clients->options.session;
	while (client->head != NULL) {
		struct request *request = client->head;
		client->head = request->next;
		request->next = NULL;
		request->client = NULL;
		session_leave(session, request);
	}
	if (client->held != NULL)
		session_leave(session, client->held); /* it never was in the session: this frees it */
	client->held = client->tail = NULL;
	client->n_requests = client->n_parked = client->n_logged = client->n_stranded = 0;
	client->stash_bytes = 0;
	memset(client->unanswered, 0, sizeof client->unanswered);
}

void client_end(struct client *client, const struct line_problem *why)
{
	struct hold *hold;
	if (client->dead || client->quitting)
		return;
	LIST_FOREACH(hold, &client->holds, owned)
	hold->request = NULL;
	leave_requests(client);
	client_emit_problem(client, why);
	client->quitting = true;
	client_mark_dirty(client);
}

void client_drop_input(struct clients *clients, int fd)
{
	if (shutdown(fd, SHUT_RD) < 0) /* no more comes, but by TCP */
		return;
	for (unsigned k = 0; k < DROPPED_PIECES_MAX && recv(fd, clients->shared, SHARED_SIZE, MSG_DONTWAIT) > 0; k++)
		;
}

static void client_free(struct client *client)
{
	struct clients *clients = client->clients;
	client_kill(client);
	client_leave_holds(client);
	if (client->speaker.codec->end != NULL)
		client->speaker.codec->end(&client->speaker);
	leave_requests(client);
	unlist(client);
	if (client->is_dirty)
		STAILQ_REMOVE(&clients->dirty, client, client, dirty);
	TAILQ_REMOVE(&clients->all, client, all);
	raft_assert(clients->n > 0);
	clients->n--;
	clients->listeners[client->listener].n--;
	if (client->in.capacity > SHARED_REST_MAX)
		clients->input_bytes -= client->in.capacity;
	clients->output_bytes -= client->out.capacity;
	buffer_release(clients->options.pool, &client->in);
	buffer_release(clients->options.pool, &client->out);
	if (client->quitting || client->closing)
		client_drop_input(clients, client->fd);
	close(client->fd);
	free(client);
}

void client_new(struct listener *listener, int fd)
{
	struct clients *clients = listener->clients;
	struct client *client = calloc(1, sizeof *client);
	if (client == NULL) {
		close(fd);
		return;
	}
	client->clients = clients;
	client->listener = (uint8_t)(listener - clients->listeners);
	client->speaker =
		(struct speaker){.codec = listener->place->redis ? resp_codec(clients->resp) : &clients->first.codec,
				 .space = &listener->place->space,
				 .guarded = listener->place->redis,
				 .may_flush = listener->place->may_flush};
	client->fd = fd;
	LIST_INIT(&client->holds);
	TAILQ_INSERT_TAIL(&clients->all, client, all);
	clients->n++;
	listener->n++;
	clients->accepted++;
	client_watch(client, EV_READ);
}

/* All connections --------------------------------------------------------------------------------------- */

int clients_new(const struct clients_options *options, struct clients **ret_clients)
{
	struct clients *clients = calloc(1, sizeof *clients);
	if (clients == NULL)
		return -ENOMEM;
	raft_assert(options->connections_max > 0 && options->sockets->n > 0);
	clients->options = *options;
	TAILQ_INIT(&clients->all);
	TAILQ_INIT(&clients->broken_watches);
	TAILQ_INIT(&clients->ready);
	TAILQ_INIT(&clients->starved);
	TAILQ_INIT(&clients->returning);
	STAILQ_INIT(&clients->dirty);
	clients->estimate = KV_VALUE_SIZE_MAX;
	clients->shared = malloc(SHARED_SIZE);
	if (clients->shared == NULL || !client_holds_start(clients) || !codecs_start(clients) ||
	    !listeners_start(clients)) {
		codecs_stop(clients);
		free(clients->shared);
		free(clients);
		return -ENOMEM;
	}
	*ret_clients = clients;
	return 0;
}

struct clients *clients_free(struct clients *clients)
{
	if (clients == NULL)
		return NULL;
	client_notify_stop(clients);
	if (clients->stopping)
		event_del(&clients->look_again);
	while (!TAILQ_EMPTY(&clients->all))
		client_free(TAILQ_FIRST(&clients->all));
	raft_assert(clients->n == 0 && clients->input_bytes == 0 && clients->output_bytes == 0);
	listeners_stop(clients);
	free(clients->listeners);
	codecs_stop(clients);
	clients->holds = holds_free(clients->holds);
	free(clients->shared);
	free(clients);
	return NULL;
}

uint32_t clients_count(const struct clients *clients)
{
	return clients->n;
}

struct clients_stats clients_get_stats(const struct clients *clients)
{
	return (struct clients_stats){
		.connections = clients->n,
		.connections_max = clients->options.connections_max,
		.accepted = clients->accepted,
		.input_bytes = clients->input_bytes,
		.input_bytes_max = INPUT_BYTES_MAX,
		.output_bytes = clients->output_bytes + resp_all_kept_bytes(clients->resp),
		.output_bytes_max = OUTPUT_BYTES_MAX,
		.shed = clients->shed,
		.redis = resp_get_stats(clients->resp),
		.holds = clients->holds != NULL ? holds_get_stats(clients->holds) : (struct holds_stats){0},
	};
}

/* The end of the bridge --------------------------------------------------------------------------------- */

/* What the client has sent is still read, up to the end of input that follows it now. What it sends from here on fails at once, with EPIPE:
 * it knows that nobody will execute it. */
static void end_input(struct client *client)
{
	client->leaving = true;
	if (shutdown(client->fd, SHUT_RD) < 0)
		client_kill(client); /* it is gone already */
}

static bool has_read_all(const struct client *client)
{
	struct tcp_info info;
	socklen_t size = sizeof info;
	int unread = 0;
	if (!client_is_remote(client))
		return ioctl(client->fd, TIOCOUTQ, &unread) < 0 || unread == 0;
	/* TCP tells what the other host has received, not what the client has read. */
	return getsockopt(client->fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0 ||
	       info.tcpi_last_data_sent >= REMOTE_READING_MS;
}

/* When a write fails, some libraries drop the answers that they have not read, and send those requests again. So writes of the client
 * succeed until it has read all answers and the end after them. */
static void begin_close(struct client *client)
{
	client->leaving = client->closing = true;
	if (shutdown(client->fd, SHUT_WR) < 0 || has_read_all(client))
		client_kill(client);
	else
		client_watch(client, EV_READ);
}

static void on_look_again(evutil_socket_t fd, short what, void *arg)
{
	struct clients *clients = arg;
	struct client *client;
	(void)fd;
	(void)what;
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (client->closing && !client->dead && has_read_all(client))
			client_kill(client);
	}
}

/* Clients of some protocols send a whole series of requests again when the connection ends within it. So it ends between two. */
static void leave_if_quiet(struct client *client)
{
	int unread = 0;
	if (client->leaving || client->dead)
		return;
	if (!client->speaker.codec->ends_quietly)
		end_input(client);
	else if (client->head == NULL && client->held == NULL && client->in.len == 0 && client->out.len == 0 &&
		 ioctl(client->fd, FIONREAD, &unread) == 0 && unread == 0)
		begin_close(client);
}

/* For a client that is never quiet: the bridge answers the requests that it has read, and stops reading. */
static void stop_reading(struct client *client)
{
	client->leaving = client->eof = true;
	client_watch(client, client->watched & EV_WRITE);
	client_mark_ready(client);
}

/* Turns ------------------------------------------------------------------------------------------------ */

void clients_resume(struct clients *clients, uint64_t now_ms)
{
	struct client_queue ready = TAILQ_HEAD_INITIALIZER(ready);
	struct client *client;
	/* Those that become ready by this are left for the next turn: none can keep the others waiting. */
	TAILQ_CONCAT(&ready, &clients->ready, waiting);
	while ((client = TAILQ_FIRST(&ready)) != NULL) {
		TAILQ_REMOVE(&ready, client, waiting);
		client->list = LIST_NONE;
		client_continue(client, now_ms);
	}
	while ((client = TAILQ_FIRST(&clients->starved)) != NULL && session_has_room(clients->options.session)) {
		unlist(client);
		client_continue(client, now_ms);
	}
	while ((client = TAILQ_FIRST(&clients->returning)) != NULL &&
	       session_has_room_for_values(clients->options.session)) {
		unlist(client);
		client_continue(client, now_ms);
	}
	client_notify_turn(clients, now_ms);
}

void clients_flush(struct clients *clients)
{
	struct client *client;
	while ((client = STAILQ_FIRST(&clients->dirty)) != NULL) {
		if (!client->dead)
			client_write(client);
		if (client->leaving && client->speaker.codec->ends_quietly && !client->quitting && !client->dead &&
		    client_is_finished(client))
			begin_close(client); /* after clients_hurry */
		if (client->dead || client_is_finished(client)) {
			client_free(client);
			continue;
		}
		STAILQ_REMOVE(&clients->dirty, client, client, dirty);
		client->is_dirty = false;
		if (clients->stopping)
			leave_if_quiet(client);
	}
	clients->leaving_bytes = 0;
	clients_let_run_ahead(clients);
}

bool clients_pending(const struct clients *clients)
{
	const struct session *session = clients->options.session;
	return !TAILQ_EMPTY(&clients->ready) || !STAILQ_EMPTY(&clients->dirty) || client_notify_pending(clients) ||
	       (!TAILQ_EMPTY(&clients->starved) && session_has_room(session)) ||
	       (!TAILQ_EMPTY(&clients->returning) && session_has_room_for_values(session));
}

void clients_stop(struct clients *clients)
{
	const struct timeval interval = {.tv_usec = LOOK_AGAIN_US};
	struct client *client;
	raft_assert(!clients->stopping);
	clients->stopping = true;
	/* If this fails, clients_hurry closes the connections. */
	if (event_assign(&clients->look_again, clients->options.base, -1, EV_PERSIST, on_look_again, clients) == 0)
		(void)event_add(&clients->look_again, &interval);
	if (clients->holds != NULL)
		holds_stop(clients->holds, clock_boot_ms());
	listeners_stop(clients);
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (client->watching)
			client_watch_end(client);
		leave_if_quiet(client);
	}
}

void clients_hurry(struct clients *clients)
{
	struct client *client;
	raft_assert(clients->stopping);
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (client->closing)
			client_kill(client); /* it does not read */
		else if (!client->leaving && !client->dead)
			stop_reading(client);
	}
}
