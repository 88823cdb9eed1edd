#include "bridge/agent/dns/server.h"

#include "bridge/agent/base/address.h"
#include "bridge/agent/base/loop.h"
#include "bridge/shared/http_listener.h"
#include "common/service/service.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <ldns/ldns.h>
#include <netinet/tcp.h>
#include <sys/queue.h>
#include <syslog.h>

#define QUERY_SIZE_MAX 4096u
#define DATAGRAMS_PER_ITERATION 32u
#define CONNECTIONS_MAX 128u
#define IDLE_SECONDS 10

struct dns_connection {
	TAILQ_ENTRY(dns_connection) entry;
	struct dns_server *server;
	struct bufferevent *stream;
};

struct dns_server {
	struct event_base *base;
	struct dns_zone zone;
	TAILQ_HEAD(, dns_connection) connections; /* The connection that has been idle longest comes first. */
	unsigned n_connections;
	uint64_t n_replies[LDNS_RCODE_MASK + 1];
	uint8_t reply[DNS_MESSAGE_SIZE_MAX];
};

struct dns_server *dns_server_new(struct event_base *base, struct dns_zone zone)
{
	struct dns_server *server = must_have(calloc(1, sizeof *server));
	server->base = base;
	server->zone = zone;
	TAILQ_INIT(&server->connections);
	return server;
}

void dns_server_set_copy(struct dns_server *server, const struct catalog_copy *copy)
{
	server->zone.copy = copy;
}

static size_t answer(struct dns_server *server, const uint8_t *query, size_t size, bool is_tcp)
{
	size_t reply_size = dns_answer(&server->zone, query, size, is_tcp, server->reply);
	if (reply_size > 0)
		server->n_replies[LDNS_RCODE_WIRE(server->reply)]++;
	return reply_size;
}

/* The kernel has attached the address that the query was sent to. This function turns it into the source address of the reply, because a
 * client discards a reply from another address. The routing table still chooses the interface. */
static void reply_from_destination(struct msghdr *message)
{
	struct cmsghdr *control = CMSG_FIRSTHDR(message);
	if (control != NULL && control->cmsg_level == IPPROTO_IP && control->cmsg_type == IP_PKTINFO) {
		struct in_pktinfo *info = (struct in_pktinfo *)CMSG_DATA(control);
		*info = (struct in_pktinfo){.ipi_spec_dst = info->ipi_addr};
	} else if (control != NULL && control->cmsg_level == IPPROTO_IPV6 && control->cmsg_type == IPV6_PKTINFO) {
		struct in6_pktinfo *info = (struct in6_pktinfo *)CMSG_DATA(control);
		if (!IN6_IS_ADDR_LINKLOCAL(&info->ipi6_addr)) /* A link-local address is valid only together with its interface. */
			info->ipi6_ifindex = 0;
	} else {
		control = NULL;
	}
	message->msg_controllen = control != NULL ? control->cmsg_len : 0;
}

static void on_datagrams(EVENT_ARGUMENTS)
{
	struct dns_server *server = arg;
	for (unsigned k = 0; k < DATAGRAMS_PER_ITERATION; k++) {
		uint8_t query[QUERY_SIZE_MAX];
		_Alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
		union ip_socket_address client;
		struct iovec data = {.iov_base = query, .iov_len = sizeof query};
		struct msghdr message = {.msg_name = &client,
					 .msg_namelen = sizeof client,
					 .msg_iov = &data,
					 .msg_iovlen = 1,
					 .msg_control = control,
					 .msg_controllen = sizeof control};
		ssize_t size = recvmsg(fd, &message, 0);
		if (size < 0)
			return;
		data = (struct iovec){.iov_base = server->reply, .iov_len = answer(server, query, (size_t)size, false)};
		reply_from_destination(&message);
		if (data.iov_len > 0)
			(void)sendmsg(fd, &message, 0); /* A client that gets no reply repeats its query. */
	}
}

