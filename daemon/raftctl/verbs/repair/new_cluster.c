/* Starts a new cluster on this host for `restore` and `recover`, after checking that no member runs with data. */
#include "daemon/raftctl/verbs/repair/new_cluster.h"

#include "common/base/minmax.h"
#include "common/base/role.h"
#include "common/host/pause.h"
#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/start.h"
#include "daemon/raftctl/offline/end_leases.h"
#include "daemon/raftctl/verbs/repair/ports.h"
#include "kv/client/links/membership.h"

#include <inttypes.h>
#include <sys/stat.h>

/* Looking for running members -------------------------------------------------------------------------- */

/* With another raft.conf, the units belong to another cluster. */
static const char *how_to_stop(const struct ctl *ctl)
{
	return config_is_installed(ctl->options.config_path) ? ": systemctl stop 'raft@*'" : "";
}

static int report_running(const struct ctl *ctl, const struct census_entry *entry)
{
	const char *with_leader = "Its cluster has a leader. To keep that cluster, and copy its data to this host's member, run "
				  "'raftctl rejoin' instead. To replace it, stop every member first";
	const char *without_leader = "Stop every member first";
	return ctl_fail(CTL_FAILED, "member %" PRIu64 " at %s is running and has data of cluster %s. %s%s", entry->status.id, entry->client,
			ctl->config.cluster_name, entry->status.leader != 0 ? with_leader : without_leader, how_to_stop(ctl));
}

static int report_listener(const struct ctl *ctl, const struct census_entry *entry)
{
	if (entry->rejects)
		return ctl_fail(CTL_FAILED,
				"the member at %s is running, and rejects the credentials of this host. " SEE_LOCKED_OUT
				". If it belongs to an unrelated cluster, add --force",
				entry->client);
	return ctl_fail(CTL_FAILED,
			"something listens at %s, which is the address of a member. That may be a hung member, or a restore or recovery, "
			"which must run on one host only. Stop it, and repeat 'raftctl %s'. If it does not "
			"belong to this cluster, add --force",
			entry->client, ctl->command);
}

/* --force does not cover a member that is known to have data, because the option is also needed for harmless reasons. */
static int check_census(const struct ctl *ctl, const struct census *census, unsigned first)
{
	const struct census_entry *running = NULL, *listener = NULL;
	for (const struct census_entry *entry = census->entries + first; entry < census->entries + census->n; entry++) {
		if (census_has_data(entry) && (running == NULL || entry->status.leader != 0))
			running = entry;
		if (entry->listens && !entry->has_status)
			listener = entry;
	}
	if (running != NULL)
		return report_running(ctl, running);
	return listener != NULL && !ctl->options.force ? report_listener(ctl, listener) : CTL_OK;
}

static int check_others(const struct ctl *ctl, const struct own_member *own)
{
	static struct census census;
	own_member_list_addresses(own, false, &census);
	CTL_TRY(census_take(ctl, &census));
	return check_census(ctl, &census, 0);
}

/* A member whose directory was deleted holds no lock there, but still replies. */
static int check_all(const struct ctl *ctl, const struct own_member *own)
{
	static struct census census;
	own_member_list_addresses(own, true, &census);
	CTL_TRY(census_take(ctl, &census));
	const struct census_entry *itself = &census.entries[0];
	if (itself->has_status && itself->status.leader != 0)
		return ctl_fail(CTL_FAILED,
				"cluster %s is running, and member %" PRIu64
				" on this host belongs to it, so nothing was changed. After an interrupted restore or recovery, check "
				"whether it already has the data that you want. To replace the cluster, stop every member first%s",
				ctl->config.cluster_name, own->member->id, how_to_stop(ctl));
	CTL_TRY(check_census(ctl, &census, 1));
	return own->uses_directory || itself->has_status ? own_member_report_running(ctl, own) : CTL_OK;
}

/* A host without data may not know where the other members are. Those that run keep connecting to its member, though. */
static int check_former_peers(const struct ctl *ctl, const struct own_member *own)
{
	char bound[CONFIG_ENDPOINT_MAX + 1];
	struct fixed_string address;
	if (own->data.last_index > 0 || ctl->options.force || !ports_is_tcp(own->member->peer))
		return CTL_OK;
	CTL_TRY(former_peers_find(config_bound_endpoint(own->member, own->member->peer, bound), &address));
	if (address.text[0] == '\0')
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"a running member connects from %s to this host, so nothing was changed. If its cluster works, run 'raftctl rejoin "
			"tcp://HOST:%u' with its address instead. If it belongs to an unrelated cluster, add --force. Otherwise stop every "
			"member first%s",
			address.text, port_of_clients(&own->file), how_to_stop(ctl));
}

/* Before the question ---------------------------------------------------------------------------------- */

static int use_saved_members(struct ctl *ctl, const struct own_member *own)
{
	if (kv_membership_find(&own->saved, own->member->id) != NULL)
		membership_to_config(&own->saved, &ctl->config);
	else if (own->saved.count > 0 && !ctl->options.force)
		return ctl_fail(CTL_FAILED,
				"member %" PRIu64 " is not among the members that this host saw last: it was removed, or the cluster was "
				"recovered without it. To start the new cluster on this host anyway, add --force",
				own->member->id);
	return CTL_OK;
}

