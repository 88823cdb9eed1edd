#include "common/transport/connection_limits.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/thread.h"
#include "common/service/limiter.h"
#include "common/transport/zap.h"
#include "common/transport/zmq_context.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define MONITOR_EVENTS (ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL)

/* A connection counts as unauthenticated for at most this time, by which libzmq has ended its handshake. */
#define UNAUTHENTICATED_MS (ZMQ_HANDSHAKE_MS + 1000)
#define UNAUTHENTICATED_MAX 512U  /* A client port with enough memory allows more; see unauthenticated_max. */
#define UNAUTHENTICATED_FRAMES 2U /* the unauthenticated connections may together send this many frames' worth of bytes */
/* The bytes of unauthenticated connections are counted at this interval, while there are more than UNAUTHENTICATED_FRAMES of them. */
#define UNAUTHENTICATED_COUNT_MS 2
/* A client port also counts them whenever the process has grown, so it can use a longer interval. It needs one, because a count costs a
 * system call for each connection, and would take the CPU from the handshakes of a large fleet. */
#define UNAUTHENTICATED_CLIENTS_COUNT_MS 1000
/* An upper bound for the size of a handshake. A connection that holds less is never closed for its bytes. */
#define HANDSHAKE_BYTES 2048U
/* ZMTP fixes these sizes. With keys, the server writes its greeting and WELCOME, and then READY or an ERROR of 12 bytes. Even a READY
 * without properties is longer than that. Without keys, each end writes its greeting and a READY with the socket type and no identity. */
#define KEYED_READY_BYTES (64U + 170U + 32U)
#define PLAIN_READY_BYTES (64U + 43U)

#define CHECK_CPU_MS 8		      /* the CPU time of the process between two checks of its resident memory */
#define COUNT_GROWTH_BYTES (4U << 20) /* the growth of resident memory between two counts of all connections' bytes */
/* memory_max is divided into this many parts. One is reserved for closed connections, and one for bytes that arrive between two counts. */
#define MARGIN_PARTS 16U

#define READ_BYTES 8192U /* libzmq reads into buffers of this size, and a small frame keeps its whole buffer */
#define DESCRIPTOR_SLOTS 8192U

struct accepted_connection {
	TAILQ_ENTRY(accepted_connection) link;
	int fd;		 /* libzmq may close this descriptor at any time, and its number may then be reused */
	uint64_t cookie; /* the kernel's unique id of the socket */
	uint64_t since_ms;
	uint64_t check_ms;   /* when to check again whether its handshake has ended */
	uint64_t held_bytes; /* the bytes that had arrived but not reached the owner, at the last count */
	bool is_unauthenticated;
	bool to_close;
	char address[KEY_ADDRESS_SIZE]; /* "": not known */
};

/*
 * A slot records what the owner (the thread that reads the ROUTER) has received from the newest connection with a descriptor. Descriptors
 * that are equal modulo DESCRIPTOR_SLOTS share a slot. Only the owner writes to the atomic fields.
 */
struct slot {
	atomic_uint_least64_t connection, cookie, received_bytes;
	atomic_uint_least64_t frame_epoch; /* the epoch in which the owner received the last frame */
	uint64_t drained_epoch; /* from this epoch on, no frame of an ended connection with this descriptor is left in the queues */
};

/* Handshakes with another cluster key count once they have recurred for OTHER_KEY_AFTER_MS, because a rotation of the key causes a few.
 * They count until none has come for OTHER_KEY_QUIET_MS. */
#define OTHER_KEY_AFTER_MS 2000U
#define OTHER_KEY_QUIET_MS 10000U

/* The owner's request to close a connection. */
struct hang_up_request {
	uint64_t connection;
	uint64_t stalled_ms; /* see accepted_hang_up */
};

struct accepted {
	uint64_t frame_size_max, memory_max;
	void *router, *monitor;
	int monitor_fd;
	int owner_fd, thread_fd; /* a socket pair: the thread sends reports, and the owner sends hang_up_request */
	pthread_t thread;
	bool started;

