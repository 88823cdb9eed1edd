/*
 * raftctl join: makes this host a member or a client host of the cluster that a token names. The command can be killed at any point and
 * run again. Everything that can be checked on this host is checked before the token is used.
 */
#include "daemon/raftctl/verbs/setup/join/join.h"

#include "common/base/clock.h"
#include "common/files/text_file.h"
#include "common/keys/view.h"
#include "common/transport/curve.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/membership.h"
#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/conf_lock.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/listen.h"
#include "daemon/raftctl/local/previous.h"
#include "daemon/raftctl/local/start.h"
#include "daemon/raftctl/verbs/setup/commands.h"
#include "daemon/raftctl/verbs/setup/join/host_keys.h"
#include "daemon/raftctl/verbs/setup/report_change.h"
#include "kv/client/links/membership.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TOKEN_FILE_MAX 65536U

struct join {
	struct ctl *ctl;
	struct token token;
	struct host_keys keys;
	struct previous_setup previous;
	bool is_same_cluster; /* The host's present files are for the token's cluster. */
	struct key_trade trade;
	struct config_member own; /* the new member; its id is 0 on a client host */
	const char *listen;	  /* the new member's setting `listen`, or NULL */
	struct config written;	  /* the raft.conf that was checked or written last */
};

/* Reading ends with a complete token, so that one can be pasted into a terminal without Ctrl-D. */
static int read_stdin(struct file_text *ret)
{
	struct token token;
	ssize_t n = 1;
	ret->bytes = calloc(TOKEN_FILE_MAX, 1);
	if (ret->bytes == NULL)
		return ctl_out_of_memory();
	while (n > 0 && token_parse(ret->bytes, ret->len, &token) != TOKEN_OK) {
		n = read(STDIN_FILENO, ret->bytes + ret->len, TOKEN_FILE_MAX - ret->len);
		ret->len += n > 0 ? (size_t)n : 0;
	}
	explicit_bzero(&token, sizeof token);
	return n >= 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot read standard input: %s", strerror(errno));
}

/* Messages never quote the argument, because a mistyped token is still almost the secret. */
static int read_token(const char *argument, struct token *ret)
{
	struct file_text file = {0};
	enum token_result result = token_parse(argument, strlen(argument), ret);
	if (result == TOKEN_E_MISSING && (strcmp(argument, "-") == 0 || access(argument, F_OK) == 0)) {
		int code = strcmp(argument, "-") == 0 ? read_stdin(&file) : file_read(argument, TOKEN_FILE_MAX, &file);
		result = code == CTL_OK ? token_parse(file.bytes, file.len, ret) : result;
		if (code == CTL_OK && result == TOKEN_E_MISSING && memchr(file.bytes, '\0', file.len) != NULL)
			code = ctl_fail(CTL_USAGE, "cannot read the input: " TEXT_FILE_NOT_TEXT);
		if (file.bytes != NULL)
			explicit_bzero(file.bytes, file.len);
		free(file.bytes);
		if (code != CTL_OK)
			return code;
		if (result == TOKEN_E_MISSING)
			return ctl_fail(CTL_USAGE, "the input has no token. A token begins with " TOKEN_PREFIX);
	}
	if (result == TOKEN_E_MISSING)
		return ctl_fail(CTL_USAGE, "the argument is neither a token nor a file. 'raftctl invite' on the host of a member prints a "
					   "token, which begins with " TOKEN_PREFIX);
	if (result != TOKEN_OK)
		return ctl_fail(CTL_USAGE, "the token is %s. Copy the whole line again",
				result == TOKEN_E_TRUNCATED ? "truncated" : "mistyped or incomplete");
	return CTL_OK;
}

static bool has_files_of_cluster(const struct join *join)
{
	const struct token *token = &join->token;
	struct keyring *ring = NULL;
	bool has_key = false;
	if (!join->previous.has_config || strcmp(join->previous.config.cluster_name, token->cluster_name) != 0 ||
	    keyring_read(path_beside(join->previous.config_path, "authorized_keys").text, &ring, ctl_ignore_error, NULL) != 0)
		return false;
	for (unsigned k = 0; k < token->n_cluster_keys; k++)
		has_key = has_key || keyring_has(ring, &token->cluster_keys[k], KEY_CLUSTER, 0);
	(void)keyring_free(ring);
	return has_key;
}

