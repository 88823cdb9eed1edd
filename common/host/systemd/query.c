/* Reads and lists units over D-Bus, and repeats a query that systemd has interrupted. */
#include "common/host/systemd/query.h"

#include "common/base/clock.h"
#include "common/host/fail.h"
#include "common/host/systemd/bus.h"
#include "common/host/systemd/properties.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#define SYSTEMD "org.freedesktop.systemd1"
#define MANAGER_PATH "/org/freedesktop/systemd1"
#define LIST_ROW "(ssssssouso)"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.\\@"
#define DEFAULT_TIMEOUT_US 60000000U
#define RETRY_US 50000U

struct systemd_query {
	uint64_t deadline_us;
	sd_bus *bus;
	sd_bus_message *reply;
	sd_bus_error error;
	bool was_interrupted;
};

uint64_t systemd_default_deadline_us(void)
{
	return clock_us(CLOCK_MONOTONIC) + DEFAULT_TIMEOUT_US;
}

static void clear(struct systemd_query *query)
{
	sd_bus_error_free(&query->error);
	query->reply = sd_bus_message_unref(query->reply);
	query->bus = sd_bus_close_unref(query->bus);
}

/* While systemd executes itself again, it drops its connections, and the D-Bus daemon has nobody to pass a call to. */
static bool is_interruption(int r)
{
	return r == -ECONNRESET || r == -ENOTCONN || r == -EPIPE || r == -ETIMEDOUT || r == -EHOSTUNREACH || r == -ENXIO;
}

/* Returns true after a short pause if the query should be repeated. At the deadline, it turns the result into a timeout. */
static bool prepare_retry(struct systemd_query *query, int *r)
{
	/* systemd also replaces its socket, so a missing one says nothing once systemd has been seen. */
	if (!is_interruption(*r) && !(query->was_interrupted && *r == -ENOENT))
		return false;
	query->was_interrupted = true;
	clear(query);
	(void)usleep(RETRY_US);
	*r = -ETIMEDOUT;
	return clock_us(CLOCK_MONOTONIC) < query->deadline_us;
}

/* Frees the query, and turns its result `r`, which may be a negative errno, into an exit status and a message. */
static int finish(struct systemd_query *query, int r, const char *subject, struct fixed_string *ret_error)
{
	int code = CTL_OK;
	if (r == -ETIMEDOUT) {
		code = CTL_TIMEOUT;
		*ret_error = string_format("systemd does not respond to a query about %s", subject);
	} else if (r < 0) {
		code = CTL_FAILED;
		const char *reason = query->error.message != NULL ? query->error.message : strerror(-r);
		*ret_error = string_format("cannot ask systemd about %s: %s", subject, reason);
	}
	clear(query);
	return code;
}

static void note_chroot(void)
{
	static bool was_noted;
	if (!was_noted)
		ctl_note("running in a chroot, so systemd is not asked about units");
	was_noted = true;
}

/* One unit --------------------------------------------------------------------------------------------- */

static bool has_type(const char *name)
{
	static const char *const types[] = {".service", ".socket", ".target", ".device", ".mount", ".automount",
					    ".swap",	".timer",  ".path",   ".slice",	 ".scope"};
	const char *suffix = strrchr(name, '.');
	for (size_t k = 0; suffix != NULL && k < sizeof types / sizeof types[0]; k++)
		if (strcmp(suffix, types[k]) == 0)
			return true;
	return false;
}

/* Escapes a name and adds its type in the way that systemctl does, so that a query and an action mean the same unit. */
static struct fixed_string complete_name(const char *name)
{
	struct fixed_string escaped = {""};
	for (const char *at = name; *at != '\0'; at++) {
		if (*at == '/')
			escaped = string_format("%s-", escaped.text);
		else if (strchr(NAME_CHARACTERS, *at) == NULL)
			escaped = string_format("%s\\x%02x", escaped.text, (unsigned char)*at);
		else
			escaped = string_format("%s%c", escaped.text, *at);
	}
	return string_format("%s%s", escaped.text, has_type(name) ? "" : ".service");
}

