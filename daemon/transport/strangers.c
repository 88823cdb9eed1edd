/* See strangers.h. */
#include "daemon/transport/strangers.h"

#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/base/thread.h"
#include "daemon/keys/reports.h"
#include "daemon/transport/zap.h"
#include "daemon/transport/zmq_context.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define MONITOR_EVENTS (ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL)

/* Connections that have not completed a frame yet may together send as many bytes as two frames of the maximum size. */
#define WHOLE_FRAMES_MAX 2u
/* An upper bound for the size of a handshake. A connection that has sent less is never closed for sending too much. */
#define HANDSHAKE_BYTES 2048u
/* The interval at which received bytes are summed up, while more than WHOLE_FRAMES_MAX connections have not completed their first frame. */
#define COUNT_MS 2
/* A connection of this age has either completed its handshake or been closed by libzmq. */
#define AGE_MAX_MS (ZMQ_HANDSHAKE_MS + 1000)
#define DESCRIPTOR_SLOTS 8192u

struct stranger {
	int fd;		 /* libzmq may close this descriptor at any time, and its number may then be reused */
	uint64_t cookie; /* the kernel's unique id of the socket */
	uint64_t since_ms;
	bool exceeds_handshake;
	bool to_close;
	char address[KEY_ADDRESS_SIZE]; /* "": not known */
};

/* State for one descriptor. Descriptors that are equal modulo DESCRIPTOR_SLOTS share a slot. */
struct slot {
	/* the connection whose frame last arrived on this descriptor; used only by the thread that owns the ROUTER socket */
	uint64_t connection;
	atomic_uint_least64_t heard_cookie; /* the kernel's id of the last socket in this slot on which a frame arrived */
	/* the value of strangers->n_ended just after this slot's last connection ended; used only by the monitor thread */
	uint64_t last_end;
};

struct hang_up {
	int64_t fd;
	uint64_t n_drained;
};

struct strangers {
	struct strangers_options options;
	void *router, *monitor;
	int monitor_fd;
	/* A socket pair between the ROUTER's owner and the monitor thread. The monitor thread sends reports, and receives requests to
	 * close a connection. */
	int owner_fd, thread_fd;
	pthread_t thread;
	bool started;

	struct slot slots[DESCRIPTOR_SLOTS];
	atomic_uint_least64_t n_refused, n_ended;

	/* Only the monitor thread uses `failure` and the fields after it. */
	uint32_t failure; /* the handshake error that explains the next ZMQ_EVENT_DISCONNECTED; 0: not known */
	struct reports reports;
	struct stranger *list; /* oldest first */
	unsigned n, capacity;
};

/* The list ------------------------------------------------------------------------------------------------- */

static struct stranger *find(struct strangers *strangers, int fd)
{
	for (unsigned k = 0; k < strangers->n; k++)
		if (strangers->list[k].fd == fd)
			return &strangers->list[k];
	return NULL;
}

static void forget(struct strangers *strangers, struct stranger *stranger)
{
	strangers->n--;
	memmove(stranger, stranger + 1, (size_t)(strangers->list + strangers->n - stranger) * sizeof(*stranger));
}

static struct slot *slot_of(struct strangers *strangers, int fd)
{
	return &strangers->slots[(unsigned)fd % DESCRIPTOR_SLOTS];
}

/* Returns the kernel's unique id of the socket, or 0 if the descriptor is not a socket. */
static uint64_t cookie_of(int fd)
{
	uint64_t cookie = 0;
	socklen_t size = sizeof(cookie);

	return getsockopt(fd, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 ? cookie : 0;
}

/* Stops tracking connections that have sent a frame, or are older than the time limit for a handshake. */
static void forget_known(struct strangers *strangers)
{
	uint64_t now = clock_ms(CLOCK_MONOTONIC);
	unsigned n = 0;

	for (unsigned k = 0; k < strangers->n; k++) {
		const struct stranger *stranger = &strangers->list[k];
		bool heard = atomic_load(&slot_of(strangers, stranger->fd)->heard_cookie) == stranger->cookie;
		if (stranger->to_close || (!heard && now < stranger->since_ms + AGE_MAX_MS))
			strangers->list[n++] = *stranger;
	}
	strangers->n = n;
}

static void report(struct strangers *strangers, const struct stranger *stranger, enum stranger_end why)
{
	struct stranger_report report = {.why = why};
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);

	(void)snprintf(report.address, sizeof(report.address), "%s",
		       stranger->address[0] != '\0' ? stranger->address : "an unknown address");
	reports_expire(&strangers->reports, now_us);
	if (!reports_has(&strangers->reports, report.address) &&
	    reports_add(&strangers->reports, report.address, now_us))
		/* reports are rate-limited, so the socket's buffer has room */
		(void)send(strangers->thread_fd, &report, sizeof(report), MSG_NOSIGNAL);
}