void dns_serve_udp(struct dns_server *server, int fd)
{
	union ip_socket_address own = {.ipv6 = {0}};
	(void)getsockname(fd, &own.any, &(socklen_t){sizeof own});
	/* A socket that is bound to one address replies from that address anyway. */
	if (own.any.sa_family == AF_INET && own.ipv4.sin_addr.s_addr == INADDR_ANY)
		(void)setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &(int){1}, sizeof(int));
	else if (own.any.sa_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&own.ipv6.sin6_addr))
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &(int){1}, sizeof(int));
	event_add(must_have(event_new(server->base, fd, EV_READ | EV_PERSIST, on_datagrams, server)), NULL);
}

static void close_connection(struct dns_connection *connection)
{
	struct dns_server *server = connection->server;
	TAILQ_REMOVE(&server->connections, connection, entry);
	server->n_connections--;
	bufferevent_free(connection->stream);
	free(connection);
}

/* A connection reads only while it has no reply to send. That bounds its memory, and limits it to one query in an event loop iteration. */
static void serve_connection(struct bufferevent *stream, void *arg)
{
	struct dns_connection *connection = arg;
	struct dns_server *server = connection->server;
	struct evbuffer *input = bufferevent_get_input(stream);
	uint8_t query[2 + QUERY_SIZE_MAX];
	size_t size = evbuffer_copyout(input, query, 2) == 2 ? ldns_read_uint16(query) : 0;
	if (size <= QUERY_SIZE_MAX && evbuffer_get_length(input) < 2 + size) {
		bufferevent_enable(stream, EV_READ);
		return;
	}
	size_t reply_size =
		size <= QUERY_SIZE_MAX && evbuffer_remove(input, query, 2 + size) > 0 ? answer(server, query + 2, size, true) : 0;
	if (reply_size == 0) {
		close_connection(connection);
		return;
	}
	bufferevent_disable(stream, EV_READ);
	bufferevent_write(stream, &(uint16_t){htons((uint16_t)reply_size)}, 2);
	bufferevent_write(stream, server->reply, reply_size);
	TAILQ_REMOVE(&server->connections, connection, entry);
	TAILQ_INSERT_TAIL(&server->connections, connection, entry);
}

static void on_connection_event(struct bufferevent *stream, short what, void *arg)
{
	(void)stream;
	(void)what;
	close_connection(arg);
}

static void on_accept_failed(struct evconnlistener *listener, void *arg)
{
	service_log_lasting(LOG_WARNING, "accept-failed", NULL, "cannot accept a DNS connection: %s", strerror(errno));
	listener_pause(listener, arg);
}

static void on_connection(struct evconnlistener *listener, evutil_socket_t client, struct sockaddr *address, int address_size, void *arg)
{
	static const struct timeval idle = {.tv_sec = IDLE_SECONDS};
	struct dns_server *server = arg;
	(void)listener;
	(void)address;
	(void)address_size;
	if (server->n_connections == CONNECTIONS_MAX)
		close_connection(TAILQ_FIRST(&server->connections));
	(void)setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	struct dns_connection *connection = must_have(calloc(1, sizeof *connection));
	connection->server = server;
	connection->stream = must_have(bufferevent_socket_new(server->base, client, BEV_OPT_CLOSE_ON_FREE));
	bufferevent_setcb(connection->stream, serve_connection, serve_connection, on_connection_event, connection);
	bufferevent_set_timeouts(connection->stream, &idle, &idle);
	bufferevent_enable(connection->stream, EV_READ);
	TAILQ_INSERT_TAIL(&server->connections, connection, entry);
	server->n_connections++;
}

void dns_serve_tcp(struct dns_server *server, int fd)
{
	struct evconnlistener *listener = must_have(evconnlistener_new(server->base, on_connection, server, LEV_OPT_CLOSE_ON_EXEC, 0, fd));
	evconnlistener_set_error_cb(listener, on_accept_failed);
}

void dns_write_metrics(const struct dns_server *server, struct metrics_text *text)
{
	metrics_family(text, &(struct metrics_family){"raftkv_agent_dns_replies_total", METRICS_COUNTER, "DNS replies, by their code."});
	for (int code = LDNS_RCODE_NOERROR; code <= LDNS_RCODE_REFUSED; code++)
		metrics_value(text, METRICS_LABEL("code", ldns_lookup_by_id(ldns_rcodes, code)->name), server->n_replies[code]);
}
