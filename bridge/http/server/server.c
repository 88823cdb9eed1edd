#include "bridge/http/server/server.h"

#include "bridge/http/server/admission.h"
#include "bridge/http/server/connection.h"
#include "bridge/http/server/router.h"
#include "common/base/assert.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/keyvalq_struct.h>
#include <netinet/tcp.h>
#include <strings.h>
#include <sys/queue.h>

struct gateway_socket {
	struct http_listener listener;
	const char *address;
	bool is_tcp;
};

static struct {
	struct event_base *base;
	struct gateway_socket sockets[SERVER_LISTENERS_MAX];
	unsigned n_sockets;
	bool stopping;
} server;

/* evhttp decodes no transfer coding but chunked. It would pass such a body on undecoded, or take it for the next request. */
static bool has_unreadable_body(const struct http_call *call)
{
	const struct evkeyvalq *headers = evhttp_request_get_input_headers(call->request);
	if (call->method != EVHTTP_REQ_PUT) /* The other methods use no body. */
		return false;
	const char *readable = evhttp_find_header(headers, "Content-Length") != NULL ? "identity" : "chunked";
	for (const struct evkeyval *header = TAILQ_FIRST(headers); header != NULL; header = TAILQ_NEXT(header, next))
		if (strcasecmp(header->key, "Transfer-Encoding") == 0 && strcasecmp(header->value, readable) != 0)
			return true;
	return false;
}

static void on_request(struct evhttp_request *request, void *arg)
{
	const struct gateway_socket *socket = arg;
	struct http_call *call = http_call_new(request, socket->address);
	struct http_problem problem = admission_check(call, socket->is_tcp);
	connection_end_request(request);
	if (problem.status == 0 && budget_is_short(evbuffer_get_length(evhttp_request_get_input_buffer(request))))
		problem = budget_memory_problem;
	bool is_unreadable = has_unreadable_body(call);
	if (problem.status == 0 && is_unreadable)
		problem = bad_request("this Transfer-Encoding is not supported; send the body either chunked or with a Content-Length");
	if (server.stopping || is_unreadable)
		http_add_header(call, "Connection", "close");
	if (problem.status != 0)
		http_reject(call, problem);
	else
		router_serve(call);
}

int server_listen(int fd, const char *address, bool is_tcp)
{
	raft_assert(server.n_sockets < SERVER_LISTENERS_MAX);
	struct gateway_socket *socket = &server.sockets[server.n_sockets];
	*socket = (struct gateway_socket){.address = address, .is_tcp = is_tcp};
	int r = connections_listen(&socket->listener, server.base, fd);
	if (r < 0)
		return r;
	if (is_tcp && setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0) /* Accepted sockets inherit the option. */
		return -errno;
	evhttp_set_allowed_methods(socket->listener.http, EVHTTP_REQ_GET | EVHTTP_REQ_PUT | EVHTTP_REQ_DELETE | EVHTTP_REQ_POST |
								  EVHTTP_REQ_OPTIONS | EVHTTP_REQ_HEAD | EVHTTP_REQ_PATCH);
	evhttp_set_gencb(socket->listener.http, on_request, socket);
	server.n_sockets++;
	return 0;
}

void server_stop_accepting(void)
{
	server.stopping = true;
	for (unsigned k = 0; k < server.n_sockets; k++)
		http_listener_stop(&server.sockets[k].listener);
}

bool server_is_idle(void)
{
	return http_calls_count() == 0 && !connections_have_output();
}

void server_init(struct event_base *base, unsigned connections_max)
{
	server.base = base;
	connections_init(connections_max);
}
