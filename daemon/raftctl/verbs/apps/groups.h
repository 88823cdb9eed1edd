/* Finds out which groups of raft-kv a new process of a user or a service gets, and why. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_GROUPS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_GROUPS_H

#include "daemon/raftctl/verbs/apps/unit_settings.h"

#include <pwd.h>

enum app_source {
	APP_SOURCE_NONE,       /* The process does not get the group. */
	APP_SOURCE_ACCOUNT,    /* It is the user's primary group. */
	APP_SOURCE_GROUP_LIST, /* The group database lists the user. */
	APP_SOURCE_UNIT,       /* Group= or SupplementaryGroups= names it. */
};

struct app_membership {
	enum app_source source;
	bool is_primary;
	struct fixed_string group;
};

struct app_access {
	struct app_membership own, other, all_keys; /* the groups of this application and of another one, and APP_ALL_KEYS_GROUP */
	struct fixed_string user;
	bool is_root;
};

void app_access_of_user(const struct passwd *account, const char *application, struct app_access *ret);
void app_access_of_unit(const struct app_unit *unit, const char *application, struct app_access *ret);
/* Returns a sentence that says where the membership comes from, and how to end it. `unit` is NULL for a user. */
struct fixed_string app_explain(const struct app_access *access, const struct app_membership *membership, const struct app_unit *unit);

/* Returns the application of a group, or NULL if it is another kind of group. */
const char *app_of_group(const char *group);
/* Returns the name of a group that a unit gives by its name or its number. */
struct fixed_string app_resolve_group(const char *word);
bool app_group_lists(const char *application, const char *user);

#endif
