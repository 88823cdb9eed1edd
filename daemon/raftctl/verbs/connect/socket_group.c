/* Takes the groups of sync's unit, and checks that they may read the prefix. */
#include "daemon/raftctl/verbs/connect/socket_group.h"

#include "bridge/sync/prefix_watch.h"
#include "common/config/config.h"
#include "common/host/systemd/query.h"

#include <errno.h>
#include <grp.h>
#include <unistd.h>

static int find_group(const struct systemd_unit *unit, const char *name, gid_t *ret)
{
	uint64_t id = 0;
	const struct group *group = getgrnam(name);
	if (group == NULL && !config_parse_u64(name, 0, UINT32_MAX - 1U, &id))
		return ctl_fail(CTL_FAILED, "%s cannot start, because this host has no group %s", unit->id, name);
	*ret = group != NULL ? group->gr_gid : (gid_t)id;
	return CTL_OK;
}

/* The unit runs as root, and systemd does not give it the groups that /etc/group lists for root. */
static int assume_groups(const char *sync_unit)
{
	struct systemd_unit unit;
	gid_t primary = 0, groups[sizeof unit.supplementary_groups.text / 2];
	size_t n = 0;
	CTL_TRY(systemd_read_unit(sync_unit, systemd_default_deadline_us(), &unit));
	if (unit.group.text[0] != '\0')
		CTL_TRY(find_group(&unit, unit.group.text, &primary));
	for (char *rest = unit.supplementary_groups.text, *name; (name = strtok_r(rest, " ", &rest)) != NULL;)
		CTL_TRY(find_group(&unit, name, &groups[n++]));
	if (setgroups(n, groups) < 0 || setgid(primary) < 0)
		return ctl_fail(CTL_FAILED, "cannot take the groups of %s: %s", sync_unit, strerror(errno));
	return CTL_OK;
}

int sync_assume_access(const char *sync_unit, const struct sync_settings *settings)
{
	struct prefix_watch watch = {.bridge = settings->bridge, .prefix = settings->prefix, .connection = {.fd = -1}};
	struct sync_problem problem;
	CTL_TRY(assume_groups(sync_unit));
	const int code = prefix_watch_await(&watch, settings->bridge.timeout_ms, &problem);
	prefix_watch_close(&watch);
	if (code != CTL_OK && strstr(problem.text, "ERR denied") != NULL)
		return ctl_fail(CTL_FAILED,
				"%s may not read the keys, because it does not belong to exactly one application of 'raftctl app list'. "
				"Run: raftctl app grant APP %s",
				sync_unit, sync_unit);
	return code == CTL_OK ? CTL_OK : ctl_fail((enum ctl_exit)code, "%s", problem.text);
}
