#include "kv/client/links/member_connections.h"

#include "common/base/allocator.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/queue.h>
#include <syslog.h>

#define UNSENT_BYTES_MAX ((size_t)64 * 1024 * 1024) /* the limit for one member; beyond it the engine retries later */

#define N_QUEUES ((size_t)2 * RAFT_MEMBERS_MAX)

/* A frame that libzmq sends without copying, so that memory_used() still counts it. */
struct unsent {
	STAILQ_ENTRY(unsent) link;
	size_t size;
	atomic_bool returned; /* set when libzmq has written or dropped the bytes */
	uint8_t bytes[];
};

struct unsent_queue {
	STAILQ_HEAD(, unsent) frames;
	size_t bytes;
};

struct member_connection {
	uint64_t id; /* the connection's id; 0 if the engine wants no connection to this member */
	char endpoint[KV_ENDPOINT_MAX + 1];
	bool up;
	bool keyed;
	bool missing; /* the transport could not reopen the connection */
	enum transport_refusal refusal;
};

struct member_connections {
	struct member_connections_options options;
	struct transport *transport;
	struct member_connection all[RAFT_MEMBERS_MAX];
	/* Each member has two queues, because libzmq returns frames in order only within a connection. It may do so after the connection
	 * has closed. */
	struct unsent_queue unsent[N_QUEUES];
};

static void free_sent(struct member_connections *connections)
{
	struct unsent *frame;
	for (struct unsent_queue *queue = connections->unsent; queue < connections->unsent + N_QUEUES; queue++) {
		while ((frame = STAILQ_FIRST(&queue->frames)) != NULL && atomic_load(&frame->returned)) {
			STAILQ_REMOVE_HEAD(&queue->frames, link);
			queue->bytes -= frame->size;
			memory_free(frame);
		}
	}
}

static bool is_keyed(const void *config, const char *endpoint)
{
	return config_is_keyed(config, endpoint);
}

static int open_connection(const struct member_connections *connections, struct member_connection *connection)
{
	connection->keyed = is_keyed(connections->options.config, connection->endpoint);
	return connections->transport->ops->set_peer(connections->transport, connection->id, connection->endpoint);
}

/* Reopens a connection that is down, in two cases: the configuration has turned keys on or off for its port, or the last attempt to
 * reopen it failed. */
static void follow_config(const struct member_connections *connections, struct member_connection *connection)
{
	if (connection->id == 0 || connection->up ||
	    (!connection->missing && connection->keyed == is_keyed(connections->options.config, connection->endpoint)))
		return;
	connections->transport->ops->remove_peer(connections->transport, connection->id);
	connection->missing = open_connection(connections, connection) < 0;
}

int member_connections_new(const struct member_connections_options *options, struct member_connections **ret_connections)
{
	char message[TRANSPORT_MESSAGE_SIZE];
	const struct transport_options transport = {.use = TRANSPORT_CLIENT,
						    .control = options->control,
						    .is_keyed = is_keyed,
						    .arg = options->config,
						    .keys = &options->access->keys};
	struct member_connections *connections = memory_zero(1, sizeof *connections);
	int r = connections != NULL ? transport_open(&transport, &connections->transport, message) : -ENOMEM;
	if (r < 0) {
		memory_free(connections);
		return r;
	}
	connections->options = *options;
	for (unsigned k = 0; k < N_QUEUES; k++)
		STAILQ_INIT(&connections->unsent[k].frames);
	*ret_connections = connections;
	return 0;
}

struct member_connections *member_connections_free(struct member_connections *connections)
{
	if (connections == NULL)
		return NULL;
	connections->transport->ops->close(connections->transport);
	free_sent(connections);
	memory_free(connections);
	return NULL;
}

void member_connections_set_keys(struct member_connections *connections)
{
	transport_set_keys(connections->transport, &connections->options.access->keys);
}

void member_connections_configure(struct member_connections *connections)
{
	member_connections_set_keys(connections);
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		follow_config(connections, &connections->all[k]);
}

/* The engine's callbacks ------------------------------------------------------------------------------- */

static int on_connect(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	struct member_connections *connections = arg;
	struct member_connection connection = {.id = id};
	(void)snprintf(connection.endpoint, sizeof connection.endpoint, "%s", endpoint);
	int r = open_connection(connections, &connection);
	if (r == 0)
		connections->all[member] = connection;
	return r;
}

static void on_disconnect(void *arg, unsigned member)
{
	struct member_connections *connections = arg;
	connections->transport->ops->remove_peer(connections->transport, connections->all[member].id);
	connections->all[member].id = 0;
}

