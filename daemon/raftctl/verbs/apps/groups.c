/* Works out which groups of raft-kv a user or a service gets, and explains where each comes from. */
#include "daemon/raftctl/verbs/apps/groups.h"

#include "daemon/raftctl/verbs/apps/apps.h"

#include <grp.h>
#include <string.h>

#define GROUPS_MAX 65537 /* the kernel's limit, and the primary group */

const char *app_of_group(const char *group)
{
	const size_t size = strlen(KV_APP_GROUP_PREFIX);
	return strncmp(group, KV_APP_GROUP_PREFIX, size) == 0 ? group + size : NULL;
}

static struct fixed_string name_of(gid_t gid)
{
	const struct group *group = getgrgid(gid);
	return string_format("%s", group != NULL ? group->gr_name : "");
}

struct fixed_string app_resolve_group(const char *word)
{
	uint64_t gid = 0;
	return config_parse_u64(word, 0, UINT32_MAX, &gid) ? name_of((gid_t)gid) : string_format("%s", word);
}

bool app_group_lists(const char *application, const char *user)
{
	const struct group *group = getgrnam(app_group(application).text);
	for (size_t k = 0; group != NULL && group->gr_mem[k] != NULL; k++)
		if (strcmp(group->gr_mem[k], user) == 0)
			return true;
	return false;
}

/* Collecting ------------------------------------------------------------------------------------------- */

/* The first source is kept, so callers begin with the primary group. */
static void record(struct app_access *access, const char *application, struct app_membership membership)
{
	const char *owner = app_of_group(membership.group.text);
	struct app_membership *slot = NULL;
	if (owner != NULL)
		slot = strcmp(owner, application) == 0 ? &access->own : &access->other;
	else if (strcmp(membership.group.text, APP_ALL_KEYS_GROUP) == 0)
		slot = &access->all_keys;
	if (slot != NULL && slot->source == APP_SOURCE_NONE)
		*slot = membership;
}

static void record_group_list(struct app_access *access, const char *application, gid_t primary)
{
	static gid_t groups[GROUPS_MAX];
	int n = GROUPS_MAX;
	(void)getgrouplist(access->user.text, primary, groups, &n); /* The call fills the array even if not all groups fit. */
	for (int k = 0; k < n && k < GROUPS_MAX; k++)
		record(access, application, (struct app_membership){APP_SOURCE_GROUP_LIST, false, name_of(groups[k])});
}

void app_access_of_user(const struct passwd *account, const char *application, struct app_access *ret)
{
	*ret = (struct app_access){.user = string_format("%s", account->pw_name), .is_root = account->pw_uid == 0};
	record(ret, application, (struct app_membership){APP_SOURCE_ACCOUNT, true, name_of(account->pw_gid)});
	record_group_list(ret, application, account->pw_gid);
}

void app_access_of_unit(const struct app_unit *unit, const char *application, struct app_access *ret)
{
	uint64_t uid = 0;
	const char *user = unit->user.text;
	const struct passwd *account = config_parse_u64(user, 0, UINT32_MAX, &uid) ? getpwuid((uid_t)uid) : getpwnam(user);
	*ret = (struct app_access){.user = string_format("%s", account != NULL ? account->pw_name : user),
				   .is_root = user[0] == '\0' || (account != NULL && account->pw_uid == 0)};
	struct app_membership primary = {APP_SOURCE_UNIT, true, app_resolve_group(unit->group.text)};
	if (unit->group.text[0] == '\0' && account != NULL)
		primary = (struct app_membership){APP_SOURCE_ACCOUNT, true, name_of(account->pw_gid)};
	record(ret, application, primary);
	/* systemd adds the user's groups only if the primary group is not root. */
	const struct group *group = getgrnam(primary.group.text);
	if (account != NULL && (group == NULL || group->gr_gid != 0))
		record_group_list(ret, application, group != NULL ? group->gr_gid : 0);
	struct fixed_string word;
	for (const char *list = unit->supplementary_groups.text; app_next_word(&list, &word);)
		record(ret, application, (struct app_membership){APP_SOURCE_UNIT, false, app_resolve_group(word.text)});
}

/* Explaining ------------------------------------------------------------------------------------------- */

static bool file_sets_group(const char *path, const char *group)
{
	static const char separators[] = "= \t\r\n\"'";
	char line[LINE_MAX];
	bool found = false;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return false;
	while (!found && fgets(line, sizeof line, file) != NULL) {
		char *rest = NULL;
		const char *word = strtok_r(line, separators, &rest);
		bool has_groups = word != NULL && (strcmp(word, "Group") == 0 || strcmp(word, "SupplementaryGroups") == 0);
		while (has_groups && !found && (word = strtok_r(NULL, separators, &rest)) != NULL)
			found = strcmp(app_resolve_group(word).text, group) == 0;
	}
	(void)fclose(file);
	return found;
}

static struct fixed_string explain_setting(const struct app_unit *unit, const char *group)
{
	struct fixed_string file, source = {""};
	const struct fixed_string files = string_format("%s %s", unit->fragment.text, unit->drop_ins.text);
	for (const char *list = files.text; app_next_word(&list, &file);)
		if (file_sets_group(file.text, group))
			source = file;
	if (source.text[0] == '\0')
		return string_format(
			"its settings name the group %s. See 'systemctl cat %s', and run 'systemctl daemon-reload' after a change", group,
			unit->id.text);
	const struct fixed_string granted = app_unit_of_drop_in(source.text);
	if (granted.text[0] != '\0' && app_of_group(group) != NULL)
		return string_format("%s has a grant. Run: raftctl app revoke %s %s", granted.text, app_of_group(group),
				     shell_quote(granted.text).text);
	return string_format("%s names the group %s. Remove it there, and run 'systemctl daemon-reload'", source.text, group);
}

struct fixed_string app_explain(const struct app_access *access, const struct app_membership *membership, const struct app_unit *unit)
{
	const char *group = membership->group.text, *user = access->user.text;
	if (membership->source == APP_SOURCE_UNIT)
		return explain_setting(unit, group);
	if (membership->source == APP_SOURCE_ACCOUNT)
		return string_format("%s is the primary group of the user %s. Change that with 'usermod --gid'", group, user);
	if (app_of_group(group) == NULL)
		return string_format("the user %s is in the group %s. Run: gpasswd --delete %s %s", user, group, shell_quote(user).text,
				     group);
	if (!app_group_lists(app_of_group(group), user))
		return string_format("a directory service or its cache puts the user %s into the group %s. Change that there", user, group);
	return string_format("the user %s has a grant. Run: raftctl app revoke %s %s", user, app_of_group(group), shell_quote(user).text);
}
