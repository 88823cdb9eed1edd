/*
 * raftctl init: writes raft.conf for a new cluster, or updates its members from a running cluster. The text and its comments come from the
 * sample or from the existing file. The new file is installed only if raftd would accept it.
 */
#include "common/base/assert.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/local/conf_edit.h"
#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/conf_lock.h"
#include "daemon/raftctl/local/hostfiles.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/listen.h"
#include "daemon/raftctl/local/previous.h"
#include "daemon/raftctl/local/start.h"
#include "daemon/raftctl/verbs/setup/commands.h"
#include "daemon/raftctl/verbs/setup/init_hosts.h"
#include "daemon/raftctl/verbs/setup/report_change.h"
#include "kv/client/links/membership.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NAME_DEFAULT "example"
/* The first member on a host gets these ports. Each further member on that host gets the next higher ports. */
#define PEER_PORT 7401u
#define CLIENT_PORT 7501u

struct layout {
	const char *name;
	unsigned n;
	const char *hosts[RAFT_MEMBERS_MAX];
	bool here; /* All members are on this host and use the loopback interface. */
};

static int parse_layout(const struct ctl *ctl, struct layout *ret)
{
	uint64_t count = (uint64_t)ctl->n_arguments;
	bool here = count == 1 && strspn(ctl->arguments[0], "0123456789") == strlen(ctl->arguments[0]);
	if (here && !config_parse_u64(ctl->arguments[0], 1, RAFT_MEMBERS_MAX, &count))
		return ctl_fail(CTL_USAGE, "a cluster has 1 to %u members, not %s", RAFT_MEMBERS_MAX, ctl->arguments[0]);
	raft_assert(count > 0 && count <= RAFT_MEMBERS_MAX);
	*ret = (struct layout){.name = ctl->options.name != NULL ? ctl->options.name : NAME_DEFAULT, .n = (unsigned)count, .here = here};
	for (unsigned k = 0; k < ret->n; k++)
		ret->hosts[k] = here ? "127.0.0.1" : ctl->arguments[k];
	return CTL_OK;
}

/* Counts the earlier members of the layout that share this member's host. */
static unsigned neighbours_before(const struct layout *layout, unsigned member)
{
	unsigned n = 0;
	for (unsigned k = 0; k < member; k++)
		n += strcmp(layout->hosts[k], layout->hosts[member]) == 0 ? 1 : 0;
	return n;
}

static int format_endpoint(const char *host, unsigned port, char ret[KV_ENDPOINT_MAX + 1])
{
	const char *why = "it is too long";
	bool ipv6 = strchr(host, ':') != NULL && host[0] != '[';
	int len = snprintf(ret, KV_ENDPOINT_MAX + 1, ipv6 ? "tcp://[%s]:%u" : "tcp://%s:%u", host, port);
	if (len > (int)KV_ENDPOINT_MAX || !config_parse_endpoint(ret, &why))
		return ctl_fail(CTL_USAGE, "'%s' is not the address of a host: %s", host, why);
	return CTL_OK;
}

static int make_membership(const struct layout *layout, struct kv_membership *ret)
{
	*ret = (struct kv_membership){.count = layout->n};
	for (unsigned k = 0; k < layout->n; k++) {
		unsigned shift = neighbours_before(layout, k);
		ret->members[k].id = k + 1;
		CTL_TRY(format_endpoint(layout->hosts[k], PEER_PORT + shift, ret->members[k].peer));
		CTL_TRY(format_endpoint(layout->hosts[k], CLIENT_PORT + shift, ret->members[k].client));
	}
	return CTL_OK;
}

/* Creating a new cluster ------------------------------------------------------------------------------ */

