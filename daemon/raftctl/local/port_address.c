/* Parses, tests and formats the addresses of the TCP ports for applications and metrics. */
#include "daemon/raftctl/local/port_address.h"

#include "common/config/address.h"
#include "common/config/parse.h"
#include "common/host/fail.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define DEFAULT_HOST "127.0.0.1"

const struct port_kind port_for_applications = {
	.default_port = 6381,
	.risk = "passwords and data would cross the network unencrypted",
	.hint = ". All applications share the port, so the command takes no name",
};

struct config_listen port_address_or_default(const struct config *config)
{
	const struct config_listen fallback = {.host = DEFAULT_HOST, .port = port_for_applications.default_port};
	return config->app_listen.port != 0 ? config->app_listen : fallback;
}

/* Returns the text as HOST:PORT, with the defaults for missing parts. */
static struct fixed_string complete(const char *text, unsigned default_port)
{
	if (strncasecmp(text, "tcp://", strlen("tcp://")) == 0)
		text += strlen("tcp://");
	if (text[0] != '\0' && text[strspn(text, "0123456789")] == '\0')
		return string_format(DEFAULT_HOST ":%s", text);
	const char *colon = strrchr(text, ':');
	const bool is_bare_ipv6 = text[0] != '[' && colon != strchr(text, ':');
	if (is_bare_ipv6)
		return string_format("[%s]:%u", text, default_port);
	const bool has_port = colon != NULL && strchr(colon, ']') == NULL;
	const struct fixed_string host = string_format("%.*s", (int)(has_port ? (size_t)(colon - text) : strlen(text)), text);
	const struct fixed_string port = has_port ? string_format("%s", colon + 1) : string_format("%u", default_port);
	return string_format("%s:%s", strcasecmp(host.text, "localhost") == 0 ? DEFAULT_HOST : host.text, port.text);
}

static const char *parse_setting(const char *prefix, const char *address, struct config_listen *ret)
{
	return config_parse_listen(string_format("%stcp://%s", prefix, address).text, 0, ret);
}

int port_address_parse(const struct port_kind *kind, const char *text, bool may_be_open, struct config_listen *ret)
{
	const struct fixed_string address = complete(text, kind->default_port);
	const char *why = parse_setting("", address.text, ret);
	if (why == config_not_loopback && !may_be_open)
		return ctl_fail(CTL_USAGE, "%s is not a loopback address, so %s. If you trust that network, add --open-to-network",
				address.text, kind->risk);
	if (why == config_not_loopback)
		why = parse_setting("open-to-network ", address.text, ret);
	/* The error does not quote the argument, because that might be a URL with a password. */
	if (why != NULL)
		return ctl_fail(CTL_USAGE,
				"the address must be a numeric host, a port up to 65535, or both, such as 127.0.0.1:%u or [::1]:%u%s",
				kind->default_port, kind->default_port, kind->hint);
	return CTL_OK;
}

bool port_address_is_loopback(const struct config_listen *address)
{
	return parse_setting("", config_address_format(address).text, &(struct config_listen){.port = 0}) == NULL;
}

int port_address_check_free(const struct config_listen *address)
{
	union config_socket_address socket_address;
	const socklen_t size = config_address_convert(address, &socket_address);
	int code = CTL_OK, fd = socket(socket_address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) < 0 || bind(fd, &socket_address.any, size) < 0) {
		const int error = errno;
		code = ctl_fail(CTL_FAILED, "cannot listen at %s: %s. Nothing was changed; choose another %s",
				config_address_format(address).text, strerror(error), error == EADDRNOTAVAIL ? "address" : "port");
	}
	if (fd >= 0)
		(void)close(fd);
	return code;
}

struct fixed_string port_address_setting(const struct config_listen *address)
{
	return string_format("%stcp://%s", port_address_is_loopback(address) ? "" : "open-to-network ",
			     config_address_format(address).text);
}
