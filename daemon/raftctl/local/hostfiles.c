/* Generates the credentials of hosts, and writes each host's files. */
#include "daemon/raftctl/local/hostfiles.h"

#include "common/config/scan.h"
#include "daemon/raftctl/local/conf_edit.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "install_paths.inc"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define HOST_KEYS_MAX (RAFT_MEMBERS_MAX + 2)
#define REDIS_PASSWORD_FILE "private/redis.password"

/* A host with its own credentials. Hosts share only the cluster key, which is not in this struct. */
struct host {
	struct host_entry host_entry;
	struct fixed_string folder; /* The host's files are written to this folder. */
	unsigned n_keys;
	struct key_line lines[HOST_KEYS_MAX];
	struct key_pair pairs[HOST_KEYS_MAX];
};

/* The files of one host ------------------------------------------------------------------------------ */

static int make_folder(const struct host_files *files, struct host *host)
{
	const struct fixed_string hosts = path_beside(files->config_path, "hosts");
	host->folder = host->host_entry.here ? path_folder(files->config_path) : string_format("%s/%s/", hosts.text, host->host_entry.host);
	if (host->host_entry.here)
		return CTL_OK;
	CTL_TRY(file_make_directory(hosts.text, 0700));
	/* The mode must be 0755, because `scp -p` copies this directory's mode to /etc/raft on the other host. */
	return file_make_directory(host->folder.text, 0755);
}

/* Makes a key for the bridge, a key for each member, and optionally a key for operators. Each key is named after the host. */
static int make_keys(struct host *host, bool with_operator)
{
	struct key_line line = {.role = KEY_CLIENT};
	/* A loopback address would not identify this host to other hosts. */
	if (!endpoint_host_is_loopback(host->host_entry.host))
		(void)snprintf(line.comment, sizeof line.comment, "%.100s", host->host_entry.host);
	else if (gethostname(line.comment, sizeof line.comment - 1) != 0)
		(void)snprintf(line.comment, sizeof line.comment, "localhost");
	host->n_keys = 1 + host->host_entry.n_members + (with_operator ? 1 : 0);
	for (unsigned k = 0; k < host->n_keys; k++) {
		CTL_TRY(keyfiles_make_pair(&host->pairs[k]));
		line.role = k == 0 ? KEY_CLIENT : k <= host->host_entry.n_members ? KEY_MEMBER : KEY_OPERATOR;
		line.member = line.role == KEY_MEMBER ? host->host_entry.member_ids[k - 1] : 0;
		line.key = host->pairs[k].public_key;
		host->lines[k] = line;
	}
	return CTL_OK;
}

static int write_key(const struct host_files *files, const struct host *host, enum key_role role, uint64_t member,
		     const struct key_pair *pair)
{
	static const char *const owners[] = {
		[KEY_CLUSTER] = "all members", [KEY_CLIENT] = "programs on this host", [KEY_OPERATOR] = "operators on this host"};
	const struct fixed_string about = role == KEY_MEMBER
						  ? string_format("member %" PRIu64 " of cluster %s", member, files->cluster_name)
						  : string_format("%s of cluster %s", owners[role], files->cluster_name);
	const struct fixed_string path = string_format("%sprivate/%s", host->folder.text, keyfiles_name(role, member).text);
	if (!files->replace && path_exists(path))
		return ctl_fail(CTL_FAILED, "%s exists and was not changed. If an interrupted init has left it, add --force", path.text);
	return keyfiles_write_private(host->folder.text, keyfiles_name(role, member).text, about.text, pair, files->replace);
}

/* Another member's host gets a copy of this host's raft.conf, including redis_listen. It needs the password file too, or that host's Redis
 * port would stay closed. */
static int copy_redis_password(const struct host_files *files, const struct host *host)
{
	const struct fixed_string source = path_beside(files->config_path, REDIS_PASSWORD_FILE);
	const struct fixed_string target = string_format("%s" REDIS_PASSWORD_FILE, host->folder.text);
	CLEANUP(file_text_free) struct file_text password = {0};
	if (host->host_entry.here || host->host_entry.n_members == 0 || !path_exists(source))
		return CTL_OK;
	CTL_TRY(file_read(source.text, CONFIG_FILE_SIZE_MAX, &password));
	CTL_TRY(file_write(&(struct new_file){.path = target.text, .mode = 0600, .replace = true}, &password));
	ctl_note("%s has this host's Redis password. If that host has a password of its own, delete this file before you copy the "
		 "folder",
		 target.text);
	return CTL_OK;
}

