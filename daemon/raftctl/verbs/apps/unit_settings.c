/* Reads the effective settings of this host's services from systemd. */
#include "daemon/raftctl/verbs/apps/unit_settings.h"

#include "common/host/systemd/query.h"
#include "daemon/raftctl/verbs/apps/apps.h"

#include <glob.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#define TEMPLATE_END "@.service"
#define PROBE_END "@raftctl-probe.service" /* systemd shows no template, so this instance stands for it. */

bool app_unit_is_template(const char *name)
{
	return strstr(name, TEMPLATE_END) != NULL;
}

bool app_unit_is_instance_of(const struct app_unit *unit, const char *template_name)
{
	return !app_unit_is_template(unit->id.text) && strncmp(unit->id.text, template_name, strcspn(template_name, "@") + 1) == 0;
}

bool app_next_word(const char **list, struct fixed_string *ret)
{
	const char *word = *list + strspn(*list, " ");
	size_t size = strcspn(word, " ");
	*ret = string_format("%.*s", (int)size, word);
	*list = word + size;
	return size > 0;
}

/* Asking ----------------------------------------------------------------------------------------------- */

static void replace_all(struct fixed_string *text, const char *from, const char *to)
{
	for (const char *at; (at = strstr(text->text, from)) != NULL;)
		*text = string_format("%.*s%s%s", (int)(at - text->text), text->text, to, at + strlen(from));
}

int app_unit_read(const char *name, struct app_unit *ret)
{
	struct systemd_unit unit;
	struct fixed_string instance = string_format("%s", name);
	*ret = (struct app_unit){.id = instance, .names = instance};
	replace_all(&instance, TEMPLATE_END, PROBE_END);
	CTL_TRY(systemd_read_unit(instance.text, systemd_default_deadline_us(), &unit));
	if (unit.id[0] == '\0')
		return CTL_OK;
	*ret = (struct app_unit){.id = string_format("%s", unit.id),
				 .names = unit.names,
				 .load_state = string_format("%s", unit.load_state),
				 .user = unit.user,
				 .group = unit.group,
				 .supplementary_groups = unit.supplementary_groups,
				 .fragment = unit.fragment_path,
				 .drop_ins = unit.drop_in_paths};
	replace_all(&ret->id, PROBE_END, TEMPLATE_END);
	replace_all(&ret->names, PROBE_END, TEMPLATE_END);
	return CTL_OK;
}

struct unit_walk {
	app_unit_visitor visit;
	void *arg;
	void *seen; /* This tree of tsearch has the ids of the visited units. */
};

static int compare_ids(const void *a, const void *b)
{
	return strcmp(a, b);
}

static int visit_once(struct unit_walk *walk, const char *name)
{
	struct app_unit unit;
	if (tfind(name, &walk->seen, compare_ids) != NULL)
		return CTL_OK;
	CTL_TRY(app_unit_read(name, &unit));
	const bool is_in_chroot = unit.load_state.text[0] == '\0';
	const bool is_alias_of_seen = tfind(unit.id.text, &walk->seen, compare_ids) != NULL;
	if (is_in_chroot || is_alias_of_seen)
		return CTL_OK;
	char *id = strdup(unit.id.text);
	if (id == NULL || tsearch(id, &walk->seen, compare_ids) == NULL) {
		free(id);
		return ctl_out_of_memory();
	}
	return walk->visit(walk->arg, &unit); /* NOLINT(clang-analyzer-unix.Malloc): the tree owns the id. */
}

static int visit_loaded(struct unit_walk *walk)
{
	struct systemd_unit_list list;
	int code = systemd_list_units("*.service", systemd_default_deadline_us(), &list);
	for (size_t k = 0; code == CTL_OK && k < list.n; k++)
		code = visit_once(walk, list.units[k].id);
	free(list.units);
	return code;
}

int app_units_visit(app_unit_visitor visit, void *arg)
{
	struct unit_walk walk = {.visit = visit, .arg = arg};
	glob_t found = {0};
	if (!app_has_systemd())
		return CTL_OK;
	int code = visit_loaded(&walk);
	if (code == CTL_OK && glob("/{etc,run}/systemd/system/*.service{,.d}", GLOB_BRACE, NULL, &found) == GLOB_NOSPACE)
		code = ctl_out_of_memory();
	for (size_t k = 0; code == CTL_OK && k < found.gl_pathc; k++) {
		struct fixed_string name = string_format("%s", strrchr(found.gl_pathv[k], '/') + 1);
		replace_all(&name, ".service.d", ".service");
		code = visit_once(&walk, name.text);
	}
	globfree(&found);
	tdestroy(walk.seen, free);
	return code;
}
