/*
 * raftctl init for an existing cluster: --keys gives the cluster credentials, and --add writes the files of an additional host.
 */
#include "daemon/raftctl/verbs/setup/init_hosts.h"

#include "common/config/scan.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/conf_edit.h"
#include "daemon/raftctl/local/conf_file.h"
#include "daemon/raftctl/local/hostfiles.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/key_steps.h"
#include "daemon/raftctl/local/listen.h"
#include "daemon/raftctl/local/previous.h"
#include "kv/client/links/membership.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SHIFT_MAX 1000u

/* Giving credentials to a cluster --------------------------------------------------------------------- */

/* Tells the operator to run `init --add` for each host that has no member, because raft.conf does not list such hosts. */
static void print_client_hosts(unsigned step)
{
	printf("%u. Generate the files for each host that has clients but no member, and follow the printed steps:\n"
	       "     raftctl init --add HOST\n",
	       step);
}

/* Keeps copies of the credentials that --force replaces. The data stay in use, so they need no warning. */
static int save_credentials(struct previous_setup *previous)
{
	previous->with_data = NULL;
	/* A real cluster on one host can have the sample's name and address, so only the exact settings identify the sample. */
	previous->keeps_tokens = !previous->has_sample_settings;
	return path_exists(path_beside(previous->config_path, "authorized_keys")) ? previous_save(previous) : CTL_OK;
}

static int read_without_keyed_ports(const struct ctl *ctl, struct file_text *ret)
{
	struct kv_membership membership;
	membership_from_config(&ctl->config, &membership);
	return conf_edit_file(ctl->options.config_path, &(struct conf_edit){.membership = &membership, .drop_keyed_ports = true}, ret,
			      NULL);
}

/* Gives keys to a stopped cluster. All ports use keys from the next start on, unless raft.conf lists some. The line keyed_ports = none
 * goes first, so that an interruption leaves no cluster that seems to have credentials, but does not use them. */
static int add_keys(const struct ctl *ctl, struct host_files *files, struct previous_setup *previous)
{
	const struct host_list *host_list = &files->host_list;
	const char *path = ctl->options.config_path;
	const bool says_none = ctl->config.keyed_ports.is_given && ctl->config.keyed_ports.n_ranges == 0;
	hosts_find(&ctl->config, &files->host_list);
	CTL_TRY(says_none ? read_without_keyed_ports(ctl, &files->conf) : file_read(path, CONFIG_FILE_SIZE_MAX, &files->conf));
	CTL_TRY(save_credentials(previous));
	if (says_none)
		CTL_TRY(conf_write(path, &files->conf, &files->config));
	CTL_TRY(host_files_write_cluster(files));
	printf("Cluster %s now has credentials\n", ctl->config.cluster_name);
	hosts_print_unusual(ctl->options.config_path);
	unsigned step = host_files_print_copy(files, true, 1);
	printf("%u. Start the members, each on its own host:\n", step);
	for (unsigned k = 0; k < host_list->n; k++)
		for (unsigned j = 0; j < host_list->entries[k].n_members; j++)
			printf("     systemctl enable --now raft-bridge.socket raft@%" PRIu64 "\n", host_list->entries[k].member_ids[j]);
	printf("%u. On each of these hosts, let the bridge load its credential:\n" HOSTS_RESTART_BRIDGE, step + 1);
	print_client_hosts(step + 2);
	return CTL_OK;
}

static void print_moves(const struct config *config, unsigned shift, unsigned step)
{
	char peer[CONFIG_ENDPOINT_MAX + 1], client[CONFIG_ENDPOINT_MAX + 1];
	printf("%u. On any host, move the members to the authenticated ports:\n", step);
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct config_member *member = &config->members[k];
		printf("     raftctl member move %" PRIu64 " %s %s\n", member->id,
		       conf_edit_shift(member->peer, shift, peer) ? peer : member->peer,
		       conf_edit_shift(member->client, shift, client) ? client : member->client);
	}
}

