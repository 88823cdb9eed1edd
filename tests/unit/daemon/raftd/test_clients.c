/*
 * Tests daemon/raftd/requests/clients.h: the number of connections that guarantees.md states for a member's memory, and that no reply
 * reaches a revoked credential.
 */
#include "daemon/raftd/requests/clients.h"

#include "daemon/replicator/members/access_keys.h"
#include "kv/store/store.h"
#include "tests/unit/common/transport/zmtp_raw.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define GIB (UINT64_C(1) << 30)

static uint64_t descriptors_max(uint64_t memory)
{
	static struct clients clients;

	clients_init(&clients, NULL, memory);
	return TRANSPORT_DESCRIPTORS_MAX(clients.transport_max);
}

static void the_number_of_connections_follows_the_memory(void **state)
{
	(void)state;
	assert_int_equal(descriptors_max(GIB) / 100, 14);
	assert_int_equal(descriptors_max(2 * GIB), 4096);
	assert_int_equal(descriptors_max(64 * GIB), 4096);
}

/* Revoked credentials ---------------------------------------------------------------------------------- */

enum connection { REVOKED = 1, VALID, WITHOUT_KEY, CONNECTIONS };

/* This is a client port whose transport only counts the frames and the requests to close, for each connection. */
static struct port {
	struct member member;
	struct clients clients;
	struct replica_keys keys;
	struct transport_ops ops;
	bool is_queue_full;
	unsigned sent[CONNECTIONS], closed[CONNECTIONS];
} * port;

static int count_reply(struct transport *transport, uint64_t connection)
{
	assert_non_null(transport->ops->prepare(transport, 1)); /* This makes the transport return the lent frame. */
	port->sent[connection] += !port->is_queue_full;
	return port->is_queue_full ? -EAGAIN : 0;
}

static void count_hang_up(struct transport *transport, uint64_t connection)
{
	(void)transport;
	port->closed[connection]++;
}

static struct key key_of(uint64_t connection)
{
	return (struct key){.bytes = {(uint8_t)connection}};
}

/* Replaces the list of credentials with one that has the keys of the connections `first` to VALID. */
static void accept_from(enum connection first)
{
	(void)keyring_free(port->keys.accepted);
	port->keys.accepted = keyring_new((struct key_stamp){0});
	assert_non_null(port->keys.accepted);
	for (uint64_t k = first; k <= VALID; k++)
		assert_int_equal(keyring_add(port->keys.accepted, &(struct key_line){.key = key_of(k), .role = KEY_CLIENT}), 0);
	port->keys.generation++;
}

/* Returns the client as it is after a frame, one of whose requests is still pending. */
static struct client *receive_request(uint64_t connection)
{
	struct client *client = clients_find(&port->clients, connection);
	const struct key key = key_of(connection);

	if (connection != WITHOUT_KEY)
		client_set_key(client, &key, port->keys.generation);
	client->waiting = 1;
	return client;
}

static int open_port(void **state)
{
	char message[TRANSPORT_MESSAGE_SIZE], endpoint[64];

	(void)state;
	port = calloc(1, sizeof *port);
	assert_non_null(port);
	clients_init(&port->clients, &port->member, GIB);
	(void)snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	const struct transport_options options = {.use = TRANSPORT_SERVER, .listen = endpoint};
	assert_int_equal(transport_open(&options, &port->clients.transport, message), 0);
	port->ops = *port->clients.transport->ops;
	port->ops.reply = count_reply;
	port->ops.hang_up = count_hang_up;
	port->clients.transport->ops = &port->ops;
	port->clients.keys = &port->keys;
	accept_from(REVOKED);
	return 0;
}

static int close_port(void **state)
{
	(void)state;
	clients_fini(&port->clients);
	assert_int_equal(port->clients.account.used, 0);
	(void)keyring_free(port->keys.accepted);
	free(port);
	return 0;
}

/* A full frame is sent while entries are being applied, in the same event loop iteration as the revocation. */
static void replies_that_fill_frames_do_not_reach_a_revoked_key(void **state)
{
	static uint8_t value[KV_VALUE_SIZE_MAX];
	const struct kv_reply reply = {.results = value, .results_size = sizeof value};

	(void)state;
	for (uint64_t connection = REVOKED; connection < CONNECTIONS; connection++)
		(void)receive_request(connection);
	accept_from(VALID);
	for (uint64_t connection = REVOKED; connection < CONNECTIONS; connection++)
		for (uint64_t id = 0; id < 6; id++)
			client_answer_write(clients_find(&port->clients, connection), id, &reply, false);
	assert_int_equal(port->sent[VALID], 1);
	(void)clients_tend(&port->clients);
	assert_int_equal(port->sent[REVOKED], 0);
	assert_int_equal(port->closed[REVOKED], 1);
	for (uint64_t connection = VALID; connection < CONNECTIONS; connection++) {
		/* The replies fill two frames. On a slow machine, client_send_successor adds an empty frame after 100 ms. */
		assert_in_range(port->sent[connection], 2, 3);
		assert_int_equal(port->closed[connection], 0);
	}
}

static void a_frame_that_waits_for_a_full_queue_is_dropped(void **state)
{
	struct client *client = receive_request(REVOKED);

	(void)state;
	port->is_queue_full = true;
	client_answer_plain(client, 1, KV_ANSWER_OK, 0);
	assert_true(clients_tend(&port->clients) != NO_TIMER);
	accept_from(VALID);
	port->is_queue_full = false;
	client->waiting = 0;
	assert_true(clients_tend(&port->clients) == NO_TIMER);
	assert_int_equal(port->sent[REVOKED], 0);
	assert_int_equal(port->clients.n_slots, 0);
}

/* The transport may lose a request to close a connection. */
static void a_connection_that_stays_open_is_served_only_while_its_key_is_listed(void **state)
{
	struct client *client = receive_request(REVOKED);

	(void)state;
	accept_from(VALID);
	for (uint64_t id = 0; id < 3; id++) {
		(void)clients_tend(&port->clients);
		assert_int_equal(port->closed[REVOKED], 1);
		assert_int_equal(port->sent[REVOKED], 0);
		client_answer_plain(client, id, KV_ANSWER_OK, 0);
	}
	accept_from(REVOKED);
	(void)clients_tend(&port->clients);
	assert_int_equal(port->sent[REVOKED], 1);
	assert_false(client->gone);
}

#define WITH_PORT(test) cmocka_unit_test_setup_teardown(test, open_port, close_port)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_number_of_connections_follows_the_memory),
		WITH_PORT(replies_that_fill_frames_do_not_reach_a_revoked_key),
		WITH_PORT(a_frame_that_waits_for_a_full_queue_is_dropped),
		WITH_PORT(a_connection_that_stays_open_is_served_only_while_its_key_is_listed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
