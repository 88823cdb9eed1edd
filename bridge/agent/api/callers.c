#include "bridge/agent/api/callers.h"

#include "bridge/agent/copy/instance.h"
#include "bridge/shared/app_groups.h"
#include "common/base/minmax.h"

#include <grp.h>
#include <limits.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define OPERATOR_CONNECTIONS_MAX 8192u
#define OPERATOR_UNSENT_MAX (256u * 1024u * 1024u)
#define APPLICATION_DIVISOR 8u /* An application gets this fraction of the operator's limits. */

struct api_callers {
	struct api_caller operator_caller;
	SLIST_HEAD(, api_caller) applications;
	struct app_groups app_groups;
	gid_t client_gid;	      /* the group raft-client, or -1 if this host has none */
	gid_t peer_gids[NGROUPS_MAX]; /* This buffer is too large for the stack. */
};

struct api_callers *callers_new(void)
{
	struct api_callers *callers = must_have(calloc(1, sizeof *callers));
	struct rlimit files = {0};
	(void)getrlimit(RLIMIT_NOFILE, &files);
	callers->operator_caller.quota.connections_max = (unsigned)min_u64(files.rlim_cur / 4, OPERATOR_CONNECTIONS_MAX);
	callers->operator_caller.unsent_max = OPERATOR_UNSENT_MAX;
	const struct group *group = getgrnam("raft-client");
	callers->client_gid = group != NULL ? group->gr_gid : (gid_t)-1;
	return callers;
}

/* Root, the agent's own user and the group raft-client count as the operator. They can write all keys through the bridge, and could
 * therefore forge any instance anyway. */
static bool is_operator(struct api_callers *callers, int fd)
{
	gid_t *gids = callers->peer_gids;
	struct ucred peer;
	socklen_t size = sizeof callers->peer_gids;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) < 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, gids, &size) < 0)
		return false;
	for (size_t k = 0; k < size / sizeof *gids; k++)
		if (gids[k] == callers->client_gid)
			return true;
	return peer.uid == 0 || peer.uid == geteuid() || peer.gid == callers->client_gid;
}

struct api_caller *callers_identify(struct api_callers *callers, int fd)
{
	struct api_caller *caller;
	const char *name;
	if (is_operator(callers, fd))
		return &callers->operator_caller;
	if (app_groups_identify(&callers->app_groups, fd, &name) != 1)
		return NULL;
	for (caller = SLIST_FIRST(&callers->applications); caller != NULL; caller = SLIST_NEXT(caller, entry))
		if (strcmp(caller->name, name) == 0)
			return caller;
	caller = must_have(calloc(1, sizeof *caller));
	(void)snprintf(caller->name, sizeof caller->name, "%s", name);
	caller->quota.connections_max = callers->operator_caller.quota.connections_max / APPLICATION_DIVISOR;
	caller->unsent_max = callers->operator_caller.unsent_max / APPLICATION_DIVISOR;
	SLIST_INSERT_HEAD(&callers->applications, caller, entry);
	return caller;
}
