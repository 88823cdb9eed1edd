/* Sends HTTP requests to this host's agent, and parses its replies. With HTTP/1.0, the reply has no chunks, and ends with the connection.
 */
#include "daemon/raftctl/verbs/services/agent_client.h"

#include "common/base/clock.h"
#include "common/host/systemd/query.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "kv/catalog/names.h"
#include "kv/client/blocking/bridge_connection.h"

#include <errno.h>
#include <event2/http.h>
#include <stdlib.h>
#include <unistd.h>

/* Returns false if the connection fails before its end. */
static bool exchange(struct bridge_connection *connection, const char *request, struct file_text *reply)
{
	static const char rest[] = " HTTP/1.0\r\nUser-Agent: " RAFTCTL_USER_AGENT "\r\nContent-Length: 0\r\n\r\n";
	if (!connection_write(connection, request, strlen(request)) || !connection_write(connection, rest, strlen(rest)))
		return false;
	FILE *file = file_text_open(reply);
	char chunk[BUFSIZ];
	ssize_t size;
	/* The kernel does not restart a call on a socket with a timeout after the process was stopped and continued. */
	while ((size = TEMP_FAILURE_RETRY(read(connection->fd, chunk, sizeof chunk))) > 0)
		(void)fwrite(chunk, 1, (size_t)size, file);
	file_text_close(file);
	return size == 0 && reply->len > 0;
}

static int parse_reply(const char *reply, json_t **ret, struct fixed_string *why)
{
	static const char end_of_head[] = "\r\n\r\n";
	const char *status = strchr(reply, ' ');
	const char *body = strstr(reply, end_of_head);
	*why = string_format("the agent's reply is incomplete; see 'systemctl status raft-agent'");
	if (status == NULL || body == NULL)
		return CTL_FAILED;
	body += strlen(end_of_head);
	if (!begins(status, " 200 ")) {
		*why = string_format("%.*s", (int)strcspn(body, "\n"), body);
		return CTL_FAILED;
	}
	if (ret == NULL)
		return CTL_OK;
	*ret = json_loads(body, 0, NULL);
	return *ret != NULL ? CTL_OK : CTL_FAILED;
}

bool agent_has_failed(const struct ctl *ctl)
{
	struct systemd_unit unit;
	struct fixed_string ignored;
	/* The unit creates this folder at its first start, so a host without an agent needs no query of systemd. */
	if (!config_is_installed(ctl->options.config_path) || access("/run/raft-agent", F_OK) < 0)
		return false;
	const uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + ctl_local_wait_ms(ctl) * 1000U;
	return systemd_read_unit_quietly("raft-agent.service", deadline_us, &unit, &ignored) == CTL_OK &&
	       strcmp(unit.load_state, "loaded") == 0 && strcmp(unit.active_state, "failed") == 0;
}

int agent_request(const struct ctl *ctl, const char *request, json_t **ret, struct fixed_string *why)
{
	const struct fixed_string path = path_beside(connection_path(options_for_bridge(&ctl->options)), "agent.sock");
	CLEANUP(connection_close) struct bridge_connection connection = {.fd = -1};
	if (!connection_open(&connection, (struct bridge_settings){.socket_path = path.text})) {
		*why = string_format("%s. Install the package raft-kv-agent, or if it is installed, see 'systemctl status raft-agent'",
				     connection.error_text);
		return CTL_UNREACHABLE;
	}
	connection_limit(&connection, ctl_local_wait_ms(ctl));
	CLEANUP(file_text_free) struct file_text reply = {0};
	*why = string_format("the agent does not reply; see 'systemctl status raft-agent'");
	return exchange(&connection, request, &reply) ? parse_reply(reply.bytes, ret, why) : CTL_TIMEOUT;
}

int agent_ask(const struct ctl *ctl, const char *request, json_t **ret)
{
	struct fixed_string why;
	int code = agent_request(ctl, request, ret, &why);
	if (code == CTL_UNREACHABLE && agent_has_failed(ctl))
		ctl_note(AGENT_FAILED_TEXT);
	else if (code != CTL_OK)
		ctl_note("%s", why.text);
	return code;
}

struct fixed_string agent_escape(const char *text)
{
	char *encoded = evhttp_encode_uri(text);
	if (encoded == NULL)
		exit(ctl_out_of_memory());
	const struct fixed_string escaped = string_format("%s", encoded);
	free(encoded);
	return escaped;
}

const char *agent_text(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));
	return text != NULL ? text : "";
}
