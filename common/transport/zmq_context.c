/* Creates libzmq's context and configures its sockets. README.md, "Settings", has the reason for each setting. */
#include "common/transport/zmq_context.h"

#include "common/base/assert.h"
#include "common/transport/zap.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <zmq.h>

int zmq_error(void)
{
	int r = zmq_errno();

	raft_assert(r > 0);
	return -r;
}

int zmq_context_new(struct zmq_context **ret)
{
	struct zmq_context *context = calloc(1, sizeof(*context));

	if (context == NULL)
		return -ENOMEM;
	context->handle = zmq_ctx_new();
	if (context->handle == NULL) {
		int r = zmq_error();
		free(context);
		return r;
	}
	(void)zmq_ctx_set(context->handle, ZMQ_BLOCKY, 0); /* sets ZMQ_LINGER of all sockets to 0; cannot fail */
	*ret = context;
	return 0;
}

struct zmq_context *zmq_context_free(struct zmq_context *context)
{
	if (context == NULL)
		return NULL;
	while (zmq_ctx_term(context->handle) < 0)
		raft_assert(zmq_errno() == EINTR);
	context->zap = zap_join(context->zap);
	explicit_bzero(&context->keys, sizeof(context->keys));
	free(context);
	return NULL;
}

void zmq_context_set_keys(struct zmq_context *context, const struct transport_keys *keys)
{
	raft_assert(keys->n_cluster_keys <= KEYRING_CLUSTER_KEYS_MAX);
	context->keys = *keys;
	context->keys_version++;
}

int zmq_context_set_guard(struct zmq_context *context, struct key_guard *guard)
{
	raft_assert(context->zap == NULL);
	return zap_start(context->handle, guard, &context->zap);
}

/* Settings --------------------------------------------------------------------------------------------- */

#define RECONNECT_MS_MIN 20
#define RECONNECT_MS_MAX 50
#define BACKOFF_MS_MIN 100
#define BACKOFF_MS_MAX 500

struct int_option {
	int name;
	int value;
};

/* Never add ZMQ_HEARTBEAT_*: with heartbeats libzmq 4.3.4 aborts. */
static const struct int_option fixed_options[] = {
	{ZMQ_IPV6, 1},
	{ZMQ_BACKLOG, 2048},
	{ZMQ_CONNECT_TIMEOUT, 3000},
	{ZMQ_HANDSHAKE_IVL, ZMQ_HANDSHAKE_MS},
	{ZMQ_TCP_MAXRT, TRANSPORT_BLOCKED_MS},
	{ZMQ_TCP_KEEPALIVE, 1},
	{ZMQ_TCP_KEEPALIVE_IDLE, 5},
	{ZMQ_TCP_KEEPALIVE_INTVL, 2},
	{ZMQ_TCP_KEEPALIVE_CNT, 3},
};

int zmq_set_int(void *handle, int name, int value)
{
	return zmq_setsockopt(handle, name, &value, sizeof(value)) < 0 ? zmq_error() : 0;
}

int zmq_get_fd(void *handle, int *ret_fd)
{
	size_t size = sizeof(*ret_fd);

	return zmq_getsockopt(handle, ZMQ_FD, ret_fd, &size) < 0 ? zmq_error() : 0;
}

int zmq_set_options(void *handle, const struct zmq_socket_options *options)
{
	int r = 0;

	raft_assert(handle != NULL);
	for (size_t k = 0; k < sizeof(fixed_options) / sizeof(fixed_options[0]) && r == 0; k++)
		r = zmq_set_int(handle, fixed_options[k].name, fixed_options[k].value);
	if (r == 0)
		r = zmq_set_int(handle, ZMQ_RECONNECT_IVL, options->backs_off ? BACKOFF_MS_MIN : RECONNECT_MS_MIN);
	if (r == 0)
		r = zmq_set_int(handle, ZMQ_RECONNECT_IVL_MAX, options->backs_off ? BACKOFF_MS_MAX : RECONNECT_MS_MAX);
	if (r == 0)
		r = zmq_set_int(handle, ZMQ_SNDHWM, options->send_queue_frames);
	if (r == 0)
		r = zmq_set_int(handle, ZMQ_RCVHWM, options->receive_queue_frames);
	if (r == 0 && options->immediate)
		r = zmq_set_int(handle, ZMQ_IMMEDIATE, 1);
	if (r == 0 && options->kind == ZMQ_SOCKET_ROUTER) {
		r = zmq_set_int(handle, ZMQ_ROUTER_MANDATORY, 1);
		if (r == 0 && zmq_setsockopt(handle, ZMQ_ZAP_DOMAIN, ZAP_DOMAIN, strlen(ZAP_DOMAIN)) < 0)
			r = zmq_error();
	}
	return r == 0 ? zmq_set_frame_limit(handle, options->frame_size_max, options->keyed) : r;
}

