/* Maintains the groups and the systemd drop-ins of applications on this host. */
#include "daemon/raftctl/apps/apps.h"

#include "common/base/clock.h"
#include "daemon/raftctl/systemctl.h"

#include <errno.h>
#include <grp.h>
#include <string.h>
#include <unistd.h>

#define PROGRAM_US 60000000U

struct path app_group(const char *name)
{
	return path_format(KV_APP_GROUP_PREFIX "%s", name);
}

int app_run(const char *program, const char *const *arguments)
{
	char output[1];
	int code = ctl_run_program(program, arguments, clock_us(CLOCK_MONOTONIC) + PROGRAM_US, output, sizeof output);
	return code == CTL_TIMEOUT ? ctl_fail(CTL_TIMEOUT, "%s has not finished in a minute", program) : code;
}

int app_ensure_group(struct app_command *command)
{
	const struct path group = app_group(command->name);
	if (getgrnam(group.text) != NULL)
		return CTL_OK;
	command->changed = true;
	return app_run("/usr/sbin/groupadd", (const char *[]){"--system", "--force", group.text, NULL});
}

static struct path drop_in_path(const char *unit)
{
	return path_format("/etc/systemd/system/%s.d/raft-app.conf", unit);
}

struct path app_read_drop_in(const char *unit)
{
	struct path content = {""};
	FILE *file = fopen(drop_in_path(unit).text, "re");
	if (file != NULL) {
		content.text[fread(content.text, 1, sizeof content.text - 1, file)] = '\0';
		(void)fclose(file);
	}
	return content;
}

static int write_or_remove(const char *path, struct path content)
{
	const struct path folder = path_folder(path);
	if (content.text[0] == '\0') {
		if (unlink(path) < 0)
			return ctl_fail(CTL_FAILED, "cannot delete %s: %s", path, strerror(errno));
		(void)rmdir(folder.text); /* The folder stays if it has other drop-ins. */
		return CTL_OK;
	}
	if (!path_exists(folder) && file_make_directory(folder.text, 0755) != CTL_OK)
		return CTL_FAILED;
	file_remove_unfinished(path);
	return file_write(&(struct new_file){.path = path, .mode = 0644, .replace = true},
			  &(struct file_text){content.text, strlen(content.text)});
}

int app_write_drop_in(struct app_command *command, const char *unit, const char *text)
{
	if (strcmp(app_read_drop_in(unit).text, text) == 0)
		return CTL_OK;
	command->changed = true;
	int code = write_or_remove(drop_in_path(unit).text, path_format("%s", text));
	return code == CTL_OK ? app_run("systemctl", (const char *[]){"daemon-reload", NULL}) : code;
}
