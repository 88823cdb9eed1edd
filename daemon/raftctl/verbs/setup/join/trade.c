/*
 * Trades an invitation for the keys of this host. An invitation may send no other request, not even the engine's search for the leader,
 * so this file uses the transport directly. It repeats the trade at all members until one of them gives a final answer.
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/transport/curve.h"
#include "common/transport/endpoint.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/verbs/setup/join/join.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define CONNECT_US 5000000U /* The trade fails if no member has accepted the connection after this time. */
#define REPEAT_US 100000U
#define PROBE_S 1

#define NEW_TOKEN "Get a new token with 'raftctl invite%s' on the host of a member"

struct trade_link {
	bool is_up;
	bool is_waiting; /* A request is on its way. */
	bool is_refused;
	enum transport_refusal refusal;
};

struct trade {
	struct config *config; /* The transport's id for the member at index k is k + 1. */
	struct transport *transport;
	struct kv_frame request;
	struct trade_link links[RAFT_MEMBERS_MAX];
	bool was_sent;
	bool is_over;
	int code;
};

void trade_make_config(const struct token *token, struct config *ret)
{
	memset(ret, 0, sizeof *ret);
	memcpy(ret->cluster_name, token->cluster_name, sizeof ret->cluster_name);
	ret->keyed_ports = (struct config_ports){.n_ranges = 1, .ranges = {{1, CONFIG_PORT_MAX}}};
	for (; ret->n_members < token->n_endpoints; ret->n_members++) {
		ret->members[ret->n_members].id = ret->n_members + 1;
		memcpy(ret->members[ret->n_members].client, token->endpoints[ret->n_members], sizeof token->endpoints[0]);
	}
}

int trade_make_credentials(const struct token *token, const struct key *private_key, struct client_credentials *ret)
{
	*ret = (struct client_credentials){.role = "client",
					   .keys = {.own_private = *private_key, .n_cluster_keys = token->n_cluster_keys}};
	memcpy(ret->keys.cluster_keys, token->cluster_keys, sizeof token->cluster_keys);
	int r = curve_public(private_key, &ret->keys.own_public);
	return r == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot use keys on this host: %s", strerror(-r));
}

/* Plain sockets --------------------------------------------------------------------------------------- */

int trade_find_address(const struct token *token, char ret[KEY_COMMENT_MAX + 1])
{
	const char *why = "";
	for (unsigned k = token->n_endpoints; k-- > 0;)
		if (hosts_find_own_address(token->endpoints[k], ret, KEY_COMMENT_MAX + 1, &why))
			return CTL_OK;
	return ctl_fail(CTL_UNREACHABLE, "cannot reach the member at %s: %s. The token was not used", token->endpoints[0], why);
}

/* Explaining a failure -------------------------------------------------------------------------------- */

static int explain_refusal(const struct token *token, const char *endpoint, enum transport_refusal refusal)
{
	uint64_t now_s = (uint64_t)time(NULL);
	const char *option = token->member == 0 ? " --client" : "";
	if (now_s >= token->expires_s)
		return ctl_fail(CTL_FAILED, "the token expired %s ago. " NEW_TOKEN, ctl_span((now_s - token->expires_s) * 1000U).text,
				option);
	if (refusal == TRANSPORT_REFUSAL_HANDSHAKE)
		return ctl_fail(CTL_FAILED,
				"the member at %s does not have the token's cluster key: the token is for another cluster, or the key "
				"was rotated. " NEW_TOKEN,
				endpoint, option);
	return ctl_fail(
		CTL_FAILED,
		"cluster %s does not know the token: it was revoked, was used more than a day ago, or is from before a restore. " NEW_TOKEN,
		token->cluster_name, option);
}

