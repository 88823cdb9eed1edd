/* Reads facts about another process from /proc. */
#include "daemon/raftctl/base/processes.h"

#include "common/files/text_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DELETED_SUFFIX " (deleted)\n"

struct fixed_string process_name(pid_t pid)
{
	struct fixed_string name;
	(void)text_file_read(string_format("/proc/%d/comm", pid).text, name.text, sizeof name.text);
	return string_format("%.*s", (int)strcspn(name.text, "\n"), name.text);
}

/* Returns the text after the name if the line of /proc/PID/status has this name, and otherwise NULL. */
static const char *field_of(const char *line, const char *name)
{
	return strncmp(line, name, strlen(name)) == 0 ? line + strlen(name) : NULL;
}

static bool lists_number(const char *list, unsigned long number)
{
	for (char *end = NULL; list != NULL; list = end) {
		const unsigned long listed = strtoul(list, &end, 10);
		if (end == list || listed == number)
			return end != list;
	}
	return false;
}

/* The file is read by lines, because a process can have 65,536 groups. A zombie still runs if it has further threads. */
bool process_has_group(pid_t pid, gid_t group, uid_t *ret_user)
{
	bool has_group = false, is_zombie = false, has_one_thread = false;
	char *line = NULL;
	size_t size = 0;
	FILE *file = fopen(string_format("/proc/%d/status", pid).text, "re");
	if (file == NULL)
		return false;
	while (getline(&line, &size, file) > 0) {
		const char *users = field_of(line, "Uid:");
		if (users != NULL)
			*ret_user = (uid_t)strtoul(users, NULL, 10);
		has_group |= lists_number(field_of(line, "Gid:"), group) || lists_number(field_of(line, "Groups:"), group);
		is_zombie |= field_of(line, "State:\tZ") != NULL;
		has_one_thread |= lists_number(field_of(line, "Threads:"), 1);
	}
	free(line);
	(void)fclose(file);
	return has_group && !(is_zombie && has_one_thread);
}

/* Returns the path in a line of /proc/PID/maps if the line maps the code of a deleted file, and otherwise "". */
static struct fixed_string parse_deleted_code(const char *line)
{
	char permissions[sizeof "r-xp"];
	const char *path = strchr(line, '/'), *end = strstr(line, DELETED_SUFFIX);
	const bool is_code = sscanf(line, "%*s %4s", permissions) == 1 && strcmp(permissions, "r-xp") == 0;
	if (!is_code || path == NULL || end == NULL || strncmp(path, "/memfd:", strlen("/memfd:")) == 0)
		return (struct fixed_string){""};
	return string_format("%.*s", (int)(end - path), path);
}

struct fixed_string process_replaced_file(pid_t pid)
{
	struct fixed_string path = {""}, line;
	FILE *file = fopen(string_format("/proc/%d/maps", pid).text, "re");
	if (file == NULL)
		return path;
	while (path.text[0] == '\0' && fgets(line.text, sizeof line.text, file) != NULL)
		path = parse_deleted_code(line.text);
	(void)fclose(file);
	return path;
}
