/* See hostfiles.h. */
#include "bridge/raftctl/hostfiles.h"

#include "bridge/raftctl/fail.h"
#include "bridge/raftctl/files.h"
#include "bridge/raftctl/key_list.h"
#include "bridge/raftctl/keyfiles.h"
#include "bridge/raftctl/raftctl.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The access keys of one host. Hosts share only the cluster key, which is not in this struct. */
struct host_keys {
	char name[KEY_COMMENT_MAX + 1]; /* authorized_keys shows this name beside the host's keys. */
	char folder[FILES_PATH_MAX];	/* The host's files are written to this folder. */
	bool has_operator;
	struct key_pair bridge, operator, members[RAFT_MEMBERS_MAX];
};

struct cluster_keys {
	const char *cluster_name;
	struct key_pair cluster;
	struct places places;
	struct host_keys hosts[RAFT_MEMBERS_MAX + 1]; /* hosts[k] belongs to places.places[k]. */
};

/* Making keys ----------------------------------------------------------------------------------------- */

static void name_host(struct host_keys *keys, const char *host)
{
	if (!endpoint_host_is_loopback(host)) /* A loopback address would not identify this host to other hosts. */
		(void)snprintf(keys->name, sizeof keys->name, "%.100s", host);
	else if (gethostname(keys->name, sizeof keys->name - 1) != 0)
		(void)snprintf(keys->name, sizeof keys->name, "localhost");
}

static int make_host(struct host_keys *keys, const struct place *place)
{
	int code = keyfiles_make_pair(&keys->bridge);
	if (code == CTL_OK)
		code = keyfiles_make_pair(&keys->operator);
	for (unsigned k = 0; k < place->n_members && code == CTL_OK; k++)
		code = keyfiles_make_pair(&keys->members[k]);
	name_host(keys, place->host);
	return code;
}

/* The text of authorized_keys ------------------------------------------------------------------------- */

static struct key_line line_for(enum key_role role, uint64_t member, const struct key_pair *pair, const char *name)
{
	struct key_line line = {.role = role, .member = member, .key = pair->public_key};
	(void)snprintf(line.comment, sizeof line.comment, "%s", name);
	return line;
}

static void print_pair(FILE *file, enum key_role role, uint64_t member, const struct key_pair *pair, const char *name)
{
	struct key_line line = line_for(role, member, pair, name);
	keyfiles_print_line(file, &line);
}

static int format_authorized(const struct cluster_keys *keys, char **ret_text, size_t *ret_len)
{
	const struct places *places = &keys->places;
	FILE *file = open_memstream(ret_text, ret_len);
	if (file == NULL)
		return ctl_out_of_memory();
	fprintf(file,
		"# Who may connect to the members of cluster %s when it is founded. Afterwards its log has the list.\n"
		"# Each line has a role, a public key and a name. To change it: man raftctl, \"key\".\n\n",
		keys->cluster_name);
	print_pair(file, KEY_CLUSTER, 0, &keys->cluster, keys->cluster_name);
	for (unsigned k = 0; k < places->n; k++)
		for (unsigned j = 0; j < places->places[k].n_members; j++)
			print_pair(file, KEY_MEMBER, places->places[k].member_ids[j], &keys->hosts[k].members[j],
				   keys->hosts[k].name);
	for (unsigned k = 0; k < places->n; k++)
		print_pair(file, KEY_CLIENT, 0, &keys->hosts[k].bridge, keys->hosts[k].name);
	for (unsigned k = 0; k < places->n; k++)
		print_pair(file, KEY_OPERATOR, 0, &keys->hosts[k].operator, keys->hosts[k].name);
	return file_close_text(file);
}

/* Writing the files of a host ------------------------------------------------------------------------- */

static int find_folder(const struct host_files *files, const struct place *place, char ret[FILES_PATH_MAX])
{
	char path[FILES_PATH_MAX], here[FILES_PATH_MAX];
	places_folder(files->config_path, here, sizeof here);
	memcpy(ret, here, strlen(here) + 1);
	if (place->here)
		return CTL_OK;
	if (snprintf(path, sizeof path, "%shosts", here) >= (int)sizeof path ||
	    snprintf(ret, FILES_PATH_MAX, "%shosts/%s/", here, place->host) >= (int)FILES_PATH_MAX)
		return ctl_path_too_long();
	int code = file_make_directory(path, 0700);
	/* The mode must be 0755, because `scp -p` copies this directory's mode to /etc/raft on the other host. */
	return code == CTL_OK ? file_make_directory(ret, 0755) : code;
}

static int write_pair(const struct host_files *files, const char *folder, const char *name, const char *what,
		      const struct key_pair *pair)
{
	char about[320];
	(void)snprintf(about, sizeof about, "%s of cluster %s", what, files->cluster_name);
	return keyfiles_write_private(folder, name, about, pair, files->replace);
}

