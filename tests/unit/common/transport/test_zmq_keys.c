/*
 * Tests ZeroMQ sockets with CURVE keys: which clients are admitted, why others are rejected, and the sender's key on each message.
 */
#include "common/keys/guard.h"
#include "common/transport/curve.h"
#include "tests/unit/common/transport/zmq_fixture.h"

#include <stdlib.h>

#define MEMORY_MAX (UINT64_C(16) << 20)

/* A ROUTER socket with keys. It has its own context, so it shares no state with the clients. */
struct server {
	struct zmq_context *context;
	struct zmq_socket *router;
	struct key_guard *guard;
	struct key cluster_public;
	char endpoint[64];
};

static void fail_with(void *arg, const char *line)
{
	(void)arg;
	fail_msg("%s", line);
}

/* Builds a keyring from the cluster key and further `lines` of authorized_keys. */
static struct keyring *make_ring(const struct key *cluster, const char *lines)
{
	char path[] = "/tmp/test_zmq_keys.XXXXXX", text[KEY_TEXT_SIZE];
	struct keyring *ring = NULL;
	int fd = mkstemp(path);
	assert_true(fd >= 0);
	FILE *file = fdopen(fd, "w");
	assert_non_null(file);
	(void)fprintf(file, "cluster %s\n%s", key_format(cluster, text), lines);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(keyring_read(path, &ring, fail_with, NULL), 0);
	assert_int_equal(unlink(path), 0);
	return ring;
}

static void server_bind(struct server *server, bool keyed)
{
	struct zmq_socket_options options = router_options;
	options.keyed = keyed;
	options.memory_max = MEMORY_MAX;
	int64_t deadline = now_ms() + DEADLINE_MS; /* retry, because libzmq frees the previous socket's port in the background */
	while (zmq_socket_open(server->context, &options, server->endpoint, &server->router) != 0)
		assert_true(now_ms() < deadline);
}

/* `lines` are the authorized_keys lines of the allowed clients. */
static void server_open(struct server *server, const char *lines)
{
	struct transport_keys keys = {.serves = true};
	assert_int_equal(curve_new(&keys.server_private, &server->cluster_public), 0);
	server->guard = key_guard_new(make_ring(&server->cluster_public, lines), 1u << KEY_MEMBER);
	assert_int_equal(zmq_context_new(&server->context), 0);
	zmq_context_set_keys(server->context, &keys);
	assert_int_equal(zmq_context_set_guard(server->context, server->guard), 0);
	(void)snprintf(server->endpoint, sizeof server->endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	server_bind(server, true);
}

static void server_close(struct server *server)
{
	assert_null(zmq_socket_free(server->router));
	assert_null(zmq_context_free(server->context));
	assert_null(key_guard_free(server->guard));
}

struct client {
	struct zmq_context *context;
	struct zmq_socket *dealer;
	struct transport_keys keys;
	char line[80]; /* this client's line for authorized_keys, as member 1 */
};

static void client_new(struct client *client)
{
	char text[KEY_TEXT_SIZE];
	client->keys = (struct transport_keys){0};
	client->dealer = NULL;
	assert_int_equal(curve_new(&client->keys.own_private, &client->keys.own_public), 0);
	(void)snprintf(client->line, sizeof client->line, "member 1 %s\n", key_format(&client->keys.own_public, text));
	assert_int_equal(zmq_context_new(&client->context), 0);
}

static void client_connect(struct client *client, const struct server *server, bool keyed)
{
	struct zmq_socket_options options = dealer_options;
	options.immediate = true;
	options.keyed = keyed;
	if (client->keys.n_cluster_keys == 0)
		client->keys.cluster_keys[client->keys.n_cluster_keys++] = server->cluster_public;
	zmq_context_set_keys(client->context, &client->keys);
	assert_int_equal(zmq_socket_open(client->context, &options, server->endpoint, &client->dealer), 0);
}

static void client_close(struct client *client)
{
	assert_null(zmq_socket_free(client->dealer));
	assert_null(zmq_context_free(client->context));
}

static const struct key *take_key(struct zmq_socket *router, const char *text)
{
	assert_takes(router, text);
	return zmq_socket_sender_key(router);
}

/* Waits until the connection is up, ignoring rejections. */
static void wait_up(struct zmq_socket *dealer)
{
	enum zmq_socket_link event;
	int64_t deadline = now_ms() + DEADLINE_MS;
	while ((event = wait_link(dealer)) != ZMQ_LINK_UP)
		assert_true(event == ZMQ_LINK_REFUSED && now_ms() < deadline);
}

static void test_a_message_comes_with_the_key_of_its_sender(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	struct zmq_identity from;
	const uint8_t *data;
	size_t len;

	client_new(&client);
	server_open(&server, client.line);
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_UP);
	assert_int_equal(send_text(client.dealer, NULL, "hello"), 0);
	assert_true(take(server.router, &from, &data, &len));
	assert_int_equal(len, 5);
	assert_true(key_equal(zmq_socket_sender_key(server.router), &client.keys.own_public));
	assert_int_equal(send_text(server.router, &from, "answer"), 0);
	assert_takes(client.dealer, "answer");
	client_close(&client);
	server_close(&server);
}

