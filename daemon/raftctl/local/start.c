/* Starts the programs of this host, and creates the cluster for `raftctl init --start`. */
#include "daemon/raftctl/local/start.h"

#include "common/base/clock.h"
#include "common/host/systemctl.h"
#include "common/host/systemd/query.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/saved.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/local/listen.h"
#include "kv/client/links/saved_members.h"

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define AGENT_SOCKET_PATH "/run/raft/agent.sock"
#define ENABLED_MEMBERS_FOLDER "/etc/systemd/system/raft.target.wants/"
#define SYSTEMCTL_US 240000000U /* A member may wait for the network and for the clock before it starts. */

static int check_binding(const char *peer, const char *client, const char *listen)
{
	static struct endpoint_addresses addresses;
	const char *const endpoints[] = {peer, client};
	for (unsigned k = 0; k < 2; k++) {
		const struct fixed_string bound = listen_bound_endpoint(listen, endpoints[k]);
		int r = endpoint_resolve_local(bound.text, &addresses);
		if (r != 0)
			return ctl_fail(CTL_USAGE, "a member cannot listen on %s: %s. Nothing was changed", bound.text,
					endpoint_explain(r));
	}
	return CTL_OK;
}

int start_check_endpoints(const char *peer, const char *client, const char *listen)
{
	CTL_TRY(check_binding(peer, client, listen));
	/* The test of an IPv6 address leaves out IPv4, but the member needs its ports there, too. */
	if (listen != NULL && strcmp(listen, LISTEN_ALL) == 0)
		return check_binding(peer, client, LISTEN_ALL_IPV4);
	return CTL_OK;
}

static int run_systemctl(const char *const *arguments)
{
	int code = ctl_systemctl(arguments, clock_us(CLOCK_MONOTONIC) + SYSTEMCTL_US);
	return code == CTL_OK
		       ? code
		       : ctl_fail(CTL_FAILED, "the units did not start. See: journalctl -e -u 'raft*'. Then run the same command again");
}

int start_renew_bridge(const struct ctl *ctl, bool is_other_cluster)
{
	if (!config_is_installed(ctl->options.config_path))
		return CTL_OK;
	if (is_other_cluster) {
		/* The saved state would bind the bridge to its previous cluster, if that has the same name. The first restart takes away
		 * the previous credential, so that the bridge cannot save that state again. */
		CTL_TRY(run_systemctl((const char *[]){"try-restart", "raft-bridge.service", NULL}));
		(void)file_remove(CTL_BRIDGE_STATE_FOLDER "cluster");
		(void)file_remove(CTL_BRIDGE_STATE_FOLDER SAVED_MEMBERS_NAME);
	}
	/* The agent derives this host's address from raft.conf. systemctl would reject the unit where it is not installed. */
	const char *agent = access(AGENT_SOCKET_PATH, F_OK) == 0 ? "raft-agent.service" : NULL;
	return run_systemctl((const char *[]){"try-restart", "raft-bridge.service", agent, NULL});
}

int start_disable_previous(struct previous_setup *previous)
{
	previous->changes_units = config_is_installed(previous->config_path);
	if (!previous->changes_units)
		return CTL_OK;
	for (unsigned k = 0; k < previous->config.n_members; k++) {
		const struct fixed_string unit = string_format("raft@%" PRIu64, previous->config.members[k].id);
		if (lstat(string_format(ENABLED_MEMBERS_FOLDER "%s.service", unit.text).text, &(struct stat){0}) != 0)
			continue;
		CTL_TRY(run_systemctl((const char *[]){"--quiet", "disable", unit.text, NULL}));
		previous->is_disabled[k] = true;
		printf("Disabled %s, which belongs to the previous files.\n", unit.text);
	}
	return CTL_OK;
}

void start_print_undo(const struct previous_setup *previous)
{
	puts(HOSTS_RESTART_BRIDGE "     rm -f " CTL_BRIDGE_STATE_FOLDER "cluster " CTL_BRIDGE_STATE_FOLDER SAVED_MEMBERS_NAME);
	printf("     systemctl try-restart raft-bridge%s\n", access(AGENT_SOCKET_PATH, F_OK) == 0 ? " raft-agent" : "");
	for (unsigned k = 0; k < previous->config.n_members; k++)
		if (previous->is_disabled[k])
			printf("   If you had moved the data of this member aside before the command, move them back. Then run:\n"
			       "     systemctl enable --now raft@%" PRIu64 "\n",
			       previous->config.members[k].id);
	printf("   If the previous raft.conf lists only former members, also run 'raftctl init --from-cluster tcp://HOST:%u && systemctl "
	       "restart raft-bridge'.\n",
	       port_of_clients(&previous->config));
}

int start_member_unit(uint64_t id)
{
	const struct fixed_string unit = string_format("raft@%" PRIu64, id);
	int code = ctl_systemctl((const char *[]){"--quiet", "enable", "--now", unit.text, NULL}, clock_us(CLOCK_MONOTONIC) + SYSTEMCTL_US);
	if (code == CTL_OK)
		return code;
	return ctl_fail(CTL_FAILED,
			"the member's files are ready, but it did not start. See 'journalctl -e -u %s', and then run: systemctl start %s",
			unit.text, unit.text);
}

int start_stop_member(uint64_t id)
{
	return run_systemctl((const char *[]){"stop", string_format("raft@%" PRIu64, id).text, NULL});
}

/* Describes whether the units are enabled and active, so that two descriptions differ if starting them has changed anything. `member` is
 * the member's unit, or NULL on a client host, which does not need the target either. */
