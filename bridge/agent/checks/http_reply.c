#include "bridge/agent/checks/http_reply.h"

#include "common/base/assert.h"

#include <string.h>

#define TOO_MANY_REQUESTS 429

int http_reply_read_status(struct evbuffer *input)
{
	static const char end_of_head[] = "\r\n\r\n";
	char start[sizeof "HTTP/1.1 200"] = "";
	while (evbuffer_copyout(input, start, sizeof start - 1) == sizeof start - 1) {
		int status = (int)strtol(start + strlen("HTTP/1.1"), NULL, 10);
		if (strncmp(start, "HTTP/1.", strlen("HTTP/1.")) != 0 || status < 100)
			return HTTP_REPLY_INVALID;
		if (status >= 200)
			return status;
		ev_ssize_t end = evbuffer_search(input, end_of_head, strlen(end_of_head), NULL).pos;
		if (end < 0)
			break;
		evbuffer_drain(input, (size_t)end + strlen(end_of_head));
	}
	return HTTP_REPLY_INCOMPLETE;
}

/* As in Consul, a service that is only overloaded gets a warning, and so stays in DNS. */
enum check_status http_reply_check_status(int status)
{
	raft_assert(status >= 200);
	if (status < 300)
		return CHECK_PASSING;
	return status == TOO_MANY_REQUESTS ? CHECK_WARNING : CHECK_CRITICAL;
}