static void print_stages(const struct host_files *files, unsigned shift)
{
	static struct ports before, after;
	const struct config *config = &files->config;
	for (unsigned k = 0; k < config->n_members; k++) {
		ports_add(&before, config->members[k].peer);
		ports_add(&before, config->members[k].client);
		ports_add(&after, config->members[k].also_peer);
		ports_add(&after, config->members[k].also_client);
	}
	ctl_print_text(stdout, "%s: each member gets a second, authenticated pair of ports, %u above its present ones\n",
		       files->config_path, shift);
	hosts_print_unusual(files->config_path);
	unsigned step = host_files_print_copy(files, true, 1);
	printf("%u. In the firewall of each host, allow ", step++);
	ports_print(&after);
	printf(" in the same way as ");
	ports_write(&before, ", ", " and ", stdout);
	puts(".");
	printf("%u. On each host with a member, one after another:\n     raftctl restart --rolling --bridge\n", step++);
	print_client_hosts(step++);
	print_moves(config, shift, step++);
	printf("%u. Close the unauthenticated ports. On each host with a member, one after another:\n"
	       "     raftctl init --from-cluster && raftctl restart --rolling --bridge\n",
	       step++);
	printf("%u. In the firewalls, close ", step);
	ports_print(&before);
	puts(".");
}

/* Prepares a running cluster for credentials. Its members then move to the authenticated ports one after another. */
static int add_keys_rolling(const struct ctl *ctl, struct host_files *files, struct previous_setup *previous)
{
	CLEANUP(file_text_free) struct file_text present = {0};
	unsigned shift = conf_edit_find_shift(&ctl->config);
	if (shift == 0)
		return ctl_fail(CTL_FAILED, "there are no free ports above those of the members");
	CTL_TRY(read_without_keyed_ports(ctl, &present));
	CTL_TRY(conf_edit_second_ports(&present, &ctl->config, shift, &files->conf));
	CTL_TRY(conf_check(files->config_path, &files->conf, &files->config));
	CTL_TRY(save_credentials(previous));
	CTL_TRY(host_files_install(files, true));
	print_stages(files, shift);
	return CTL_OK;
}

int ctl_init_keys(struct ctl *ctl, struct host_files *files)
{
	static struct previous_setup previous;
	if (ctl->n_arguments > 0 || ctl->options.name != NULL)
		return ctl_fail(CTL_USAGE, "--keys is for the cluster in %s and takes no arguments", ctl->options.config_path);
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	/* --force skips asking the members, because the packages' install scripts pass it at a time when no member can run yet. */
	if (ctl->options.rolling || !ctl->options.force)
		ctl_discover(ctl, CTL_LIST_NEWEST);
	if (path_exists(path_beside(ctl->options.config_path, "authorized_keys")) && !ctl->options.force)
		return ctl_fail(CTL_FAILED, "this cluster already has credentials. 'raftctl key new' replaces them one at a time");
	if (!ctl->options.rolling && ctl->membership.count > 0)
		return ctl_fail(CTL_FAILED, "the cluster is running. Add --rolling to move its members to authenticated ports one at a "
					    "time, while clients keep working");
	previous_inspect(ctl->options.config_path, &previous);
	int code = ctl->options.rolling ? add_keys_rolling(ctl, files, &previous) : add_keys(ctl, files, &previous);
	previous_print_undo(&previous, NULL);
	return code;
}

/* Adding a host --------------------------------------------------------------------------------------- */

static void write_ports(FILE *file, const struct config_ports *ports)
{
	fputs(ports->n_ranges == 0 ? "keyed_ports = none" : "keyed_ports =", file);
	for (unsigned k = 0; k < ports->n_ranges; k++)
		fprintf(file, ports->ranges[k].first == ports->ranges[k].last ? " %u" : " %u-%u", ports->ranges[k].first,
			ports->ranges[k].last);
	fputc('\n', file);
}

/* Returns the second endpoint if the member has two, because the second endpoint uses keys. */
static const char *keyed_endpoint(const char *endpoint, const char *second)
{
	return second[0] != '\0' ? second : endpoint;
}

/* Makes the short raft.conf for a host without a member. */
static void make_short_config(const struct config *config, struct file_text *ret)
{
	FILE *file = file_text_open(ret);
	fprintf(file,
		"# This file tells raft-bridge and raftctl where the members of cluster %s are. This host has no member.\n"
		"# 'raftctl init --from-cluster' updates the file. raft.conf(5) describes more settings.\n\n"
		"[cluster]\nname = %s\n",
		config->cluster_name, config->cluster_name);
	if (config->keyed_ports.is_given)
		write_ports(file, &config->keyed_ports);
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct config_member *member = &config->members[k];
		fprintf(file, "\n[member %" PRIu64 "]\npeer = %s\nclient = %s\n", member->id,
			keyed_endpoint(member->peer, member->also_peer), keyed_endpoint(member->client, member->also_client));
	}
	file_text_close(file);
}