static int explain_failure(const struct trade *trade, const struct token *token)
{
	const struct config *config = trade->config;
	bool any_up = false, has_closed_named_port = false;
	for (unsigned k = 0; k < config->n_members; k++) {
		const char *why = "";
		any_up = any_up || trade->links[k].is_up;
		if (trade->links[k].is_up || trade->links[k].is_refused)
			continue;
		/* ZeroMQ does not say why it cannot connect. */
		int fd = hosts_connect(config->members[k].client, SOCK_STREAM, PROBE_S, &why);
		ctl_note("cannot connect to %s: %s", config->members[k].client, fd < 0 ? why : "no member answers on that port");
		if (fd >= 0)
			(void)close(fd);
		else if (endpoint_has_name(config->members[k].client) && strcmp(why, strerror(ECONNREFUSED)) == 0)
			has_closed_named_port = true;
	}
	/* If another member accepts the invitation, the one that rejects it only lags. */
	for (unsigned k = 0; k < config->n_members && !any_up; k++) {
		if (trade->links[k].is_refused) {
			int code = explain_refusal(token, config->members[k].client, trade->links[k].refusal);
			return trade->was_sent ? CTL_TIMEOUT : code;
		}
	}
	if (trade->was_sent)
		return ctl_fail(CTL_TIMEOUT, "no leader has admitted this host in time. Check 'raftctl status' on the host of a member, "
					     "then run the same command again");
	if (has_closed_named_port)
		ctl_note("if a member's host maps its own name to a loopback address, as Debian does, the member needs the setting "
			 "'listen' in raft.conf. 'raftctl invite' on that host warns if it is missing");
	return ctl_fail(CTL_UNREACHABLE,
			"no member of cluster %s can be reached. Check that the members run, and that their firewalls admit this host "
			"to TCP port %u. Then run the same command again",
			token->cluster_name, config_port_of(token->endpoints[0]));
}

/* The exchange ---------------------------------------------------------------------------------------- */

static bool is_keyed(const void *config, const char *endpoint)
{
	return config_is_keyed(config, endpoint);
}

static void add_leader(struct trade *trade, const struct kv_answer_body *answer)
{
	struct config *config = trade->config;
	char endpoint[CONFIG_ENDPOINT_MAX + 1];
	const char *why;
	(void)snprintf(endpoint, sizeof endpoint, "%.*s", (int)answer->size, (const char *)answer->data);
	if (config->n_members == RAFT_MEMBERS_MAX || !config_parse_endpoint(endpoint, &why) || !config_is_keyed(config, endpoint))
		return;
	for (unsigned k = 0; k < config->n_members; k++)
		if (strcmp(config->members[k].client, endpoint) == 0)
			return;
	if (trade->transport->ops->set_peer(trade->transport, config->n_members + 1, endpoint) != 0)
		return;
	struct config_member *member = &config->members[config->n_members++];
	member->id = config->n_members;
	memcpy(member->client, endpoint, sizeof endpoint);
}

static void receive_reply(struct trade *trade, const struct transport_event *event)
{
	struct kv_frame_reader reader;
	struct kv_frame_item item;
	struct kv_answer_body answer;
	if (kv_frame_read(event->data, event->len, KV_FRAME_REPLIES, kv_cluster_id(trade->config->cluster_name), &reader) != KV_FRAME_OK ||
	    !kv_frame_next(&reader, &item) || !kv_reply_decode(item.body, item.size, &answer))
		return;
	if (answer.answer == KV_ANSWER_NOT_LEADER && answer.size > 0)
		add_leader(trade, &answer);
	if (answer.answer == KV_ANSWER_REFUSED)
		trade->code = ctl_fail(CTL_FAILED, "the cluster rejected this host: %.*s", (int)answer.size, (const char *)answer.data);
	trade->is_over = answer.answer == KV_ANSWER_OK || answer.answer == KV_ANSWER_REFUSED;
}