static int write_host_keys(const struct host_files *files, const struct cluster_keys *all, const struct host_keys *keys,
			   const struct place *place)
{
	char name[64], what[64];
	int code = CTL_OK;
	if (place->n_members > 0)
		code = write_pair(files, keys->folder, "cluster.key", "all members", &all->cluster);
	for (unsigned k = 0; k < place->n_members && code == CTL_OK; k++) {
		(void)snprintf(name, sizeof name, "member-%" PRIu64 ".key", place->member_ids[k]);
		(void)snprintf(what, sizeof what, "member %" PRIu64, place->member_ids[k]);
		code = write_pair(files, keys->folder, name, what, &keys->members[k]);
	}
	if (code == CTL_OK)
		code = write_pair(files, keys->folder, "bridge.key", "programs on this host", &keys->bridge);
	if (code != CTL_OK)
		return code;
	if (keys->has_operator)
		return write_pair(files, keys->folder, "operator.key", "operators on this host", &keys->operator);
	/* On the other host, the package has installed an operator.key that belongs to its default cluster. This placeholder overwrites
	 * that key, so that raftctl does not use it. */
	return keyfiles_write_no_key(keys->folder, "operator.key", files->replace);
}

static int write_named(const char *folder, const char *name, const char *text, size_t len, bool replace)
{
	char path[FILES_PATH_MAX];
	if (snprintf(path, sizeof path, "%s%s", folder, name) >= (int)sizeof path)
		return ctl_path_too_long();
	if (strcmp(name, "authorized_keys") == 0)
		return keyfiles_write_authorized(path, text, len, replace);
	return file_write(&(struct new_file){.path = path, .mode = 0644, .replace = replace}, text, len);
}

/* `authorized` is the text of the host's authorized_keys. */
static int write_host(const struct host_files *files, const struct cluster_keys *all, unsigned k,
		      const char *authorized, size_t authorized_len)
{
	const struct host_keys *keys = &all->hosts[k];
	const struct place *place = &all->places.places[k];
	if (place->here && files->replace)
		keyfiles_remove_members(keys->folder);
	int code = write_host_keys(files, all, keys, place);
	if (code == CTL_OK)
		code = write_named(keys->folder, "authorized_keys", authorized, authorized_len, files->replace);
	if (code == CTL_OK && !place->here)
		code = write_named(keys->folder, "raft.conf", files->text, files->len, files->replace);
	return code;
}

/* The files of a new cluster -------------------------------------------------------------------------- */

static int write_cluster(const struct host_files *files, struct cluster_keys *keys)
{
	char *text = NULL;
	size_t len = 0;
	int code = keyfiles_make_pair(&keys->cluster);
	for (unsigned k = 0; k < keys->places.n && code == CTL_OK; k++) {
		keys->hosts[k].has_operator = true;
		code = make_host(&keys->hosts[k], &keys->places.places[k]);
		if (code == CTL_OK)
			code = find_folder(files, &keys->places.places[k], keys->hosts[k].folder);
	}
	if (code == CTL_OK)
		code = format_authorized(keys, &text, &len);
	for (unsigned k = 0; k < keys->places.n && code == CTL_OK; k++)
		code = write_host(files, keys, k, text, len);
	free(text);
	return code;
}

int host_files_write_cluster(const struct host_files *files, const struct places *places)
{
	struct cluster_keys *keys = calloc(1, sizeof *keys);
	char folder[FILES_PATH_MAX];
	bool here = false;
	int code = CTL_OK;
	if (keys == NULL)
		return ctl_out_of_memory();
	keys->cluster_name = files->cluster_name;
	keys->places = *places;
	for (unsigned k = 0; k < places->n; k++)
		here = here || places->places[k].here;
	if (!here)
		keys->places.places[keys->places.n++] = (struct place){.here = true};
	places_folder(files->config_path, folder, sizeof folder);
	if (!here && files->replace)
		code = keyfiles_put_cluster_key_aside(folder);
	if (code == CTL_OK)
		code = write_cluster(files, keys);
	explicit_bzero(keys, sizeof *keys);
	free(keys);
	return code;
}

struct installation {
	const struct host_files *files;
	struct config *config;
	struct places *places;
};

static int install_keys(void *arg, const char *path)
{
	struct installation *installation = arg;
	if (config_read(path, installation->config, ctl_print_mistake, NULL) != 0)
		return ctl_fail(CTL_USAGE, "raftd would refuse this file: nothing was written");
	places_find(installation->config, installation->places);
	return host_files_write_cluster(installation->files, installation->places);
}

int host_files_install(const struct host_files *files, bool replace_config, struct config *ret_config,
		       struct places *ret_places)
{
	struct installation installation = {.files = files, .config = ret_config, .places = ret_places};
	struct new_file config = {.path = files->config_path,
				  .mode = 0644,
				  .replace = replace_config,
				  .check = install_keys,
				  .arg = &installation};
	return file_write(&config, files->text, files->len);
}

/* The files of an additional host --------------------------------------------------------------------- */