static void on_connect_now(void *arg, unsigned member)
{
	struct member_connections *connections = arg;
	connections->transport->ops->connect_now(connections->transport, connections->all[member].id);
}

static int send_frame(struct member_connections *connections, unsigned member, bool is_control, const uint8_t *frame, size_t size)
{
	const struct transport_ops *ops = connections->transport->ops;
	struct unsent_queue *queue = &connections->unsent[(2 * member) + is_control];
	free_sent(connections);
	if (queue->bytes + size > UNSENT_BYTES_MAX)
		return -EAGAIN;
	struct unsent *copy = memory_get(sizeof *copy + size);
	if (copy == NULL || !transport_lend(connections->transport, copy->bytes, size, &copy->returned)) {
		memory_free(copy);
		return -ENOMEM;
	}
	memcpy(copy->bytes, frame, size);
	copy->size = size;
	int r = (is_control ? ops->send_control : ops->send)(connections->transport, connections->all[member].id);
	if (r < 0) {
		memory_free(copy); /* libzmq has returned it already */
		return r;
	}
	STAILQ_INSERT_TAIL(&queue->frames, copy, link);
	queue->bytes += size;
	return 0;
}

static int on_send(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	return send_frame(arg, member, false, frame, size);
}

static int on_send_control(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	return send_frame(arg, member, true, frame, size);
}

struct engine_links member_connections_links(struct member_connections *connections)
{
	return (struct engine_links){.connect = on_connect,
				     .disconnect = on_disconnect,
				     .connect_now = on_connect_now,
				     .send = on_send,
				     .send_control = on_send_control,
				     .arg = connections};
}

/* Receiving -------------------------------------------------------------------------------------------- */

static void log_problem(const struct member_connections *connections, const struct member_connection *connection, int level,
			const char *event, const char *what, const char *why)
{
	char text[KV_ENDPOINT_MAX + ACCESS_TEXT_SIZE + 100];
	const struct engine_log_entry entry = {.level = level, .event = event, .text = text, .lasting = true, .peer = connection->id};
	(void)snprintf(text, sizeof text, "member %llu at %s %s: %s", (unsigned long long)connection->id, connection->endpoint, what, why);
	if (connections->options.log != NULL)
		connections->options.log(connections->options.arg, &entry);
}

static void handle_event(struct member_connections *connections, struct engine *engine, unsigned member,
			 const struct transport_event *event, uint64_t now_ms)
{
	struct member_connection *connection = &connections->all[member];
	char text[ACCESS_TEXT_SIZE];
	if (event->type == TRANSPORT_FRAME) {
		engine_receive(engine, member, event->data, event->len, now_ms);
	} else if (event->type == TRANSPORT_PEER_UP || event->type == TRANSPORT_PEER_DOWN) {
		connection->up = event->type == TRANSPORT_PEER_UP;
		engine_link(engine, member, connection->up ? ENGINE_LINK_UP : ENGINE_LINK_DOWN, now_ms);
		follow_config(connections, connection);
	} else if (event->type == TRANSPORT_PEER_REFUSED) {
		connection->refusal = event->refusal;
		log_problem(connections, connection, LOG_WARNING, "access-refused", "rejected the connection",
			    access_explain(connections->options.access, event->refusal, text));
		engine_link(engine, member, ENGINE_LINK_REJECTED, now_ms);
	} else if (event->type == TRANSPORT_PEER_UNKNOWN_HOST) {
		log_problem(connections, connection, LOG_WARNING, "member-unreachable", "cannot be reached",
			    "its host name cannot be resolved; trying again");
	}
}

bool member_connections_receive(struct member_connections *connections, struct engine *engine, uint64_t now_ms)
{
	struct transport_event event;
	if (connections->transport->ops->receive(connections->transport, &event) != 1) {
		free_sent(connections);
		return false;
	}
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX && event.peer != 0; k++) {
		if (connections->all[k].id == event.peer) {
			handle_event(connections, engine, k, &event, now_ms);
			break;
		}
	}
	return true;
}

int member_connections_fd(const struct member_connections *connections)
{
	return connections->transport->ops->fd(connections->transport);
}

bool member_connections_pending(const struct member_connections *connections)
{
	return connections->transport->ops->pending(connections->transport);
}

enum transport_refusal member_connections_refusal(const struct member_connections *connections, unsigned member)
{
	return connections->all[member].refusal;
}
