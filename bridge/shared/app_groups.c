#include "bridge/shared/app_groups.h"

#include "common/base/allocator.h"

#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#define GROUP_FILE "/etc/group"
#define PEER_GROUPS_MAX 65536U /* the kernel's limit */

void app_groups_fini(struct app_groups *groups)
{
	memory_free(groups->all);
	*groups = (struct app_groups){0};
}

static int add_group(struct app_groups *groups, const struct group *group)
{
	const size_t skip = strlen(KV_APP_GROUP_PREFIX);
	if (strncmp(group->gr_name, KV_APP_GROUP_PREFIX, skip) != 0 || !kv_app_name_is_valid(group->gr_name + skip))
		return 0;
	struct app_group *all = memory_resize(groups->all, groups->n + 1, sizeof *all);
	if (all == NULL)
		return -ENOMEM;
	groups->all = all;
	all[groups->n].gid = group->gr_gid;
	(void)snprintf(all[groups->n++].name, sizeof all->name, "%s", group->gr_name + skip);
	return 0;
}

static int refresh(struct app_groups *groups)
{
	struct stat now;
	int r = 0;
	if (stat(GROUP_FILE, &now) < 0)
		return -errno;
	if (now.st_ino == groups->file.st_ino && now.st_size == groups->file.st_size && now.st_ctim.tv_sec == groups->file.st_ctim.tv_sec &&
	    now.st_ctim.tv_nsec == groups->file.st_ctim.tv_nsec)
		return 0;
	FILE *file = fopen(GROUP_FILE, "re");
	if (file == NULL)
		return -errno;
	app_groups_fini(groups);
	for (const struct group *group; r == 0 && (group = fgetgrent(file)) != NULL;)
		r = add_group(groups, group);
	if (r == 0 && feof(file) == 0)
		r = -EIO;
	(void)fclose(file);
	if (r == 0)
		groups->file = now;
	return r;
}

static int count_matches(const struct app_groups *groups, const gid_t *gids, size_t n_gids, const char **ret_name)
{
	int n = 0;
	for (size_t k = 0; k < groups->n; k++) {
		size_t j = 0;
		while (j < n_gids && gids[j] != groups->all[k].gid)
			j++;
		if (j < n_gids) {
			*ret_name = groups->all[k].name;
			n++;
		}
	}
	return n;
}

int app_groups_identify(struct app_groups *groups, int fd, const char **ret_name)
{
	static gid_t gids[PEER_GROUPS_MAX];
	struct ucred peer;
	socklen_t size = sizeof gids;
	int r = refresh(groups);
	if (r < 0)
		return r;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) < 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, gids, &size) < 0)
		return -errno;
	int n = count_matches(groups, &peer.gid, 1, ret_name);
	return n > 0 ? n : count_matches(groups, gids, size / sizeof gids[0], ret_name);
}
