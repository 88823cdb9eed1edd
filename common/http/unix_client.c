/* Connects to an HTTP server at a Unix socket, and checks that its reply is complete. */
#include "common/http/unix_client.h"

#include <errno.h>
#include <event2/event.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#define END_OF_HEAD "\r\n\r\n"

int http_client_connect(struct event_base *base, const char *path, time_t timeout_s, struct bufferevent **ret_stream)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (strlen(path) >= sizeof address.sun_path)
		return -ENAMETOOLONG;
	memcpy(address.sun_path, path, strlen(path) + 1);
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -errno;
	const int error = connect(fd, (const struct sockaddr *)&address, sizeof address) == 0 ? 0 : errno;
	struct bufferevent *stream = error == 0 ? bufferevent_socket_new(base, fd, BEV_OPT_CLOSE_ON_FREE) : NULL;
	if (stream == NULL) {
		(void)close(fd);
		return error != 0 ? -error : -ENOMEM;
	}
	bufferevent_set_timeouts(stream, &(struct timeval){.tv_sec = timeout_s}, NULL);
	bufferevent_enable(stream, EV_READ);
	*ret_stream = stream;
	return 0;
}

const char *http_client_find_header(const struct http_client_reply *reply, const char *name)
{
	const char *header = strstr(reply->head, name);
	return header != NULL ? header + strlen(name) : NULL;
}

bool http_client_parse_reply(struct evbuffer *input, struct http_client_reply *ret_reply)
{
	const ssize_t end = evbuffer_search(input, END_OF_HEAD, strlen(END_OF_HEAD), NULL).pos;
	if (end < (ssize_t)strlen("HTTP/1.1 200"))
		return false;
	const size_t head_size = (size_t)end + strlen(END_OF_HEAD);
	char *head = (char *)evbuffer_pullup(input, (ssize_t)head_size);
	if (head == NULL)
		return false;
	head[end] = '\0';
	*ret_reply = (struct http_client_reply){.status = (int)strtol(head + strlen("HTTP/1.1"), NULL, 10),
						.head = head,
						.head_size = head_size,
						.body_size = evbuffer_get_length(input) - head_size};
	const char *length = http_client_find_header(ret_reply, "\r\nContent-Length: ");
	return length != NULL && strtoull(length, NULL, 10) == ret_reply->body_size;
}
