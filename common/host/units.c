/* Changes the groups and the drop-ins of this host, and records the reloads and restarts that are still owed. */
#include "common/host/units.h"

#include "common/base/clock.h"
#include "common/files/text_file.h"
#include "common/host/fail.h"
#include "common/host/systemctl.h"

#include <grp.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROGRAM_US 60000000U
#define OWED_FORMAT "/run/raftctl-owes-%s.%s"

int units_run(const char *program, const char *const *arguments)
{
	int code = ctl_run_program(program, arguments, clock_us(CLOCK_MONOTONIC) + PROGRAM_US);
	return code == CTL_TIMEOUT ? ctl_fail(CTL_TIMEOUT, "%s has not finished in a minute", program) : code;
}

int units_ensure_group(const char *group, bool *changed)
{
	if (getgrnam(group) != NULL)
		return CTL_OK;
	*changed = true;
	return units_run("/usr/sbin/groupadd", (const char *[]){"--system", "--force", group, NULL});
}

void units_set_owed(const char *action, const char *unit, bool is_owed)
{
	const struct fixed_string marker = string_format(OWED_FORMAT, action, unit);
	/* Errors are ignored, because the marker is needed only if raftctl is killed before it has reloaded or restarted the unit. */
	(void)(is_owed ? mkdir(marker.text, 0700) : rmdir(marker.text));
}

bool units_is_owed(const char *action, const char *unit)
{
	return path_exists(string_format(OWED_FORMAT, action, unit));
}

static struct fixed_string drop_in_path(const char *unit, const char *name)
{
	return string_format(UNITS_FOLDER "%s.d/%s", unit, name);
}

struct fixed_string units_read_drop_in(const char *unit, const char *name)
{
	struct fixed_string content;
	(void)text_file_read(drop_in_path(unit, name).text, content.text, sizeof content.text);
	return content;
}

static int write_or_remove(const char *path, struct fixed_string content)
{
	const struct fixed_string folder = path_folder(path);
	if (content.text[0] == '\0') {
		CTL_TRY(file_remove(path)); /* The rmdir below fails harmlessly if the folder has other drop-ins. */
		return rmdir(folder.text) == 0 ? file_make_durable(folder.text) : CTL_OK;
	}
	if (!path_exists(folder) && file_make_directory(folder.text, 0755) != CTL_OK)
		return CTL_FAILED;
	file_remove_unfinished(path);
	return file_write(&(struct new_file){.path = path, .mode = 0644, .replace = true},
			  &(struct file_text){content.text, strlen(content.text)});
}

int units_replace_drop_in(const char *path, const char *text)
{
	CTL_TRY(write_or_remove(path, string_format("%s", text)));
	return units_run("systemctl", (const char *[]){"daemon-reload", NULL});
}

int units_write_drop_in(const char *unit, const char *name, const char *text, bool *changed)
{
	if (strcmp(units_read_drop_in(unit, name).text, text) == 0 && !units_is_owed("reload", unit))
		return CTL_OK;
	*changed = true;
	units_set_owed("reload", unit, true);
	const int code = units_replace_drop_in(drop_in_path(unit, name).text, text);
	units_set_owed("reload", unit, code != CTL_OK);
	return code;
}