/* A replaced member on this host never learns of the revocation, and is then the only one that accepts the host's keys. */
static bool is_revoked(struct ctl *ctl)
{
	struct links *links = &ctl->links;
	if (ctl->membership.count == 0)
		return links_count_refused(links) > 0;
	if (ctl_connect(ctl, 0) != CTL_OK)
		return false;
	links_ask_all(links, KV_REQUEST_LEADER, links->connect_us, links->connect_us);
	return links_next_answer(links) == NULL && links_count_refused(links) > 0 && links_count_up(links) <= 1;
}

/* Connects with the files of this host. Fails silently with CTL_NEGATIVE if the cluster has revoked their keys. */
static int connect_with_files(struct ctl *ctl)
{
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	ctl->membership.count = 0;
	ctl_discover(ctl, CTL_LIST_NEWEST);
	if (is_revoked(ctl))
		return CTL_NEGATIVE;
	ctl->deadline_us = ctl_deadline_us(ctl);
	return ctl_ask_membership(ctl, &ctl->membership);
}

/* Returns true if the host's present files are for this other member of the same cluster. */
static bool is_previous_member(const struct join *join, uint64_t id)
{
	return join->is_same_cluster && id != join->token.member && previous_has_key(join->previous.config_path, KEY_MEMBER, id);
}

/* Checking this host ---------------------------------------------------------------------------------- */

static struct kv_member own_member(const struct join *join)
{
	struct kv_member member = {.id = join->own.id};
	memcpy(member.peer, join->own.peer, sizeof member.peer);
	memcpy(member.client, join->own.client, sizeof member.client);
	return member;
}

static int choose_address(struct join *join)
{
	const struct ctl *ctl = join->ctl;
	char *host = join->trade.host;
	const char *why = "";
	if (ctl->n_arguments == 2 && !key_trade_is_host(ctl->arguments[1]))
		return ctl_fail(CTL_USAGE, "after the token stands this host's IP address or name, without brackets or a port");
	if (ctl->n_arguments == 2)
		memcpy(host, ctl->arguments[1], strlen(ctl->arguments[1]) + 1);
	else if (trade_find_address(&join->token, host) != CTL_OK)
		return CTL_UNREACHABLE;
	const char *format = strchr(host, ':') != NULL ? "tcp://[%s]:%u" : "tcp://%s:%u";
	join->own.id = join->token.member;
	(void)snprintf(join->own.peer, sizeof join->own.peer, format, host, join->token.peer_port);
	(void)snprintf(join->own.client, sizeof join->own.client, format, host, config_port_of(join->token.endpoints[0]));
	if (!key_trade_is_host(host) || !config_parse_endpoint(join->own.peer, &why) || endpoint_host_is_loopback(host))
		return ctl_fail(CTL_USAGE, "other hosts cannot reach this one at %s. Write its address after the token", host);
	return CTL_OK;
}

/* A host that returns after its replacement still runs the old member. The leader admits a host only at an address that no member has, so a
 * successful trade proves that this member has left, and may be stopped. */
static bool replaces_running_member(const struct join *join)
{
	const struct config_member *running = join->previous.running;
	return running != NULL && join->own.id != 0 && is_previous_member(join, running->id) &&
	       strcmp(running->peer, join->own.peer) == 0 && config_is_installed(join->previous.config_path);
}

/* Checks or writes a raft.conf with these members and the new one. */
static int make_config(struct join *join, struct kv_membership members, bool writes)
{
	const char *path = join->previous.config_path;
	const struct conf_edit edit = {.membership = &members,
				       .new_name = join->token.cluster_name,
				       .cluster_lines = START_CLUSTER_LINES,
				       .listen = join->listen,
				       .listen_member = join->own.id};
	CLEANUP(file_text_free) struct file_text text = {0};
	if (join->own.id != 0 && kv_membership_find(&members, join->own.id) == NULL) {
		if (members.count == KV_MEMBERS_MAX)
			return ctl_fail(CTL_FAILED, "the cluster has %u members, and cannot have more", KV_MEMBERS_MAX);
		members.members[members.count++] = own_member(join);
	}
	CTL_TRY(conf_make(&join->previous, edit, &text));
	return writes ? conf_write(path, &text, &join->written) : conf_check(path, &text, &join->written);
}