static int describe_units(const char *member, struct fixed_string *ret)
{
	const char *const names[] = {"raft-bridge.socket", "raft-bridge.service", member, "raft.target", NULL};
	const uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + SYSTEMCTL_US;
	*ret = (struct fixed_string){""};
	for (size_t k = 0; names[k] != NULL; k++) {
		struct systemd_unit unit;
		CTL_TRY(systemd_read_unit(names[k], deadline_us, &unit));
		*ret = string_format("%s%s %s\n", ret->text, unit.unit_file_state, unit.active_state);
	}
	return CTL_OK;
}

static int enable_units(const char *member)
{
	/* Members start at boot only through the target, which a preset or `make install` may have left disabled. */
	CTL_TRY(run_systemctl((const char *[]){"--quiet", "enable", "--now", "raft-bridge.socket", member, "raft.target", NULL}));
	/* Only a running bridge learns the members that join later. It needs them when the members in its raft.conf are down. */
	CTL_TRY(run_systemctl((const char *[]){"--quiet", "add-wants", "multi-user.target", "raft-bridge.service", NULL}));
	return run_systemctl((const char *[]){"start", "raft-bridge.service", NULL});
}

int start_units(struct ctl *ctl, uint64_t id)
{
	struct fixed_string before, after;
	const struct fixed_string unit = string_format("raft@%" PRIu64, id);
	if (!config_is_installed(ctl->options.config_path)) {
		const struct fixed_string config = shell_quote(ctl->options.config_path);
		printf("The systemd units do not use this file. Start the programs now:\n");
		if (id != 0)
			printf("     raftd --config %s --id %" PRIu64 "\n", config.text, id);
		printf("     raft-bridge --config %s\n", config.text);
		return CTL_OK;
	}
	const char *member = id != 0 ? unit.text : NULL;
	CTL_TRY(describe_units(member, &before));
	CTL_TRY(enable_units(member));
	CTL_TRY(describe_units(member, &after));
	ctl->changed |= strcmp(before.text, after.text) != 0;
	return CTL_OK;
}

/* init --start ---------------------------------------------------------------------------------------- */

bool start_was_bootstrapped(const struct ctl *ctl, uint64_t id)
{
	struct keyring *ring = NULL;
	if (keyfiles_read_ring(path_beside(ctl->options.config_path, "authorized_keys").text, &ring) != CTL_OK)
		return true;
	bool was = keyring_stamp(ring).version > 0;
	for (size_t k = 0; k < keyring_size(ring); k++)
		was = was || (keyring_at(ring, k)->role == KEY_MEMBER && keyring_at(ring, k)->member != id);
	(void)keyring_free(ring);
	return was;
}

static int await_member(struct ctl *ctl, uint64_t id, struct kv_member_status *ret)
{
	if (!ctl_read_access(ctl))
		return ctl_fail(CTL_FAILED, "%s", ctl->access.why);
	CTL_TRY(ctl_connect(ctl, 0));
	const struct kv_answer_body *answer = links_ask_one(&ctl->links, id, KV_REQUEST_STATUS, ctl->options.timeout_ms * 1000U);
	if (answer != NULL)
		return kv_status_decode(answer->data, answer->size, ret) ? CTL_OK : ctl_unreadable_answer();
	if (links_report_refusal(&ctl->links))
		return CTL_UNREACHABLE;
	return ctl_fail(CTL_UNREACHABLE, "member %" PRIu64 " does not answer. Start it, then run the same command again", id);
}

int start_cluster(struct ctl *ctl, uint64_t id)
{
	struct kv_member_status status = {0};
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	if (!ctl->options.timeout_given)
		ctl->options.timeout_ms = START_TIMEOUT_MS;
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	ctl->known = ctl->config;
	bool is_new = !start_was_bootstrapped(ctl, id);
	ctl->changed |= is_new;
	if (is_new)
		CTL_TRY(start_renew_bridge(ctl, true));
	CTL_TRY(start_units(ctl, id));
	CTL_TRY(await_member(ctl, id, &status));
	if (!is_new && status.term == 0)
		return ctl_fail(CTL_FAILED,
				"cluster %s was created before, and member %" PRIu64 " has no data now. No second cluster was created. See "
				"\"Replace a lost disk\" in raft-kv-operations(7), or \"Restore a backup\" in raft-kv-recovery(7)",
				ctl->config.cluster_name, id);
	if (!is_new) {
		printf("Member %" PRIu64 " of cluster %s runs.%s\n", id, ctl->config.cluster_name,
		       ctl->changed ? "" : " Nothing was changed.");
		return CTL_OK;
	}
	if (status.term == 0 && ctl->config.bootstrap == 0)
		CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = id, .type = KV_REQUEST_BOOTSTRAP, .write = true}));
	ctl->deadline_us = ctl_deadline_us(ctl);
	/* The leader answers this once the list of keys is committed. The copy in authorized_keys then records that the cluster exists. */
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_INVITATIONS, .handles_rejection = true}));
	CTL_TRY(key_list_refresh(ctl));
	printf("Cluster %s runs with member %" PRIu64 ". No failure is tolerated until there are three voters.\n"
	       "Open TCP ports %u and %u between the hosts. For each further host, run here:\n     raftctl invite\n",
	       ctl->config.cluster_name, id, config_port_of(ctl->config.members[0].peer), config_port_of(ctl->config.members[0].client));
	return CTL_OK;
}
