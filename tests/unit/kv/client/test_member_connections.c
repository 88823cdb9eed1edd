/*
 * Tests that the frames between a bridge and a member that wait in libzmq stay within the bridge's limits.
 */
#include "common/base/allocator.h"
#include "kv/client/links/member_connections.h"
#include "tests/unit/common/transport/zmq_fixture.h"

#include <errno.h>

#define MIB ((size_t)1024 * 1024)
#define FRAMES_MAX 400U		 /* far more than the limits allow */
#define KERNEL_FRAMES 48U	 /* more than the kernel's buffers hold */
#define REJECTIONS_IN_A_ROW 200U /* a queue that rejects frames for this many milliseconds is full */

static const uint8_t frame[MIB];

struct fixture {
	struct zmq_context *context;
	struct zmq_socket *member;
	struct zmq_identity bridge;
	struct member_connections *connections;
	struct engine_links links;
};

static int send_request(struct fixture *fixture)
{
	return fixture->links.send(fixture->links.arg, 0, frame, sizeof frame);
}

static int send_reply(struct fixture *fixture)
{
	return zmq_socket_send(fixture->member, &fixture->bridge, frame, sizeof frame);
}

/* Returns the number of frames that were taken before the way was full. */
static unsigned fill(struct fixture *fixture, int (*send_one)(struct fixture *))
{
	unsigned n = 0;
	for (unsigned refusals = 0; refusals < REJECTIONS_IN_A_ROW && n < FRAMES_MAX;) {
		bool taken = send_one(fixture) == 0;
		n += taken;
		refusals = taken ? 0 : refusals + 1;
		(void)poll(NULL, 0, 1);
	}
	return n;
}

static int open_fixture(void **state)
{
	static const struct zmq_socket_options options = {
		.kind = ZMQ_SOCKET_ROUTER, .send_queue_frames = 1, .receive_queue_frames = 1, .frame_size_max = MIB};
	static struct config config;
	static struct client_credentials access;
	static struct fixture fixture;
	char endpoint[64];
	const uint8_t *data;
	size_t len;

	(void)snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1:%u", free_port(AF_INET));
	assert_int_equal(zmq_context_new(&fixture.context), 0);
	assert_int_equal(zmq_socket_open(fixture.context, &options, endpoint, &fixture.member), 0);
	assert_int_equal(
		member_connections_new(&(struct member_connections_options){.config = &config, .access = &access}, &fixture.connections),
		0);
	fixture.links = member_connections_links(fixture.connections);
	assert_int_equal(fixture.links.connect(fixture.links.arg, 0, 1, endpoint), 0);
	for (int64_t deadline = now_ms() + DEADLINE_MS; send_request(&fixture) == -EAGAIN; (void)poll(NULL, 0, 1))
		assert_true(now_ms() < deadline);
	assert_true(take(fixture.member, &fixture.bridge, &data, &len));
	*state = &fixture;
	return 0;
}

static int close_fixture(void **state)
{
	struct fixture *fixture = *state;

	assert_null(member_connections_free(fixture->connections));
	assert_null(zmq_socket_free(fixture->member));
	assert_null(zmq_context_free(fixture->context));
	assert_int_equal(memory_used(), 0);
	return 0;
}

static void test_requests_for_a_member_that_does_not_read_are_counted_and_limited(void **state)
{
	assert_in_range(fill(*state, send_request), 63, 64 + KERNEL_FRAMES);
	assert_in_range(memory_used(), 60 * MIB, 65 * MIB);
}

static void test_a_busy_bridge_holds_few_replies(void **state)
{
	assert_in_range(fill(*state, send_reply), 1, (MEMBER_FRAMES_BYTES / (4 * MIB)) + KERNEL_FRAMES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_requests_for_a_member_that_does_not_read_are_counted_and_limited, open_fixture,
						close_fixture),
		cmocka_unit_test_setup_teardown(test_a_busy_bridge_holds_few_replies, open_fixture, close_fixture),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
