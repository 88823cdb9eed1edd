/* Asks systemd for the effective settings of services, because they are merged from templates, aliases and drop-ins in many folders. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_UNIT_SETTINGS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_UNIT_SETTINGS_H

#include "common/host/files.h"

/* Lists are separated by spaces. A template has the settings of an instance without drop-ins of its own. */
struct app_unit {
	struct fixed_string id, names;
	struct fixed_string load_state; /* This is "" in a chroot, where systemd is not asked. */
	struct fixed_string user, group, supplementary_groups;
	struct fixed_string fragment, drop_ins;
};

typedef int (*app_unit_visitor)(void *arg, const struct app_unit *unit);

/* The next two functions print their errors, and return an exit status. */
int app_unit_read(const char *name, struct app_unit *ret) __attribute__((warn_unused_result));
/* Visits each service that is loaded, or has a file or a drop-in in /etc or /run, until a visit fails. */
int app_units_visit(app_unit_visitor visit, void *arg) __attribute__((warn_unused_result));

bool app_unit_is_template(const char *name);
bool app_unit_is_instance_of(const struct app_unit *unit, const char *template_name);
/* Copies the next word of a list, and advances *list. Returns false at the end. */
bool app_next_word(const char **list, struct fixed_string *ret);

#endif