/* libzmq applies its size limit before it decrypts, but the socket's limit is on the plaintext. */
static void test_the_frame_limit_excludes_the_overhead_of_encryption(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	struct zmq_identity from;
	const uint8_t *data;
	size_t len;
	uint8_t *frame = calloc(1, FRAME_SIZE_MAX + 1);
	assert_non_null(frame);
	client_new(&client);
	server_open(&server, client.line);
	client_connect(&client, &server, true);
	wait_up(client.dealer);
	for (size_t size = FRAME_SIZE_MAX - 1; size <= FRAME_SIZE_MAX; size++) {
		assert_int_equal(zmq_socket_send(client.dealer, NULL, frame, size), 0);
		assert_true(take(server.router, &from, &data, &len));
		assert_int_equal(len, size);
		assert_int_equal(zmq_socket_send(server.router, &from, frame, size), 0);
		assert_true(take(client.dealer, &from, &data, &len));
		assert_int_equal(len, size);
	}
	assert_int_equal(zmq_socket_send(client.dealer, NULL, frame, FRAME_SIZE_MAX + 1), 0);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_DOWN);
	free(frame);
	client_close(&client);
	server_close(&server);
}

static void test_an_unknown_key_is_rejected_until_it_is_added(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	struct key_refused refused;

	client_new(&client);
	server_open(&server, "");
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_REFUSED);
	assert_int_equal(zmq_socket_refusal(client.dealer), TRANSPORT_REFUSAL_KEY);
	assert_true(key_guard_take_refused(server.guard, 0, &refused));
	assert_true(key_equal(&refused.key, &client.keys.own_public));
	assert_string_equal(refused.address, "127.0.0.1");
	assert_true(!refused.has_line);
	assert_true(send_text(client.dealer, NULL, "hello") < 0);
	assert_false(zmq_socket_has_frame(server.router));
	key_guard_set(server.guard, make_ring(&server.cluster_public, client.line));
	wait_up(client.dealer);
	assert_int_equal(send_text(client.dealer, NULL, "hello"), 0);
	assert_non_null(take_key(server.router, "hello"));
	client_close(&client);
	server_close(&server);
}

static void test_a_key_of_another_role_is_rejected(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	struct key_refused refused;
	char line[80];

	client_new(&client);
	(void)snprintf(line, sizeof line, "operator %s", client.line + strlen("member 1 "));
	server_open(&server, line);
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_REFUSED);
	assert_true(key_guard_take_refused(server.guard, 0, &refused));
	assert_true(refused.has_line);
	assert_null(key_guard_find(server.guard, &client.keys.own_public));
	client_close(&client);
	server_close(&server);
}

/* Once a key is removed, every message from it is unauthorized, even a message that was sent before the removal. */
static void test_a_removed_key_loses_its_connection(void **state)
{
	(void)state;
	struct server server;
	struct client client;

	client_new(&client);
	server_open(&server, client.line);
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_UP);
	key_guard_set(server.guard, make_ring(&server.cluster_public, ""));
	assert_int_equal(send_text(client.dealer, NULL, "hello"), 0);
	struct zmq_identity from = assert_takes(server.router, "hello");
	assert_null(key_guard_find(server.guard, zmq_socket_sender_key(server.router)));
	hang_up(server.router, from);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_DOWN);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_REFUSED);
	client_close(&client);
	server_close(&server);
}

/* CURVE adds 33 bytes to a frame. If they counted as held, a connection with keys would seem to hold 10 MB here, and would be closed
 * together with the one that really holds too much. */
static void test_delivered_frames_with_keys_are_not_held(void **state)
{
	(void)state;
	static const uint8_t part[FRAME_SIZE_MAX];
	struct server server;
	struct client client;
	char plain[64];
	uint16_t port = free_port(AF_INET);

	client_new(&client);
	server_open(&server, client.line);
	(void)snprintf(plain, sizeof plain, "tcp://127.0.0.1:%u", port);
	assert_int_equal(zmq_socket_bind(server.router, plain, false), 0);
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_UP);
	for (unsigned round = 0; round < 300; round++) {
		for (unsigned k = 0; k < 1000; k++)
			assert_int_equal(send_text(client.dealer, NULL, "x"), 0);
		for (unsigned k = 0; k < 1000; k++)
			assert_takes(server.router, "x");
	}
	int holder = raw_connect(port);
	assert_true(raw_handshake(holder, NULL, 0));
	for (unsigned n = 0; raw_frame(holder, ZMTP_MORE, part, sizeof part); n++)
		assert_true(n < 5000);
	close(holder);
	assert_int_equal(zmq_socket_link_event(client.dealer), ZMQ_LINK_NONE);
	(void)wait_readable(zmq_socket_monitor_fd(client.dealer), 100);
	assert_int_equal(zmq_socket_link_event(client.dealer), ZMQ_LINK_NONE);
	client_close(&client);
	server_close(&server);
}

