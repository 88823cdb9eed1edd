/* Compares the status of all members, and prints the warnings that follow from it. */
#include "daemon/raftctl/verbs/health/cluster_checks.h"

#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/verbs/health/store_limits.h"

#include <inttypes.h>

/* A member that does not reply may be the one that has served the backups. */
static bool lacks_backup(const struct survey *survey)
{
	bool is_lacking = survey->leader != NULL && survey->leader->keys > 0;
	for (unsigned k = 0; k < survey->n_members; k++)
		is_lacking &= survey->members[k].has_status && survey->members[k].status.lacks_backup != 0;
	return is_lacking;
}

static void print_backup_warning(const struct ctl *ctl)
{
	printf("backups: [!]none: the cluster has keys, but no member knows of a backup in the last eight days; ");
	if (config_is_installed(ctl->options.config_path))
		puts("on a member's host, run 'systemctl enable --now raft-backup.timer' and 'systemctl start raft-backup'");
	else
		puts("run 'raftctl backup FILE' regularly");
}

static void print_store_max_warning(const struct survey *survey)
{
	char size[CTL_BYTES_TEXT_SIZE];
	const char *separator = "";
	printf("cluster: [!]store_max differs: ");
	for (const struct status_member *member = survey->members; member < survey->members + survey->n_members; member++) {
		if (store_limit_of(member) == 0)
			continue;
		ctl_format_bytes(size, store_limit_of(member));
		printf("%smember %" PRIu64 " has %s", separator, member->id, size);
		separator = ", ";
	}
	puts("; only the leader's limit is enforced, so set the same store_max in raft.conf on all members' hosts, and run "
	     "'raftctl reload --id N' for each member");
}

void cluster_report_health(const struct ctl *ctl, const struct survey *survey, struct json *json)
{
	const bool has_no_backup = lacks_backup(survey), limits_differ = store_limits_differ(survey);
	if (has_no_backup && json != NULL)
		json_bool(json, "backup_missing", true);
	else if (has_no_backup)
		print_backup_warning(ctl);
	if (limits_differ && json != NULL)
		json_bool(json, "store_max_differs", true);
	else if (limits_differ)
		print_store_max_warning(survey);
}