/* The copy lacks app_listen. The other host may not have that address, and nothing would start its bridge at boot to hold the port. */
static int copy_config(const struct host_files *files, const struct host *host)
{
	const struct fixed_string path = string_format("%sraft.conf", host->folder.text);
	CLEANUP(file_text_free) struct file_text text = {0};
	CTL_TRY(conf_edit_app_listen(&files->conf, NULL, &text));
	CTL_TRY(file_write(&(struct new_file){.path = path.text, .mode = 0644, .replace = files->replace}, &text));
	if (text.len != files->conf.len)
		ctl_note("%s lacks this host's app_listen. If that host needs the applications' port, run 'raftctl app listen' there",
			 path.text);
	return CTL_OK;
}

static int write_host(const struct host_files *files, const struct host *host, const struct key_pair *cluster,
		      const struct file_text *authorized)
{
	if (host->host_entry.here && files->replace)
		keyfiles_remove_members(host->folder.text);
	if (host->host_entry.n_members > 0)
		CTL_TRY(write_key(files, host, KEY_CLUSTER, 0, cluster));
	for (unsigned k = 0; k < host->n_keys; k++)
		CTL_TRY(write_key(files, host, host->lines[k].role, host->lines[k].member, &host->pairs[k]));
	/* On the other host, the package has installed an operator.key that belongs to its default cluster. A placeholder overwrites that
	 * key, so that raftctl does not use it. */
	if (host->lines[host->n_keys - 1].role != KEY_OPERATOR)
		CTL_TRY(write_key(files, host, KEY_OPERATOR, 0, NULL));
	CTL_TRY(keyfiles_write_authorized(string_format("%sauthorized_keys", host->folder.text).text, authorized, files->replace));
	CTL_TRY(copy_redis_password(files, host));
	return host->host_entry.here ? CTL_OK : copy_config(files, host);
}

/* The files of a new cluster ------------------------------------------------------------------------- */

static void format_authorized(const char *cluster_name, const struct key *cluster_key, const struct host *hosts, unsigned n,
			      struct file_text *ret)
{
	struct key_line cluster = {.role = KEY_CLUSTER, .key = *cluster_key};
	FILE *file = file_text_open(ret);
	fprintf(file,
		"# These keys may connect to the members of cluster %s when it bootstraps. Afterwards the list is in its log.\n"
		"# Each line has a role, a public key and a name. To change the list, see \"key\" in raftctl(1).\n\n",
		cluster_name);
	(void)snprintf(cluster.comment, sizeof cluster.comment, "%s", cluster_name);
	keyfiles_print_line(file, &cluster);
	for (enum key_role role = KEY_MEMBER; role <= KEY_OPERATOR; role++)
		for (const struct host *host = hosts; host < hosts + n; host++)
			for (unsigned k = 0; k < host->n_keys; k++)
				if (host->lines[k].role == role)
					keyfiles_print_line(file, &host->lines[k]);
	file_text_close(file);
}

int host_files_write_cluster(const struct host_files *files)
{
	static struct host hosts[RAFT_MEMBERS_MAX + 1];
	struct key_pair cluster;
	struct file_text authorized = {0};
	unsigned n = files->host_list.n;
	bool has_member = false;
	for (unsigned k = 0; k < n; k++) {
		hosts[k].host_entry = files->host_list.entries[k];
		has_member |= hosts[k].host_entry.here;
	}
	if (!has_member)
		hosts[n++].host_entry = (struct host_entry){.here = true};
	int code = keyfiles_make_pair(&cluster);
	if (code == CTL_OK && !has_member && files->replace)
		code = keyfiles_put_cluster_key_aside(path_folder(files->config_path).text);
	for (unsigned k = 0; k < n && code == CTL_OK; k++) {
		code = make_keys(&hosts[k], true);
		if (code == CTL_OK)
			code = make_folder(files, &hosts[k]);
	}
	if (code == CTL_OK)
		format_authorized(files->cluster_name, &cluster.public_key, hosts, n, &authorized);
	for (unsigned k = 0; k < n && code == CTL_OK; k++)
		code = write_host(files, &hosts[k], &cluster, &authorized);
	free(authorized.bytes);
	explicit_bzero(hosts, sizeof hosts);
	explicit_bzero(&cluster, sizeof cluster);
	return code;
}

