/* See unit_settings.h. */
#include "daemon/raftctl/apps/unit_settings.h"

#include "daemon/raftctl/apps/apps.h"
#include "daemon/raftctl/units.h"

#include <glob.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#define TEMPLATE_END "@.service"
#define PROBE_END "@raftctl-probe.service" /* systemd shows no template, so this instance stands for it. */
#define PROPERTIES "--property=Id,Names,LoadState,User,Group,SupplementaryGroups,FragmentPath,DropInPaths"
#define OUTPUT_SIZE (16U << 20U)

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

/* Parsing ---------------------------------------------------------------------------------------------- */

static void replace_all(struct fixed_string *text, const char *from, const char *to)
{
	for (const char *at; (at = strstr(text->text, from)) != NULL;)
		*text = string_format("%.*s%s%s", (int)(at - text->text), text->text, to, at + strlen(from));
}

/* systemctl quotes the elements of a list that contain a backslash, as escaped unit names do. */
static void unquote(char *text)
{
	bool is_quoted = false;
	for (const char *from = text; *from != '\0'; from++) {
		if (*from == '"')
			is_quoted = !is_quoted;
		else if (is_quoted && *from == '\\' && from[1] != '\0')
			*text++ = *++from;
		else
			*text++ = *from;
	}
	*text = '\0';
}

/* Parses the lines up to the next empty one. Returns false if there are none. */
static bool parse_unit(char **output, struct app_unit *ret)
{
	const struct {
		const char *start;
		struct fixed_string *value;
	} fields[] = {
		{"Id=", &ret->id},
		{"Names=", &ret->names},
		{"LoadState=", &ret->load_state},
		{"User=", &ret->user},
		{"Group=", &ret->group},
		{"SupplementaryGroups=", &ret->supplementary_groups},
		{"FragmentPath=", &ret->fragment},
		{"DropInPaths=", &ret->drop_ins},
	};
	memset(ret, 0, sizeof *ret);
	for (char *line; (line = strsep(output, "\n")) != NULL && line[0] != '\0';) {
		unquote(line);
		for (size_t k = 0; k < sizeof fields / sizeof fields[0]; k++)
			if (strncmp(line, fields[k].start, strlen(fields[k].start)) == 0)
				*fields[k].value = string_format("%s", line + strlen(fields[k].start));
	}
	replace_all(&ret->id, PROBE_END, TEMPLATE_END);
	replace_all(&ret->names, PROBE_END, TEMPLATE_END);
	return ret->id.text[0] != '\0';
}

/* Asking ----------------------------------------------------------------------------------------------- */

static int show(struct fixed_string pattern, app_unit_visitor visit, void *arg)
{
	struct app_unit unit;
	char *output = malloc(OUTPUT_SIZE);
	if (output == NULL)
		return ctl_out_of_memory();
	replace_all(&pattern, TEMPLATE_END, PROBE_END);
	int code = units_capture("systemctl", (const char *[]){"show", "--all", PROPERTIES, "--", pattern.text, NULL}, output, OUTPUT_SIZE);
	if (code == CTL_OK && strlen(output) == OUTPUT_SIZE - 1)
		code = ctl_fail(CTL_FAILED, "this host has too many services to check their groups");
	for (char *rest = output; code == CTL_OK && parse_unit(&rest, &unit);)
		code = visit(arg, &unit);
	free(output);
	return code;
}

static int copy_unit(void *arg, const struct app_unit *unit)
{
	*(struct app_unit *)arg = *unit;
	return CTL_OK;
}

int app_unit_read(const char *name, struct app_unit *ret)
{
	const struct fixed_string id = string_format("%s", name);
	*ret = (struct app_unit){.id = id, .names = id};
	return show(id, copy_unit, ret);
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

static int visit_once(void *arg, const struct app_unit *unit)
{
	struct unit_walk *walk = arg;
	if (tfind(unit->id.text, &walk->seen, compare_ids) != NULL)
		return CTL_OK;
	char *id = strdup(unit->id.text);
	if (id == NULL || tsearch(id, &walk->seen, compare_ids) == NULL) {
		free(id);
		return ctl_out_of_memory();
	}
	return walk->visit(walk->arg, unit); /* NOLINT(clang-analyzer-unix.Malloc): the tree owns the id. */
}

int app_units_visit(app_unit_visitor visit, void *arg)
{
	struct unit_walk walk = {.visit = visit, .arg = arg};
	glob_t found = {0};
	if (!app_has_systemd())
		return CTL_OK;
	int code = show(string_format("*.service"), visit_once, &walk);
	if (code == CTL_OK && glob("/{etc,run}/systemd/system/*.service{,.d}", GLOB_BRACE, NULL, &found) == GLOB_NOSPACE)
		code = ctl_out_of_memory();
	for (size_t k = 0; code == CTL_OK && k < found.gl_pathc; k++) {
		struct fixed_string name = string_format("%s", strrchr(found.gl_pathv[k], '/') + 1);
		replace_all(&name, ".service.d", ".service");
		if (tfind(name.text, &walk.seen, compare_ids) == NULL)
			code = show(name, visit_once, &walk);
	}
	globfree(&found);
	tdestroy(walk.seen, free);
	return code;
}