/* Events of the monitor ------------------------------------------------------------------------------------ */

static rlim_t descriptor_limit(void)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

/* Returns true if the descriptor's number is too high for a new connection. A quarter of the process's descriptors is reserved for files
 * and for connections to members. */
static bool is_too_high(const struct strangers *strangers, int fd)
{
	unsigned max = strangers->options.descriptors_max;
	rlim_t limit = descriptor_limit();

	return max != 0 && ((unsigned)fd >= max || (rlim_t)fd >= limit - limit / 4);
}

static void note_accepted(struct strangers *strangers, int fd)
{
	struct stranger *stranger = &strangers->list[strangers->n++];
	struct sockaddr_storage address = {0};
	socklen_t size = sizeof(address);
	char host[NI_MAXHOST];

	*stranger = (struct stranger){.fd = fd, .cookie = cookie_of(fd), .since_ms = clock_ms(CLOCK_MONOTONIC)};
	if (is_too_high(strangers, fd)) {
		stranger->to_close = true;
		atomic_fetch_add(&strangers->n_refused, 1);
	} else if (getpeername(fd, (struct sockaddr *)&address, &size) == 0 && address.ss_family != AF_UNIX &&
		   getnameinfo((struct sockaddr *)&address, size, host, sizeof(host), NULL, 0, NI_NUMERICHOST) == 0) {
		(void)snprintf(stranger->address, sizeof(stranger->address), "%.*s", (int)KEY_ADDRESS_SIZE - 1,
			       zap_plain_address(host));
	}
}

static void note_disconnected(struct strangers *strangers, int fd)
{
	struct stranger *stranger = find(strangers, fd);

	slot_of(strangers, fd)->last_end = atomic_fetch_add(&strangers->n_ended, 1) + 1;
	if (stranger == NULL)
		return;
	if (strangers->failure == ZMQ_PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH)
		report(strangers, stranger, STRANGER_OTHER_MECHANISM);
	else if (strangers->failure == ZMQ_PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC)
		report(strangers, stranger, STRANGER_OTHER_CLUSTER);
	forget(strangers, stranger);
}

static bool reserve(struct strangers *strangers)
{
	unsigned capacity = 2 * strangers->capacity + 8;

	if (strangers->n < strangers->capacity)
		return true;
	struct stranger *list = reallocarray(strangers->list, capacity, sizeof(*list));
	if (list == NULL)
		return false;
	strangers->list = list;
	strangers->capacity = capacity;
	return true;
}

/* Handles all waiting monitor events. Afterwards strangers->list holds only sockets that the listening socket accepted, because libzmq
 * reports a disconnect before it closes the descriptor. Returns false if out of memory; some events may then remain unhandled. */
static bool take_events(struct strangers *strangers)
{
	uint32_t value = 0;

	while (reserve(strangers)) {
		unsigned event = zmq_take_monitor_event(strangers->monitor, &value);
		if (event == 0)
			return true;
		if (event == ZMQ_EVENT_ACCEPTED)
			note_accepted(strangers, (int)value);
		else if (event == ZMQ_EVENT_DISCONNECTED)
			note_disconnected(strangers, (int)value);
		strangers->failure = event == ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL ? value : 0;
	}
	return false;
}

/* Closing -------------------------------------------------------------------------------------------------- */

/* Ends the connection, and leaves the descriptor for libzmq to close. A TCP connection with much unread data is reset, because libzmq
 * would still read all that data after a mere shutdown(). */
