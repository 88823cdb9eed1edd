/*
 * See reload.h.
 */
#include "bridge/reload.h"

#include "daemon/service/service.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_MAX 1024u

static void note_mistake(void *arg, const char *line)
{
	(void)arg;
	service_log(3, "config", "%s", line);
}

static bool starts_with(const char *name, const char *start)
{
	return strncmp(name, start, strlen(start)) == 0;
}

struct changes {
	char now[TEXT_MAX], later[TEXT_MAX]; /* names of keys that take effect, and of those that need a restart */
};

static void add_name(char text[TEXT_MAX], const char *name)
{
	size_t used = strlen(text);
	(void)snprintf(text + used, TEXT_MAX - used, "%s%s", used > 0 ? ", " : "", name); /* cut when too long */
}

/* Of the members only where clients reach them. */
static void note_difference(void *arg, const char *name)
{
	struct changes *changes = arg;
	if (strcmp(name, "[raft] log_level") == 0 || strcmp(name, "[cluster] keyed_ports") == 0 ||
	    (starts_with(name, "[member ") && (strstr(name, "] client") != NULL || name[strlen(name) - 1] == ']')))
		add_name(changes->now, name);
	else if (starts_with(name, "[bridge]") || starts_with(name, "[socket ") || starts_with(name, "[cluster]"))
		add_name(changes->later, name);
}

static void take_over(const char *path, struct config *config, const struct config *fresh)
{
	struct changes changes = {0};
	config_compare(config, fresh, note_difference, &changes);
	config->log_level = fresh->log_level;
	config->keyed_ports = fresh->keyed_ports;
	config->n_members = fresh->n_members;
	memcpy(config->members, fresh->members, sizeof config->members);
	service_set_level((int)config->log_level);
	if (changes.now[0] != '\0')
		service_log(5, "reloaded", "%s: reloaded %s", path, changes.now);
	else if (changes.later[0] == '\0')
		service_log(5, "reloaded", "%s: nothing has changed%s", path,
			    fresh->redis_listen.port != 0 ? "; a new password for Redis clients needs a restart" : "");
	if (changes.later[0] != '\0')
		service_log(4, "restart-needed", "%s: restart the bridge for these changes to take effect: %s", path,
			    changes.later);
}

void bridge_reload(const char *path, struct config *config)
{
	struct config *fresh = calloc(1, sizeof *fresh);
	service_notify_reloading();
	if (fresh != NULL && config_read(path, fresh, note_mistake, NULL) == 0)
		take_over(path, config, fresh);
	else
		service_log(3, "reload-failed", "%s has mistakes; the bridge keeps its configuration", path);
	service_notify_ready();
	free(fresh);
}
