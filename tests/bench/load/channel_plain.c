#include "tests/bench/load/channel.h"

#include <sys/socket.h>
#include <unistd.h>

int channel_open(struct connection *connection)
{
	(void)connection;
	return 0;
}

void channel_close(struct connection *connection)
{
	(void)close(connection->fd);
}

ssize_t channel_send(struct connection *connection, const uint8_t *data, size_t size)
{
	return send(connection->fd, data, size, MSG_NOSIGNAL);
}

ssize_t channel_receive(struct connection *connection, uint8_t *data, size_t size)
{
	return recv(connection->fd, data, size, 0);
}