static void advise_addresses(const struct layout *layout, const char *listen, bool has_other_hosts)
{
	char endpoint[ENDPOINT_TEXT_SIZE];
	for (unsigned k = 0; k < layout->n; k++) {
		(void)snprintf(endpoint, sizeof endpoint, "tcp://%s:%u", layout->hosts[k], PEER_PORT);
		if (strchr(layout->hosts[k], ':') != NULL || !endpoint_has_name(endpoint))
			continue;
		printf("%s is a name. IP addresses are safer, because names make the cluster depend on /etc/hosts or DNS.\n",
		       layout->hosts[k]);
		if (has_other_hosts)
			listen_report_for_other_host(listen);
		else
			listen_report(listen);
		return;
	}
}

/* Prints the next steps for a cluster whose members are all on this host. */
static void print_local_steps(const char *path, unsigned n_members)
{
	if (config_is_installed(path)) {
		char units[32] = "1";
		if (n_members > 1)
			(void)snprintf(units, sizeof units, "{1..%u}", n_members);
		printf("1. Start the members:\n     systemctl enable --now raft-bridge.socket raft@%s\n" HOSTS_RESTART_BRIDGE, units);
		printf("2. Check the cluster:\n     raftctl status\n");
		return;
	}
	printf("1. If this host has another cluster, change the ports, data_root and socket in this file.\n"
	       "2. Create the data directories, and start each member and the bridge. The systemd units do not use this "
	       "file:\n");
	for (unsigned k = 0; k < n_members; k++)
		ctl_print_text(stdout, "     raftd --config %s --id %u\n", path, k + 1);
	ctl_print_text(stdout, "     raft-bridge --config %s\n3. Check the cluster:\n     raftctl --config %s status\n", path, path);
}

static void print_next_steps(const struct host_files *files, const struct layout *layout, const char *listen)
{
	static struct ports ports;
	const struct config *config = &files->config;
	const char *path = files->config_path;
	ctl_print_text(stdout, "%s: %u member%s of cluster %s, with credentials\n", path, layout->n, layout->n == 1 ? "" : "s",
		       layout->name);
	if (layout->here) {
		print_local_steps(path, layout->n);
		return;
	}
	bool has_other_hosts = files->host_list.n > 1 || !files->host_list.entries[0].here;
	advise_addresses(layout, listen, has_other_hosts);
	hosts_print_unusual(path);
	unsigned step = host_files_print_copy(files, false, 1);
	for (unsigned k = 0; k < config->n_members; k++) {
		ports_add(&ports, config->members[k].peer);
		ports_add(&ports, config->members[k].client);
	}
	printf("%u. In the firewall of each host, allow ", step++);
	ports_print(&ports);
	printf(" from the hosts of the cluster.\n");
	if (!has_other_hosts && layout->n == 1)
		printf("%u. For a cluster with the data of a backup, run 'raftctl restore FILE'. For an empty one, start the member:\n",
		       step++);
	else
		printf("%u. Start each member, on its own host:\n", step++);
	for (unsigned k = 0; k < layout->n; k++)
		printf("     on %s:  systemctl enable --now raft-bridge.socket raft@%u\n", layout->hosts[k], k + 1);
	printf("   If a host was in use before, its bridge must load the new credential. Run this on that host:\n" HOSTS_RESTART_BRIDGE);
	printf("%u. Check the cluster from any host. It bootstraps when all members are running:\n     raftctl status\n", step);
}

/* Returns true if an earlier run with the same arguments has set this host up. */
static bool is_set_up(const struct previous_setup *previous, const char *name, const struct kv_membership *membership)
{
	const struct config *config = &previous->config;
	bool same = previous->has_config && strcmp(config->cluster_name, name) == 0 && config->n_members == membership->count;
	for (unsigned k = 0; same && k < config->n_members; k++) {
		const struct kv_member *wanted = &membership->members[k];
		same = config->members[k].id == wanted->id && strcmp(config->members[k].peer, wanted->peer) == 0 &&
		       strcmp(config->members[k].client, wanted->client) == 0;
	}
	return same && previous_has_credentials(previous);
}