	struct slot slots[DESCRIPTOR_SLOTS];
	atomic_uint_least64_t n_rejected;
	atomic_uint_least64_t other_key_until_ms; /* accepted_sees_other_key returns true until this time */
	atomic_uint_least64_t ended_bytes;	  /* an upper bound for the queued bytes of closed connections */
	atomic_uint_least64_t epoch;		  /* how often the owner has found the queues empty */
	uint64_t backlog_bytes;			  /* what the owner has received since it last found the queues empty */

	/* Only the thread uses the remaining fields. */
	uint32_t failure; /* the handshake error that explains the next ZMQ_EVENT_DISCONNECTED; 0: not known */
	struct limiter reports;
	uint64_t other_key_began_ms, other_key_quiet_ms; /* the present series of handshakes with another cluster key */
	TAILQ_HEAD(, accepted_connection) connections;	 /* newest first */
	bool one_ended;					 /* a connection has closed since the last check of the resident memory */
	int statm_fd;
	uint64_t resident_bytes, uncounted_growth;
};

/* The list ------------------------------------------------------------------------------------------------- */

static struct slot *slot_of(struct accepted *accepted, int fd)
{
	return &accepted->slots[(unsigned)fd % DESCRIPTOR_SLOTS];
}

/* Returns NULL if the owner has received no frame of the connection. */
static const struct slot *find_slot(struct accepted *accepted, const struct accepted_connection *connection)
{
	const struct slot *slot = slot_of(accepted, connection->fd);

	return atomic_load(&slot->cookie) == connection->cookie ? slot : NULL;
}

/* Returns the kernel's unique id of the socket, or 0 if the descriptor is not a socket. */
static uint64_t cookie_of(int fd)
{
	uint64_t cookie = 0;
	socklen_t size = sizeof(cookie);

	return getsockopt(fd, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 ? cookie : 0;
}

static void forget(struct accepted *accepted, struct accepted_connection *connection)
{
	atomic_fetch_add(&accepted->ended_bytes, connection->held_bytes);
	accepted->one_ended = true;
	TAILQ_REMOVE(&accepted->connections, connection, link);
	free(connection);
}

static void report(struct accepted *accepted, const struct accepted_connection *connection, const char *why)
{
	struct accepted_report report = {.type = connection->is_unauthenticated ? TRANSPORT_STRANGER_CLOSED : TRANSPORT_OVERFULL,
					 .why = why,
					 .expects_other_key = accepted->failure == ZMQ_PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC};
	uint64_t now_us = clock_us(CLOCK_MONOTONIC);

	report.keys_differ = report.expects_other_key || accepted->failure == ZMQ_PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH;
	(void)snprintf(report.address, sizeof(report.address), "%s",
		       connection->address[0] != '\0' ? connection->address : "an unknown address");
	if (limiter_admit(&accepted->reports, report.address, 0, now_us) != NULL)
		/* Reports are rate-limited, so the socket's buffer does not fill up. */
		(void)send(accepted->thread_fd, &report, sizeof(report), MSG_NOSIGNAL);
}

/* Events of the monitor ------------------------------------------------------------------------------------ */

static rlim_t descriptor_limit(void)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

/* Returns true if the descriptor's number is too high for a client's connection. A quarter of the process's descriptors is reserved for
 * files and for connections to members. */
static bool is_too_high(const struct accepted *accepted, int fd)
{
	return accepted->memory_max != 0 &&
	       (uint64_t)fd >= min_u64(TRANSPORT_DESCRIPTORS_MAX(accepted->memory_max), descriptor_limit() / 4 * 3);
}

static void on_accepted(struct accepted *accepted, int fd)
{
	struct accepted_connection *connection = malloc(sizeof(*connection));
	struct sockaddr_storage address = {0};
	socklen_t size = sizeof(address);
	char host[NI_MAXHOST];

	if (connection == NULL)
		return; /* libzmq needs far more for this connection, and ends the process if it lacks memory */
	*connection = (struct accepted_connection){
		.fd = fd, .cookie = cookie_of(fd), .since_ms = clock_ms(CLOCK_MONOTONIC), .is_unauthenticated = true};
	TAILQ_INSERT_HEAD(&accepted->connections, connection, link);
	if (is_too_high(accepted, fd)) {
		connection->to_close = true;
		atomic_fetch_add(&accepted->n_rejected, 1);
	} else if (getpeername(fd, (struct sockaddr *)&address, &size) == 0 && address.ss_family != AF_UNIX &&
		   getnameinfo((struct sockaddr *)&address, size, host, sizeof(host), NULL, 0, NI_NUMERICHOST) == 0) {
		(void)snprintf(connection->address, sizeof(connection->address), "%.*s", (int)KEY_ADDRESS_SIZE - 1,
			       zap_plain_address(host));
	}
}

static void record_other_key(struct accepted *accepted)
{
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);

	if (now_ms >= accepted->other_key_quiet_ms)
		accepted->other_key_began_ms = now_ms;
	accepted->other_key_quiet_ms = now_ms + OTHER_KEY_QUIET_MS;
	if (now_ms >= accepted->other_key_began_ms + OTHER_KEY_AFTER_MS)
		atomic_store(&accepted->other_key_until_ms, accepted->other_key_quiet_ms);
}