static void hang_up(int fd)
{
	static const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
	int unread = 0;

	(void)ioctl(fd, FIONREAD, &unread); /* `unread` stays 0 if the connection has ended */
	if (unread <= (int)HANDSHAKE_BYTES || connect(fd, &nowhere, sizeof(nowhere)) < 0)
		(void)shutdown(fd, SHUT_RDWR);
}

/* Closes the connection if the descriptor still refers to the socket with this cookie. A duplicate of the descriptor is used, because
 * libzmq may close the original at any time. */
static void close_connection(int original, uint64_t cookie)
{
	if (cookie == 0 || cookie_of(original) != cookie)
		/* Return without duplicating `original`, because that descriptor may refer to a file by now. Closing a duplicate would
		 * release the file's locks. */
		return;
	int copy = fcntl(original, F_DUPFD_CLOEXEC, 0);
	int fd = copy >= 0 ? copy : original; /* use the original if no descriptor is free for a duplicate */

	if (cookie_of(fd) == cookie)
		hang_up(fd);
	if (copy >= 0)
		(void)close(copy); /* nothing was written */
}

static void close_marked(struct strangers *strangers)
{
	unsigned n = 0;

	for (unsigned k = 0; k < strangers->n; k++) {
		if (strangers->list[k].to_close)
			close_connection(strangers->list[k].fd, strangers->list[k].cookie);
		else
			strangers->list[n++] = strangers->list[k];
	}
	strangers->n = n;
}

/* Handles one request to close a connection. Returns false if the other end of the socket pair was shut down, which tells this thread to
 * stop. */
static bool serve_owner(struct strangers *strangers)
{
	struct hang_up asked;
	ssize_t n = recv(strangers->thread_fd, &asked, sizeof(asked), 0);

	if (n != (ssize_t)sizeof(asked))
		return n != 0;
	int fd = (int)asked.fd;
	/* Read the kernel's id of the socket before handling libzmq's monitor events. Those events then show whether `fd` had already
	 * been reused for another socket when the id was read. */
	uint64_t cookie = cookie_of(fd);
	if (take_events(strangers) && slot_of(strangers, fd)->last_end <= asked.n_drained)
		close_connection(fd, cookie);
	return true;
}

/* The two rules -------------------------------------------------------------------------------------------- */

static void limit_number(struct strangers *strangers)
{
	rlim_t limit = descriptor_limit();
	unsigned max = limit / 4 < STRANGERS_MAX ? (unsigned)(limit / 4) : STRANGERS_MAX;
	unsigned n_newer = 0;

	for (unsigned k = strangers->n; k-- > 0;) {
		struct stranger *stranger = &strangers->list[k];
		if (!stranger->to_close && n_newer++ >= max) {
			stranger->to_close = true;
			report(strangers, stranger, STRANGER_CROWD);
		}
	}
}

/* Returns the number of bytes received on a TCP connection. Returns 0 for a Unix socket, which needs no limit because its file
 * permissions control who can connect. */
static uint64_t bytes_received(int fd)
{
	struct tcp_info info = {0};
	socklen_t size = sizeof(info);

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 ? info.tcpi_bytes_received : 0;
}

/* Limits the bytes sent by connections that have not completed their first frame. If their total is too high, each connection that has
 * sent more than a handshake is marked for closing. Closing only the largest sender would leave libzmq busy reading the others, and slow
 * to accept connections. */
static void limit_bytes(struct strangers *strangers)
{
	uint64_t sum = 0;

	for (unsigned k = 0; k < strangers->n; k++) {
		struct stranger *stranger = &strangers->list[k];
		uint64_t bytes = stranger->to_close ? 0 : bytes_received(stranger->fd);
		stranger->exceeds_handshake = bytes > HANDSHAKE_BYTES;
		sum += stranger->exceeds_handshake ? bytes : 0;
	}
	if (sum <= WHOLE_FRAMES_MAX * strangers->options.frame_size_max)
		return;
	for (unsigned k = 0; k < strangers->n; k++) {
		struct stranger *stranger = &strangers->list[k];
		if (stranger->exceeds_handshake) {
			stranger->to_close = true;
			report(strangers, stranger, STRANGER_LARGE);
		}
	}
}

