/* Decodes the D-Bus properties of a unit into struct systemd_unit. */
#include "common/host/systemd/properties.h"

#include "common/base/minmax.h"

#include <nettle/base16.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

/* Reads the variant at the message's position into a field of `size` bytes. Returns a negative errno if that fails. */
typedef int (*decoder)(sd_bus_message *message, void *field, size_t size);

static int decode_string(sd_bus_message *message, void *field, size_t size)
{
	const char *value = "";
	int r = sd_bus_message_read(message, "v", "s", &value);
	(void)snprintf(field, size, "%s", value);
	return r;
}

static int decode_strings(sd_bus_message *message, void *field, size_t size)
{
	char *text = field;
	const char *element = NULL;
	int r = sd_bus_message_enter_container(message, 'v', "as");
	if (r >= 0)
		r = sd_bus_message_enter_container(message, 'a', "s");
	while (r >= 0 && (r = sd_bus_message_read(message, "s", &element)) > 0) {
		const size_t used = strlen(text);
		(void)snprintf(text + used, size - used, "%s%s", used > 0 ? " " : "", element);
	}
	if (r >= 0)
		r = sd_bus_message_exit_container(message);
	return r < 0 ? r : sd_bus_message_exit_container(message);
}

static int decode_bool(sd_bus_message *message, void *field, size_t size)
{
	(void)size;
	int value = 0;
	int r = sd_bus_message_read(message, "v", "b", &value);
	*(bool *)field = value != 0;
	return r;
}

static int decode_number(sd_bus_message *message, void *field, size_t size)
{
	return sd_bus_message_read(message, "v", size == sizeof(uint32_t) ? "u" : "t", field);
}

static int decode_has_job(sd_bus_message *message, void *field, size_t size)
{
	(void)size;
	uint32_t id = 0;
	int r = sd_bus_message_read(message, "v", "(uo)", &id, NULL);
	*(bool *)field = id != 0;
	return r;
}

static int decode_hexadecimal(sd_bus_message *message, void *field, size_t size)
{
	const void *bytes = NULL;
	size_t n = 0;
	int r = sd_bus_message_enter_container(message, 'v', "ay");
	if (r >= 0)
		r = sd_bus_message_read_array(message, 'y', &bytes, &n);
	memset(field, 0, size);
	base16_encode_update(field, min_u64(n, (size - 1) / 2), bytes);
	return r < 0 ? r : sd_bus_message_exit_container(message);
}

#define FIELD(name) offsetof(struct systemd_unit, name), sizeof((struct systemd_unit *)NULL)->name

static const struct property {
	const char *name;
	decoder decode;
	size_t offset, size;
} properties[] = {
	{"Id", decode_string, FIELD(id)},
	{"Names", decode_strings, FIELD(names.text)},
	{"Description", decode_string, FIELD(description)},
	{"LoadState", decode_string, FIELD(load_state)},
	{"UnitFileState", decode_string, FIELD(unit_file_state)},
	{"ActiveState", decode_string, FIELD(active_state)},
	{"SubState", decode_string, FIELD(sub_state)},
	{"Result", decode_string, FIELD(result)},
	{"StatusText", decode_string, FIELD(status_text.text)},
	{"Job", decode_has_job, FIELD(has_job)},
	{"NRestarts", decode_number, FIELD(n_restarts)},
	{"MainPID", decode_number, FIELD(main_pid)},
	{"InvocationID", decode_hexadecimal, FIELD(invocation_id)},
	{"InactiveExitTimestampMonotonic", decode_number, FIELD(inactive_exit_us)},
	{"ActiveEnterTimestampMonotonic", decode_number, FIELD(active_enter_us)},
	{"ActiveExitTimestampMonotonic", decode_number, FIELD(active_exit_us)},
	{"ExecMainExitTimestampMonotonic", decode_number, FIELD(exec_main_exit_us)},
	{"Type", decode_string, FIELD(type)},
	{"RemainAfterExit", decode_bool, FIELD(remain_after_exit)},
	{"CanReload", decode_bool, FIELD(can_reload)},
	{"DefaultDependencies", decode_bool, FIELD(default_dependencies)},
	{"TriggeredBy", decode_strings, FIELD(triggered_by.text)},
	{"BindsTo", decode_strings, FIELD(binds_to.text)},
	{"ConsistsOf", decode_strings, FIELD(consists_of.text)},
	{"ConflictedBy", decode_strings, FIELD(conflicted_by.text)},
	{"WantedBy", decode_strings, FIELD(wanted_by.text)},
	{"Before", decode_strings, FIELD(before.text)},
	{"User", decode_string, FIELD(user.text)},
	{"Group", decode_string, FIELD(group.text)},
	{"SupplementaryGroups", decode_strings, FIELD(supplementary_groups.text)},
	{"FragmentPath", decode_string, FIELD(fragment_path.text)},
	{"DropInPaths", decode_strings, FIELD(drop_in_paths.text)},
};

static int decode_property(sd_bus_message *message, struct systemd_unit *unit)
{
	const char *name = NULL;
	int r = sd_bus_message_read(message, "s", &name);
	if (r < 0)
		return r;
	for (size_t k = 0; k < sizeof properties / sizeof properties[0]; k++) {
		const struct property *property = &properties[k];
		if (strcmp(name, property->name) == 0)
			return property->decode(message, (char *)unit + property->offset, property->size);
	}
	return sd_bus_message_skip(message, "v");
}

int systemd_decode_properties(sd_bus_message *reply, struct systemd_unit *unit)
{
	int r = sd_bus_message_enter_container(reply, 'a', "{sv}");
	while (r >= 0 && (r = sd_bus_message_enter_container(reply, 'e', "sv")) > 0) {
		r = decode_property(reply, unit);
		if (r >= 0)
			r = sd_bus_message_exit_container(reply);
	}
	return r;
}
