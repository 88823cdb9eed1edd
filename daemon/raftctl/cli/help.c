/* Prints the help for people. */
#include "daemon/raftctl/cli/help.h"

#include "daemon/raftctl/cli/usage.h"

#include <string.h>

#define SCREEN_WIDTH 80
#define SUMMARY_COLUMN 17
#define OPTION_COLUMN 26

/* Prints the text between `indent` and the edge of the screen. The current line already has `column` characters. */
static void print_wrapped(int column, int indent, const char *text)
{
	while (*text != '\0') {
		int size = (int)strcspn(text, " \n");
		if (column > indent && column + 1 + size > SCREEN_WIDTH) {
			(void)putchar('\n');
			column = 0;
		}
		bool begins_line = column == 0 || column < indent;
		column += printf("%*s%.*s", begins_line ? indent - column : 1, "", size, text);
		text += size;
		text += strspn(text, " \n");
	}
	(void)putchar('\n');
}

static void print_option(const struct option_row *option, const char *help)
{
	int column = printf("  ");
	if (option->letter != '\0')
		column += printf("-%c%s", option->letter, option->name != NULL ? ", " : "");
	if (option->name != NULL)
		column += printf("--%s", option->name);
	if (option->value != NULL)
		column += printf(" %s", option->value);
	print_wrapped(column, OPTION_COLUMN, help != NULL ? help : option->help);
}

static void print_summaries(const struct ctl_command *parent)
{
	for (const struct ctl_command *command = command_next(parent, NULL); command != NULL; command = command_next(parent, command)) {
		if (command->group != NULL)
			printf("\n%s:\n", command->group);
		printf("  %-*s%s\n", SUMMARY_COLUMN - 2, command_last_word(command), command->summary);
	}
}

static void print_overview(void)
{
	puts("usage: raftctl [OPTIONS] COMMAND [ARGUMENT...]");
	print_summaries(NULL);
	puts("\nOptions of all commands:");
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++)
		if (option_rows[id].everywhere)
			print_option(&option_rows[id], NULL);
	puts("\nRun 'raftctl COMMAND --help' for one command. raftctl(1) has the exit statuses.");
}

/* Prints a line for each form of the command. Only the first line of all gets the label. */
static void print_forms(FILE *file, const struct ctl_command *command, const char **label)
{
	const char *form = command->usage != NULL ? command->usage : "";
	const char *options = command->options[0].id != OPTION_NONE ? " [OPTIONS]" : "";
	do {
		int size = (int)strcspn(form, "\n");
		(void)fprintf(file, "%6s raftctl %s%s%s%.*s\n", *label, command->name, options, size > 0 ? " " : "", size, form);
		*label = "";
		form += size;
	} while (*form++ != '\0');
}

void help_print_usage(FILE *file, const struct ctl_command *command)
{
	const char *label = "usage:";
	if (command->run != NULL)
		print_forms(file, command, &label);
	for (const struct ctl_command *child = command_next(command, NULL); child != NULL; child = command_next(command, child))
		print_forms(file, child, &label);
}

void help_print(const struct ctl_command *command)
{
	if (command == NULL) {
		print_overview();
		return;
	}
	help_print_usage(stdout, command);
	printf("\n%s\n", command->summary);
	if (command->details != NULL)
		print_wrapped(0, 0, command->details);
	if (command_next(command, NULL) != NULL) {
		puts("\nSubcommands, each of which has its own --help:");
		print_summaries(command);
	}
	if (command->options[0].id != OPTION_NONE)
		puts("\nOptions:");
	for (unsigned k = 0; k < COMMAND_OPTIONS_MAX && command->options[k].id != OPTION_NONE; k++)
		print_option(&option_rows[command->options[k].id], command->options[k].help);
	if (command->example != NULL)
		printf("\nExample:\n  raftctl %s\n", command->example);
	puts("\n'raftctl help' has the options of all commands, and raftctl(1) has the details.");
}

int ctl_help(struct ctl *ctl)
{
	const struct ctl_command *command = NULL;
	const char *unknown = NULL;
	for (int k = 0; k < ctl->n_arguments && unknown == NULL && command_next(command, NULL) != NULL; k++) {
		const struct ctl_command *found = command_find(command, ctl->arguments[k]);
		if (found != NULL)
			command = found;
		else
			unknown = ctl->arguments[k];
	}
	help_print(command);
	(void)fflush(stdout); /* The suggestion must come last. raftctl checks stdout before it exits. */
	if (unknown != NULL)
		(void)usage_unknown_command(command, unknown);
	return CTL_OK;
}