static void on_disconnected(struct accepted *accepted, int fd)
{
	struct accepted_connection *connection = TAILQ_FIRST(&accepted->connections);

	/* The next epoch may begin with a check that preceded the connection's last frame, but the one after it cannot. */
	slot_of(accepted, fd)->drained_epoch = atomic_load(&accepted->epoch) + 2;
	while (connection != NULL && connection->fd != fd)
		connection = TAILQ_NEXT(connection, link);
	if (connection == NULL)
		return;
	if (connection->is_unauthenticated && accepted->failure == ZMQ_PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH)
		report(accepted, connection, "only one of the two ends uses keys for this port");
	if (connection->is_unauthenticated && accepted->failure == ZMQ_PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC) {
		record_other_key(accepted);
		report(accepted, connection, "it expects another cluster key");
	}
	forget(accepted, connection);
}

/* Handles all waiting monitor events. Afterwards the list holds only sockets that the listening socket accepted, because libzmq reports a
 * disconnect before it closes the descriptor. */
static void handle_events(struct accepted *accepted)
{
	unsigned event;
	uint32_t value = 0;

	while ((event = zmq_receive_monitor_event(accepted->monitor, &value)) != 0) {
		if (event == ZMQ_EVENT_ACCEPTED)
			on_accepted(accepted, (int)value);
		else if (event == ZMQ_EVENT_DISCONNECTED)
			on_disconnected(accepted, (int)value);
		accepted->failure = event == ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL ? value : 0;
	}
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

static void close_marked(struct accepted *accepted)
{
	struct accepted_connection *next;

	for (struct accepted_connection *connection = TAILQ_FIRST(&accepted->connections); connection != NULL; connection = next) {
		struct accepted_connection closed = *connection;
		next = TAILQ_NEXT(connection, link);
		if (!closed.to_close)
			continue;
		/* Add to ended_bytes before closing, because the owner resets that count after the connection has ended. */
		forget(accepted, connection);
		close_connection(closed.fd, closed.cookie);
	}
}

/* Returns the kernel's figures for a TCP connection. They are all 0 for a Unix socket. */
static struct tcp_info tcp_info_of(const struct accepted_connection *connection)
{
	struct tcp_info info = {0};
	socklen_t size = sizeof(info);

	(void)getsockopt(connection->fd, IPPROTO_TCP, TCP_INFO, &info, &size); /* `info` stays 0 after a failure */
	return info;
}

/* Returns true if the peer has stopped reading: the socket's send queue is not empty, and TCP has sent nothing for `ms`. A Unix socket has
 * no such timestamp, so only its queue counts. An empty queue means that our own I/O thread is behind, and not the peer. */
static bool is_stalled(const struct accepted_connection *connection, uint64_t ms)
{
	int queued_bytes = 0;

	if (ioctl(connection->fd, SIOCOUTQ, &queued_bytes) < 0 || queued_bytes == 0)
		return false;
	struct tcp_info info = tcp_info_of(connection);
	return info.tcpi_state == 0 || info.tcpi_last_data_sent >= ms;
}

/* Returns true if the slot's last frame may have come from an earlier connection with the same descriptor. libzmq names only the descriptor
 * of a frame, and keeps the frame after it has closed that descriptor. */
static bool may_be_inherited(const struct slot *slot)
{
	return atomic_load(&slot->frame_epoch) < slot->drained_epoch;
}

static void mark_requested(struct accepted *accepted, const struct hang_up_request *request)
{
	struct accepted_connection *connection;

	TAILQ_FOREACH (connection, &accepted->connections, link) {
		const struct slot *slot = find_slot(accepted, connection);
		if (slot == NULL || atomic_load(&slot->connection) != request->connection ||
		    (request->stalled_ms > 0 && !is_stalled(connection, request->stalled_ms)))
			continue;
		/* A connection that is reported as stalled still holds replies, so it has not ended. */
		if (request->stalled_ms == 0 && may_be_inherited(slot))
			continue;
		connection->is_unauthenticated = false;
		connection->to_close = true;
		if (request->stalled_ms > 0)
			report(accepted, connection, "it does not read its replies, and other clients need the memory");
	}
}

/* The rules ------------------------------------------------------------------------------------------------ */

/* Returns true if a TCP connection has completed its handshake. libzmq's event for that does not name the connection, and no frame need
 * follow, because a bridge sends nothing to a follower. */
static bool has_shaken_hands(const struct accepted_connection *connection)
{
	struct tcp_info info = tcp_info_of(connection);
	int unacknowledged = 0;

	/* An acknowledgement between the two calls can only make the sum too small. */
	if (info.tcpi_bytes_received < PLAIN_READY_BYTES || ioctl(connection->fd, SIOCOUTQ, &unacknowledged) < 0)
		return false;
	uint64_t written = info.tcpi_bytes_acked + (unsigned)unacknowledged;
	return written >= KEYED_READY_BYTES || (written == PLAIN_READY_BYTES && info.tcpi_bytes_received == PLAIN_READY_BYTES);
}

static bool is_authenticated(struct accepted *accepted, struct accepted_connection *connection, uint64_t now_ms)
{
	if (now_ms >= connection->since_ms + UNAUTHENTICATED_MS || find_slot(accepted, connection) != NULL)
		return true;
	if (now_ms < connection->check_ms)
		return false;
	/* The interval doubles, so that a connection that never authenticates costs few system calls. */
	connection->check_ms = now_ms + max_u64(now_ms - connection->since_ms, UNAUTHENTICATED_COUNT_MS);
	return has_shaken_hands(connection);
}

/* After a restart, all bridges shake hands at once. If they exceed the limit, each evicted one returns and evicts another, and hardly any
 * handshake ends. So a client port lets half of the connections that its memory allows be in their handshake. */
static uint64_t unauthenticated_max(const struct accepted *accepted)
{
	return min_u64(descriptor_limit() / 4, max_u64(UNAUTHENTICATED_MAX, TRANSPORT_DESCRIPTORS_MAX(accepted->memory_max) / 2));
}

/*
 * Marks the unauthenticated connections beyond their limit for closing, and returns the number of those that remain. The newest stay, so
 * that silent connections lock nobody out. The oldest stay too, or the retries of many distant bridges would evict each other for ever.
 */
static uint64_t limit_unauthenticated(struct accepted *accepted)
{
	uint64_t max = unauthenticated_max(accepted);
	uint64_t n_newest = max - (max / 4);
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);
	uint64_t n = 0;
	struct accepted_connection *connection;
	struct accepted_connection *surplus = NULL;

	TAILQ_FOREACH (connection, &accepted->connections, link) {
		if (connection->is_unauthenticated && is_authenticated(accepted, connection, now_ms))
			connection->is_unauthenticated = false;
		if (connection->is_unauthenticated && !connection->to_close && n++ == n_newest)
			surplus = connection;
	}
	for (; surplus != NULL && n > max; surplus = TAILQ_NEXT(surplus, link)) {
		if (!surplus->is_unauthenticated || surplus->to_close)
			continue;
		n--;
		if (has_shaken_hands(surplus)) {
			surplus->is_unauthenticated = false;
		} else {
			surplus->to_close = true;
			report(accepted, surplus, "too many connections to that port are waiting for their handshake");
		}
	}
	return n;
}

