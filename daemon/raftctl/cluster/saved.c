/* See saved.h. */
#include "daemon/raftctl/cluster/saved.h"

#include "common/base/fixed_string.h"
#include "daemon/raftctl/base/disk_read.h"
#include "daemon/raftctl/cluster/ask.h"
#include "install_paths.inc"
#include "kv/client/links/membership.h"
#include "kv/client/links/saved_members.h"

#include <string.h>

#define FILES_MAX (RAFT_MEMBERS_MAX + 1U) /* Each member has a file, and so has the bridge. */

struct saved_file {
	const char *cluster_name;
	struct saved_members saved;
	struct fixed_string path;
	bool is_valid;
};

static void read_file(void *data)
{
	struct saved_file *file = data;
	file->is_valid = saved_members_read(file->path.text, file->cluster_name, &file->saved) == 0;
}

static unsigned list_files(const struct ctl *ctl, struct saved_file ret[FILES_MAX])
{
	const struct config *config = &ctl->config;
	unsigned n = 0;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].data[0] != '\0')
			ret[n++].path = string_format("%s/" SAVED_MEMBERS_NAME, config->members[k].data);
	/* The bridge's unit uses the default file. Another file may describe a drill with the same cluster name. */
	if (INSTALL_OWNS_UNITS && strcmp(ctl->options.config_path, INSTALL_CONFIG_PATH) == 0)
		ret[n++].path = string_format(CTL_BRIDGE_STATE_FOLDER SAVED_MEMBERS_NAME);
	return n;
}

static void keep_if_newer(const struct config *config, const struct saved_members *saved, struct kv_membership *newest)
{
	struct kv_membership configured;
	membership_from_config(config, &configured);
	if (saved->configured.count > 0 && !saved_members_are_outdated(saved, &configured) &&
	    !kv_membership_lacks_endpoints(&saved->membership) && saved->membership.index > newest->index)
		*newest = saved->membership;
}

bool ctl_read_saved_members(const struct ctl *ctl, struct kv_membership *ret)
{
	static struct saved_file files[FILES_MAX];
	struct disk_read reads[FILES_MAX];
	unsigned n = list_files(ctl, files);
	*ret = (struct kv_membership){0};
	for (unsigned k = 0; k < n; k++) {
		files[k].cluster_name = ctl->config.cluster_name;
		reads[k] = disk_read_begin(read_file, &files[k], sizeof files[k], ctl_local_wait_ms(ctl));
	}
	for (unsigned k = 0; k < n; k++) {
		if (!disk_read_finish(&reads[k]))
			ctl_note("warning: the disk with %s does not respond, so the members that are saved there are unknown",
				 files[k].path.text);
		else if (files[k].is_valid)
			keep_if_newer(&ctl->config, &files[k].saved, ret);
	}
	return ret->count > 0;
}

static bool has_new_address(const struct config *config, const struct kv_membership *saved)
{
	for (uint32_t k = 0; k < saved->count; k++) {
		const struct config_member *member = config_find_member(config, saved->members[k].id);
		if (member == NULL || strcmp(member->client, saved->members[k].client) != 0)
			return true;
	}
	return false;
}

bool ctl_make_saved_config(const struct ctl *ctl, struct kv_membership *ret_saved, struct config *ret_config)
{
	if (!ctl_read_saved_members(ctl, ret_saved) || !has_new_address(&ctl->config, ret_saved))
		return false;
	*ret_config = ctl->config;
	membership_to_config(ret_saved, ret_config);
	return true;
}

/* An incarnation is the random id of a data directory. A cluster that was bootstrapped, restored or recovered separately shares none. */
static bool is_same_cluster(const struct kv_membership *saved, const struct kv_membership *reported)
{
	for (uint32_t k = 0; k < saved->count; k++) {
		const struct kv_member *member = kv_membership_find(reported, saved->members[k].id);
		if (member != NULL && member->incarnation != 0 && member->incarnation == saved->members[k].incarnation)
			return true;
	}
	return false;
}

bool ctl_ask_saved_members(const struct ctl *ctl, struct kv_membership *ret)
{
	static struct config config;
	struct kv_membership saved;
	struct links links;
	bool found = false;
	if (!ctl_make_saved_config(ctl, &saved, &config) || ctl_open(ctl, &config, 0, &links) != CTL_OK)
		return false;
	links_ask_all(&links, KV_REQUEST_MEMBERS, links.connect_us, links.connect_us);
	for (const struct link *link; !found && (link = links_next_answer(&links)) != NULL;)
		found = membership_from_answer(&link->answer, ret) && !kv_membership_lacks_endpoints(ret) && is_same_cluster(&saved, ret);
	links_close(&links);
	return found;
}
