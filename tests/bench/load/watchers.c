/*
 * Measures the time from sending a put until the last watcher of the key has read the change. Each watcher has its own connection.
 *
 * Both the line protocol and etcd's gRPC carry the value unencoded, so the input is only searched for the value and not parsed.
 */
#include "tests/bench/load/bench.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define KEY "bench/watched"
#define VALUE_SIZE 12u
#define REST_SIZE (VALUE_SIZE - 1)
#define ROUND_MS 3000
#define EVENTS 256
#define WARMUP_ROUNDS 5u

struct watcher {
	int fd;
	uint64_t seen; /* the last round whose value arrived */
	size_t rest;   /* number of bytes kept from the end of the previous read, because a value may span two reads */
	uint8_t bytes[REST_SIZE];
};

struct watching {
	const struct bench_options *options;
	int epoll, writer;
	struct watcher *watchers;
	uint32_t next_stream; /* the next HTTP/2 stream id on the writer's connection */
	uint64_t round;
	char value[VALUE_SIZE + 1];
};

/* etcd's requests -------------------------------------------------------------------------------------- */

static size_t put_frame(uint8_t *out, size_t size, unsigned type, unsigned flags, uint32_t stream)
{
	const uint8_t header[] = {(uint8_t)(size >> 16),   (uint8_t)(size >> 8),    (uint8_t)size,	    (uint8_t)type,  (uint8_t)flags,
				  (uint8_t)(stream >> 24), (uint8_t)(stream >> 16), (uint8_t)(stream >> 8), (uint8_t)stream};
	memcpy(out, header, sizeof header);
	return sizeof header;
}

static size_t put_text(uint8_t *out, const char *text)
{
	size_t size = strlen(text);
	out[0] = (uint8_t)size;
	for (size_t k = 0; k < size; k++)
		out[1 + k] = (uint8_t)text[k];
	return size + 1;
}

/* Encodes a gRPC call whose message is shorter than 128 bytes. The stream stays open unless `ends` is set. */
static size_t put_call(uint8_t *out, uint32_t stream, const char *path, const uint8_t *message, size_t size, bool ends)
{
	uint8_t headers[200] = {0x83, 0x86, 0x04}; /* HPACK for ":method POST", ":scheme http" and the name ":path" */
	size_t n = 3;
	n += put_text(headers + n, path);
	headers[n++] = 0x01; /* HPACK name ":authority", without indexing */
	n += put_text(headers + n, "raft-bench");
	headers[n++] = 0x0f; /* HPACK name "content-type" (static table entry 31) */
	headers[n++] = 0x10;
	n += put_text(headers + n, "application/grpc");
	headers[n++] = 0x00;
	n += put_text(headers + n, "te");
	n += put_text(headers + n, "trailers");
	size_t at = put_frame(out, n, 1, 0x4, stream);
	memcpy(out + at, headers, n);
	at += n;
	at += put_frame(out + at, size + 5, 0, ends ? 1 : 0, stream);
	const uint8_t prefix[5] = {0, 0, 0, 0, (uint8_t)size};
	memcpy(out + at, prefix, sizeof prefix);
	memcpy(out + at + sizeof prefix, message, size);
	return at + sizeof prefix + size;
}

static size_t put_preface(uint8_t *out)
{
	static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
	static const uint8_t settings[] = {0, 4, 0x40, 0, 0, 0}, window[] = {0x40, 0, 0, 0};
	size_t at = sizeof preface - 1;
	memcpy(out, preface, at);
	at += put_frame(out + at, sizeof settings, 4, 0, 0);
	memcpy(out + at, settings, sizeof settings);
	at += sizeof settings;
	at += put_frame(out + at, sizeof window, 8, 0, 0);
	memcpy(out + at, window, sizeof window);
	return at + sizeof window;
}

static size_t put_field(uint8_t *out, uint8_t tag, const char *text)
{
	out[0] = tag;
	return 1 + put_text(out + 1, text);
}

/* Connections ------------------------------------------------------------------------------------------ */

static int connect_unix(const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0)
		return fd;
	return -1;
}

static int connect_tcp(const char *target)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const char *colon = strrchr(target, ':');
	int one = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	address.sin_port = htons((uint16_t)strtoul(colon != NULL ? colon + 1 : "0", NULL, 10));
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0 &&
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) == 0)
		return fd;
	return -1;
}

static int send_all(int fd, const void *bytes, size_t size)
{
	return send(fd, bytes, size, MSG_NOSIGNAL) == (ssize_t)size ? 0 : -1;
}

static int open_connection(const struct watching *watching)
{
	return watching->options->etcd != NULL ? connect_tcp(watching->options->etcd) : connect_unix(watching->options->socket);
}

static int watch(const struct watching *watching, struct watcher *watcher)
{
	uint8_t bytes[600], create[64], message[70];
	size_t size, at;
	watcher->fd = open_connection(watching);
	if (watcher->fd < 0)
		return -1;
	if (watching->options->etcd == NULL) {
		size = (size_t)snprintf((char *)bytes, sizeof bytes, "watch %s\n", KEY);
	} else {
		size = put_field(create, 0x0a, KEY);
		message[0] = 0x0a; /* protobuf tag of the field create_request */
		message[1] = (uint8_t)size;
		memcpy(message + 2, create, size);
		at = put_preface(bytes);
		size = at + put_call(bytes + at, 1, "/etcdserverpb.Watch/Watch", message, size + 2, false);
	}
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = watcher};
	if (send_all(watcher->fd, bytes, size) < 0)
		return -1;
	return epoll_ctl(watching->epoll, EPOLL_CTL_ADD, watcher->fd, &event);
}

