/* See saved.h. */
#include "daemon/raftctl/cluster/saved.h"

#include "daemon/raftctl/files.h"
#include "kv/client/links/membership.h"
#include "kv/client/links/saved_members.h"

#include <string.h>

static void read_if_newer(const struct config *config, const char *path, struct kv_membership *newest)
{
	struct saved_members saved;
	struct kv_membership configured;
	membership_from_config(config, &configured);
	if (saved_members_read(path, config->cluster_name, &saved) == 0 && saved.configured.count > 0 &&
	    !saved_members_are_outdated(&saved, &configured) && !kv_membership_lacks_endpoints(&saved.membership) &&
	    saved.membership.index > newest->index)
		*newest = saved.membership;
}

bool ctl_read_saved_members(const struct ctl *ctl, struct kv_membership *ret)
{
	const struct config *config = &ctl->config;
	*ret = (struct kv_membership){0};
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].data[0] != '\0')
			read_if_newer(config, path_format("%s/" SAVED_MEMBERS_NAME, config->members[k].data).text, ret);
	/* The bridge's unit uses the default file. Another file may describe a drill with the same cluster name. */
	if (strcmp(ctl->options.config_path, CTL_CONFIG_PATH_DEFAULT) == 0)
		read_if_newer(config, CTL_BRIDGE_STATE_FOLDER SAVED_MEMBERS_NAME, ret);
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