int new_cluster_open(struct ctl *ctl, struct own_member *ret)
{
	*ret = (struct own_member){.host_lock = -1, .directory_lock = -1};
	if (ctl->options.yes && ctl->options.id == 0)
		return ctl_fail(CTL_USAGE, "--yes needs --id N, so that a script which runs on every host creates only one cluster");
	CTL_TRY(own_member_open(ctl, ret));
	CTL_TRY(check_all(ctl, ret));
	CTL_TRY(check_former_peers(ctl, ret));
	return use_saved_members(ctl, ret);
}

uint64_t new_cluster_highest_index(const struct own_member *own, uint64_t index)
{
	return max_u64(index, max_u64(own->data.last_index, own->saved.index));
}

void new_cluster_print_members(const struct ctl *ctl, const struct own_member *own)
{
	for (unsigned k = 0; k < ctl->config.n_members; k++) {
		const struct config_member *member = &ctl->config.members[k];
		printf("%-9s %" PRIu64 " at %s%s\n", k == 0 ? "members" : "", member->id, member->peer,
		       member->id == own->member->id ? ", which starts the new cluster" : "");
	}
}

/* After the question ----------------------------------------------------------------------------------- */

/* raft.conf must list all members, because only then do they count for the cluster's clock, and for its check against a split brain. */
static int write_setup(const struct ctl *ctl, const struct own_member *own, const struct new_cluster *cluster)
{
	struct kv_membership members;
	membership_from_config(&ctl->config, &members);
	CTL_TRY(key_list_save_if_newer(ctl, cluster->keys, cluster->keys_directory));
	return own_member_write_config(ctl, own, &members);
}

/* The others are checked again after the wait for the lock holders, because a host may have booted meanwhile. */
static int replace_data(const struct ctl *ctl, const struct own_member *own, const struct new_cluster *cluster)
{
	struct replacement replacement;
	CTL_TRY(ctl_data_replaced(replace_begin(own->directory.text, ASIDE_NUMBERED, &replacement), &replacement));
	int code = ctl_data_create(ctl, replacement.fresh.text, &cluster->data, cluster->store);
	if (code == CTL_OK)
		code = check_others(ctl, own);
	if (code == CTL_OK)
		return own_member_install(own, &replacement);
	replace_cancel(&replacement);
	return code;
}

static int write_files(const struct ctl *ctl, struct own_member *own, const struct new_cluster *cluster)
{
	char bound[CONFIG_ENDPOINT_MAX + 1];
	CLEANUP(ports_release) struct port_claim claim = {0};
	CTL_TRY(ports_claim(config_bound_endpoint(own->member, own->member->client, bound), &claim));
	CTL_TRY(check_others(ctl, own));
	CTL_TRY(own_member_hold(ctl, own));
	CTL_TRY(write_setup(ctl, own, cluster));
	return replace_data(ctl, own, cluster);
}

/* Waits until the member leads and has committed an entry beyond `index`. Leading alone is not enough, because starting the unit may have
 * mounted a disk with older data over the new files. */
static int await_leadership(struct ctl *ctl, const struct own_member *own, uint64_t index)
{
	struct kv_member_status status;
	const uint64_t deadline_us = ctl_deadline_us(ctl);
	do {
		const struct kv_answer_body *answer = census_ask(ctl, KV_REQUEST_STATUS);
		if (answer != NULL && kv_status_decode(answer->data, answer->size, &status) && status.role == RAFT_LEADER &&
		    status.commit > index)
			return CTL_OK;
	} while (ctl_pause(deadline_us));
	return ctl_fail(CTL_TIMEOUT,
			"the new files are in %s, but member %" PRIu64 " does not lead with them yet. See: journalctl -e -u raft@%" PRIu64,
			own->directory.text, own->member->id, own->member->id);
}

/* A host's authorized_keys is only as new as the last backup or change of keys on that host. */
static void warn_of_old_keys(const struct ctl *ctl, const struct own_member *own, const struct new_cluster *cluster)
{
	struct stat file;
	const struct fixed_string path = path_beside(ctl->options.config_path, "authorized_keys");
	const bool had_cluster = own->saved.count > 0 || own->file.n_members > 1;
	if (cluster->keys == NULL && had_cluster && stat(path.text, &file) == 0)
		ctl_note("the new cluster will accept the credentials in %s, which was written at %s. Revoke again those that you have "
			 "revoked since then. Client hosts that have joined since then will be locked out. " SEE_LOCKED_OUT,
			 path.text, date_format((uint64_t)file.st_mtime * 1000).text);
}

int new_cluster_create(struct ctl *ctl, struct own_member *own, const struct new_cluster *cluster)
{
	const bool has_others = ctl->config.n_members > 1;
	bool is_started = false;
	warn_of_old_keys(ctl, own, cluster);
	ctl_data_warn_of_sync();
	warn_of_lock_holders(cluster->store);
	CTL_TRY(own_member_confirm(ctl, cluster->question));
	CTL_TRY(write_files(ctl, own, cluster));
	CTL_TRY(own_member_start(ctl, own, &is_started));
	if (is_started)
		CTL_TRY(await_leadership(ctl, own, cluster->data.index));
	printf("OK member %" PRIu64 " %s the %s cluster. ", own->member->id, is_started ? "leads" : "will lead", cluster->adjective);
	if (!has_others)
		puts("For each further host, run here: raftctl invite");
	else if (cluster->data.others_join)
		puts("For each other member, run on its host: raftctl rejoin");
	else
		puts("For each other survivor, run on its host: raftctl rejoin\nFor each lost member, run here: raftctl invite --replace "
		     "ID");
	return CTL_OK;
}
