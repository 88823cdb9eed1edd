/* Lists the programs of this host from files. A query to systemd could block the port, and would need D-Bus. */
#include "daemon/monitor/targets.h"

#include "common/host/units.h"

#include <glob.h>
#include <string.h>

#define SOCKET_FILE "/monitor.sock"

/* The unit's instance, if it has one, follows `name`, `link` and `folder`. */
static const struct program {
	const char *name, *job;
	const char *link, *link_suffix; /* `systemctl enable` creates the symlink with this path and suffix for the program's unit. */
	const char *folder;		/* This is the unit's RuntimeDirectory=. */
} programs[] = {
	{"raft@", "raft-kv", UNITS_FOLDER "raft.target.wants/raft@", ".service", "/run/raft/"},
	{TARGET_BRIDGE, "raft-kv-bridge", UNITS_FOLDER "sockets.target.wants/raft-bridge", ".socket", "/run/raft-bridge"},
	{"raft-http", "raft-kv-http", UNITS_FOLDER "sockets.target.wants/raft-http", ".socket", "/run/raft-http"},
	{"raft-http@", "raft-kv-http", UNITS_FOLDER "sockets.target.wants/raft-http@", ".socket", "/run/raft-http@"},
	{"raft-agent", "raft-kv-agent", UNITS_FOLDER "multi-user.target.wants/raft-agent", ".service", "/run/raft-agent"},
	{0},
};

static bool is_template(const struct program *program)
{
	return strchr(program->name, '@') != NULL;
}

/* Visits the enabled instances of a program, or else those that only run. The link of a removed package leads nowhere, and is skipped. */
static void visit_instances(const struct program *program, bool enabled, void (*visit)(void *, const struct monitor_target *), void *arg)
{
	const char *prefix = enabled ? program->link : program->folder, *suffix = enabled ? program->link_suffix : SOCKET_FILE;
	glob_t found = {0};
	(void)glob(string_format("%s%s%s", prefix, is_template(program) ? "?*" : "", suffix).text, 0, NULL, &found);
	for (size_t k = 0; k < found.gl_pathc; k++) {
		const char *rest = found.gl_pathv[k] + strlen(prefix);
		const struct fixed_string instance = string_format("%.*s", (int)(strlen(rest) - strlen(suffix)), rest);
		if (path_exists(string_format("%s%s%s", program->link, instance.text, program->link_suffix)) == enabled)
			visit(arg, &(struct monitor_target){string_format("%s%s", program->name, instance.text), program->job});
	}
	globfree(&found);
}

void targets_visit(void (*visit)(void *arg, const struct monitor_target *target), void *arg)
{
	for (const struct program *program = programs; program->name != NULL; program++) {
		visit_instances(program, true, visit, arg);
		visit_instances(program, false, visit, arg);
	}
}

struct fixed_string targets_socket_path(const char *name)
{
	const size_t size = strcspn(name, "@") + (strchr(name, '@') != NULL);
	const char *instance = name + size;
	const bool may_leave_folder = instance[0] == '.' || strchr(instance, '/') != NULL;
	for (const struct program *program = programs; program->name != NULL && !may_leave_folder; program++)
		if (strlen(program->name) == size && strncmp(name, program->name, size) == 0)
			return string_format("%s%s" SOCKET_FILE, program->folder, instance);
	return (struct fixed_string){""};
}