/* Returns the bytes of a TCP connection that wait in libzmq or in the kernel. Returns 0 for a Unix socket, for which the kernel has no
 * such count; its file permissions control who can connect. */
static uint64_t count_held(struct accepted *accepted, const struct accepted_connection *connection)
{
	struct tcp_info info = tcp_info_of(connection);
	const struct slot *slot = find_slot(accepted, connection);
	uint64_t received = slot != NULL ? atomic_load(&slot->received_bytes) : 0;
	return info.tcpi_bytes_received > received + HANDSHAKE_BYTES ? info.tcpi_bytes_received - received : 0;
}

/* If the connections together hold more than `max` bytes, marks the largest holders for closing, until the rest holds at most `target`. */
static void limit_bytes(struct accepted *accepted, bool only_unauthenticated, uint64_t max, uint64_t target, const char *why)
{
	struct accepted_connection *connection;
	uint64_t sum = 0;

	TAILQ_FOREACH (connection, &accepted->connections, link) {
		if (connection->to_close || (only_unauthenticated && !connection->is_unauthenticated))
			continue;
		connection->held_bytes = count_held(accepted, connection);
		sum += connection->held_bytes;
	}
	for (uint64_t large = sum > max ? sum : 0; large > 0 && sum > target; large /= 2) {
		TAILQ_FOREACH (connection, &accepted->connections, link) {
			if (connection->to_close || (only_unauthenticated && !connection->is_unauthenticated) ||
			    connection->held_bytes < large || sum <= target)
				continue;
			sum -= connection->held_bytes;
			connection->to_close = true;
			report(accepted, connection, why);
		}
	}
}

