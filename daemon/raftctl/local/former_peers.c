/*
 * Keeps a reinstalled host from creating a second cluster. Such a host has no trace of its cluster, but the other members keep connecting
 * to its peer port. raftctl listens there with a throwaway key, so their handshakes fail in a recognisable way, and no frame is exchanged.
 */
#include "common/base/clock.h"
#include "common/keys/guard.h"
#include "common/transport/transport.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/local/start.h"

#include <errno.h>
#include <poll.h>

#define LISTEN_MS 3000U /* A member pauses for up to two seconds between its attempts, if the earlier ones were lost. */
#define POLL_MS 50

static bool is_always_keyed(const void *arg, const char *endpoint)
{
	(void)arg, (void)endpoint;
	return true;
}

static struct fixed_string await_peer(struct transport *transport)
{
	struct transport_event event;
	for (uint64_t end_ms = clock_ms(CLOCK_MONOTONIC) + LISTEN_MS; clock_ms(CLOCK_MONOTONIC) < end_ms;) {
		(void)poll(&(struct pollfd){.fd = transport->ops->fd(transport), .events = POLLIN}, 1, POLL_MS);
		while (transport->ops->receive(transport, &event) == 1)
			if (event.type == TRANSPORT_STRANGER_CLOSED && event.keys_differ)
				return string_format("%s", event.address);
	}
	return (struct fixed_string){""};
}

int former_peers_find(const char *endpoint, struct fixed_string *ret_address)
{
	*ret_address = (struct fixed_string){""};
	char message[TRANSPORT_MESSAGE_SIZE];
	struct transport *transport = NULL;
	struct key_pair pair;
	CTL_TRY(keyfiles_make_pair(&pair));
	struct keyring *nobody = keyring_new((struct key_stamp){0});
	const struct transport_keys keys = {.serves = true, .server_private = pair.private_key};
	const struct transport_options options = {.use = TRANSPORT_MEMBER,
						  .listen = endpoint,
						  .is_keyed = is_always_keyed,
						  .keys = &keys,
						  .guard = nobody != NULL ? key_guard_new(nobody, 1U << KEY_MEMBER) : NULL};
	if (options.guard == NULL)
		return ctl_fail(CTL_FAILED, "out of memory");
	int code = CTL_OK;
	int r = transport_open(&options, &transport, message);
	if (r == 0) {
		*ret_address = await_peer(transport);
		transport->ops->close(transport);
	} else if (r != -EADDRINUSE) { /* The member of an interrupted run may be listening already. */
		code = ctl_fail(CTL_FAILED, "%s. Nothing was changed", message);
	}
	(void)key_guard_free(options.guard);
	return code;
}

int former_peers_check(const char *endpoint)
{
	struct fixed_string address;
	CTL_TRY(former_peers_find(endpoint, &address));
	if (address.text[0] == '\0')
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"a member of an existing cluster connects from %s to %s, so this host was probably reinstalled. No second cluster "
			"was created, and nothing was changed. To rejoin, run 'raftctl invite --replace MEMBER' in that cluster; 'raftctl "
			"status' there shows the missing member. To create a separate cluster anyway, add --ignore-peers after --start",
			address.text, endpoint);
}