static void receive_events(struct trade *trade)
{
	struct transport_event event;
	while (!trade->is_over && trade->transport->ops->receive(trade->transport, &event) == 1) {
		if (event.peer == 0 || event.peer > trade->config->n_members)
			continue;
		trade->links[event.peer - 1] =
			(struct trade_link){.is_up = event.type == TRANSPORT_PEER_UP || event.type == TRANSPORT_FRAME,
					    .is_refused = event.type == TRANSPORT_PEER_REFUSED,
					    .refusal = event.refusal};
		if (event.type == TRANSPORT_FRAME)
			receive_reply(trade, &event);
	}
}

static void send_requests(struct trade *trade)
{
	struct transport *transport = trade->transport;
	for (unsigned k = 0; k < trade->config->n_members; k++) {
		struct trade_link *link = &trade->links[k];
		uint8_t *buffer = link->is_up && !link->is_waiting ? transport->ops->prepare(transport, trade->request.len) : NULL;
		if (buffer == NULL)
			continue;
		memcpy(buffer, trade->request.buf, trade->request.len);
		link->is_waiting = transport->ops->send(transport, k + 1) == 0;
		trade->was_sent = true;
	}
}

static bool all_refuse(const struct trade *trade)
{
	for (unsigned k = 0; k < trade->config->n_members; k++)
		if (!trade->links[k].is_refused)
			return false;
	return true;
}

static void exchange(struct trade *trade, uint64_t deadline_us)
{
	const struct transport_ops *ops = trade->transport->ops;
	uint64_t connect_end_us = min_u64(clock_us(CLOCK_MONOTONIC) + CONNECT_US, deadline_us);
	uint64_t send_us = 0;
	while (!trade->is_over && !all_refuse(trade) && clock_us(CLOCK_MONOTONIC) < (trade->was_sent ? deadline_us : connect_end_us)) {
		if (clock_us(CLOCK_MONOTONIC) >= send_us) {
			send_requests(trade);
			send_us = trade->was_sent ? clock_us(CLOCK_MONOTONIC) + REPEAT_US : 0;
		}
		if (!ops->pending(trade->transport))
			(void)poll(&(struct pollfd){.fd = ops->fd(trade->transport), .events = POLLIN}, 1, REPEAT_US / 1000U);
		receive_events(trade);
	}
}

static int open_transport(struct trade *trade, const struct token *token)
{
	struct client_credentials credentials;
	char message[TRANSPORT_MESSAGE_SIZE];
	const struct transport_options options = {
		.use = TRANSPORT_CLIENT, .is_keyed = is_keyed, .arg = trade->config, .keys = &credentials.keys};
	CTL_TRY(trade_make_credentials(token, &token->secret, &credentials));
	int r = transport_open(&options, &trade->transport, message);
	explicit_bzero(&credentials, sizeof credentials);
	for (unsigned k = 0; r == 0 && k < trade->config->n_members; k++)
		r = trade->transport->ops->set_peer(trade->transport, k + 1, trade->config->members[k].client);
	return r == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot open the connections to the members: %s", strerror(-r));
}

int trade_run(struct ctl *ctl, const struct token *token, const struct key_trade *keys)
{
	struct trade trade = {.config = &ctl->config};
	uint8_t encoded[KEY_TRADE_SIZE_MAX];
	size_t size = key_trade_encode(keys, encoded);
	uint8_t *body = kv_frame_add(&trade.request, 1, KV_REQUEST_TRADE, (uint32_t)size);
	if (body == NULL)
		return ctl_out_of_memory();
	memcpy(body, encoded, size);
	kv_frame_finish(&trade.request, KV_FRAME_REQUESTS, kv_cluster_id(token->cluster_name));
	trade_make_config(token, &ctl->config);
	int code = open_transport(&trade, token);
	if (code == CTL_OK) {
		exchange(&trade, ctl_deadline_us(ctl));
		code = trade.is_over ? trade.code : explain_failure(&trade, token);
	}
	if (trade.transport != NULL)
		trade.transport->ops->close(trade.transport);
	kv_frame_free(&trade.request);
	return code;
}