static int write_value(struct watching *watching)
{
	uint8_t bytes[600], message[80];
	size_t size, at = 0;
	uint8_t replies[4096];
	while (recv(watching->writer, replies, sizeof replies, MSG_DONTWAIT) > 0)
		; /* discard the replies to earlier puts */
	(void)snprintf(watching->value, sizeof watching->value, "value%07llu", (unsigned long long)++watching->round);
	if (watching->options->etcd == NULL) {
		size = (size_t)snprintf((char *)bytes, sizeof bytes, "put %s %s\n", KEY, watching->value);
		return send_all(watching->writer, bytes, size);
	}
	if (watching->next_stream == 1)
		at = put_preface(bytes);
	size = put_field(message, 0x0a, KEY);
	size += put_field(message + size, 0x12, watching->value);
	at += put_call(bytes + at, watching->next_stream, "/etcdserverpb.KV/Put", message, size, true);
	watching->next_stream += 2;
	return send_all(watching->writer, bytes, at);
}

/* Rounds ----------------------------------------------------------------------------------------------- */

/* Reads from a watcher's connection. Returns 1 if this round's value has just arrived, 0 if not, and -1 if the connection is lost. */
static int take_bytes(const struct watching *watching, struct watcher *watcher)
{
	uint8_t bytes[REST_SIZE + 8192];
	memcpy(bytes, watcher->bytes, watcher->rest);
	ssize_t n = recv(watcher->fd, bytes + watcher->rest, 8192, MSG_DONTWAIT);
	if (n <= 0)
		return n < 0 && errno == EAGAIN ? 0 : -1;
	size_t size = watcher->rest + (size_t)n;
	bool found = memmem(bytes, size, watching->value, VALUE_SIZE) != NULL && watcher->seen < watching->round;
	if (found)
		watcher->seen = watching->round;
	watcher->rest = size < REST_SIZE ? size : REST_SIZE;
	memcpy(watcher->bytes, bytes + size - watcher->rest, watcher->rest);
	return found;
}

/* Writes a value, and returns the nanoseconds until all watchers have it. Returns 0 on timeout, and -1 if a connection is lost. */
static int64_t run_round(struct watching *watching)
{
	struct epoll_event events[EVENTS];
	uint64_t begin = bench_now_ns(), now = begin;
	unsigned left = watching->options->connections;
	if (write_value(watching) < 0)
		return -1;
	while (left > 0 && now < begin + ROUND_MS * UINT64_C(1000000)) {
		int n = epoll_wait(watching->epoll, events, EVENTS, 100);
		for (int k = 0; k < n; k++) {
			int r = take_bytes(watching, events[k].data.ptr);
			if (r < 0)
				return -1;
			left -= (unsigned)r;
		}
		now = bench_now_ns();
	}
	return left == 0 ? (int64_t)(now - begin) : 0;
}

/* The pauses vary between a half and one and a half of their mean, so that the changes do not keep step with another load. */
static void pause_between_rounds(const struct watching *watching)
{
	double share = 0.5 + ((double)(watching->round * 37 % 101) / 100);
	uint64_t ns = (uint64_t)(watching->options->pause_ms * share * 1e6);
	if (ns > 0)
		(void)nanosleep(&(struct timespec){.tv_sec = (time_t)(ns / 1000000000), .tv_nsec = (long)(ns % 1000000000)}, NULL);
}

static bool is_over(const struct bench_options *options, uint64_t n_rounds, uint64_t begin_ns)
{
	return (options->ops > 0 && n_rounds >= options->ops) ||
	       (options->duration_s > 0 && (double)(bench_now_ns() - begin_ns) / 1e9 >= options->duration_s);
}

static int run(struct watching *watching, struct bench_result *result)
{
	uint64_t begin = bench_now_ns();
	for (unsigned k = 0; k < watching->options->connections; k++)
		if (watch(watching, &watching->watchers[k]) < 0)
			return -1;
	watching->writer = open_connection(watching);
	if (watching->writer < 0)
		return -1;
	for (unsigned warm = 0, done = 0; !is_over(watching->options, done, begin);) {
		int64_t ns = run_round(watching);
		if (ns < 0)
			return -1;
		if (warm < WARMUP_ROUNDS) { /* warm-up rounds are not measured, because some watches may not be registered yet */
			warm += ns > 0;
			begin = bench_now_ns();
			continue;
		}
		result->errors += ns == 0;
		if (ns > 0)
			histogram_record(&result->all_ns, (uint64_t)ns);
		if (ns > 0 && watching->options->samples)
			printf("%.1f\n", (double)ns / 1e3);
		done++;
		pause_between_rounds(watching);
	}
	result->seconds = (double)(bench_now_ns() - begin) / 1e9;
	return 0;
}

int bench_watchers(const struct bench_options *options, struct bench_result *ret_result)
{
	struct watching watching = {.options = options, .epoll = epoll_create1(EPOLL_CLOEXEC), .writer = -1, .next_stream = 1};
	watching.watchers = calloc(options->connections, sizeof *watching.watchers);
	for (unsigned k = 0; watching.watchers != NULL && k < options->connections; k++)
		watching.watchers[k].fd = -1;
	int r = watching.watchers == NULL || watching.epoll < 0 ? -1 : run(&watching, ret_result);
	if (r < 0)
		(void)fprintf(stderr, "raft-bench: a connection failed: %s\n", strerror(errno));
	for (unsigned k = 0; watching.watchers != NULL && k < options->connections; k++)
		if (watching.watchers[k].fd >= 0)
			(void)close(watching.watchers[k].fd);
	if (watching.writer >= 0)
		(void)close(watching.writer);
	if (watching.epoll >= 0)
		(void)close(watching.epoll);
	free(watching.watchers);
	return r < 0 ? 1 : 0;
}