static void test_both_ends_use_keys_or_neither(void **state)
{
	(void)state;
	for (unsigned server_keyed = 0; server_keyed < 2; server_keyed++) {
		struct server server;
		struct client client;
		client_new(&client);
		server_open(&server, client.line);
		if (server_keyed == 0) {
			server.router = zmq_socket_free(server.router);
			server_bind(&server, false);
		}
		client_connect(&client, &server, server_keyed == 0);
		assert_int_equal(wait_link(client.dealer), ZMQ_LINK_REFUSED);
		assert_int_equal(zmq_socket_refusal(client.dealer), TRANSPORT_REFUSAL_HANDSHAKE);
		assert_false(zmq_socket_has_frame(server.router));
		client_close(&client);
		server_close(&server);
	}
}

/* While a cluster migrates to keys, a member listens on ports with and without keys. */
static void test_one_socket_serves_ports_with_and_without_keys(void **state)
{
	(void)state;
	struct server server;
	struct client client, plain;
	char keyed[64];

	client_new(&client);
	client_new(&plain);
	server_open(&server, client.line);
	client_connect(&client, &server, true);
	memcpy(keyed, server.endpoint, sizeof keyed);
	(void)snprintf(server.endpoint, sizeof server.endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	assert_int_equal(zmq_socket_bind(server.router, server.endpoint, false), 0);
	client_connect(&plain, &server, false);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_UP);
	assert_int_equal(wait_link(plain.dealer), ZMQ_LINK_UP);
	assert_int_equal(send_text(client.dealer, NULL, "with"), 0);
	assert_non_null(take_key(server.router, "with"));
	assert_int_equal(send_text(plain.dealer, NULL, "without"), 0);
	assert_null(take_key(server.router, "without"));
	(void)snprintf(server.endpoint, sizeof server.endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	/* A port with keys can be added after a port without keys. */
	assert_int_equal(zmq_socket_bind(server.router, server.endpoint, true), 0);
	plain.dealer = zmq_socket_free(plain.dealer);
	client_connect(&plain, &server, false);
	assert_int_equal(wait_link(plain.dealer), ZMQ_LINK_REFUSED);
	client_close(&plain);
	client_close(&client);
	server_close(&server);
}

/* A client without keys can put any User-Id into its handshake. The server must not mistake that for a proven key. */
static void test_a_plain_connection_cannot_claim_a_key(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	char text[KEY_TEXT_SIZE];
	uint8_t ready[128] = "\5READY\13Socket-Type\0\0\0\6DEALER\7User-Id\0\0\0\54";
	size_t len = 6 + 12 + 10 + 8 + 4;

	client_new(&client);
	server_open(&server, client.line);
	(void)snprintf(server.endpoint, sizeof server.endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	assert_int_equal(zmq_socket_bind(server.router, server.endpoint, false), 0);
	memcpy(ready + len, key_format(&client.keys.own_public, text), 44);
	int fd = raw_connect((uint16_t)atoi(strrchr(server.endpoint, ':') + 1));
	assert_true(fd >= 0);
	assert_true(raw_handshake_with(fd, ready, len + 44));
	assert_true(raw_frame(fd, 0, "hello", 5));
	assert_null(take_key(server.router, "hello"));
	close(fd);
	client_close(&client);
	server_close(&server);
}

/* During a rotation of the cluster key, some members have the old key and some have the new key. */
static void test_a_client_finds_the_cluster_key_that_fits(void **state)
{
	(void)state;
	for (unsigned place = 0; place < 2; place++) {
		struct server server;
		struct client client;
		struct key unused;
		client_new(&client);
		server_open(&server, client.line);
		assert_int_equal(curve_new(&unused, &client.keys.cluster_keys[1 - place]), 0);
		client.keys.cluster_keys[place] = server.cluster_public;
		client.keys.n_cluster_keys = 2;
		client_connect(&client, &server, true);
		assert_int_equal(wait_link(client.dealer), ZMQ_LINK_UP);
		assert_int_equal(send_text(client.dealer, NULL, "hello"), 0);
		assert_non_null(take_key(server.router, "hello"));
		client_close(&client);
		server_close(&server);
	}
}

static void test_a_wrong_cluster_key_is_reported(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	struct key unused;

	client_new(&client);
	server_open(&server, client.line);
	assert_int_equal(curve_new(&unused, &client.keys.cluster_keys[0]), 0);
	client.keys.n_cluster_keys = 1;
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_REFUSED);
	assert_int_equal(zmq_socket_refusal(client.dealer), TRANSPORT_REFUSAL_HANDSHAKE);
	client_close(&client);
	server_close(&server);
}

/* A member was down while the cluster's key was replaced, and returns with the new key. */
static void test_new_keys_are_used_after_a_failed_handshake(void **state)
{
	(void)state;
	struct server server;
	struct client client;
	struct key unused;

	client_new(&client);
	server_open(&server, client.line);
	assert_int_equal(curve_new(&unused, &client.keys.cluster_keys[0]), 0);
	client.keys.n_cluster_keys = 1;
	client_connect(&client, &server, true);
	assert_int_equal(wait_link(client.dealer), ZMQ_LINK_REFUSED);
	client.keys.cluster_keys[0] = server.cluster_public;
	zmq_context_set_keys(client.context, &client.keys);
	wait_up(client.dealer);
	client_close(&client);
	server_close(&server);
}

static void test_without_keys_a_port_with_keys_is_an_error(void **state)
{
	(void)state;
	struct zmq_context *context;
	struct zmq_socket *socket;
	struct zmq_socket_options options = router_options;
	char endpoint[64];

	(void)snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	assert_int_equal(zmq_context_new(&context), 0);
	options.keyed = true;
	assert_int_equal(zmq_socket_open(context, &options, endpoint, &socket), -ENOKEY);
	options = dealer_options;
	options.keyed = true;
	assert_int_equal(zmq_socket_open(context, &options, endpoint, &socket), -ENOKEY);
	assert_null(zmq_context_free(context));
}

/* Closes the server while connections are at every stage of the handshake. libzmq has aborted the process in such cases. */
static void test_a_server_may_stop_among_handshakes(void **state)
{
	(void)state;
	static const char *const beginnings[] = {"", "\377", "GET / HTTP/1.1\r\n\r\n", "\1\0", "\377\0\0\0\0\0\0\0\1\177\1"};
	static const uint8_t greeting[64] = {0xFF, 0, 0, 0, 0, 0, 0, 0, 1, 0x7F, 3, 1, 'C', 'U', 'R', 'V', 'E'};
	struct client known, stranger;

	client_new(&known);
	client_new(&stranger);
	for (unsigned round = 0; round < 20; round++) {
		struct server server;
		int fds[24];
		server_open(&server, known.line);
		uint16_t port = (uint16_t)atoi(strrchr(server.endpoint, ':') + 1);
		known.keys.n_cluster_keys = stranger.keys.n_cluster_keys = 0;
		client_connect(&known, &server, true);
		client_connect(&stranger, &server, true);
		for (unsigned k = 0; k < 24; k++) {
			fds[k] = raw_connect(port);
			assert_true(fds[k] >= 0);
			if (k % 6 == 5)
				(void)raw_write(fds[k], greeting, sizeof greeting);
			else
				(void)raw_write(fds[k], beginnings[k % 6], strlen(beginnings[k % 6]));
		}
		if (round % 2 == 0)
			assert_int_not_equal(wait_link(stranger.dealer), ZMQ_LINK_UP);
		server_close(&server);
		for (unsigned k = 0; k < 24; k++)
			close(fds[k]);
		known.dealer = zmq_socket_free(known.dealer);
		stranger.dealer = zmq_socket_free(stranger.dealer);
	}
	client_close(&known);
	client_close(&stranger);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_message_comes_with_the_key_of_its_sender),
		cmocka_unit_test(test_the_frame_limit_excludes_the_overhead_of_encryption),
		cmocka_unit_test(test_an_unknown_key_is_rejected_until_it_is_added),
		cmocka_unit_test(test_a_key_of_another_role_is_rejected),
		cmocka_unit_test(test_a_removed_key_loses_its_connection),
		cmocka_unit_test(test_delivered_frames_with_keys_are_not_held),
		cmocka_unit_test(test_both_ends_use_keys_or_neither),
		cmocka_unit_test(test_one_socket_serves_ports_with_and_without_keys),
		cmocka_unit_test(test_a_plain_connection_cannot_claim_a_key),
		cmocka_unit_test(test_a_client_finds_the_cluster_key_that_fits),
		cmocka_unit_test(test_a_wrong_cluster_key_is_reported),
		cmocka_unit_test(test_new_keys_are_used_after_a_failed_handshake),
		cmocka_unit_test(test_without_keys_a_port_with_keys_is_an_error),
		cmocka_unit_test(test_a_server_may_stop_among_handshakes),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
