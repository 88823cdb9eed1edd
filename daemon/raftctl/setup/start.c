/* Starts the programs of this host, and creates the cluster for `raftctl init --start`. */
#include "daemon/raftctl/setup/start.h"

#include "common/base/clock.h"
#include "daemon/raftctl/setup/hosts.h"
#include "daemon/raftctl/setup/key_list.h"
#include "daemon/raftctl/setup/keyfiles.h"
#include "daemon/raftctl/systemctl.h"

#include <inttypes.h>

#define SYSTEMCTL_US 240000000U /* A member may wait for the network and for the clock before it starts. */

int start_check_endpoints(const char *peer, const char *client)
{
	static struct endpoint_addresses addresses;
	const char *const endpoints[] = {peer, client};
	for (unsigned k = 0; k < 2; k++) {
		int r = endpoint_resolve_local(endpoints[k], &addresses);
		if (r != 0)
			return ctl_fail(CTL_USAGE, "a member cannot listen on %s: %s. Nothing was changed", endpoints[k],
					endpoint_explain(r));
	}
	return CTL_OK;
}

static int run_systemctl(const char *const *arguments)
{
	char output[256];
	int code = ctl_systemctl(arguments, clock_us(CLOCK_MONOTONIC) + SYSTEMCTL_US, output, sizeof output);
	return code == CTL_OK
		       ? code
		       : ctl_fail(CTL_FAILED, "the units did not start. See: journalctl -e -u 'raft*'. Then run the same command again");
}

int start_renew_bridge(const struct ctl *ctl)
{
	if (!hosts_is_usual(ctl->options.config_path))
		return CTL_OK;
	return run_systemctl((const char *[]){"try-restart", "raft-bridge.service", NULL});
}

int start_disable_member(const struct ctl *ctl, uint64_t id)
{
	const struct path unit = path_format("raft@%" PRIu64, id);
	return hosts_is_usual(ctl->options.config_path) ? run_systemctl((const char *[]){"--quiet", "disable", unit.text, NULL}) : CTL_OK;
}

int start_units(const struct ctl *ctl, uint64_t id)
{
	const struct path unit = path_format("raft@%" PRIu64, id);
	if (!hosts_is_usual(ctl->options.config_path)) {
		const struct path config = path_quote(ctl->options.config_path);
		printf("The systemd units do not use this file. Start the programs now:\n");
		if (id != 0)
			printf("     raftd --config %s --id %" PRIu64 "\n", config.text, id);
		printf("     raft-bridge --config %s\n", config.text);
		return CTL_OK;
	}
	int code = run_systemctl((const char *[]){"--quiet", "enable", "--now", "raft-bridge.socket", id != 0 ? unit.text : NULL, NULL});
	/* Only a running bridge learns the members that join later. It needs them when the members in its raft.conf are down. */
	return code == CTL_OK ? run_systemctl((const char *[]){"start", "raft-bridge.service", NULL}) : code;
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
	int code = ctl_read_access(ctl) ? ctl_connect(ctl, 0) : ctl_fail(CTL_FAILED, "%s", ctl->access.why);
	if (code != CTL_OK)
		return code;
	const struct kv_answer_body *answer = links_ask_one(&ctl->links, id, KV_REQUEST_STATUS, ctl->options.timeout_ms * 1000U);
	if (answer != NULL)
		return kv_status_decode(answer->data, answer->size, ret) ? CTL_OK : ctl_unreadable_answer();
	if (links_report_refusal(&ctl->links))
		return CTL_UNREACHABLE;
	return ctl_fail(CTL_UNREACHABLE, "member %" PRIu64 " does not answer. Start it, then run the same command again", id);
}

int start_cluster(struct ctl *ctl)
{
	struct kv_member_status status = {0};
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	if (!ctl->options.timeout_given)
		ctl->options.timeout_ms = START_TIMEOUT_MS;
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	ctl->known = ctl->config;
	uint64_t id = ctl->config.members[0].id;
	bool is_new = !start_was_bootstrapped(ctl, id);
	int code = is_new ? start_renew_bridge(ctl) : CTL_OK;
	if (code == CTL_OK)
		code = start_units(ctl, id);
	if (code == CTL_OK)
		code = await_member(ctl, id, &status);
	if (code != CTL_OK)
		return code;
	if (!is_new && status.term == 0)
		return ctl_fail(CTL_FAILED,
				"cluster %s was created before, and member %" PRIu64 " has no data now. No second cluster was created. See "
				"\"Replace a lost disk\" or \"Restore a backup\" in raft-kv(7)",
				ctl->config.cluster_name, id);
	if (!is_new) {
		printf("Member %" PRIu64 " of cluster %s runs. Nothing was changed.\n", id, ctl->config.cluster_name);
		return CTL_OK;
	}
	if (status.term == 0 && ctl->config.bootstrap == 0)
		code = ctl_ask(ctl, &(struct ctl_query){.member = id, .type = KV_REQUEST_BOOTSTRAP, .write = true});
	ctl->deadline_us = ctl_deadline_us(ctl);
	/* The leader answers this once the list of keys is committed. The copy in authorized_keys then records that the cluster exists. */
	if (code == CTL_OK)
		code = ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_INVITATIONS, .handles_rejection = true});
	if (code == CTL_OK)
		code = key_list_refresh(ctl);
	if (code == CTL_OK)
		printf("Cluster %s runs with member %" PRIu64 ". No failure is tolerated until there are three voters.\n"
		       "Open TCP ports %u and %u between the hosts. For each further host, run here:\n     raftctl invite\n",
		       ctl->config.cluster_name, id, config_port_of(ctl->config.members[0].peer),
		       config_port_of(ctl->config.members[0].client));
	return code;
}