static int request_properties(struct systemd_query *query, const char *path)
{
	const int r = systemd_connect(query->deadline_us, &query->bus, &query->error);
	if (r < 0)
		return r;
	/* The empty interface name selects all interfaces, so one reply has the properties of the unit and those of its type. */
	return sd_bus_call_method(query->bus, SYSTEMD, path, "org.freedesktop.DBus.Properties", "GetAll", &query->error, &query->reply, "s",
				  "");
}

int systemd_read_unit_quietly(const char *name, uint64_t deadline_us, struct systemd_unit *ret, struct fixed_string *ret_error)
{
	struct systemd_query query = {.deadline_us = deadline_us};
	char *path = NULL;
	memset(ret, 0, sizeof *ret);
	if (systemd_is_offline())
		return CTL_OK;
	int r = sd_bus_path_encode(MANAGER_PATH "/unit", complete_name(name).text, &path);
	if (r < 0)
		return finish(&query, r, name, ret_error);
	do
		r = request_properties(&query, path);
	while (prepare_retry(&query, &r));
	if (r >= 0)
		r = systemd_decode_properties(query.reply, ret);
	free(path);
	return finish(&query, r, name, ret_error);
}

int systemd_read_unit(const char *name, uint64_t deadline_us, struct systemd_unit *ret)
{
	struct fixed_string error;
	if (systemd_is_offline())
		note_chroot();
	int code = systemd_read_unit_quietly(name, deadline_us, ret, &error);
	return code == CTL_OK ? code : ctl_fail((enum ctl_exit)code, "%s", error.text);
}

/* Lists ------------------------------------------------------------------------------------------------ */

static int decode_list(sd_bus_message *reply, struct systemd_unit_list *list)
{
	int r = sd_bus_message_enter_container(reply, 'a', LIST_ROW);
	while (r > 0) {
		const char *id = NULL, *state = NULL;
		uint32_t job = 0;
		r = sd_bus_message_read(reply, LIST_ROW, &id, NULL, NULL, &state, NULL, NULL, NULL, &job, NULL, NULL);
		if (r <= 0)
			break;
		struct systemd_listed_unit *units = reallocarray(list->units, list->n + 1, sizeof *units);
		if (units == NULL)
			return -ENOMEM;
		list->units = units;
		struct systemd_listed_unit *unit = &units[list->n++];
		(void)snprintf(unit->id, sizeof unit->id, "%s", id);
		(void)snprintf(unit->active_state, sizeof unit->active_state, "%s", state);
		unit->has_job = job != 0;
	}
	return r;
}

static int compare_ids(const void *a, const void *b)
{
	const struct systemd_listed_unit *first = a, *second = b;
	return strcasecmp(first->id, second->id);
}

static int request_list(struct systemd_query *query, const char *pattern)
{
	const int r = systemd_connect(query->deadline_us, &query->bus, &query->error);
	if (r < 0)
		return r;
	/* ListUnitsByPatterns gets an empty filter of unit states, so it lists matching units in any state. */
	return sd_bus_call_method(query->bus, SYSTEMD, MANAGER_PATH, SYSTEMD ".Manager", "ListUnitsByPatterns", &query->error,
				  &query->reply, "asas", 0, 1, pattern);
}

int systemd_list_units(const char *pattern, uint64_t deadline_us, struct systemd_unit_list *ret)
{
	struct systemd_query query = {.deadline_us = deadline_us};
	struct fixed_string error;
	*ret = (struct systemd_unit_list){0};
	if (systemd_is_offline()) {
		note_chroot();
		return CTL_OK;
	}
	int r = 0;
	do
		r = request_list(&query, pattern);
	while (prepare_retry(&query, &r));
	if (r >= 0)
		r = decode_list(query.reply, ret);
	if (ret->n > 0)
		qsort(ret->units, ret->n, sizeof ret->units[0], compare_ids);
	int code = finish(&query, r, pattern, &error);
	return code == CTL_OK ? code : ctl_fail((enum ctl_exit)code, "%s", error.text);
}

struct fixed_string systemd_unit_of_process(pid_t pid)
{
	char *unit = NULL;
	const struct fixed_string name = string_format("%s", sd_pid_get_unit(pid, &unit) >= 0 ? unit : "");
	free(unit);
	return name;
}
