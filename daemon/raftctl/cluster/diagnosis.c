/* See diagnosis.h. */
#include "daemon/raftctl/cluster/diagnosis.h"

#include "common/config/address.h"
#include "daemon/raftctl/cluster/ask.h"
#include "kv/client/blocking/bridge_connection.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define WORDS_MAX 5U

static void copy_word(char text[DIAGNOSIS_WORD_SIZE], const struct bytes *word)
{
	(void)snprintf(text, DIAGNOSIS_WORD_SIZE, "%.*s", (int)word->size, (const char *)word->data);
}

static void read_port(const struct bytes words[WORDS_MAX], struct diagnosed_port *port)
{
	copy_word(port->wanted, &words[2]);
	copy_word(port->open, &words[3]);
	copy_word(port->error, &words[4]);
}

static bool read_rejection(const struct bytes words[WORDS_MAX], struct diagnosed_rejection *rejection)
{
	copy_word(rejection->command, &words[1]);
	return line_read_u64(&words[2], &rejection->age_s);
}

/* Unknown lines and further words are ignored, because a bridge of another release may send them. */
static void read_line(const char *line, struct diagnosis *diagnosis)
{
	struct fixed_string copy = string_format("%s", line);
	struct bytes words[WORDS_MAX] = {0};
	const size_t size = strlen(copy.text);
	size_t at = 0, n = 0;
	while (n < WORDS_MAX && line_next_word((uint8_t *)copy.text, size, &at, &words[n]) == LINE_OK && words[n].data != NULL)
		n++;
	const bool is_port = n >= 5 && line_word_is(&words[0], "PORT");
	const bool is_rejection = n >= 3 && line_word_is(&words[0], "REJECTED");
	if (is_port && line_word_is(&words[1], "redis_listen"))
		read_port(words, &diagnosis->redis_port);
	else if (is_port && line_word_is(&words[1], "app_listen"))
		read_port(words, &diagnosis->app_port);
	else if (is_rejection && diagnosis->n_rejections < DIAGNOSIS_REJECTIONS_MAX)
		diagnosis->n_rejections += read_rejection(words, &diagnosis->rejections[diagnosis->n_rejections]);
}

static enum diagnosis_result read_reply(struct bridge_connection *connection, struct diagnosis *diagnosis)
{
	for (const struct reply_line *reply = connection_ask(connection, LINE_REQUEST("diagnose")); reply != NULL;
	     reply = connection_read(connection)) {
		if (reply->kind == REPLY_REPORTED)
			return DIAGNOSIS_OK;
		if (reply->kind == REPLY_ERROR) {
			diagnosis->error = string_format("the bridge has replied: %s", connection->last_line);
			return DIAGNOSIS_FAILED;
		}
		read_line(connection->last_line, diagnosis);
	}
	return DIAGNOSIS_FAILED;
}

enum diagnosis_result diagnosis_fetch(const struct ctl *ctl, struct diagnosis *ret)
{
	struct bridge_connection connection = {.fd = -1};
	enum diagnosis_result result = DIAGNOSIS_FAILED;
	struct ucred peer = {0};
	*ret = (struct diagnosis){0};
	if (connection_open(&connection, options_for_bridge(&ctl->options))) {
		if (getsockopt(connection.fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) == 0)
			ret->listener_pid = peer.pid;
		connection_limit(&connection, ctl_local_wait_ms(ctl));
		result = read_reply(&connection, ret);
		connection_close(&connection);
	} else if (connection.last_errno == ENOENT || connection.last_errno == ECONNREFUSED) {
		result = DIAGNOSIS_NO_BRIDGE;
	}
	if (ret->error.text[0] == '\0')
		ret->error = string_format("%s", connection.error_text);
	return result;
}

struct fixed_string diagnosis_format_address(const struct config_listen *address)
{
	return string_format("%s", address->port != 0 ? config_address_format(address).text : "off");
}

bool diagnosis_host_lacks(const struct config_listen *address)
{
	struct config_listen any_port = *address;
	union config_socket_address socket_address;
	any_port.port = 0;
	const socklen_t size = config_address_convert(&any_port, &socket_address);
	const int fd = socket(socket_address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	const bool is_missing = bind(fd, &socket_address.any, size) < 0 && errno == EADDRNOTAVAIL;
	(void)close(fd);
	return is_missing;
}