int zmq_set_frame_limit(void *handle, int64_t frame_size_max, bool keyed)
{
	int64_t on_the_wire = frame_size_max + (keyed ? CURVE_BYTES : 0);

	return zmq_setsockopt(handle, ZMQ_MAXMSGSIZE, &on_the_wire, sizeof(on_the_wire)) < 0 ? zmq_error() : 0;
}

/* Keys ------------------------------------------------------------------------------------------------- */

static int set_key(void *handle, int name, const struct key *key)
{
	return zmq_setsockopt(handle, name, key->bytes, KEY_SIZE) < 0 ? zmq_error() : 0;
}

int zmq_set_server_keys(void *handle, const struct zmq_context *context)
{
	if (!context->keys.serves)
		return -ENOKEY;
	raft_assert(context->zap != NULL);
	int r = set_key(handle, ZMQ_CURVE_SECRETKEY, &context->keys.server_private);
	return r == 0 ? zmq_set_int(handle, ZMQ_CURVE_SERVER, 1) : r;
}

int zmq_set_client_keys(void *handle, const struct zmq_context *context, unsigned *cluster_key)
{
	const struct transport_keys *keys = &context->keys;

	if (keys->n_cluster_keys == 0)
		return -ENOKEY;
	*cluster_key %= keys->n_cluster_keys;
	int r = set_key(handle, ZMQ_CURVE_SERVERKEY, &keys->cluster_keys[*cluster_key]);
	if (r == 0)
		r = set_key(handle, ZMQ_CURVE_PUBLICKEY, &keys->own_public);
	if (r == 0)
		r = set_key(handle, ZMQ_CURVE_SECRETKEY, &keys->own_private);
	return r;
}

/* Messages and monitors ------------------------------------------------------------------------------------ */

int zmq_receive_part(void *handle, zmq_msg_t *part)
{
	int r;

	(void)zmq_msg_init(part); /* never fails */
	do {
		r = zmq_msg_recv(part, handle, ZMQ_DONTWAIT);
	} while (r < 0 && zmq_errno() == EINTR);
	if (r >= 0)
		return 1;
	r = zmq_error();
	(void)zmq_msg_close(part);
	return r == -EAGAIN ? 0 : r;
}

void zmq_drain_parts(void *handle)
{
	zmq_msg_t part;
	bool more = true;

	while (more && zmq_receive_part(handle, &part) == 1) {
		more = zmq_msg_more(&part) != 0;
		(void)zmq_msg_close(&part);
	}
}

/* Each monitor reports to an inproc endpoint with a new name, because a closed socket may hold on to its name for a while. */
int zmq_open_monitor(struct zmq_context *context, void *handle, int events, int queue_events, void **ret_monitor, int *ret_fd)
{
	char endpoint[64];

	(void)snprintf(endpoint, sizeof(endpoint), "inproc://monitor-%" PRIu64, ++context->n_monitors_opened);
	if (zmq_socket_monitor(handle, endpoint, events) < 0)
		return zmq_error();
	void *monitor = *ret_monitor = zmq_socket(context->handle, ZMQ_PAIR);
	if (monitor == NULL)
		return zmq_error();
	int r = zmq_set_int(monitor, ZMQ_RCVHWM, queue_events);
	if (r == 0 && zmq_connect(monitor, endpoint) < 0)
		r = zmq_error();
	return r == 0 ? zmq_get_fd(monitor, ret_fd) : r;
}

/* A ZeroMQ monitor event is a message of two parts. The first part holds the event's number (16 bits) and value (32 bits). The second
 * part holds the endpoint. */
unsigned zmq_receive_monitor_event(void *monitor, uint32_t *ret_value)
{
	zmq_msg_t part;
	uint16_t event = 0;

	if (zmq_receive_part(monitor, &part) != 1)
		return 0;
	if (zmq_msg_size(&part) >= sizeof(event) + sizeof(*ret_value)) {
		const uint8_t *data = zmq_msg_data(&part);
		memcpy(&event, data, sizeof(event));
		memcpy(ret_value, data + sizeof(event), sizeof(*ret_value));
	}
	bool more = zmq_msg_more(&part) != 0;
	(void)zmq_msg_close(&part);
	if (more)
		zmq_drain_parts(monitor);
	return event;
}