static int report_unknown_membership(uint64_t id)
{
	return ctl_fail(CTL_FAILED, "cannot tell whether member %" PRIu64 " of this host has left the cluster. If so, add --force", id);
}

/* A member that is only stopped still counts for the quorum, and could never start again without its key. */
static int check_previous_members(struct join *join)
{
	const struct config *config = &join->previous.config;
	for (unsigned k = 0; k < config->n_members && !join->ctl->options.force; k++) {
		uint64_t id = config->members[k].id;
		int code = is_previous_member(join, id) ? connect_with_files(join->ctl) : CTL_NEGATIVE;
		if (code == CTL_OK && kv_membership_find(&join->ctl->membership, id) != NULL)
			return ctl_fail(CTL_FAILED,
					"this host has member %" PRIu64
					" of the cluster, so nothing was changed. To replace that member, stop it, and get a "
					"token with 'raftctl invite --replace %" PRIu64 "' on another host",
					id, id);
		if (code != CTL_OK && code != CTL_NEGATIVE)
			return report_unknown_membership(id);
	}
	return CTL_OK;
}

/* --force replaces only files. The member of another cluster would keep the ports, and perhaps the directory, that the new one needs. */
static int report_other_cluster(const struct previous_setup *previous, int code)
{
	const struct config_member *member = previous->running != NULL ? previous->running : previous->with_data;
	ctl_note("member %" PRIu64
		 " of cluster %s %s on this host, and its credentials do not match the token. Nothing was changed. If that "
		 "cluster is no longer needed, stop the member, move its data aside, and repeat the command with --force:",
		 member->id, previous->config.cluster_name, previous->running != NULL ? "is running" : "has data");
	for (unsigned k = 0; k < previous->config.n_members; k++) {
		member = &previous->config.members[k];
		if (!directory_has_files(member->data))
			continue;
		if (config_is_installed(previous->config_path))
			(void)fprintf(stderr, "     systemctl stop raft@%" PRIu64 "\n", member->id);
		previous_print_move_aside(stderr, member);
	}
	return code;
}

static int check_host(struct join *join)
{
	struct previous_setup *previous = &join->previous;
	/* An interrupted join may have deleted some of the sample's keys. What is left needs no dated copy. */
	if (join->keys.were_saved && previous->has_sample_settings && previous->with_data == NULL &&
	    !path_exists(path_beside(previous->config_path, "private/cluster.key")))
		previous->kind = PREVIOUS_SAMPLE;
	/* The files of the same cluster are outdated, and those of an interrupted join are a mixture. Neither needs --force. */
	bool is_harmless = previous->running == NULL && (join->is_same_cluster || (join->keys.were_saved && previous->with_data == NULL));
	int address_code = choose_address(join);
	if (address_code == CTL_OK && replaces_running_member(join)) {
		/* The running member has the ports, so the address cannot be tested. Its setting has worked for the same address. */
		const struct kv_membership members = {.count = 1, .members = {own_member(join)}};
		join->listen = listen_of(previous->running) != NULL ? listen_of(previous->running) : listen_choose(&members);
		return CTL_OK;
	}
	bool has_other_cluster = !join->is_same_cluster && previous->with_data != NULL;
	if (has_other_cluster && !previous->has_sample_settings && !join->ctl->options.force)
		return report_other_cluster(previous, CTL_FAILED);
	CTL_TRY(previous_check(previous, join->ctl->options.force || is_harmless));
	CTL_TRY(check_previous_members(join));
	if (address_code != CTL_OK || join->own.id == 0)
		return address_code;
	const struct kv_member own = own_member(join);
	int code = listen_choose_own(&own, &join->listen);
	if (code == CTL_OK)
		code = start_check_endpoints(own.peer, own.client, join->listen);
	return code != CTL_OK && has_other_cluster && previous->running != NULL ? report_other_cluster(previous, code) : code;
}