static bool is_taken(const struct config *config, const char *endpoint)
{
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct config_member *member = &config->members[k];
		const char *used[] = {member->peer, member->client, member->also_peer, member->also_client};
		for (unsigned j = 0; j < 4; j++)
			if (strcmp(used[j], endpoint) == 0)
				return true;
	}
	return false;
}

/* Returns the lowest client port or peer port that uses keys among all members, or 0 if no such port exists. */
static unsigned lowest_port(const struct config *config, bool client)
{
	unsigned lowest = 0;
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct config_member *member = &config->members[k];
		const char *endpoint =
			client ? keyed_endpoint(member->client, member->also_client) : keyed_endpoint(member->peer, member->also_peer);
		unsigned port = config_port_of(endpoint);
		if (port != 0 && config_is_keyed(config, endpoint) && (lowest == 0 || port < lowest))
			lowest = port;
	}
	return lowest;
}

/* Chooses the endpoints of a new member. The member gets the ports that the present members use, or the next ports that are unused on its
 * host. */
static int choose_endpoints(const struct ctl *ctl, const char *host, struct kv_member *ret)
{
	const struct config *config = &ctl->config;
	const char *format = strchr(host, ':') != NULL ? "tcp://[%.180s]:%u" : "tcp://%.180s:%u";
	unsigned peer = lowest_port(config, false), client = lowest_port(config, true);
	const char *why;
	if (peer == 0 || client == 0)
		return ctl_fail(CTL_FAILED, "no member has a port that requires credentials. Check keyed_ports in %s",
				ctl->options.config_path);
	for (unsigned shift = 0; shift < SHIFT_MAX && peer + shift <= CONFIG_PORT_MAX && client + shift <= CONFIG_PORT_MAX; shift++) {
		(void)snprintf(ret->peer, CONFIG_ENDPOINT_MAX + 1, format, host, peer + shift);
		(void)snprintf(ret->client, CONFIG_ENDPOINT_MAX + 1, format, host, client + shift);
		if (!config_parse_endpoint(ret->peer, &why))
			return ctl_fail(CTL_USAGE, "'%s' is not the address of a host: %s", host, why);
		if (!is_taken(config, ret->peer) && !is_taken(config, ret->client) && config_is_keyed(config, ret->peer) &&
		    config_is_keyed(config, ret->client))
			return CTL_OK;
	}
	return ctl_fail(CTL_FAILED, "all ports of %s are in use, or keyed_ports in %s excludes them", host, ctl->options.config_path);
}

/* Prints the step that opens the ports in the firewalls. `member` is the new member, or NULL if the new hosts only run client
 * programs. */
static void print_firewall_step(const struct config *config, const struct kv_member *member, unsigned step)
{
	static struct ports ports;
	for (unsigned k = 0; k < config->n_members; k++) {
		ports_add(&ports, config->members[k].client);
		ports_add(&ports, config->members[k].also_client);
		if (member != NULL) {
			ports_add(&ports, config->members[k].peer);
			ports_add(&ports, config->members[k].also_peer);
		}
	}
	if (member != NULL) {
		ports_add(&ports, member->peer);
		ports_add(&ports, member->client);
	}
	printf("%u. In the firewalls, allow ", step);
	ports_print(&ports);
	puts(member != NULL ? " between the new host and all others." : " of the members from the new hosts.");
}

static void print_host_steps(const struct key_list *list, const struct host_files *files, const struct kv_member *member)
{
	const struct ctl *ctl = list->ctl;
	hosts_print_unusual(ctl->options.config_path);
	unsigned step = host_files_print_copy(files, false, key_print_spread(list, 1));
	print_firewall_step(&ctl->config, member, step++);
	if (member == NULL) {
		printf("%u. On each new host:\n     systemctl enable --now raft-bridge.socket\n" HOSTS_RESTART_BRIDGE, step);
		return;
	}
	printf("%u. On the new host:\n     systemctl enable --now raft-bridge.socket raft@%" PRIu64 "\n" HOSTS_RESTART_BRIDGE, step++,
	       member->id);
	printf("%u. On this host, add the member. If it replaces another one, write 'replace OLD-ID' in place of 'add':\n"
	       "     raftctl member add %" PRIu64 " %s %s\n",
	       step, member->id, member->peer, member->client);
}

