/* TLS for etcd. The benchmark starts that server itself with a self-signed certificate, which is therefore not verified. */
#include "tests/bench/load/channel.h"

#include "common/base/assert.h"

#include <errno.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

static SSL_CTX *shared_context(void)
{
	static const uint8_t protocols[] = {2, 'h', '2'};
	static SSL_CTX *context;
	if (context != NULL)
		return context;
	context = SSL_CTX_new(TLS_client_method());
	raft_assert(context != NULL);
	SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_CTX_set_alpn_protos(context, protocols, sizeof protocols);
	signal(SIGPIPE, SIG_IGN);
	return context;
}

static ssize_t set_errno(const struct connection *connection, int result)
{
	int error = SSL_get_error(connection->tls, result);
	errno = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? EAGAIN : EPROTO;
	return -1;
}

int channel_open(struct connection *connection)
{
	SSL *tls = connection->tls = SSL_new(shared_context());
	if (tls == NULL || SSL_set_fd(tls, connection->fd) != 1 || SSL_connect(tls) != 1)
		return -EPROTO;
	/* OpenSSL would read each record with two system calls, which would make the load dearer than without TLS. */
	BIO *input = BIO_new(BIO_s_mem());
	if (input == NULL)
		return -ENOMEM;
	SSL_set0_rbio(tls, input);
	return 0;
}

void channel_close(struct connection *connection)
{
	SSL_free(connection->tls);
	(void)close(connection->fd);
}

ssize_t channel_send(struct connection *connection, const uint8_t *data, size_t size)
{
	int n = SSL_write(connection->tls, data, (int)size);
	return n > 0 ? n : set_errno(connection, n);
}

ssize_t channel_receive(struct connection *connection, uint8_t *data, size_t size)
{
	/* The beginning of a record may be left from the last read, and needs space too. */
	raft_assert(size > SSL3_RT_MAX_PACKET_SIZE);
	ssize_t received = recv(connection->fd, data, size - SSL3_RT_MAX_PACKET_SIZE, 0);
	if (received <= 0)
		return received;
	int n = BIO_write(SSL_get_rbio(connection->tls), data, (int)received), total = 0;
	raft_assert(n == received);
	while ((n = SSL_read(connection->tls, data + total, (int)size - total)) > 0)
		total += n;
	return total > 0 ? total : set_errno(connection, n);
}
