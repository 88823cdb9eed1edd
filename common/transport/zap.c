#include "common/transport/zap.h"

#include "common/base/assert.h"
#include "common/base/thread.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

/* The frames of a ZAP authentication request. The credential frame is present only with the CURVE mechanism. */
enum request_frame {
	FRAME_VERSION,
	FRAME_ID,
	FRAME_DOMAIN,
	FRAME_ADDRESS,
	FRAME_IDENTITY,
	FRAME_MECHANISM,
	FRAME_CREDENTIAL,
	N_FRAMES,
};

#define USER_LEN (2 * KEY_SIZE)
#define TEXT_MAX 64u

struct frame {
	size_t size; /* the frame's full size; `text` keeps at most TEXT_MAX bytes */
	char text[TEXT_MAX + 1];
};

struct zap {
	void *socket;
	struct key_guard *guard;
	pthread_t thread;
};

const char *zap_plain_address(const char *address)
{
	return strncmp(address, "::ffff:", 7) == 0 ? address + 7 : address;
}

/* Receives all frames of one request. Returns false if the libzmq context has ended. */
static bool receive(void *socket, struct frame frames[N_FRAMES])
{
	bool more = true;

	memset(frames, 0, N_FRAMES * sizeof(frames[0]));
	for (unsigned k = 0; more; k++) {
		zmq_msg_t part;
		int size;
		(void)zmq_msg_init(&part); /* never fails */
		while ((size = zmq_msg_recv(&part, socket, 0)) < 0 && zmq_errno() == EINTR)
			;
		if (size < 0) {
			/* Any error other than ETERM is fatal, because no connection can be opened without this thread. */
			raft_assert(zmq_errno() == ETERM);
			return false;
		}
		if (k < N_FRAMES) {
			frames[k].size = (size_t)size;
			memcpy(frames[k].text, zmq_msg_data(&part), (size_t)size < TEXT_MAX ? (size_t)size : TEXT_MAX);
		}
		more = zmq_msg_more(&part) != 0;
		(void)zmq_msg_close(&part); /* fails only for an invalid message */
	}
	return true;
}

/* A user id has one letter for each half of a key's bytes. It is decoded for every frame, and base64 would take 2,000 instructions for
 * that. */
static void format_user(const struct key *key, char user[USER_LEN])
{
	for (size_t k = 0; k < KEY_SIZE; k++) {
		user[2 * k] = (char)('a' + (key->bytes[k] >> 4));
		user[2 * k + 1] = (char)('a' + (key->bytes[k] & 15));
	}
}

bool zap_parse_user(const char *user, struct key *ret)
{
	if (strlen(user) != USER_LEN)
		return false;
	for (size_t k = 0; k < KEY_SIZE; k++)
		ret->bytes[k] = (uint8_t)(((user[2 * k] - 'a') * 16) + (user[2 * k + 1] - 'a'));
	return true;
}

/* libzmq attaches the user id to each message of the connection. The id is the key as text, or empty without keys. */
static void send_reply(void *socket, const struct frame *id, bool allowed, const char *user)
{
	const struct {
		const char *text;
		size_t size;
	} parts[] = {
		{"1.0", 3},
		{id->text, id->size < TEXT_MAX ? id->size : TEXT_MAX},
		{allowed ? "200" : "400", 3},
		{"", 0},
		{user, strlen(user)},
		{"", 0},
	};
	const unsigned n = sizeof(parts) / sizeof(parts[0]);

	/* Sending fails only if the connection has ended meanwhile. */
	for (unsigned k = 0; k < n; k++)
		while (zmq_send(socket, parts[k].text, parts[k].size, k + 1 < n ? ZMQ_SNDMORE : 0) < 0 && zmq_errno() == EINTR)
			;
}

static void *run(void *arg)
{
	struct zap *zap = arg;
	struct frame frames[N_FRAMES];

	while (receive(zap->socket, frames)) {
		char user[USER_LEN + 1] = "";
		bool allowed = strcmp(frames[FRAME_MECHANISM].text, "NULL") == 0;
		if (strcmp(frames[FRAME_MECHANISM].text, "CURVE") == 0 && frames[FRAME_CREDENTIAL].size == KEY_SIZE) {
			struct key key;
			memcpy(key.bytes, frames[FRAME_CREDENTIAL].text, KEY_SIZE);
			allowed = key_guard_allows(zap->guard, &key, zap_plain_address(frames[FRAME_ADDRESS].text));
			format_user(&key, user);
		}
		send_reply(zap->socket, &frames[FRAME_ID], allowed, user);
	}
	int r = zmq_close(zap->socket); /* zmq_ctx_term waits until this socket is closed */
	raft_assert(r == 0);
	return NULL;
}

int zap_start(void *zmq_context, struct key_guard *guard, struct zap **ret)
{
	struct zap *zap = calloc(1, sizeof(*zap));

	raft_assert(zmq_context != NULL && guard != NULL);
	if (zap == NULL)
		return -ENOMEM;
	*zap = (struct zap){.guard = guard, .socket = zmq_socket(zmq_context, ZMQ_REP)};
	int r = zap->socket == NULL || zmq_bind(zap->socket, "inproc://zeromq.zap.01") < 0
			? -zmq_errno()
			: thread_start(&zap->thread, "raft-keys", run, zap);
	if (r < 0) {
		if (zap->socket != NULL)
			(void)zmq_close(zap->socket); /* fails only for something that is not a socket */
		free(zap);
		return r;
	}
	*ret = zap;
	return 0;
}

struct zap *zap_join(struct zap *zap)
{
	if (zap == NULL)
		return NULL;
	int r = pthread_join(zap->thread, NULL);
	raft_assert(r == 0);
	free(zap);
	return NULL;
}
