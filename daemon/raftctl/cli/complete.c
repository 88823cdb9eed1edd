/*
 * raftctl help complete: says what can stand in the place of the last word of a command line.
 *
 * Each line is a candidate, which a tab and a description may follow. Alternatively, the only line has a kind of word that the scripts in
 * packaging/completion/ look up, a tab, and the path of raft.conf. The kinds are :files, :directories, :programs, :users, :units, :members,
 * :applications and :credentials.
 */
#include "daemon/raftctl/cli/help.h"
#include "daemon/raftctl/cli/parse.h"

#include <string.h>

static void print_candidates(const struct command_line *line, const char *completion)
{
	if (completion == NULL)
		return;
	if (completion[0] == ':') {
		printf("%s\t%s\n", completion, line->options.config_path);
		return;
	}
	for (const char *c = completion; *c != '\0'; c++)
		(void)putchar(*c == ' ' ? '\n' : *c);
	(void)putchar('\n');
}

static void print_subcommands(const struct ctl_command *parent)
{
	for (const struct ctl_command *command = command_next(parent, NULL); command != NULL; command = command_next(parent, command))
		printf("%s\t%s\n", command_last_word(command), command->summary);
}

static void print_options(const struct ctl_command *command)
{
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++)
		if (option_rows[id].name != NULL && (option_rows[id].everywhere || command_lists(command, id)))
			printf("--%s\n", option_rows[id].name);
}

static void print_help_topics(const struct command_line *line)
{
	const struct ctl_command *topic = line->n_arguments == 1 ? command_find(NULL, line->arguments[0]) : NULL;
	if (line->n_arguments == 0 || topic != NULL)
		print_subcommands(topic);
}

static void print_arguments(const struct command_line *line)
{
	if (line->n_arguments == 0 && command_next(line->command, NULL) != NULL) {
		print_subcommands(line->command);
		return;
	}
	if (line->command == NULL || line->n_arguments >= (int)COMMAND_COMPLETIONS_MAX)
		return;
	const char *completion = line->command->completions[line->n_arguments];
	/* Among the roles of credentials, only "member" is followed by an id. */
	if (completion != NULL && strcmp(completion, ":member-of-role") == 0)
		completion = strcmp(line->arguments[0], "member") == 0 ? ":members" : NULL;
	print_candidates(line, completion);
}

int ctl_help_complete(struct ctl *ctl)
{
	struct command_line line;
	char **last = ctl->program;
	if (last == NULL)
		return ctl_fail(CTL_USAGE, "write -- and then the words of the command line");
	while (last[1] != NULL)
		last++;
	bool wants_option = (*last)[0] == '-';
	*last = NULL;
	enum parse_result result = command_line_parse(ctl->program, &line);
	if (result == PARSE_MISSING_VALUE)
		print_candidates(&line, option_rows[line.option].completion);
	if (result != PARSE_OK)
		return CTL_OK;
	if (line.program != NULL)
		print_candidates(&line, line.program[0] == NULL ? ":programs" : ":files");
	else if (wants_option)
		print_options(line.command);
	else if (line.command != NULL && line.command->run == ctl_help)
		print_help_topics(&line);
	else
		print_arguments(&line);
	return CTL_OK;
}
