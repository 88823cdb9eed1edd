#include "kv/client/links/member_connections.h"

#include "kv/client/base/memory.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/queue.h>
#include <syslog.h>

#define UNSENT_BYTES_MAX ((size_t)64 * 1024 * 1024) /* for one member; the engine tries again later */

#define N_QUEUES ((size_t)2 * RAFT_MEMBERS_MAX)

/* A frame that libzmq sends without copying, so that it stays in the account of memory. */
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

struct wire {
	uint64_t id; /* the connection's id; 0 if the engine wants no connection to this member */
	char endpoint[KV_ENDPOINT_MAX + 1];
	bool up;
	bool keyed;
	bool missing; /* the transport could not reopen the connection */
	enum transport_refusal refusal;
};

struct wires {
	struct wires_options options;
	struct transport *transport;
	struct wire all[RAFT_MEMBERS_MAX];
	/* Two for each member, because libzmq returns frames in order only within a connection. It may do so after the wire has ended. */
	struct unsent_queue unsent[N_QUEUES];
};

static void free_sent(struct wires *wires)
{
	struct unsent *frame;
	for (struct unsent_queue *queue = wires->unsent; queue < wires->unsent + N_QUEUES; queue++) {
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

static int open_wire(const struct wires *wires, struct wire *wire)
{
	wire->keyed = is_keyed(wires->options.config, wire->endpoint);
	return wires->transport->ops->set_peer(wires->transport, wire->id, wire->endpoint);
}

/* Reopens a connection that is down, in two cases: the configuration has turned keys on or off for its port, or the last attempt to
 * reopen it failed. */
static void follow_config(const struct wires *wires, struct wire *wire)
{
	if (wire->id == 0 || wire->up || (!wire->missing && wire->keyed == is_keyed(wires->options.config, wire->endpoint)))
		return;
	wires->transport->ops->remove_peer(wires->transport, wire->id);
	wire->missing = open_wire(wires, wire) < 0;
}

int wires_new(const struct wires_options *options, struct wires **ret_wires)
{
	char message[TRANSPORT_MESSAGE_SIZE];
	const struct transport_options transport = {.use = TRANSPORT_CLIENT,
						    .control = options->control,
						    .is_keyed = is_keyed,
						    .arg = options->config,
						    .keys = &options->access->keys};
	struct wires *wires = memory_zero(1, sizeof *wires);
	int r = wires != NULL ? transport_open(&transport, &wires->transport, message) : -ENOMEM;
	if (r < 0) {
		memory_free(wires);
		return r;
	}
	wires->options = *options;
	for (unsigned k = 0; k < N_QUEUES; k++)
		STAILQ_INIT(&wires->unsent[k].frames);
	*ret_wires = wires;
	return 0;
}

struct wires *wires_free(struct wires *wires)
{
	if (wires == NULL)
		return NULL;
	wires->transport->ops->close(wires->transport);
	free_sent(wires);
	memory_free(wires);
	return NULL;
}

void wires_set_keys(struct wires *wires)
{
	transport_set_keys(wires->transport, &wires->options.access->keys);
}

void wires_configure(struct wires *wires)
{
	wires_set_keys(wires);
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		follow_config(wires, &wires->all[k]);
}

/* What the engine asks for ----------------------------------------------------------------------------- */

static int on_connect(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	struct wires *wires = arg;
	struct wire wire = {.id = id};
	(void)snprintf(wire.endpoint, sizeof wire.endpoint, "%s", endpoint);
	int r = open_wire(wires, &wire);
	if (r == 0)
		wires->all[member] = wire;
	return r;
}

static void on_disconnect(void *arg, unsigned member)
{
	struct wires *wires = arg;
	wires->transport->ops->remove_peer(wires->transport, wires->all[member].id);
	wires->all[member].id = 0;
}

static int send_frame(struct wires *wires, unsigned member, bool is_control, const uint8_t *frame, size_t size)
{
	const struct transport_ops *ops = wires->transport->ops;
	struct unsent_queue *queue = &wires->unsent[(2 * member) + is_control];
	free_sent(wires);
	if (queue->bytes + size > UNSENT_BYTES_MAX)
		return -EAGAIN;
	struct unsent *copy = memory_get(sizeof *copy + size);
	if (copy == NULL || !transport_lend(wires->transport, copy->bytes, size, &copy->returned)) {
		memory_free(copy);
		return -ENOMEM;
	}
	memcpy(copy->bytes, frame, size);
	copy->size = size;
	int r = (is_control ? ops->send_control : ops->send)(wires->transport, wires->all[member].id);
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

struct engine_links wires_links(struct wires *wires)
{
	return (struct engine_links){
		.connect = on_connect, .disconnect = on_disconnect, .send = on_send, .send_control = on_send_control, .arg = wires};
}

/* Receiving -------------------------------------------------------------------------------------------- */

static void note_problem(const struct wires *wires, const struct wire *wire, int level, const char *event, const char *what,
			 const char *why)
{
	char text[KV_ENDPOINT_MAX + ACCESS_TEXT_SIZE + 100];
	const struct engine_note note = {.level = level, .event = event, .text = text, .lasting = true, .peer = wire->id};
	(void)snprintf(text, sizeof text, "member %llu at %s %s: %s", (unsigned long long)wire->id, wire->endpoint, what, why);
	if (wires->options.note != NULL)
		wires->options.note(wires->options.arg, &note);
}

static void take_event(struct wires *wires, struct engine *engine, unsigned member, const struct transport_event *event, uint64_t now_ms)
{
	struct wire *wire = &wires->all[member];
	char text[ACCESS_TEXT_SIZE];
	if (event->type == TRANSPORT_FRAME) {
		engine_receive(engine, member, event->data, event->len, now_ms);
	} else if (event->type == TRANSPORT_PEER_UP || event->type == TRANSPORT_PEER_DOWN) {
		wire->up = event->type == TRANSPORT_PEER_UP;
		engine_link(engine, member, wire->up ? ENGINE_LINK_UP : ENGINE_LINK_DOWN, now_ms);
		follow_config(wires, wire);
	} else if (event->type == TRANSPORT_PEER_REFUSED) {
		wire->refusal = event->refusal;
		note_problem(wires, wire, LOG_WARNING, "access-refused", "rejected the connection",
			     access_explain(wires->options.access, event->refusal, text));
		engine_link(engine, member, ENGINE_LINK_REFUSED, now_ms);
	} else if (event->type == TRANSPORT_PEER_UNKNOWN_HOST) {
		note_problem(wires, wire, LOG_WARNING, "member-unreachable", "cannot be reached",
			     "its host name cannot be resolved; trying again");
	}
}

bool wires_receive(struct wires *wires, struct engine *engine, uint64_t now_ms)
{
	struct transport_event event;
	if (wires->transport->ops->receive(wires->transport, &event) != 1) {
		free_sent(wires);
		return false;
	}
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX && event.peer != 0; k++) {
		if (wires->all[k].id == event.peer) {
			take_event(wires, engine, k, &event, now_ms);
			break;
		}
	}
	return true;
}

int wires_fd(const struct wires *wires)
{
	return wires->transport->ops->fd(wires->transport);
}

bool wires_pending(const struct wires *wires)
{
	return wires->transport->ops->pending(wires->transport);
}

enum transport_refusal wires_refusal(const struct wires *wires, unsigned member)
{
	return wires->all[member].refusal;
}