static void limit_unauthenticated_bytes(struct accepted *accepted)
{
	/* Closing only the largest would leave libzmq busy reading the others, and slow to accept connections. */
	limit_bytes(accepted, true, UNAUTHENTICATED_FRAMES * accepted->frame_size_max, 0, "it sent more bytes than a handshake needs");
}

/* Returns how much the resident memory of the process has grown since the last call. Without /proc it always seems to grow. */
static uint64_t measure_growth(struct accepted *accepted)
{
	char text[128] = "";
	const char *pages = pread(accepted->statm_fd, text, sizeof(text) - 1, 0) > 0 ? strchr(text, ' ') : NULL;
	uint64_t before = accepted->resident_bytes;

	if (pages == NULL)
		return COUNT_GROWTH_BYTES;
	accepted->resident_bytes = (uint64_t)strtoull(pages, NULL, 10) * (unsigned)getpagesize();
	return accepted->resident_bytes - min_u64(before, accepted->resident_bytes);
}

/* Keeps all connections within memory_max. A count costs a system call for each connection, so it waits until the process has grown. */
static void limit_memory(struct accepted *accepted, bool crowded)
{
	uint64_t growth = measure_growth(accepted);
	uint64_t budget = accepted->memory_max - (2 * accepted->memory_max / MARGIN_PARTS);
	const struct accepted_connection *connection;

	/* The kernel reports nothing about a closed connection, so all growth may be due to its frames. */
	atomic_fetch_add(&accepted->ended_bytes, accepted->one_ended ? growth : 0);
	accepted->one_ended = false;
	accepted->uncounted_growth += growth;
	if (accepted->uncounted_growth < COUNT_GROWTH_BYTES)
		return;
	accepted->uncounted_growth = 0;
	if (crowded)
		limit_unauthenticated_bytes(accepted);
	TAILQ_FOREACH (connection, &accepted->connections, link)
		budget -= connection->to_close ? 0 : min_u64(budget, TRANSPORT_CONNECTION_BYTES);
	/* A quarter of the budget stays free for bytes that arrive while this thread waits for a CPU. */
	limit_bytes(accepted, false, budget / 4 * 3, budget / 2,
		    "the client memory limit is reached, and this connection has the most bytes queued");
}

/*
 * Returns a descriptor that becomes readable each time the process has used CHECK_CPU_MS of CPU time, or -1. libzmq can allocate only while
 * it runs, so an idle process needs no check. The timer's signal goes only to the calling thread, which blocks all signals.
 */
