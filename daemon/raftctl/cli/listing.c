/* raftctl help commands: the table of commands for programs. Its first entry has no name, and lists the options of all commands. */
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/cli/help.h"

/* Prints the name, the long options, the subcommands and the summary, with tabs between them. */
static void print_line(const struct ctl_command *command)
{
	const char *separator = "";
	printf("%s\t", command != NULL ? command->name : "");
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++) {
		const struct option_row *option = &option_rows[id];
		bool is_listed = option->everywhere ? command == NULL : command_family_lists(command, id);
		if (!is_listed || option->name == NULL)
			continue;
		printf("%s--%s%s", separator, option->name, option->type != OPTION_TYPE_FLAG ? "=" : "");
		separator = " ";
	}
	(void)putchar('\t');
	if (command == NULL) {
		puts("\t");
		return;
	}
	separator = "";
	for (const struct ctl_command *child = command_next(command, NULL); child != NULL; child = command_next(command, child)) {
		printf("%s%s", separator, command_last_word(child));
		separator = " ";
	}
	printf("\t%s\n", command->summary);
}

static void write_text(struct json *json, const char *key, const char *text)
{
	json_string(json, key, text != NULL ? text : "");
}

static void write_command(struct json *json, const struct ctl_command *command)
{
	json_begin_object(json, NULL);
	write_text(json, "name", command->name);
	write_text(json, "usage", command->usage);
	write_text(json, "summary", command->summary);
	write_text(json, "example", command->example);
	json_bool(json, "needs_subcommand", command->run == NULL);
	json_begin_array(json, "options");
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++) {
		const struct option_row *option = &option_rows[id];
		bool is_listed = command->name == NULL ? option->everywhere : command_lists(command, id);
		if (!is_listed)
			continue;
		json_begin_object(json, NULL);
		write_text(json, "name", option->name);
		write_text(json, "letter", (char[]){option->letter, '\0'});
		write_text(json, "value", option->value);
		json_end_object(json);
	}
	json_end_array(json);
	json_end_object(json);
}

int ctl_help_commands(struct ctl *ctl)
{
	if (!ctl->options.json) {
		print_line(NULL);
		for (const struct ctl_command *command = command_next(NULL, NULL); command != NULL; command = command_next(NULL, command))
			print_line(command);
		return CTL_OK;
	}
	struct json json = ctl_json_begin();
	json_begin_array(&json, "commands");
	write_command(&json, &(struct ctl_command){0});
	for (const struct ctl_command *command = ctl_commands; command->name != NULL; command++)
		write_command(&json, command);
	json_end_array(&json);
	ctl_json_end(&json);
	return CTL_OK;
}