static bool is_local(const struct config *config)
{
	char host[ENDPOINT_TEXT_SIZE];
	for (unsigned k = 0; k < config->n_members; k++) {
		endpoint_get_host(config->members[k].client, host);
		if (!endpoint_host_is_loopback(host))
			return false;
	}
	return true;
}

/* Fills *ret with the hosts on the command line, and chooses the endpoints for a member there. Fails if a host is this host. */
static int parse_hosts(const struct ctl *ctl, struct kv_member *member, struct host_list *ret)
{
	for (int k = 0; k < ctl->n_arguments; k++) {
		struct host_entry *host_entry = &ret->entries[ret->n++];
		CTL_TRY(choose_endpoints(ctl, ctl->arguments[k], member));
		if (hosts_is_here(member->client))
			return ctl_fail(CTL_USAGE, "%s is this host, which already has its files", ctl->arguments[k]);
		*host_entry = (struct host_entry){.n_members = member->id != 0 ? 1 : 0, .member_ids = {member->id}};
		(void)snprintf(host_entry->host, sizeof host_entry->host, "%.200s", ctl->arguments[k]);
	}
	return CTL_OK;
}

/* Makes the raft.conf for the host of a new member. raftctl cannot see whether that host maps its own name to a loopback address. It
 * assumes that the hosts are set up alike, and writes `listen` if this host does so. */
static int make_member_config(const struct ctl *ctl, const struct kv_member *member, struct file_text *ret, const char **ret_listen)
{
	struct kv_membership membership;
	if (config_find_member(&ctl->config, member->id) != NULL)
		return ctl_fail(CTL_USAGE,
				"the cluster already has a member %" PRIu64
				". If its host was lost or reinstalled, see \"Replace a host\" in raft-kv-operations(7)",
				member->id);
	if (ctl->config.n_members == RAFT_MEMBERS_MAX)
		return ctl_fail(CTL_USAGE, "the cluster has %u members, and cannot have more", RAFT_MEMBERS_MAX);
	membership_from_config(&ctl->config, &membership);
	*ret_listen = listen_choose(&membership);
	membership.members[membership.count++] = *member;
	return conf_edit_file(ctl->options.config_path, &(struct conf_edit){.membership = &membership, .listen = *ret_listen}, ret, NULL);
}

static int add_hosts(struct ctl *ctl, struct host_files *files, struct key_list *list)
{
	struct kv_member member = {.id = ctl->options.id};
	const char *listen = NULL;
	if (is_local(&ctl->config))
		return ctl_fail(CTL_FAILED, "all members listen on the loopback interface, so no other host can reach them");
	CTL_TRY(parse_hosts(ctl, &member, &files->host_list));
	CTL_TRY(key_list_check(list));
	if (member.id != 0)
		CTL_TRY(make_member_config(ctl, &member, &files->conf, &listen));
	else
		make_short_config(&ctl->config, &files->conf);
	for (unsigned k = 0; k < files->host_list.n; k++)
		CTL_TRY(host_files_write_host(files, list, &files->host_list.entries[k]));
	if (member.id != 0 && endpoint_has_name(member.client))
		listen_report_for_other_host(listen);
	print_host_steps(list, files, member.id != 0 ? &member : NULL);
	return CTL_OK;
}

int ctl_init_add(struct ctl *ctl, struct host_files *files)
{
	static struct key_list list;
	if (ctl->n_arguments == 0 || (ctl->options.id != 0 && ctl->n_arguments != 1))
		return ctl_fail(CTL_USAGE, "--add takes the addresses of hosts, and with --id of one host");
	CTL_TRY(ctl_read_config(ctl));
	if (!path_exists(path_beside(ctl->options.config_path, "authorized_keys")))
		return ctl_fail(CTL_FAILED, "this host has no authorized_keys. See \"Ports without credentials\" in raft-kv-security(7)");
	int code = key_list_open(ctl, &list);
	if (code == CTL_OK)
		code = add_hosts(ctl, files, &list);
	key_list_close(&list);
	return code;
}