/* Makes the text of authorized_keys for the new host. `whole` is true if the host has a member and needs the whole list. */
static int make_authorized(const struct key_list *list, bool whole, char **ret_text, size_t *ret_len)
{
	if (whole && !list->in_log)
		return file_read(list->file_path, KEYRING_FILE_SIZE_MAX, ret_text, ret_len);
	return keyfiles_format(list->ring, whole, ret_text, ret_len);
}

/* Refuses to overwrite the keys that an earlier run left in the folder, because the operator may not have copied them yet. */
static int refuse_old(const struct host_files *files, const char *folder)
{
	char path[FILES_PATH_MAX];
	if (files->replace || snprintf(path, sizeof path, "%sauthorized_keys", folder) >= (int)sizeof path ||
	    access(path, F_OK) != 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "%s has keys that were made before. Delete the folder, or add --force", folder);
}

static int read_cluster_key(const struct key_list *list, struct key_pair *ret)
{
	bool found = false;
	int code = keyfiles_read_pair(list->ctl->options.config_path, "cluster.key", ret, &found);
	if (code == CTL_OK && !found)
		return ctl_fail(CTL_FAILED,
				"this host has no private/cluster.key. Run the command on the host of a member");
	if (code == CTL_OK && !keyring_has(list->ring, &ret->public_key, KEY_CLUSTER, 0))
		return ctl_fail(
			CTL_FAILED,
			"private/cluster.key of this host belongs to another cluster: the list of keys does not "
			"have its public key. Run the command on the host of a member");
	return code;
}

static int allow_host(struct key_list *list, const struct host_keys *host, uint64_t member)
{
	const struct key_line lines[] = {line_for(KEY_CLIENT, 0, &host->bridge, host->name),
					 line_for(KEY_MEMBER, member, &host->members[0], host->name),
					 line_for(KEY_OPERATOR, 0, &host->operator, host->name)};
	return key_list_change(list, &(struct key_change){.added = lines, .n_added = member != 0 ? 3 : 1});
}

static int add_host(const struct host_files *files, struct cluster_keys *keys, struct key_list *list)
{
	char *text = NULL;
	size_t len = 0;
	struct host_keys *host = &keys->hosts[0];
	const struct place *place = &keys->places.places[0];
	uint64_t member = place->member_ids[0];
	if (!list->is_member_host)
		return ctl_fail(CTL_FAILED, "this host has no member. Run the command on the host of a member");
	int code = member != 0 ? read_cluster_key(list, &keys->cluster) : CTL_OK;
	if (code == CTL_OK)
		code = find_folder(files, place, host->folder);
	if (code == CTL_OK)
		code = refuse_old(files, host->folder);
	if (code == CTL_OK)
		code = make_host(host, place);
	if (code == CTL_OK)
		code = allow_host(list, host, member);
	if (code == CTL_OK)
		code = make_authorized(list, member != 0, &text, &len);
	if (code == CTL_OK)
		code = write_host(files, keys, 0, text, len);
	free(text);
	return code;
}

int host_files_write_host(const struct host_files *files, struct key_list *list, const char *host, uint64_t member)
{
	struct cluster_keys *keys = calloc(1, sizeof *keys);
	if (keys == NULL)
		return ctl_out_of_memory();
	struct place *place = &keys->places.places[0];
	*place = (struct place){.n_members = member != 0 ? 1 : 0, .member_ids = {member}};
	(void)snprintf(place->host, sizeof place->host, "%s", host);
	keys->places.n = 1;
	keys->hosts[0].has_operator = member != 0;
	int code = add_host(files, keys, list);
	explicit_bzero(keys, sizeof *keys);
	free(keys);
	return code;
}

/* Printing the next steps ----------------------------------------------------------------------------- */

bool host_files_print_copy(const char *config_path, const struct places *places, bool in_use, unsigned step)
{
	char folder[FILES_PATH_MAX];
	bool any = false;
	places_folder(config_path, folder, sizeof folder);
	for (unsigned k = 0; k < places->n; k++) {
		if (places->places[k].here)
			continue;
		if (!any)
			printf(in_use ? "%u. Copy the files to the other hosts. If one has settings of its own in "
					"raft.conf, "
					"add them again there, from raft.conf.old:\n"
				      : "%u. Install the package on each host, then copy its files to it:\n",
			       step);
		any = true;
		if (in_use) {
			printf("     scp -p ");
			places_print_target(places->places[k].host);
			printf(":" CTL_CONFIG_FOLDER "raft.conf %shosts/%s/raft.conf.old\n", folder,
			       places->places[k].host);
		}
		printf("     scp -rp %shosts/%s/* ", folder, places->places[k].host);
		places_print_target(places->places[k].host);
		printf(":" CTL_CONFIG_FOLDER "\n");
	}
	if (any)
		printf("   They hold private keys. Delete them here afterwards:\n     rm -r %shosts\n", folder);
	return any;
}