int host_files_check_config(void *arg, const char *path)
{
	if (config_read(path, arg, ctl_print_error, NULL) == 0)
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "raftd would reject this file, so nothing was written");
}

static int install_keys(void *arg, const char *path)
{
	struct host_files *files = arg;
	if (host_files_check_config(&files->config, path) != CTL_OK)
		return CTL_USAGE;
	hosts_find(&files->config, &files->host_list);
	return host_files_write_cluster(files);
}

int host_files_install(struct host_files *files, bool replace_config)
{
	const struct new_file config = {
		.path = files->config_path, .mode = 0644, .replace = replace_config, .check = install_keys, .arg = files};
	return file_write(&config, &files->conf);
}

/* The files of an additional host -------------------------------------------------------------------- */

static int read_cluster_key(const struct key_list *list, struct key_pair *ret)
{
	bool found = false;
	CTL_TRY(keyfiles_read_pair(list->ctl->options.config_path, "cluster.key", ret, &found));
	if (!found)
		return ctl_fail(CTL_FAILED, "this host has no unencrypted private/cluster.key. Run the command on a host that has it");
	if (!keyring_has(list->ring, &ret->public_key, KEY_CLUSTER, 0))
		return ctl_fail(CTL_FAILED, "private/cluster.key of this host belongs to another cluster: its public key is not among the "
					    "authorized keys. Run the command on a host that has the right key");
	return CTL_OK;
}

int host_files_write_host(const struct host_files *files, struct key_list *list, const struct host_entry *host_entry)
{
	struct host host = {.host_entry = *host_entry};
	struct key_pair cluster;
	struct file_text authorized = {0};
	bool has_member = host_entry->n_members > 0;
	if (!list->is_member_host)
		return ctl_fail(CTL_FAILED, "this host has no member. Run the command on the host of a member");
	int code = has_member ? read_cluster_key(list, &cluster) : CTL_OK;
	if (code == CTL_OK)
		code = make_folder(files, &host);
	/* The keys of an earlier run are not overwritten, because the operator may not have copied them yet. */
	if (code == CTL_OK && !files->replace && path_exists(string_format("%sauthorized_keys", host.folder.text)))
		code = ctl_fail(CTL_FAILED, "%s has credentials from an earlier run. Delete the folder, or add --force", host.folder.text);
	if (code == CTL_OK)
		code = make_keys(&host, has_member);
	if (code == CTL_OK)
		code = key_list_change(list, &(struct key_change){.added = host.lines, .n_added = host.n_keys});
	if (code == CTL_OK && has_member && !list->in_log)
		code = file_read(list->file_path, KEYRING_FILE_SIZE_MAX, &authorized);
	else if (code == CTL_OK)
		keyfiles_format(list->ring, has_member, &authorized);
	if (code == CTL_OK)
		code = write_host(files, &host, &cluster, &authorized);
	free(authorized.bytes);
	explicit_bzero(&host, sizeof host);
	explicit_bzero(&cluster, sizeof cluster);
	return code;
}

/* Printing the next steps ---------------------------------------------------------------------------- */

unsigned host_files_print_copy(const struct host_files *files, bool in_use, unsigned step)
{
	const struct fixed_string folder = path_beside(files->config_path, "hosts");
	const struct host_list *host_list = &files->host_list;
	if (host_list->n == 1 && host_list->entries[0].here)
		return step;
	printf(in_use ? "%u. Copy the files to the other hosts. If one has settings of its own in raft.conf, add them "
			"again there, from raft.conf.old:\n"
		      : "%u. Install the package on each host, then copy its files to it:\n",
	       step);
	for (const struct host_entry *host_entry = host_list->entries; host_entry < host_list->entries + host_list->n; host_entry++) {
		const struct fixed_string target = hosts_target(host_entry->host);
		if (!host_entry->here && in_use)
			ctl_print_text(stdout, "     scp -p %s:" INSTALL_CONFIG_FOLDER "raft.conf %s/%s/raft.conf.old\n", target.text,
				       folder.text, host_entry->host);
		if (!host_entry->here)
			ctl_print_text(stdout, "     scp -rp %s/%s/* %s:" INSTALL_CONFIG_FOLDER "\n", folder.text, host_entry->host,
				       target.text);
	}
	ctl_print_text(stdout, "   They contain private keys. Delete them here afterwards:\n     rm -r %s\n", folder.text);
	return step + 1;
}
