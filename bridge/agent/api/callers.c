#include "bridge/agent/api/callers.h"

#include "bridge/agent/agent.h"
#include "bridge/shared/app_groups.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"

#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define OPERATOR_CONNECTIONS_MAX 8192u
#define OPERATOR_UNSENT_MAX (256u * 1024u * 1024u)
#define APPLICATION_DIVISOR 8u /* An application gets this fraction of the operator's limits. */

static struct api_caller operator_caller = {.unsent_max = OPERATOR_UNSENT_MAX};
static SLIST_HEAD(, api_caller) applications;
static gid_t client_gid = (gid_t)-1;

void callers_init(void)
{
	struct rlimit files = {0};
	(void)getrlimit(RLIMIT_NOFILE, &files);
	operator_caller.quota.connections_max = (unsigned)min_u64(files.rlim_cur / 4, OPERATOR_CONNECTIONS_MAX);
	const struct group *group = getgrnam("raft-client");
	if (group != NULL)
		client_gid = group->gr_gid;
}

/* These peers can write all keys, and could therefore forge any instance. */
static bool is_operator(int fd)
{
	static gid_t gids[NGROUPS_MAX];
	struct ucred peer;
	socklen_t size = sizeof gids;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) < 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, gids, &size) < 0)
		return false;
	for (size_t k = 0; k < size / sizeof *gids; k++)
		if (gids[k] == client_gid)
			return true;
	return peer.uid == 0 || peer.uid == geteuid() || peer.gid == client_gid;
}

struct api_caller *caller_identify(int fd)
{
	static struct app_groups groups;
	struct api_caller *caller;
	const char *name;
	if (is_operator(fd))
		return &operator_caller;
	if (app_groups_identify(&groups, fd, &name) != 1)
		return NULL;
	for (caller = SLIST_FIRST(&applications); caller != NULL; caller = SLIST_NEXT(caller, entry))
		if (strcmp(caller->name, name) == 0)
			return caller;
	caller = must_have(calloc(1, sizeof *caller));
	(void)snprintf(caller->name, sizeof caller->name, "%s", name);
	caller->quota.connections_max = operator_caller.quota.connections_max / APPLICATION_DIVISOR;
	caller->unsent_max = operator_caller.unsent_max / APPLICATION_DIVISOR;
	SLIST_INSERT_HEAD(&applications, caller, entry);
	return caller;
}

int caller_check_service(const char *name, const char *service)
{
	char path[PATH_MAX], *line = NULL;
	size_t capacity = 0;
	if (name[0] == '\0')
		return 0;
	(void)snprintf(path, sizeof path, "%s/%s.allow", agent.services_folder, name);
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return errno == ENOENT ? -EPERM : -errno;
	bool is_listed = false;
	while (!is_listed && getline(&line, &capacity, file) >= 0) {
		char *word = line + strspn(line, "\xef\xbb\xbf \t"); /* An editor may have added a byte order mark. */
		word[strcspn(word, " \t\r\n")] = '\0';
		is_listed = word[0] != '#' && strcasecmp(word, service) == 0;
	}
	int failure = ferror(file) ? -EIO : -EPERM;
	free(line);
	(void)fclose(file);
	return is_listed ? 0 : failure;
}