static void print_unchanged(const struct previous_setup *previous, bool force)
{
	const struct fixed_string hosts = path_beside(previous->config_path, "hosts");
	ctl_print_text(stdout, "%s already describes this cluster, so nothing was changed.\n", previous->config_path);
	if (path_exists(hosts))
		printf("The files for the other hosts are still in %s.\n", hosts.text);
	if (force)
		printf("To replace the credentials of all hosts, stop the members and run: raftctl init --keys --force\n");
}

static int write_new(struct ctl *ctl, struct host_files *files, struct previous_setup *previous, const struct conf_edit *edit)
{
	CTL_TRY(previous_check(previous, ctl->options.force));
	CTL_TRY(conf_make(previous, *edit, &files->conf));
	CTL_TRY(conf_check(files->config_path, &files->conf, &files->config));
	CTL_TRY(previous_save(previous));
	ctl->changed = true;
	files->cluster_name = edit->new_name;
	files->replace = ctl->options.force || previous->kind == PREVIOUS_SAMPLE;
	return host_files_install(files, files->replace);
}

/* Returns the id of this host's member at `peer` if the host is set up for this cluster, or else 0. A replaced first host has a new id. */
static uint64_t find_own_member(const struct previous_setup *previous, const char *name, const char *peer)
{
	const struct config *config = &previous->config;
	for (unsigned k = 0; k < config->n_members && strcmp(config->cluster_name, name) == 0; k++)
		if (strcmp(config->members[k].peer, peer) == 0 && hosts_has_member(config, &config->members[k]) &&
		    previous_has_credentials(previous))
			return config->members[k].id;
	return 0;
}

/* init --start. A repeated run compares only this host's member, because others may have joined since. */
static int start_new(struct ctl *ctl, struct host_files *files, struct previous_setup *previous, const struct layout *layout,
		     const struct kv_membership *membership)
{
	const struct kv_member *wanted = &membership->members[0];
	struct conf_edit edit = {
		.membership = membership, .new_name = layout->name, .cluster_lines = START_CLUSTER_LINES, .listen_member = wanted->id};
	const struct config_member *found = config_find_member(&previous->config, wanted->id);
	if (layout->n != 1 || layout->here)
		return ctl_fail(CTL_USAGE, "--start takes one argument, the address of this host. The other hosts join with a token");
	uint64_t own_id = find_own_member(previous, layout->name, wanted->peer);
	bool is_repeated = own_id != 0;
	int code = is_repeated ? CTL_OK : previous_check(previous, ctl->options.force);
	if (!is_repeated && code == CTL_OK && found != NULL && directory_has_files(found->data))
		return ctl_fail(CTL_FAILED,
				"%s is not empty, and a new cluster needs an empty directory. Stop its member, and move it aside",
				found->data);
	if (is_repeated)
		edit.listen = listen_of(config_find_member(&previous->config, own_id));
	if (!is_repeated && code == CTL_OK)
		code = listen_choose_own(wanted, &edit.listen);
	if (!is_repeated && code == CTL_OK)
		code = start_check_endpoints(wanted->peer, wanted->client, edit.listen);
	if (code == CTL_OK && !ctl->options.ignore_peers && !(is_repeated && start_was_bootstrapped(ctl, own_id)))
		code = former_peers_check(listen_bound_endpoint(edit.listen, wanted->peer).text);
	if (!is_repeated && code == CTL_OK)
		code = write_new(ctl, files, previous, &edit);
	if (!is_repeated && code == CTL_OK) {
		listen_report_own(edit.listen, wanted->peer);
		code = start_disable_previous(previous);
	}
	previous_print_undo(previous, config_find_member(&files->config, wanted->id));
	return code == CTL_OK ? start_cluster(ctl, is_repeated ? own_id : wanted->id) : code;
}