/* The members are not known yet, so the trial has only this host. */
static int check_files(struct join *join)
{
	struct kv_membership members = {.count = 1, .members = {own_member(join)}};
	if (join->own.id == 0)
		members.members[0].id = 1;
	if (join->keys.were_saved)
		file_remove_unfinished(join->previous.config_path);
	CTL_TRY(make_config(join, members, false));
	const char *data = join->written.members[0].data;
	if (join->own.id != 0 && directory_has_files(data))
		return ctl_fail(CTL_FAILED,
				"%s is not empty, and a new member needs an empty directory. Move it aside. The token was not used", data);
	return CTL_OK;
}

/* Getting admitted ------------------------------------------------------------------------------------ */

static int ask_as(struct join *join, unsigned key, uint8_t type)
{
	struct ctl *ctl = join->ctl;
	links_close(&ctl->links);
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(trade_make_credentials(&join->token, &join->keys.pairs[key].private_key, &ctl->access));
	return ctl_ask(ctl, &(struct ctl_query){.type = type});
}

/* Replaces the made-up ids in ctl->config. Any member may answer, because the leader can have failed since the trade. */
static int find_members(struct join *join)
{
	struct ctl *ctl = join->ctl;
	bool found = false;
	CTL_TRY(trade_make_credentials(&join->token, &join->keys.pairs[TRADE_CLIENT_KEY].private_key, &ctl->access));
	CTL_TRY(ctl_connect(ctl, 0));
	links_ask_all(&ctl->links, KV_REQUEST_MEMBERS, ctl->options.timeout_ms * 1000U, ctl->options.timeout_ms * 1000U);
	for (const struct link *link; !found && (link = links_next_answer(&ctl->links)) != NULL;)
		found = membership_from_answer(&link->answer, &ctl->membership) && !kv_membership_lacks_endpoints(&ctl->membership);
	links_close(&ctl->links);
	if (!found)
		return ctl_fail(CTL_UNREACHABLE, "no member has reported the membership");
	membership_to_config(&ctl->membership, &ctl->config);
	return CTL_OK;
}

static int fetch_cluster_key(struct join *join, struct key_pair *ret)
{
	const struct kv_answer_body *answer = &join->ctl->answer;
	CTL_TRY(ask_as(join, TRADE_MEMBER_KEY, KV_REQUEST_CLUSTER_KEY));
	if (answer->size != KEY_SIZE)
		return ctl_unreadable_answer();
	memcpy(ret->private_key.bytes, answer->data, KEY_SIZE);
	return curve_public(&ret->private_key, &ret->public_key) == 0 ? CTL_OK : ctl_unreadable_answer();
}

/* A wrong clock on one host does no harm, so this is only a warning. */
static int compare_clocks(struct ctl *ctl)
{
	struct kv_member_status status;
	uint64_t before_ms = clock_ms(CLOCK_REALTIME);
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_STATUS}));
	if (!kv_status_decode(ctl->answer.data, ctl->answer.size, &status) || status.time_known == 0)
		return CTL_OK;
	/* This host is compared with the leader's wall clock, because a restored cluster's time begins at the time of its backup. */
	uint64_t leader_ms = status.time_ms + status.clock_ahead_ms;
	if (leader_ms + KV_TIME_TOLERANCE_MS < before_ms || leader_ms > clock_ms(CLOCK_REALTIME) + KV_TIME_TOLERANCE_MS)
		ctl_note("warning: the clock of this host differs from the leader's clock by %s. Keys expire by the clocks of a quorum, so "
			 "set up NTP on all hosts",
			 ctl_signed_span((int64_t)(before_ms - leader_ms)).text);
	return CTL_OK;
}

static void report_copies(const struct join *join)
{
	if (join->is_same_cluster) {
		printf("Copies of the previous files, including private keys, are in %s.\n", join->previous.copies.text);
		return;
	}
	printf("If %s is the wrong cluster, first take this host out of it; see \"Revoke access\" in raft-kv-security(7).\n",
	       join->token.cluster_name);
	previous_print_undo(&join->previous, config_find_member(&join->written, join->own.id));
}

