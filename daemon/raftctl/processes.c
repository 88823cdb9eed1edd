/* See processes.h. */
#include "daemon/raftctl/processes.h"

#include "common/base/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define STAT_FIELD_START_TIME 22U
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

/* The innermost service counts, because a user's services run inside user@UID.service. */
struct fixed_string process_service(pid_t pid)
{
	struct fixed_string groups = read_file(pid, "cgroup");
	const char *service = "";
	char *rest = NULL;
	for (const char *name = strtok_r(groups.text, "/\n", &rest); name != NULL; name = strtok_r(NULL, "/\n", &rest)) {
		const char *type = strrchr(name, '.');
		if (type != NULL && strcmp(type, ".service") == 0)
			service = name;
	}
	return string_format("%s", service);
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

bool process_is_older(pid_t pid, uint64_t seconds)
{
	const struct fixed_string status = read_file(pid, "stat");
	const char *field = strrchr(status.text, ')'); /* The second field is the name in parentheses, which may contain spaces. */
	for (unsigned number = 2; field != NULL && number < STAT_FIELD_START_TIME; number++)
		field = strchr(field + 1, ' ');
	if (field == NULL)
		return false;
	const uint64_t started_ms = strtoull(field, NULL, 10) * 1000 / (uint64_t)sysconf(_SC_CLK_TCK);
	return started_ms + seconds * 1000 <= clock_ms(CLOCK_BOOTTIME);
}
