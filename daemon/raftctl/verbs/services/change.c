/* Reads and writes the files in the folder of service definitions, and reports the result of a subcommand. */
#include "daemon/raftctl/verbs/services/change.h"

#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/local/group_names.h"
#include "daemon/raftctl/local/hosts.h"
#include "kv/catalog/definition.h"

#include <ctype.h>
#include <errno.h>
#include <grp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct fixed_string services_path(const struct ctl *ctl, const char *file)
{
	return string_format("%sservices/%s", path_folder(ctl->options.config_path).text, file);
}

bool services_is_name(const char *name)
{
	for (const char *c = name; *c != '\0'; c++)
		if (!isalnum((uint8_t)*c) && *c != '-' && *c != '_')
			return false;
	return isalnum((uint8_t)name[0]) && strlen(name) <= DEFINITION_NAME_SIZE_MAX;
}

int services_check_name(const char *name)
{
	if (services_is_name(name))
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "'%.100s' is not a name: use up to %u letters, digits, '-' and '_', and begin with a letter or digit",
			name, DEFINITION_NAME_SIZE_MAX);
}

int services_read_file(const char *path, struct file_text *ret)
{
	bool is_missing = access(path, F_OK) < 0 && errno == ENOENT;
	if (!is_missing)
		return file_read(path, (size_t)DEFINITION_TEXT_SIZE_MAX, ret);
	file_text_close(file_text_open(ret));
	return CTL_OK;
}

static int set_file(struct ctl *ctl, const struct new_file *file, const char *text)
{
	const char *path = file->path;
	CLEANUP(file_text_free) struct file_text before = {0};
	CTL_TRY(services_read_file(path, &before));
	if (strcmp(before.bytes, text) == 0)
		return CTL_OK;
	ctl->changed = true;
	if (text[0] == '\0')
		return file_remove(path);
	if (!path_exists(path_folder(path)) && file_make_directory(path_folder(path).text, 0755) != CTL_OK)
		return CTL_FAILED;
	file_remove_unfinished(path);
	return file_write(file, &(struct file_text){(char *)text, strlen(text)});
}

int services_set_file(struct ctl *ctl, const char *path, const char *text)
{
	return set_file(ctl, &(struct new_file){.path = path, .mode = 0644, .replace = true}, text);
}

static int give_to_group(void *gid, const char *path)
{
	if (lchown(path, (uid_t)-1, *(const gid_t *)gid) == 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "cannot give %s to the group " APP_ALL_KEYS_GROUP ": %s", path, strerror(errno));
}

/* Only the installed agent is known to be in the group. */
int services_set_definition(struct ctl *ctl, const char *path, const char *text)
{
	const struct group *group = config_is_installed(ctl->options.config_path) ? getgrnam(APP_ALL_KEYS_GROUP) : NULL;
	if (group == NULL)
		return services_set_file(ctl, path, text);
	gid_t gid = group->gr_gid;
	return set_file(ctl, &(struct new_file){.path = path, .mode = 0640, .replace = true, .check = give_to_group, .arg = &gid}, text);
}

void services_print_json(const json_t *document)
{
	char *text = json_dumps(document, JSON_COMPACT);
	if (text == NULL)
		exit(ctl_out_of_memory());
	ctl_print_json_text(text);
	free(text);
}

int services_report(const struct ctl *ctl, json_t *fields, const char *format, ...)
{
	if (json_object_set_new(fields, "changed", json_boolean(ctl->changed)) < 0)
		return ctl_out_of_memory();
	va_list arguments;
	va_start(arguments, format);
	if (ctl->options.json)
		services_print_json(fields);
	else
		ctl_vprint_text(stdout, format, arguments);
	va_end(arguments);
	(void)putchar('\n');
	json_decref(fields);
	return CTL_OK;
}
