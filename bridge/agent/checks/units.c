/*
 * systemd reports each change of a unit with a signal. The watcher also queries each unit at first and then periodically, because a signal
 * names only the unit behind an alias, and an alias can come to mean another unit. The bus limits the matches and the pending calls of a
 * connection, so the watcher has one match for all units, and one query at a time.
 */
#include "bridge/agent/checks/units.h"

#include "bridge/agent/base/loop.h"
#include "bridge/agent/base/systemd.h"

#include <poll.h>
#include <string.h>
#include <sys/queue.h>

#define UNIT_CHANGES "type='signal',sender='" SYSTEMD "',member='PropertiesChanged',arg0='" SYSTEMD ".Unit'"
#define REFRESH_MS 30000u
#define RETRY_MS 1000u

struct unit_watch {
	LIST_ENTRY(unit_watch) entry;
	struct unit_watcher *units;
	const char *name;
	char *path; /* the object path that signals name, or NULL until the first query has its reply */
	bool needs_query;
	unit_handler handler;
	void *arg;
};

struct unit_watcher {
	struct event_base *base;
	LIST_HEAD(, unit_watch) watches;
	sd_bus *bus;
	sd_bus_slot *query;
	struct event *io, *refresh;
	int error; /* A callback of sd-bus cannot close its own connection, so it leaves its error here for process_bus. */
	struct error_message problem;
};

static int on_change(sd_bus_message *message, void *arg, sd_bus_error *error)
{
	const struct unit_watcher *units = arg;
	const char *name, *state = NULL;
	struct unit_watch *watch;
	(void)error;
	/* The bus checks the sender only of broadcasts. Any user could send a forged signal directly to this connection. */
	if (sd_bus_message_get_destination(message) != NULL)
		return 0;
	if (sd_bus_message_skip(message, "s") < 0 || sd_bus_message_enter_container(message, 'a', "{sv}") < 0)
		return 0;
	while (state == NULL) {
		if (sd_bus_message_enter_container(message, 'e', "sv") <= 0 || sd_bus_message_read(message, "s", &name) < 0)
			return 0;
		int r = strcmp(name, "ActiveState") == 0 ? sd_bus_message_read(message, "v", "s", &state)
							 : sd_bus_message_skip(message, "v");
		if (r < 0 || sd_bus_message_exit_container(message) < 0)
			return 0;
	}
	LIST_FOREACH (watch, &units->watches, entry)
		if (watch->path != NULL && strcmp(watch->path, sd_bus_message_get_path(message)) == 0)
			watch->handler(watch->arg, state);
	return 0;
}

static int on_unit(sd_bus_message *reply, void *arg, sd_bus_error *error)
{
	struct unit_watch *watch = arg;
	struct unit_watcher *units = watch->units;
	const char *load_state = "not-found", *state = "inactive", *path = "";
	(void)error;
	units->query = sd_bus_slot_unref(units->query);
	if (sd_bus_message_is_method_error(reply, NULL) && !sd_bus_message_is_method_error(reply, SD_BUS_ERROR_INVALID_ARGS)) {
		units->error = -sd_bus_message_get_errno(reply);
		return 0;
	}
	if (sd_bus_message_enter_container(reply, 'a', "(ssssssouso)") > 0)
		(void)sd_bus_message_read(reply, "(ssssssouso)", NULL, NULL, &load_state, &state, NULL, NULL, &path, NULL, NULL, NULL);
	free(watch->path);
	watch->path = must_have(strdup(path));
	watch->needs_query = false;
	error_clear(&units->problem);
	bool is_missing = strcmp(state, "inactive") == 0 && strcmp(load_state, "not-found") == 0;
	watch->handler(watch->arg, is_missing ? load_state : state);
	return 0;
}

static int query_next(struct unit_watcher *units)
{
	struct unit_watch *watch;
	LIST_FOREACH (watch, &units->watches, entry)
		if (watch->needs_query)
			return sd_bus_call_method_async(units->bus, &units->query, SYSTEMD_MANAGER, "ListUnitsByNames", on_unit, watch,
							"as", 1, watch->name);
	return 0;
}

static int connect_bus(struct unit_watcher *units)
{
	int r = systemd_connect(&units->bus);
	if (r >= 0)
		r = sd_bus_add_match_async(units->bus, NULL, UNIT_CHANGES, on_change, NULL, units);
	if (r >= 0)
		r = sd_bus_call_method_async(units->bus, NULL, SYSTEMD_MANAGER, "Subscribe", NULL, NULL, "");
	return r;
}

static void disconnect_bus(struct unit_watcher *units, int error)
{
	struct unit_watch *watch;
	units->query = sd_bus_slot_unref(units->query);
	units->bus = sd_bus_close_unref(units->bus);
	units->error = 0;
	error_set(&units->problem, 0, "cannot ask systemd over D-Bus, so checks of units keep their last status: %s", strerror(-error));
	LIST_FOREACH (watch, &units->watches, entry)
		watch->handler(watch->arg, NULL);
	timer_set(units->refresh, RETRY_MS);
}

static void process_bus(EVENT_ARGUMENTS)
{
	struct unit_watcher *units = arg;
	event_del(units->io);
	int r = units->bus != NULL ? 1 : connect_bus(units);
	if (r >= 0)
		r = sd_bus_process(units->bus, NULL);
	bool has_more = r > 0;
	if (units->error < 0)
		r = units->error;
	if (r >= 0 && units->query == NULL)
		r = query_next(units);
	if (r >= 0)
		r = sd_bus_get_events(units->bus);
	if (r < 0) {
		disconnect_bus(units, r);
		return;
	}
	event_assign(units->io, units->base, sd_bus_get_fd(units->bus), (r & POLLOUT) != 0 ? EV_READ | EV_WRITE : EV_READ, process_bus,
		     units);
	timer_set(units->io, has_more ? 0 : RETRY_MS); /* The timer lets sd-bus notice that a call has timed out. */
}

static void refresh_all(EVENT_ARGUMENTS)
{
	struct unit_watcher *units = arg;
	struct unit_watch *watch;
	LIST_FOREACH (watch, &units->watches, entry)
		watch->needs_query = true;
	timer_set(units->refresh, REFRESH_MS);
	if (!LIST_EMPTY(&units->watches))
		event_active(units->io, EV_TIMEOUT, 0);
}

struct unit_watcher *unit_watcher_new(struct event_base *base)
{
	struct unit_watcher *units = must_have(calloc(1, sizeof *units));
	units->base = base;
	units->io = timer_new(base, process_bus, units);
	units->refresh = timer_new(base, refresh_all, units);
	timer_set(units->refresh, REFRESH_MS);
	return units;
}

struct unit_watch *unit_watch_new(struct unit_watcher *units, const char *name, unit_handler handler, void *arg)
{
	struct unit_watch *watch = must_have(malloc(sizeof *watch));
	*watch = (struct unit_watch){.units = units, .name = name, .needs_query = true, .handler = handler, .arg = arg};
	LIST_INSERT_HEAD(&units->watches, watch, entry);
	event_active(units->io, EV_TIMEOUT, 0);
	return watch;
}

void unit_watch_free(struct unit_watch *watch)
{
	struct unit_watcher *units = watch->units;
	if (units->query != NULL && sd_bus_slot_get_userdata(units->query) == watch)
		units->query = sd_bus_slot_unref(units->query);
	LIST_REMOVE(watch, entry);
	free(watch->path);
	free(watch);
}

const char *unit_watcher_problem(const struct unit_watcher *units)
{
	return !LIST_EMPTY(&units->watches) && error_is_set(&units->problem) ? units->problem.text : NULL;
}