static int init_new(struct ctl *ctl, struct host_files *files)
{
	static struct previous_setup previous;
	const char *path = ctl->options.config_path;
	struct layout layout = {.name = NAME_DEFAULT};
	struct kv_membership membership;
	if (parse_layout(ctl, &layout) != CTL_OK || make_membership(&layout, &membership) != CTL_OK)
		return CTL_USAGE;
	if (strlen(path_beside(path, "authorized_keys").text) >= KEY_PATH_SIZE)
		return ctl_fail(CTL_USAGE, "the path of the configuration is too long");
	previous_inspect(path, &previous);
	if (ctl->options.start)
		return start_new(ctl, files, &previous, &layout, &membership);
	/* This also holds with --force, which is often part of a playbook or comes from the shell's history. */
	if (is_set_up(&previous, layout.name, &membership)) {
		print_unchanged(&previous, ctl->options.force);
		return CTL_OK;
	}
	const struct conf_edit edit = {.membership = &membership, .new_name = layout.name, .listen = listen_choose(&membership)};
	int code = write_new(ctl, files, &previous, &edit);
	if (code == CTL_OK)
		print_next_steps(files, &layout, edit.listen);
	previous_print_undo(&previous, NULL);
	return code;
}

/* Updating the members from a running cluster --------------------------------------------------------- */

/* Gets the list of members from the leader. The search starts at the endpoint on the command line, or else at the members in raft.conf. */
static int ask_cluster(struct ctl *ctl, struct kv_membership *ret)
{
	if (ctl->n_arguments == 1) {
		const char *why;
		if (!config_parse_endpoint(ctl->arguments[0], &why))
			return ctl_fail(CTL_USAGE, "%s is not the client endpoint of a member: %s", ctl->arguments[0], why);
		ctl->config.n_members = 1;
		ctl->config.members[0] = (struct config_member){.id = 1};
		memcpy(ctl->config.members[0].client, ctl->arguments[0], strlen(ctl->arguments[0]) + 1);
	}
	if (ctl_needs_bridge(ctl))
		return ctl_fail(CTL_FAILED, "%s", ctl->access.why);
	ctl_discover(ctl, CTL_LIST_NEWEST);
	if (ctl->membership.count == 0 && links_report_refusal(&ctl->links))
		return CTL_UNREACHABLE;
	if (ctl->membership.count == 0 && ctl->n_arguments == 1)
		return ctl_fail(CTL_UNREACHABLE, "%s does not respond, or belongs to another cluster", ctl->arguments[0]);
	if (ctl->membership.count == 0)
		return ctl_fail(CTL_UNREACHABLE,
				"no member of cluster %s responds at the addresses in %s. Give the client endpoint of a running member: "
				"raftctl init --from-cluster tcp://HOST:%u",
				ctl->config.cluster_name, ctl->options.config_path, port_of_clients(&ctl->config));
	if (ctl->n_arguments == 1) /* The given endpoint has stood in for member 1, but may belong to another member. */
		membership_to_config(&ctl->membership, &ctl->config);
	ctl->deadline_us = ctl_deadline_us(ctl);
	CTL_TRY(ctl_ask_membership(ctl, ret));
	if (kv_membership_lacks_endpoints(ret))
		return ctl_fail(CTL_FAILED, "the leader's address differs from the one in its log, so it reports no addresses. If this "
					    "cluster is not a clone, correct them with 'raftctl member move' first");
	return CTL_OK;
}

/* Returns true if authorized_keys exists and all TCP ports of the members use keys. That is the default, so raft.conf then needs no
 * keyed_ports line. */
static bool is_all_keyed(const struct ctl *ctl, const struct kv_membership *membership)
{
	if (!path_exists(path_beside(ctl->options.config_path, "authorized_keys")))
		return false;
	for (uint32_t k = 0; k < membership->count; k++) {
		const char *endpoints[] = {membership->members[k].peer, membership->members[k].client};
		for (unsigned j = 0; j < 2; j++)
			if (strncmp(endpoints[j], "tcp://", strlen("tcp://")) == 0 && !config_is_keyed(&ctl->config, endpoints[j]))
				return false;
	}
	return true;
}

/* Running programs learn the membership from any member that they can reach. An endpoint on the command line suggests that there is none.
 */
