/* `raftctl service allow` keeps the names that an application may register on this host in APPLICATION.allow, one on each line. */
#include "common/files/text_file.h"
#include "daemon/raftctl/local/group_names.h"
#include "daemon/raftctl/verbs/services/change.h"
#include "daemon/raftctl/verbs/services/commands.h"
#include "kv/catalog/definition.h"

#include <grp.h>
#include <stdlib.h>
#include <string.h>

#define SPACES " \t\r\n"

/* Adds or removes a name. As in DNS, case does not matter. */
static void set_name(json_t *names, const char *name, bool is_allowed)
{
	size_t k = 0;
	while (k < json_array_size(names) && strcasecmp(json_string_value(json_array_get(names, k)), name) != 0)
		k++;
	if (!is_allowed)
		(void)json_array_remove(names, k);
	else if (k == json_array_size(names))
		(void)json_array_append_new(names, json_string(name));
}

/* The agent ignores a line that begins with '#'. */
static bool is_listable(const char *name)
{
	return definition_is_name(name) && name[0] != '#';
}

static int read_names(const char *path, json_t *names)
{
	CLEANUP(file_text_free) struct file_text text = {0};
	CTL_TRY(services_read_file(path, &text));
	if (strlen(text.bytes) < text.len)
		return ctl_fail(CTL_FAILED, "cannot read %s: " TEXT_FILE_NOT_TEXT, path);
	for (char *rest = text.bytes, *name; (name = strtok_r(rest, SPACES, &rest)) != NULL;) {
		if (!is_listable(name))
			return ctl_fail(CTL_FAILED, "%s must contain only names of services, without comments or a byte order mark", path);
		set_name(names, name, true);
	}
	return CTL_OK;
}

/* The caller frees the result. */
static char *join(const json_t *names, const char *before_each, const char *after_each)
{
	struct file_text text;
	FILE *file = file_text_open(&text);
	for (size_t k = 0; k < json_array_size(names); k++)
		(void)fprintf(file, "%s%s%s", before_each, json_string_value(json_array_get(names, k)), after_each);
	file_text_close(file);
	return text.bytes;
}

static int change_names(struct ctl *ctl, const char *path, json_t *names)
{
	for (int k = 1; k < ctl->n_arguments; k++) {
		if (!is_listable(ctl->arguments[k]) && services_check_name(ctl->arguments[k]) != CTL_OK)
			return CTL_USAGE;
		set_name(names, ctl->arguments[k], !ctl->options.off);
	}
	char *lines = join(names, "", "\n");
	int code = agent_ask(ctl, AGENT_GET_STATUS, NULL);
	if (code == CTL_OK)
		code = services_set_file(ctl, path, lines);
	free(lines);
	return code == CTL_OK ? agent_ask(ctl, AGENT_RELOAD, NULL) : code;
}

int ctl_service_allow(struct ctl *ctl)
{
	const char *application = ctl->arguments[0];
	if (services_check_name(application) != CTL_OK)
		return CTL_USAGE;
	if (ctl->options.off && ctl->n_arguments == 1)
		return ctl_fail(CTL_USAGE, "--off needs the names that %s may no longer register", application);
	if (getgrnam(app_group(application).text) == NULL)
		ctl_note("nothing on this host has access to an application named %s yet; see 'raftctl app list'", application);
	const struct fixed_string path = services_path(ctl, string_format("%s.allow", application).text);
	json_t *names = json_array();
	int code = read_names(path.text, names);
	if (code == CTL_OK && ctl->n_arguments > 1)
		code = change_names(ctl, path.text, names);
	char *words = join(names, " ", "");
	if (code == CTL_OK)
		code = services_report(ctl, json_pack("{ss sO}", "application", application, "names", names),
				       "on this host, %s may register%s%s", application, words[0] != '\0' ? ":" : " nothing", words);
	free(words);
	json_decref(names);
	return code;
}
