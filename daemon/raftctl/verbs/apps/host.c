/* Maintains the groups and the systemd drop-ins of applications on this host. */
#include "common/host/units.h"
#include "daemon/raftctl/verbs/apps/apps.h"

#include <string.h>

#define DROP_IN "raft-app.conf"

int app_ensure_group(struct app_command *command)
{
	return units_ensure_group(app_group(command->name).text, &command->changed);
}

bool app_has_systemd(void)
{
	return path_exists(string_format("/run/systemd/system"));
}

struct fixed_string app_unit_of_drop_in(const char *path)
{
	const char *end = strstr(path, ".d/" DROP_IN);
	if (end == NULL || strncmp(path, UNITS_FOLDER, strlen(UNITS_FOLDER)) != 0)
		return (struct fixed_string){""};
	const char *unit = path + strlen(UNITS_FOLDER);
	return string_format("%.*s", (int)(end - unit), unit);
}

struct fixed_string app_read_drop_in(const char *unit)
{
	return units_read_drop_in(unit, DROP_IN);
}

int app_write_drop_in(struct app_command *command, const char *unit, const char *text)
{
	return units_write_drop_in(unit, DROP_IN, text, &command->changed);
}
