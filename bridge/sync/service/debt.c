/* Encodes and decodes the marker of a debt. It has a line for each field, with its name and its value. Readers ignore unknown names. */
#include "bridge/sync/service/debt.h"

#include <stdio.h>
#include <string.h>

struct fixed_string sync_debt_encode(const struct sync_debt *debt)
{
	if (!debt->is_owed && !debt->has_failed && !debt->had_process)
		return (struct fixed_string){""};
	return string_format("owed %d\nfailed %d\nprocess %d\nserved %s\ndependents %s\n", debt->is_owed, debt->has_failed,
			     debt->had_process, debt->served.id, debt->dependents);
}

static void decode_field(struct sync_debt *debt, const char *name, const char *value)
{
	const bool is_set = strcmp(value, "1") == 0;
	if (strcmp(name, "owed") == 0)
		debt->is_owed = is_set;
	else if (strcmp(name, "failed") == 0)
		debt->has_failed = is_set;
	else if (strcmp(name, "process") == 0)
		debt->had_process = is_set;
	else if (strcmp(name, "served") == 0)
		(void)snprintf(debt->served.id, sizeof debt->served.id, "%s", value);
	else if (strcmp(name, "dependents") == 0)
		(void)snprintf(debt->dependents, sizeof debt->dependents, "%s", value);
}

struct sync_debt sync_debt_decode(const char *marker)
{
	struct sync_debt debt = {.is_owed = true}; /* The marker of 0.9 is empty, and means a debt. */
	struct fixed_string text = string_format("%s", marker);
	char *rest = text.text;
	for (char *value; (value = strsep(&rest, "\n")) != NULL;) {
		const char *name = strsep(&value, " ");
		if (value != NULL)
			decode_field(&debt, name, value);
	}
	return debt;
}

bool sync_debt_add_dependent(struct sync_debt *debt, const char *name)
{
	if (sync_list_has_unit(debt->dependents, name))
		return true;
	const size_t used = strlen(debt->dependents), room = sizeof debt->dependents - used;
	if (strlen(name) + sizeof " " > room)
		return false;
	(void)snprintf(debt->dependents + used, room, "%s ", name);
	return true;
}