static int open_cpu_timer(timer_t *ret_timer)
{
	const struct timespec interval = {.tv_nsec = CHECK_CPU_MS * 1000000L};
	struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGRTMIN, ._sigev_un._tid = gettid()};
	sigset_t signals;

	if (timer_create(CLOCK_PROCESS_CPUTIME_ID, &event, ret_timer) < 0)
		return -1;
	(void)sigemptyset(&signals); /* These calls cannot fail with these arguments. */
	(void)sigaddset(&signals, SIGRTMIN);
	(void)timer_settime(*ret_timer, 0, &(struct itimerspec){interval, interval}, NULL);
	int fd = signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
	if (fd < 0)
		(void)timer_delete(*ret_timer);
	return fd;
}

static void *run(void *arg)
{
	struct accepted *accepted = arg;
	timer_t timer = NULL;
	int timer_fd = accepted->memory_max != 0 ? open_cpu_timer(&timer) : -1;
	bool lacks_timer = accepted->memory_max != 0 && timer_fd < 0;
	struct pollfd fds[] = {{.fd = accepted->thread_fd, .events = POLLIN},
			       {.fd = timer_fd, .events = POLLIN},
			       {.fd = accepted->monitor_fd, .events = POLLIN}};
	struct signalfd_siginfo expiry;
	struct hang_up_request request = {0};
	uint64_t counted_ms = 0;
	unsigned count_ms = timer_fd >= 0 ? UNAUTHENTICATED_CLIENTS_COUNT_MS : UNAUTHENTICATED_COUNT_MS;

	/* The owner stops this thread by shutting its end of the socket pair down. */
	while (fds[0].revents == 0 || recv(accepted->thread_fd, &request, sizeof(request), 0) != 0) {
		handle_events(accepted);
		if (fds[0].revents != 0)
			mark_requested(accepted, &request);
		bool crowded = limit_unauthenticated(accepted) > UNAUTHENTICATED_FRAMES;
		if (crowded && clock_ms(CLOCK_MONOTONIC) >= counted_ms + count_ms) {
			counted_ms = clock_ms(CLOCK_MONOTONIC);
			limit_unauthenticated_bytes(accepted);
		}
		if (lacks_timer || (fds[1].revents != 0 && read(timer_fd, &expiry, sizeof(expiry)) > 0))
			limit_memory(accepted, crowded);
		close_marked(accepted);
		int wait_ms = lacks_timer ? CHECK_CPU_MS : -1;
		(void)poll(fds, 3, crowded ? (int)count_ms : wait_ms); /* a failure only causes another iteration */
	}
	if (timer_fd >= 0) {
		(void)timer_delete(timer); /* neither call fails for what open_cpu_timer has made */
		(void)close(timer_fd);
	}
	return NULL;
}

/* The owner ------------------------------------------------------------------------------------------------ */

int accepted_start(struct zmq_context *context, void *router, const struct zmq_socket_options *options, struct accepted **ret)
{
	/* calloc would write to all slots, and so make their pages resident. */
	struct accepted *accepted = mmap(NULL, sizeof(*accepted), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	int pair[2] = {-1, -1};

	if (accepted == MAP_FAILED)
		return -ENOMEM;
	int r = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) < 0 ? -errno : 0;
	accepted->frame_size_max = (uint64_t)options->frame_size_max;
	accepted->memory_max = options->memory_max;
	accepted->router = router;
	accepted->reports.policy = LIMITER_REJECTIONS;
	accepted->owner_fd = pair[0];
	accepted->thread_fd = pair[1];
	accepted->statm_fd = options->memory_max != 0 ? open("/proc/self/statm", O_RDONLY | O_CLOEXEC) : -1;
	(void)measure_growth(accepted); /* sets the size from which growth counts */
	TAILQ_INIT(&accepted->connections);
	/* The monitor's queue is bounded, so libzmq stops accepting connections when the thread falls behind. */
	if (r == 0)
		r = zmq_open_monitor(context, router, MONITOR_EVENTS, 1, &accepted->monitor, &accepted->monitor_fd);
	if (r == 0)
		r = thread_start(&accepted->thread, "raft-accepted", run, accepted);
	accepted->started = r == 0;
	if (r < 0)
		accepted_stop(accepted);
	else
		*ret = accepted;
	return r;
}

