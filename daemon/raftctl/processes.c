/* See processes.h. */
#include "daemon/raftctl/processes.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define DELETED_SUFFIX " (deleted)\n"

static struct fixed_string read_file(pid_t pid, const char *name)
{
	struct fixed_string content = {""};
	FILE *file = fopen(string_format("/proc/%d/%s", pid, name).text, "re");
	if (file != NULL) {
		content.text[fread(content.text, 1, sizeof content.text - 1, file)] = '\0';
		(void)fclose(file);
	}
	return content;
}

struct fixed_string process_name(pid_t pid)
{
	const struct fixed_string name = read_file(pid, "comm");
	return string_format("%.*s", (int)strcspn(name.text, "\n"), name.text);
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
