/*
 * Tests access keys against a real raftd: the requests that each role may send, removed keys, and missing or broken key files.
 */
#include "common/transport/curve.h"
#include "kv/protocol/permissions.h"
#include "kv/protocol/request.h"
#include "tests/unit/common/transport/zmq_send.h"
#include "tests/unit/common/transport/zmtp_raw.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <cmocka.h>

#define WAIT_MS 20000

enum who { CLUSTER, MEMBER_1, MEMBER_2, CLIENT, OPERATOR, STRANGER, N_WHO };
static const char *const line_starts[N_WHO] = {"cluster", "member 1", "member 2", "client", "operator", "# nobody"};

struct host {
	char dir[64], config[96], keyed[64], plain[64];
	struct key private_keys[N_WHO], public_keys[N_WHO];
	pid_t raftd;
	char log[80]; /* file for raftd's stderr; "": inherit stderr */
	struct zmq_context *contexts[N_WHO];
	struct zmq_socket *sockets[N_WHO]; /* closed in teardown, because an open socket blocks freeing its context */
};

static void write_text(const struct host *host, const char *name, const char *text, mode_t mode)
{
	char path[160];
	(void)snprintf(path, sizeof path, "%s/%s", host->dir, name);
	FILE *file = fopen(path, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(chmod(path, mode), 0);
}

/* Writes authorized_keys with every key except `left_out`. */
static void write_keys(const struct host *host, enum who left_out)
{
	char text[1000] = "", key[KEY_TEXT_SIZE];
	for (unsigned k = 0; k < N_WHO; k++)
		if (k != left_out)
			(void)snprintf(text + strlen(text), sizeof text - strlen(text), "%s %s\n", line_starts[k],
				       key_format(&host->public_keys[k], key));
	write_text(host, "authorized_keys", text, 0644);
}

/* Starts the raftd binary from the parent of this test's directory. */
static void start_raftd(struct host *host)
{
	char path[512];
	ssize_t len = readlink("/proc/self/exe", path, sizeof path - 16);
	assert_true(len > 0);
	path[len] = '\0';
	for (unsigned k = 0; k < 2; k++)
		*strrchr(path, '/') = '\0';
	memcpy(path + strlen(path), "/raftd", 7);
	host->raftd = fork();
	assert_true(host->raftd >= 0);
	if (host->raftd == 0) {
		if (host->log[0] != '\0' && freopen(host->log, "w", stderr) == NULL)
			_exit(127);
		execl(path, "raftd", "--config", host->config, "--id", "1", (char *)NULL);
		_exit(127);
	}
}

static int stop_raftd(struct host *host, int signal_number)
{
	int status = 0;
	if (signal_number != 0)
		(void)kill(host->raftd, signal_number);
	assert_int_equal(waitpid(host->raftd, &status, 0), host->raftd);
	host->raftd = 0;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int host_make(void **state)
{
	struct host *host = calloc(1, sizeof *host);
	char text[1000], key[KEY_TEXT_SIZE];
	assert_non_null(host);
	*state = host;
	(void)snprintf(host->dir, sizeof host->dir, "/tmp/test_access.XXXXXX");
	assert_non_null(mkdtemp(host->dir));
	(void)snprintf(host->config, sizeof host->config, "%s/raft.conf", host->dir);
	(void)snprintf(host->keyed, sizeof host->keyed, "tcp://127.0.0.1:%u", free_port(AF_INET));
	(void)snprintf(host->plain, sizeof host->plain, "tcp://127.0.0.1:%u", free_port(AF_INET));
	unsigned peer_port = free_port(AF_INET);
	(void)snprintf(text, sizeof text,
		       "[cluster]\nname = test\nkeyed_ports = %u %s\n[member 1]\npeer = tcp://127.0.0.1:%u\nclient = %s\n"
		       "also_client = %s\ndata = %s/data\n[raft]\nlog_level = warning\n",
		       peer_port, strrchr(host->keyed, ':') + 1, peer_port, host->keyed, host->plain, host->dir);
	write_text(host, "raft.conf", text, 0644);
	for (unsigned k = 0; k < N_WHO; k++)
		assert_int_equal(curve_new(&host->private_keys[k], &host->public_keys[k]), 0);
	write_keys(host, N_WHO);
	(void)snprintf(text, sizeof text, "%s/private", host->dir);
	assert_int_equal(mkdir(text, 0700), 0);
	(void)snprintf(text, sizeof text, "%s/data", host->dir);
	assert_int_equal(mkdir(text, 0700), 0);
	write_text(host, "private/cluster.key", key_format(&host->private_keys[CLUSTER], key), 0600);
	write_text(host, "private/member-1.key", key_format(&host->private_keys[MEMBER_1], key), 0600);
	return 0;
}

static int host_remove(void **state)
{
	struct host *host = *state;
	char command[128];
	for (unsigned k = 0; k < N_WHO; k++) {
		host->sockets[k] = zmq_socket_free(host->sockets[k]);
		host->contexts[k] = zmq_context_free(host->contexts[k]);
	}
	int code = host->raftd > 0 ? stop_raftd(host, SIGTERM) : 0;
	(void)snprintf(command, sizeof command, "rm -r %s", host->dir);
	assert_int_equal(system(command), 0);
	free(host);
	assert_int_equal(code, 0);
	return 0;
}

/* Requests ------------------------------------------------------------------------------------------------- */

struct caller {
	struct zmq_socket *socket; /* struct host owns and closes this socket */
	struct kv_frame frame;
};

static void caller_open(struct host *host, enum who who, bool keyed, struct caller *ret)
{
	struct zmq_socket_options options = {.kind = ZMQ_SOCKET_DEALER,
					     .send_queue_frames = 100,
					     .receive_queue_frames = 100,
					     .frame_size_max = KV_FRAME_SIZE_MAX,
					     .monitor = true,
					     .keyed = keyed};
	struct transport_keys keys = {.n_cluster_keys = 1,
				      .cluster_keys = {host->public_keys[CLUSTER]},
				      .own_private = host->private_keys[who],
				      .own_public = host->public_keys[who]};
	*ret = (struct caller){0};
	if (host->contexts[who] == NULL) {
		assert_int_equal(zmq_context_new(&host->contexts[who]), 0);
		zmq_context_set_keys(host->contexts[who], &keys);
	}
	const char *endpoint = keyed ? host->keyed : host->plain;
	host->sockets[who] = zmq_socket_free(host->sockets[who]);
	assert_int_equal(zmq_socket_open(host->contexts[who], &options, endpoint, &host->sockets[who]), 0);
	ret->socket = host->sockets[who];
}

static void caller_close(struct caller *caller)
{
	kv_frame_free(&caller->frame);
}

static void send_request(struct caller *caller, uint8_t type)
{
	static const uint8_t body[8] = {0};
	uint32_t size = type == KV_REQUEST_TRANSFER ? 8 : 0;
	kv_frame_begin(&caller->frame);
	uint8_t *to = kv_frame_add(&caller->frame, type, type, size);
	assert_non_null(to);
	memcpy(to, body, size);
	kv_frame_finish(&caller->frame, KV_FRAME_REQUESTS, kv_cluster_id("test"));
	assert_int_equal(zmq_socket_send(caller->socket, NULL, caller->frame.buf, caller->frame.len), 0);
}

/* Returns the code of the frame's next answer and copies its data to `text`. */
static uint8_t next_answer(struct kv_frame_reader *reader, char text[256])
{
	struct kv_frame_item item;
	struct kv_answer_body answer;
	assert_true(kv_frame_next(reader, &item));
	assert_true(kv_reply_decode(item.body, item.size, &answer));
	size_t size = answer.size < 255 ? answer.size : 255;
	if (size > 0)
		memcpy(text, answer.data, size);
	text[size] = '\0';
	return answer.answer;
}

/* Waits for a frame and returns its first answer. *ret_reader yields the remaining answers until the next call. */
static uint8_t take_answer(struct caller *caller, char text[256], struct kv_frame_reader *ret_reader)
{
	struct zmq_identity from;
	const uint8_t *data;
	size_t len;
	int64_t deadline = now_ms() + WAIT_MS;
	while (zmq_socket_receive(caller->socket, &from, &data, &len) != 1) {
		assert_true(now_ms() < deadline);
		wait_readable(zmq_socket_fd(caller->socket), 20);
	}
	assert_int_equal(kv_frame_read(data, len, KV_FRAME_REPLIES, kv_cluster_id("test"), ret_reader), KV_FRAME_OK);
	return next_answer(ret_reader, text);
}

static uint8_t ask(struct caller *caller, uint8_t type, char text[256])
{
	struct kv_frame_reader reader;
	send_request(caller, type);
	return take_answer(caller, text, &reader);
}

/* Polls until the member is the leader. */
static void wait_leader(struct caller *caller)
{
	char text[256];
	int64_t deadline = now_ms() + WAIT_MS;
	while (ask(caller, KV_REQUEST_LEADER, text) != KV_ANSWER_OK)
		assert_true(now_ms() < deadline);
}

static const uint32_t bits[N_WHO] = {
	[MEMBER_1] = KV_CALLER_ITSELF, [MEMBER_2] = KV_CALLER_MEMBER, [CLIENT] = KV_CALLER_CLIENT, [OPERATOR] = KV_CALLER_OPERATOR};

static void test_each_role_may_do_what_the_table_says(void **state)
{
	struct host *host = *state;
	unsigned n_refused = 0;
	start_raftd(host);
	for (enum who who = MEMBER_1; who <= OPERATOR; who++) {
		struct caller caller;
		char text[256];
		caller_open(host, who, true, &caller);
		wait_leader(&caller);
		for (unsigned k = KV_REQUEST_COMMAND; k <= KV_REQUEST_BEATS; k++) {
			uint8_t type = (uint8_t)k;
			bool may = (kv_access_callers(type) & bits[who]) != 0;
			uint8_t answer = ask(&caller, type, text);
			bool refused = answer == KV_ANSWER_REFUSED && strstr(text, " may not ") != NULL;
			if (refused == may)
				fail_msg("%s, request %u: answer %u, %s", line_starts[who], type, answer, text);
			n_refused += refused;
			if (refused)
				assert_non_null(strstr(text, kv_access_verb(type)));
		}
		caller_close(&caller);
	}
	assert_int_equal(n_refused, 6 + 8 + 7);
}

static void test_reads_are_for_all_roles(void **state)
{
	(void)state;
	/* Every role must be allowed to read, because daemon/raftd/requests/reads.c answers reads in batches without an access check. */
	assert_int_equal(kv_access_callers(KV_REQUEST_GET), KV_CALLER_CLIENT | KV_CALLER_OPERATOR | KV_CALLER_MEMBER | KV_CALLER_ITSELF);
	assert_int_equal(kv_access_callers(200), KV_CALLER_OPERATOR);
}

static void test_a_port_without_keys_is_for_everybody(void **state)
{
	struct host *host = *state;
	struct caller caller;
	char text[256];
	start_raftd(host);
	caller_open(host, STRANGER, false, &caller);
	wait_leader(&caller);
	assert_int_equal(ask(&caller, KV_REQUEST_SNAPSHOT, text), KV_ANSWER_OK);
	caller_close(&caller);
}

static void test_a_removed_key_is_out_after_a_reload(void **state)
{
	struct host *host = *state;
	struct caller client, operator;
	char text[256];
	FILE *config = fopen(host->config, "a"); /* a member that has bootstrapped would take its keys from the Raft log */
	assert_true(config != NULL &&
		    fprintf(config, "[member 2]\npeer = ipc://%s.peer\nclient = ipc://%s.client\n", host->config, host->config) > 0 &&
		    fclose(config) == 0);
	start_raftd(host);
	caller_open(host, CLIENT, true, &client);
	caller_open(host, OPERATOR, true, &operator);
	assert_int_equal(ask(&client, KV_REQUEST_LEADER, text), KV_ANSWER_NOT_LEADER);
	write_keys(host, CLIENT);
	assert_int_equal(ask(&client, KV_REQUEST_LEADER, text), KV_ANSWER_NOT_LEADER); /* the removed key works until the reload */
	assert_int_equal(ask(&operator, KV_REQUEST_RELOAD, text), KV_ANSWER_OK);
	while (zmq_socket_link_event(client.socket) != ZMQ_LINK_NONE)
		;
	send_request(&client, KV_REQUEST_LEADER);
	enum zmq_socket_link event;
	int64_t deadline = now_ms() + WAIT_MS;
	while ((event = zmq_socket_link_event(client.socket)) != ZMQ_LINK_REFUSED) {
		assert_true(event != ZMQ_LINK_UP && now_ms() < deadline);
		wait_readable(zmq_socket_monitor_fd(client.socket), 20);
	}
	struct zmq_identity from;
	const uint8_t *data;
	size_t len;
	assert_int_equal(zmq_socket_receive(client.socket, &from, &data, &len), 0);
	caller_close(&client);
	caller_close(&operator);
}

/* Requests that follow a reload in the same frame are still checked against the sender's role. */
static void test_a_reload_gives_the_rest_of_its_frame_no_rights(void **state)
{
	struct host *host = *state;
	struct caller caller;
	char text[256];
	start_raftd(host);
	caller_open(host, MEMBER_1, true, &caller);
	wait_leader(&caller);
	kv_frame_begin(&caller.frame);
	assert_non_null(kv_frame_add(&caller.frame, 1, KV_REQUEST_RELOAD, 0));
	assert_non_null(kv_frame_add(&caller.frame, 2, KV_REQUEST_SNAPSHOT, 0));
	kv_frame_finish(&caller.frame, KV_FRAME_REQUESTS, kv_cluster_id("test"));
	assert_int_equal(zmq_socket_send(caller.socket, NULL, caller.frame.buf, caller.frame.len), 0);
	struct kv_frame_reader reader;
	assert_int_equal(take_answer(&caller, text, &reader), KV_ANSWER_OK);
	assert_int_equal(next_answer(&reader, text), KV_ANSWER_REFUSED);
	assert_string_equal(text, "a member's key may not take a snapshot; use the key of an operator");
	caller_close(&caller);
}

static void test_a_broken_list_changes_nothing(void **state)
{
	struct host *host = *state;
	struct caller client, operator;
	char text[256];
	start_raftd(host);
	caller_open(host, CLIENT, true, &client);
	caller_open(host, OPERATOR, true, &operator);
	wait_leader(&operator);
	write_text(host, "authorized_keys", "client abc\n", 0644);
	assert_int_equal(ask(&operator, KV_REQUEST_RELOAD, text), KV_ANSWER_REFUSED);
	assert_non_null(strstr(text, "authorized_keys:1: 'abc': a key has 44 characters"));
	wait_leader(&client);
	caller_close(&client);
	caller_close(&operator);
}

/* raftd exits with 78 (EX_CONFIG), so that systemd does not restart it. */
static void test_a_member_does_not_start_with_files_missing(void **state)
{
	struct host *host = *state;
	char path[160], text[400];
	write_text(host, "private/cluster.key", "", 0600);
	start_raftd(host);
	assert_int_equal(stop_raftd(host, 0), 78);
	write_text(host, "private/cluster.key", key_format(&host->private_keys[CLUSTER], text), 0640);
	start_raftd(host);
	assert_int_equal(stop_raftd(host, 0), 78);
	write_text(host, "private/cluster.key", key_format(&host->private_keys[OPERATOR], text), 0600);
	start_raftd(host);
	assert_int_equal(stop_raftd(host, 0), 78);
	/* A missing authorized_keys must not turn authentication off. */
	write_text(host, "private/cluster.key", key_format(&host->private_keys[CLUSTER], text), 0600);
	(void)snprintf(path, sizeof path, "%s/authorized_keys", host->dir);
	assert_int_equal(unlink(path), 0);
	(void)snprintf(text, sizeof text, "[cluster]\nname = test\n[member 1]\npeer = %s\nclient = %s\ndata = %s/data\n", host->keyed,
		       host->plain, host->dir);
	write_text(host, "raft.conf", text, 0644);
	start_raftd(host);
	assert_int_equal(stop_raftd(host, 0), 78);
}

/* Strangers ------------------------------------------------------------------------------------------------ */

static size_t resident(pid_t pid)
{
	char path[64];
	size_t pages = 0, in_memory = 0;
	(void)snprintf(path, sizeof path, "/proc/%d/statm", (int)pid);
	FILE *file = fopen(path, "r");
	assert_non_null(file);
	assert_int_equal(fscanf(file, "%zu %zu", &pages, &in_memory), 2);
	(void)fclose(file); /* errors do not matter, because the file was only read */
	return in_memory * (size_t)sysconf(_SC_PAGESIZE);
}

/* Starts raftd with its stderr redirected to a file, and connects a client. */
static void start_logged(struct host *host, struct caller *ret_client)
{
	(void)snprintf(host->log, sizeof host->log, "%s/log", host->dir);
	start_raftd(host);
	caller_open(host, CLIENT, true, ret_client);
	wait_leader(ret_client);
}

static bool is_logged(const struct host *host, struct caller *client, const char *line)
{
	char text[4000];

	wait_leader(client); /* lets raftd run its event loop */
	FILE *file = fopen(host->log, "r");
	assert_non_null(file);
	text[fread(text, 1, sizeof text - 1, file)] = '\0';
	(void)fclose(file); /* errors do not matter, because the file was only read */
	return strstr(text, line) != NULL;
}

/* raftd logs the address of a client that connects without keys. The test retries, because raftd may be too slow to see the address of a
 * single attempt. */
static void test_a_connection_without_keys_is_named(void **state)
{
	struct host *host = *state;
	struct caller client;

	start_logged(host, &client);
	int64_t deadline = now_ms() + WAIT_MS;
	while (!is_logged(host, &client, "from 127.0.0.1 in its handshake: only one of the two ends uses keys")) {
		assert_true(now_ms() < deadline);
		int fd = raw_connect((uint16_t)atoi(strrchr(host->keyed, ':') + 1));
		assert_true(fd >= 0);
		wait_leader(&client); /* gives raftd time to record the address */
		assert_false(raw_handshake(fd, NULL, 0));
		close(fd);
	}
	caller_close(&client);
}

/* raftd logs the address of a client that has another cluster's key files. The handshake fails before the client sends its own key. */
static void test_a_connection_to_another_cluster_is_named(void **state)
{
	struct host *host = *state;
	struct caller client, other;
	struct key cluster = host->public_keys[CLUSTER];

	start_logged(host, &client);
	host->public_keys[CLUSTER] = host->public_keys[STRANGER];
	caller_open(host, OPERATOR, true, &other);
	host->public_keys[CLUSTER] = cluster;
	int64_t deadline = now_ms() + WAIT_MS;
	while (!is_logged(host, &client, "from 127.0.0.1 in its handshake: it expects another cluster key"))
		assert_true(now_ms() < deadline);
	caller_close(&other);
	caller_close(&client);
}

/* By default, libzmq buffers a command of up to 4 MiB from any unauthenticated peer until the handshake times out. */
static void test_a_stranger_cannot_fill_the_memory(void **state)
{
	enum { CONNECTIONS = 50, BYTES = 4000000 };
	static const uint8_t greeting[64] = {0xFF, 0, 0, 0, 0, 0, 0, 0, 1, 0x7F, 3, 1, 'C', 'U', 'R', 'V', 'E'};
	/* This header announces a command that is never sent in full, because libzmq would refuse a complete command and free its
	 * memory. */
	static const uint8_t header[] = {ZMTP_COMMAND | ZMTP_LONG, 0, 0, 0, 0, 0, 0x3D, 0x09, 0, 5, 'H', 'E', 'L', 'L', 'O'};
	struct host *host = *state;
	struct caller client;
	int fds[CONNECTIONS];
	uint8_t *hello = calloc(1, BYTES);
	assert_non_null(hello);
	memcpy(hello, header, sizeof header);
	/* Shrink ASan's quarantine, because by default it keeps 256 MB of freed memory resident. */
	assert_int_equal(setenv("ASAN_OPTIONS", "quarantine_size_mb=4", 1), 0);
	start_raftd(host);
	assert_int_equal(unsetenv("ASAN_OPTIONS"), 0);
	caller_open(host, CLIENT, true, &client);
	wait_leader(&client);
	size_t before = resident(host->raftd);
	for (unsigned k = 0; k < CONNECTIONS; k++) {
		fds[k] = raw_connect((uint16_t)atoi(strrchr(host->keyed, ':') + 1));
		assert_true(fds[k] >= 0);
		assert_true(raw_write(fds[k], greeting, sizeof greeting));
		(void)raw_write(fds[k], hello, BYTES); /* raftd may have closed the connection */
	}
	assert_in_range(resident(host->raftd), 0, before + CONNECTIONS * BYTES / 3);
	for (unsigned k = 0; k < CONNECTIONS; k++)
		close(fds[k]);
	wait_leader(&client);
	caller_close(&client);
	free(hello);
}

#define WITH_HOST(test) cmocka_unit_test_setup_teardown(test, host_make, host_remove)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_HOST(test_each_role_may_do_what_the_table_says),		cmocka_unit_test(test_reads_are_for_all_roles),
		WITH_HOST(test_a_port_without_keys_is_for_everybody),		WITH_HOST(test_a_removed_key_is_out_after_a_reload),
		WITH_HOST(test_a_reload_gives_the_rest_of_its_frame_no_rights), WITH_HOST(test_a_broken_list_changes_nothing),
		WITH_HOST(test_a_member_does_not_start_with_files_missing),	WITH_HOST(test_a_connection_without_keys_is_named),
		WITH_HOST(test_a_connection_to_another_cluster_is_named),	WITH_HOST(test_a_stranger_cannot_fill_the_memory),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