/* raft.conf is written last, so a host that has the new file also has its keys. */
static int install_files(struct join *join, const struct key_pair *cluster, const struct keyring *list)
{
	struct previous_setup *previous = &join->previous;
	int code = start_disable_previous(previous);
	if (code == CTL_OK && replaces_running_member(join)) {
		code = start_stop_member(previous->running->id);
		previous->running = NULL;
	}
	if (join->is_same_cluster)
		previous->with_data = NULL; /* The data of a replaced member need no warning. */
	if (code == CTL_OK && !host_keys_are_in_place(&join->keys))
		code = previous_save(previous);
	if (code == CTL_OK)
		code = host_keys_install(&join->keys, cluster, list);
	if (code == CTL_OK)
		code = make_config(join, join->ctl->membership, true);
	if (code == CTL_OK)
		listen_report_own(join->listen, join->own.peer);
	if (previous->copies.text[0] != '\0')
		report_copies(join);
	return code;
}

static int fetch_and_install(struct join *join)
{
	struct ctl *ctl = join->ctl;
	struct key_pair cluster = {0};
	struct key_view view = {0};
	int code = find_members(join);
	if (code == CTL_OK && join->own.id != 0)
		code = fetch_cluster_key(join, &cluster);
	if (code == CTL_OK)
		code = ask_as(join, TRADE_CLIENT_KEY, KV_REQUEST_KEYS);
	if (code == CTL_OK && !key_view_decode(ctl->answer.data, ctl->answer.size, &view))
		code = ctl_unreadable_answer();
	if (code == CTL_OK)
		code = ctl_ask_membership(ctl, &ctl->membership);
	if (code == CTL_OK && join->own.id != 0)
		code = compare_clocks(ctl);
	if (code == CTL_OK)
		code = install_files(join, &cluster, view.list);
	links_close(&ctl->links);
	key_view_fini(&view);
	explicit_bzero(&cluster, sizeof cluster);
	return code;
}

static int get_admitted(struct join *join)
{
	struct ctl *ctl = join->ctl;
	struct host_keys *keys = &join->keys;
	CTL_TRY(check_host(join));
	for (unsigned k = 0; k < keys->n; k++)
		join->trade.keys[k] = keys->pairs[k].public_key;
	links_close(&ctl->links);
	int code = keys->were_saved ? CTL_OK : host_keys_save(keys);
	if (code == CTL_OK)
		code = check_files(join);
	if (code == CTL_OK)
		code = trade_run(ctl, &join->token, &join->trade);
	if (code != CTL_OK && code != CTL_TIMEOUT && !keys->were_saved)
		host_keys_discard(keys);
	if (code != CTL_OK)
		return code;
	ctl->changed = true;
	printf("Cluster %s has admitted this host as %s.\n", join->token.cluster_name, join->trade.host);
	code = fetch_and_install(join);
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code, "the join is not finished. Run the same command again within a day");
	CTL_TRY(start_renew_bridge(ctl, !join->is_same_cluster));
	host_keys_discard(keys);
	return CTL_OK;
}

/* Starting -------------------------------------------------------------------------------------------- */

/* Returns true if an earlier run has installed this host's files. */
static bool is_installed(const struct join *join)
{
	uint64_t id = join->token.member;
	return join->is_same_cluster && !join->keys.were_saved &&
	       previous_has_key(join->previous.config_path, id != 0 ? KEY_MEMBER : KEY_CLIENT, id) &&
	       (id == 0 || config_find_member(&join->previous.config, id) != NULL);
}