static void *run(void *arg)
{
	struct strangers *strangers = arg;
	struct pollfd fds[] = {{.fd = strangers->thread_fd, .events = POLLIN},
			       {.fd = strangers->monitor_fd, .events = POLLIN}};
	uint64_t counted_ms = 0;

	while (fds[0].revents == 0 || serve_owner(strangers)) {
		bool events_left = !take_events(strangers);
		forget_known(strangers);
		limit_number(strangers);
		if (strangers->n > WHOLE_FRAMES_MAX && clock_ms(CLOCK_MONOTONIC) >= counted_ms + COUNT_MS) {
			counted_ms = clock_ms(CLOCK_MONOTONIC);
			limit_bytes(strangers);
		}
		if (!events_left)
			close_marked(strangers);
		int wait_ms = strangers->n > WHOLE_FRAMES_MAX || events_left ? COUNT_MS : -1;
		(void)poll(fds, 2, wait_ms); /* a failed poll only causes another iteration of the loop */
	}
	return NULL;
}

/* The owner ------------------------------------------------------------------------------------------------ */

int strangers_start(struct zmq_context *context, void *router, const struct strangers_options *options,
		    struct strangers **ret)
{
	struct strangers *strangers = calloc(1, sizeof(*strangers));
	int pair[2] = {-1, -1};

	if (strangers == NULL)
		return -ENOMEM;
	int r = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) < 0 ? -errno : 0;
	strangers->options = *options;
	strangers->router = router;
	strangers->owner_fd = pair[0];
	strangers->thread_fd = pair[1];
	/* The monitor's queue is bounded, so libzmq stops accepting connections when the monitor thread falls behind. */
	if (r == 0)
		r = zmq_open_monitor(context, router, MONITOR_EVENTS, 1, &strangers->monitor, &strangers->monitor_fd);
	if (r == 0)
		r = thread_start(&strangers->thread, "raft-strangers", run, strangers);
	strangers->started = r == 0;
	if (r < 0)
		strangers_stop(strangers);
	else
		*ret = strangers;
	return r;
}

void strangers_stop(struct strangers *strangers)
{
	if (strangers == NULL)
		return;
	/* Switch off libzmq's socket monitor before stopping the thread that reads it, because libzmq's I/O thread blocks if monitor
	 * events stay unread. */
	(void)zmq_socket_monitor(strangers->router, NULL, 0);
	if (strangers->started) {
		(void)shutdown(strangers->owner_fd, SHUT_WR); /* cannot fail for a connected pair */
		int r = pthread_join(strangers->thread, NULL);
		raft_assert(r == 0);
	}
	if (strangers->monitor != NULL)
		(void)zmq_close(strangers->monitor); /* zmq_close fails only for an invalid socket */
	if (strangers->owner_fd >= 0) {
		(void)close(strangers->owner_fd); /* unread reports of the monitor thread are discarded */
		(void)close(strangers->thread_fd);
	}
	free(strangers->list);
	free(strangers);
}

void strangers_note_frame(struct strangers *strangers, uint64_t connection, int fd)
{
	struct slot *slot = slot_of(strangers, fd);

	if (slot->connection == connection)
		return;
	slot->connection = connection;
	atomic_store(&slot->heard_cookie, cookie_of(fd));
}

uint64_t strangers_count_ended(const struct strangers *strangers)
{
	return atomic_load(&strangers->n_ended);
}

void strangers_hang_up(struct strangers *strangers, int fd, uint64_t n_drained)
{
	const struct hang_up asked = {fd, n_drained};

	/* If the socket pair's buffer is full, this request to close the connection is lost. The next frame from that connection causes
	 * a new request. */
	(void)send(strangers->owner_fd, &asked, sizeof(asked), MSG_NOSIGNAL);
}

int strangers_report_fd(const struct strangers *strangers)
{
	return strangers->owner_fd;
}

bool strangers_take_report(struct strangers *strangers, struct stranger_report *ret)
{
	return recv(strangers->owner_fd, ret, sizeof(*ret), 0) == (ssize_t)sizeof(*ret);
}

uint64_t strangers_count_refused(const struct strangers *strangers)
{
	return atomic_load(&strangers->n_refused);
}