static void print_updated(const struct ctl *ctl, bool is_changed)
{
	const char *path = ctl->options.config_path;
	if (!is_changed)
		ctl_print_text(stdout, "%s was up to date\n", path);
	else if (ctl->n_arguments == 0)
		ctl_print_text(stdout,
			       "%s is up to date. Running members and bridges learn the members from the cluster, and need no reload\n",
			       path);
	else if (config_is_installed(path))
		ctl_print_text(stdout,
			       "%s is up to date. To let running programs read it: systemctl try-reload-or-restart 'raft@*' raft-bridge\n",
			       path);
	else
		ctl_print_text(stdout, "%s is up to date. Running programs read it again after SIGHUP\n", path);
}

static int init_from_cluster(struct ctl *ctl)
{
	struct kv_membership membership = {0};
	const char *target = ctl->options.config_path;
	CLEANUP(file_text_free) struct file_text changes = {0};
	if (ctl->options.name != NULL || ctl->n_arguments > 1)
		return ctl_fail(CTL_USAGE, "--from-cluster takes at most one argument, the client endpoint of a member");
	if (config_read(target, &ctl->config, ctl_print_error, NULL) != 0)
		return ctl_fail(CTL_USAGE, "--from-cluster changes only the members in %s, so that file must be valid", target);
	CTL_TRY(ask_cluster(ctl, &membership));
	const struct conf_edit edit = {.membership = &membership, .drop_keyed_ports = is_all_keyed(ctl, &membership)};
	CTL_TRY(conf_update(ctl, &edit, &ctl->config, &changes));
	ctl->changed = changes.len > 0;
	(void)fputs(changes.bytes, stdout);
	print_updated(ctl, ctl->changed);
	/* authorized_keys is updated too, because a member with an empty directory starts with that file. */
	return key_list_refresh(ctl);
}

static void warn_of_unused_options(const struct ctl_options *options)
{
	if (options->rolling && !options->keys)
		ctl_note("warning: --rolling is ignored without --keys");
	if (options->id != 0 && !options->add && !options->keys && !options->from_cluster)
		ctl_note("warning: --id is ignored without --add");
	if (options->name != NULL && options->add)
		ctl_warn_ignored("init --add", "name");
	if (options->force && options->from_cluster)
		ctl_warn_ignored("init --from-cluster", "force");
}

static int run_init(struct ctl *ctl)
{
	static struct host_files files;
	const struct ctl_options *options = &ctl->options;
	int n_modes = options->from_cluster + options->keys + options->add;
	if (n_modes + options->start > 1)
		return ctl_fail(CTL_USAGE, "--start, --from-cluster, --keys and --add cannot be combined");
	if (options->ignore_peers && !options->start)
		return ctl_fail(CTL_USAGE, "--ignore-peers needs --start");
	if (n_modes == 0 && ctl->n_arguments == 0)
		return ctl_fail(CTL_USAGE, "init needs the number of members on this host, or the address of each host");
	/* --from-cluster needs no write permission if the files are already up to date, so it is exempt from this check. */
	if (!options->from_cluster && previous_check_permission(options->config_path) != CTL_OK)
		return CTL_FAILED;
	if (!options->add)
		CTL_TRY(conf_lock(ctl));
	warn_of_unused_options(options);
	files = (struct host_files){
		.config_path = options->config_path, .cluster_name = ctl->config.cluster_name, .replace = options->force};
	ctl->changed = options->keys || options->add;
	int code = options->keys	   ? ctl_init_keys(ctl, &files)
		   : options->add	   ? ctl_init_add(ctl, &files)
		   : options->from_cluster ? init_from_cluster(ctl)
					   : init_new(ctl, &files);
	free(files.conf.bytes);
	if (code == CTL_OK)
		listen_warn_if_missing(options->config_path);
	return code;
}

int ctl_init(struct ctl *ctl)
{
	return ctl_run_reporting_change(ctl, run_init);
}