void accepted_stop(struct accepted *accepted)
{
	if (accepted == NULL)
		return;
	/* Switch off libzmq's socket monitor before stopping the thread that reads it, because libzmq's I/O thread blocks if monitor
	 * events stay unread. */
	(void)zmq_socket_monitor(accepted->router, NULL, 0);
	if (accepted->started) {
		(void)shutdown(accepted->owner_fd, SHUT_WR); /* cannot fail for a connected pair */
		int r = pthread_join(accepted->thread, NULL);
		raft_assert(r == 0);
	}
	if (accepted->monitor != NULL)
		(void)zmq_close(accepted->monitor); /* zmq_close fails only for an invalid socket */
	if (accepted->owner_fd >= 0) {
		(void)close(accepted->owner_fd); /* unread reports of the thread are discarded */
		(void)close(accepted->thread_fd);
	}
	if (accepted->statm_fd >= 0)
		(void)close(accepted->statm_fd); /* it was only read */
	while (!TAILQ_EMPTY(&accepted->connections))
		forget(accepted, TAILQ_FIRST(&accepted->connections));
	(void)munmap(accepted, sizeof(*accepted)); /* cannot fail for a whole mapping */
}

/* libzmq numbers its connections: the last four of an identity's five bytes count up in big-endian order. */
static uint32_t serial_of(uint64_t connection)
{
	return (uint32_t)(be64toh(connection) >> 16);
}

/* Assigns the slot to a new connection. Returns false if the connection has ended, and its successor already has the slot. */
static bool assign_slot(struct slot *slot, uint64_t connection, int fd)
{
	uint64_t cookie = cookie_of(fd);

	if (cookie == atomic_load(&slot->cookie) && (int32_t)(serial_of(connection) - serial_of(atomic_load(&slot->connection))) < 0)
		return false;
	atomic_store(&slot->connection, connection);
	atomic_store(&slot->received_bytes, 0);
	atomic_store(&slot->cookie, cookie);
	return true;
}

bool accepted_record_frame(struct accepted *accepted, uint64_t connection, int fd, size_t size, bool keyed)
{
	struct slot *slot = slot_of(accepted, fd);
	uint64_t body = size + (keyed ? CURVE_BYTES : 0);
	bool is_behind = accepted->backlog_bytes > accepted->frame_size_max;

	if (atomic_load(&slot->connection) == connection || assign_slot(slot, connection, fd)) {
		atomic_fetch_add(&slot->received_bytes, body + (body > UINT8_MAX ? 9 : 2)); /* ZMTP's frame header has 2 or 9 bytes */
		atomic_store(&slot->frame_epoch, atomic_load(&accepted->epoch));
	}
	accepted->backlog_bytes += size + READ_BYTES;
	/* ended_bytes includes unfinished frames, which libzmq has freed. So frames are dropped only if the owner is also behind. */
	return !is_behind || accepted->memory_max == 0 || atomic_load(&accepted->ended_bytes) <= accepted->memory_max / MARGIN_PARTS;
}

void accepted_record_empty(struct accepted *accepted)
{
	accepted->backlog_bytes = 0;
	atomic_fetch_add(&accepted->epoch, 1);
	atomic_store_explicit(&accepted->ended_bytes, 0, memory_order_relaxed);
}

void accepted_hang_up(struct accepted *accepted, uint64_t connection, uint64_t stalled_ms)
{
	const struct hang_up_request request = {.connection = connection, .stalled_ms = stalled_ms};

	(void)send(accepted->owner_fd, &request, sizeof(request), MSG_NOSIGNAL); /* lost if the buffer is full */
}

int accepted_report_fd(const struct accepted *accepted)
{
	return accepted->owner_fd;
}

bool accepted_receive_report(struct accepted *accepted, struct accepted_report *ret)
{
	return recv(accepted->owner_fd, ret, sizeof(*ret), 0) == (ssize_t)sizeof(*ret);
}

bool accepted_sees_other_key(const struct accepted *accepted)
{
	return clock_ms(CLOCK_MONOTONIC) < atomic_load(&accepted->other_key_until_ms);
}

uint64_t accepted_count_rejected(const struct accepted *accepted)
{
	return atomic_load(&accepted->n_rejected);
}