static bool names_other_address(const struct ctl *ctl, const struct config_member *own)
{
	char host[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(own->peer, host);
	return ctl->n_arguments == 2 && strcmp(ctl->arguments[1], host) != 0;
}

static int report_other_address(enum ctl_exit code, const struct config_member *own)
{
	char host[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(own->peer, host);
	return ctl_fail(code,
			"member %" PRIu64 " has joined with the address %s. To correct it, follow \"Change the address of a host\" in "
			"raft-kv-operations(7), then run this command again",
			own->id, host);
}

/* The replaced hosts of a recovered cluster can form their old quorum, which has the token's name and cluster key, and accepts this host.
 * So the members in the token are asked first. Only a rejection counts, because an old token may name no running member. */
static int connect_unless_rejected(struct join *join)
{
	struct ctl *ctl = join->ctl;
	struct links *links = &ctl->links;
	trade_make_config(&join->token, &ctl->config);
	if (ctl_read_access(ctl) && ctl_connect(ctl, 0) == CTL_OK)
		links_ask_all(links, KV_REQUEST_MEMBERS, links->connect_us, 2 * links->connect_us);
	const bool is_rejected = links_next_answer(links) == NULL && links_count_refused(links) > 0;
	links_close(links);
	return is_rejected ? CTL_NEGATIVE : connect_with_files(ctl);
}

/* Returns CTL_NEGATIVE unless this host has joined already. If it did so with another token, *id becomes the member that it runs. A copy of
 * a member's host has that member's key but not its address, and so has not joined. */
static int connect_if_joined(struct join *join, uint64_t *id)
{
	const struct config *config = &join->previous.config;
	bool force = join->ctl->options.force;
	if (is_installed(join))
		return connect_unless_rejected(join);
	for (unsigned k = 0; k < config->n_members && !join->keys.were_saved; k++) {
		const struct config_member *member = &config->members[k];
		if (!is_previous_member(join, member->id) || !hosts_has_member(config, member))
			continue;
		int code = connect_unless_rejected(join);
		if (code != CTL_OK)
			return force || code == CTL_NEGATIVE ? CTL_NEGATIVE : report_unknown_membership(member->id);
		if (kv_membership_find(&join->ctl->membership, member->id) == NULL)
			continue;
		if (names_other_address(join->ctl, member))
			return force ? CTL_NEGATIVE : report_other_address(CTL_FAILED, member);
		*id = member->id;
		return CTL_OK;
	}
	return CTL_NEGATIVE;
}

/* The member is added before it starts, so one that has data and is not in the cluster was removed on purpose. */
static int start_member(struct ctl *ctl, const struct config_member *own)
{
	if (names_other_address(ctl, own))
		return report_other_address(CTL_USAGE, own);
	if (kv_membership_find(&ctl->membership, own->id) == NULL && directory_has_files(own->data))
		return ctl_fail(CTL_FAILED, "the token was already used for member %" PRIu64 ", which has been removed since", own->id);
	listen_warn_if_missing(ctl->options.config_path);
	CTL_TRY(join_add_learner(ctl, own));
	CTL_TRY(start_units(ctl, own->id));
	if (ctl->changed)
		printf("Member %" PRIu64 " copies the data.\n", own->id);
	ctl_discover(ctl, CTL_LIST_NEWEST);
	return join_catch_up(ctl, own);
}

static int join_cluster(struct join *join)
{
	struct ctl *ctl = join->ctl;
	previous_inspect(ctl->options.config_path, &join->previous);
	join->is_same_cluster = has_files_of_cluster(join);
	join->written = join->previous.config;
	uint64_t id = join->token.member;
	int code = connect_if_joined(join, &id);
	if (code == CTL_OK) {
		host_keys_discard(&join->keys); /* An earlier run may have been killed while it did this. */
		printf("This host has credentials for cluster %s already, and does not use the token.\n", join->token.cluster_name);
	}
	if (code == CTL_NEGATIVE && (code = get_admitted(join)) == CTL_OK && (code = connect_with_files(ctl)) == CTL_NEGATIVE)
		(void)links_report_refusal(&ctl->links);
	if (code != CTL_OK)
		return code;
	if (id != 0)
		return start_member(ctl, config_find_member(&join->written, id));
	CTL_TRY(start_units(ctl, 0));
	printf("Clients on this host can connect to %s.\n", join->written.bridge_socket);
	return CTL_OK;
}

static int run_join(struct ctl *ctl)
{
	static struct join join;
	join.ctl = ctl;
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	if (ctl->options.id != 0 || ctl->options.key_path != NULL)
		return ctl_fail(CTL_USAGE, "join takes neither --id nor --key. The token says which member this host runs");
	if (!ctl->options.timeout_given)
		ctl->options.timeout_ms = START_TIMEOUT_MS;
	CTL_TRY(read_token(ctl->arguments[0], &join.token));
	CTL_TRY(previous_check_permission(ctl->options.config_path));
	CTL_TRY(conf_lock_writable(ctl));
	int code = host_keys_open(ctl->options.config_path, &join.token, &join.keys);
	if (code == CTL_OK)
		code = join_cluster(&join);
	if (code == CTL_OK && !ctl->changed)
		puts("Nothing was changed.");
	explicit_bzero(&join, sizeof join);
	return code;
}

int ctl_join(struct ctl *ctl)
{
	return ctl_run_reporting_change(ctl, run_join);
}
