/*
 * Asks every member for its status, and the leader what it sees of them, for `raftctl status` and `raftctl health`. Knows nothing of what is printed.
 */
#ifndef RAFTCTL_SURVEY_H
#define RAFTCTL_SURVEY_H

#include "bridge/raftctl/raftctl.h"
#include "daemon/base/role.h"
#include "bridge/raftctl/links.h"
#include "bridge/raftctl/replication.h"

#include "daemon/page/members.h"

struct survey {
	const struct config *config;
	struct ctl_links links; /* n_members to the cluster, then those to members that only the file names */
	unsigned n_members;
	bool refused; /* a member does not accept the keys of this host; this was reported */
	struct page_member members[RAFT_MEMBERS_MAX];
	struct ctl_replication replication; /* members[].replication point into it */
};

/* Asks the members of the cluster, and those that only the file names. With --id, it asks that member alone.
 * Returns 0 or a negative errno, and prints what went wrong. Call survey_close in both cases. */
int survey_take(const struct ctl *ctl, struct survey *ret_survey) __attribute__((warn_unused_result));
void survey_close(struct survey *survey);

unsigned survey_reachable(const struct survey *survey); /* of the cluster */
/* Why a member has not told its status, to be followed by " at ADDRESS". */
const char *survey_explain_absence(const struct survey *survey, unsigned link);
/* Members of the cluster are always shown. One that only the file names may have been removed: it is shown if it answers. */
bool survey_shows(const struct survey *survey, unsigned link);

#endif
