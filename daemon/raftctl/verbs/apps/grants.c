/* Collects the users and units that have a grant on this host. */
#include "daemon/raftctl/verbs/apps/grants.h"

#include "daemon/raftctl/verbs/apps/groups.h"

#include <grp.h>
#include <stdlib.h>
#include <string.h>

static void add(FILE *rows, const char *group, const char *who)
{
	struct app_grant row = {0};
	const char *application = app_of_group(group);
	if (application == NULL || !kv_app_name_is_valid(application))
		return;
	memcpy(row.application, application, strlen(application));
	memcpy(row.who, who, strnlen(who, sizeof row.who - 1));
	(void)fwrite(&row, sizeof row, 1, rows);
}

/* Returns false if no application has a group on this host. */
static bool add_users(FILE *rows)
{
	bool found = false;
	setgrent();
	for (const struct group *group; (group = getgrent()) != NULL;) {
		if (app_of_group(group->gr_name) == NULL)
			continue;
		found = true;
		for (size_t k = 0; group->gr_mem[k] != NULL; k++)
			add(rows, group->gr_name, group->gr_mem[k]);
		setpwent();
		for (const struct passwd *account; (account = getpwent()) != NULL;)
			if (account->pw_gid == group->gr_gid)
				add(rows, group->gr_name, account->pw_name);
		endpwent();
	}
	endgrent();
	return found;
}

static int add_unit(void *rows, const struct app_unit *unit)
{
	struct fixed_string word;
	const struct fixed_string groups = string_format("%s %s", unit->group.text, unit->supplementary_groups.text);
	for (const char *list = groups.text; app_next_word(&list, &word);) {
		const struct fixed_string group = app_resolve_group(word.text);
		if (getgrnam(group.text) != NULL)
			add(rows, group.text, unit->id.text);
	}
	return CTL_OK;
}

static int compare_rows(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct app_grant));
}

struct app_grants app_grants_collect(void)
{
	struct file_text buffer = {0};
	FILE *rows = file_text_open(&buffer);
	if (add_users(rows) && app_units_visit(add_unit, rows) != CTL_OK)
		ctl_note("warning: the grants of services are missing from this list");
	file_text_close(rows);
	struct app_grants grants = {.rows = (struct app_grant *)buffer.bytes};
	const size_t n = buffer.len / sizeof *grants.rows;
	qsort(grants.rows, n, sizeof *grants.rows, compare_rows);
	for (size_t k = 0; k < n; k++)
		if (grants.n == 0 || compare_rows(&grants.rows[grants.n - 1], &grants.rows[k]) != 0)
			grants.rows[grants.n++] = grants.rows[k];
	return grants;
}
