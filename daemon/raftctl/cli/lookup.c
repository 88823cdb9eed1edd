/* Finds commands and options in the tables. See commands.h. */
#include "daemon/raftctl/cli/commands.h"

#include <string.h>

static bool is_child(const struct ctl_command *parent, const struct ctl_command *command)
{
	if (parent == NULL)
		return strchr(command->name, ' ') == NULL;
	size_t size = strlen(parent->name);
	return strncmp(command->name, parent->name, size) == 0 && command->name[size] == ' ';
}

const struct ctl_command *command_next(const struct ctl_command *parent, const struct ctl_command *previous)
{
	for (const struct ctl_command *command = previous != NULL ? previous + 1 : ctl_commands; command->name != NULL; command++)
		if (is_child(parent, command))
			return command;
	return NULL;
}

const struct ctl_command *command_find(const struct ctl_command *parent, const char *word)
{
	const struct ctl_command *command = command_next(parent, NULL);
	while (command != NULL && strcmp(command_last_word(command), word) != 0)
		command = command_next(parent, command);
	return command;
}

const char *command_last_word(const struct ctl_command *command)
{
	const char *space = strchr(command->name, ' ');
	return space != NULL ? space + 1 : command->name;
}

bool command_has_flag(const struct ctl_command *command, unsigned flags)
{
	return command != NULL && (command->flags & flags) != 0;
}

bool command_lists(const struct ctl_command *command, enum option_id id)
{
	for (unsigned k = 0; command != NULL && k < COMMAND_OPTIONS_MAX; k++)
		if (command->options[k].id == id)
			return true;
	return false;
}

bool command_family_lists(const struct ctl_command *command, enum option_id id)
{
	if (command == NULL)
		return false;
	for (const struct ctl_command *child = command_next(command, NULL); child != NULL; child = command_next(command, child))
		if (command_lists(child, id))
			return true;
	return command_lists(command, id);
}

bool command_accepts(const struct ctl_command *command, enum option_id id)
{
	return option_rows[id].everywhere || command_lists(command, id);
}
