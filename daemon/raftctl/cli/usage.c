/* See usage.h. */
#include "daemon/raftctl/cli/usage.h"

#include "common/base/printable.h"
#include "daemon/raftctl/base/password_text.h"
#include "daemon/raftctl/cli/help.h"
#include "daemon/raftctl/cli/suggest.h"
#include "daemon/raftctl/verbs/setup/join/token.h"

#include <string.h>
#include <unistd.h>

#define SHOWN_SIZE_MAX 200

struct shown_word {
	char text[SHOWN_SIZE_MAX + sizeof "TOKEN"];
};

/* Tokens and passwords are secrets, and must not reach a log. */
static struct shown_word show(const char *word)
{
	struct shown_word shown;
	(void)snprintf(shown.text, sizeof shown.text, "%.*s", SHOWN_SIZE_MAX, word);
	char *token = strstr(shown.text, TOKEN_PREFIX);
	if (token != NULL)
		memcpy(token, "TOKEN", sizeof "TOKEN");
	const char *password = password_text_find(shown.text);
	if (password != NULL)
		memcpy(shown.text + (password - shown.text), "PASSWORD", sizeof "PASSWORD");
	replace_controls(shown.text, "");
	return shown;
}

static int point_to_help(const struct ctl_command *command)
{
	if (command == NULL) {
		(void)fputs("Run 'raftctl help' for all commands.\n", stderr);
		return CTL_USAGE;
	}
	help_print_usage(stderr, command);
	(void)fprintf(stderr, "Run 'raftctl %s --help' for details.\n", command->name);
	return CTL_USAGE;
}

/* Translates the command names of Redis and etcd. */
static const char *find_equivalent(const char *word)
{
	static const struct {
		const char *name, *meant;
	} others[] = {{"del", "delete KEY"},	  {"rm", "delete KEY"},	      {"set", "put KEY VALUE"}, {"ls", "scan -k PREFIX"},
		      {"keys", "scan -k PREFIX"}, {"list", "scan -k PREFIX"}, {"version", "--version"}};
	for (size_t k = 0; k < sizeof others / sizeof others[0]; k++)
		if (strcmp(word, others[k].name) == 0)
			return others[k].meant;
	return NULL;
}

int usage_unknown_command(const struct ctl_command *parent, const char *word)
{
	const char *kind = parent != NULL ? "subcommand" : "command";
	const struct ctl_command *meant = NULL;
	struct suggestion suggestion = {.typed = word};
	if (parent == NULL && find_equivalent(word) != NULL)
		return ctl_fail(CTL_USAGE, "unknown command %s. Write: raftctl %s", word, find_equivalent(word));
	for (const struct ctl_command *command = command_next(parent, NULL); command != NULL; command = command_next(parent, command))
		if (suggestion_offer(&suggestion, command_last_word(command)))
			meant = command;
	if (meant != NULL)
		return ctl_fail(CTL_USAGE, "unknown %s %s. Did you mean 'raftctl %s'?", kind, show(word).text, meant->name);
	ctl_note("unknown %s %s", kind, show(word).text);
	return point_to_help(parent);
}

static int reject_option(const struct ctl_command *command, const char *word)
{
	struct shown_word name = show(word + strspn(word, "-"));
	struct suggestion suggestion = {.typed = name.text};
	*strchrnul(name.text, '=') = '\0';
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END && strlen(name.text) > 1; id++)
		if (option_rows[id].name != NULL && (command == NULL || option_rows[id].everywhere || command_lists(command, id)))
			(void)suggestion_offer(&suggestion, option_rows[id].name);
	if (suggestion.best != NULL)
		ctl_note("unknown option %s. Did you mean --%s?", show(word).text, suggestion.best);
	else
		ctl_note("unknown option %s%s", show(word).text, command != NULL ? " for this command" : "");
	if (command != NULL && command_has_flag(command, COMMAND_TAKES_KEY))
		(void)fputs("If a key begins with a dash, write -- before it.\n", stderr);
	return point_to_help(command);
}

static int report_syntax(const struct command_line *line, enum parse_result result)
{
	const struct option_row *option = &option_rows[line->option];
	switch (result) {
	case PARSE_OK:
		return CTL_OK;
	case PARSE_UNKNOWN_COMMAND:
		return usage_unknown_command(line->command, line->word);
	case PARSE_UNKNOWN_OPTION:
		return reject_option(line->command, line->word);
	case PARSE_AMBIGUOUS_OPTION:
		ctl_note("%s is short for several options, such as --%s. Write the whole name", show(line->word).text, option->name);
		break;
	case PARSE_MISSING_VALUE:
		ctl_note("a value is missing after --%s", option->name);
		break;
	case PARSE_SURPLUS_VALUE:
		ctl_note("--%s takes no value", option->name);
		break;
	case PARSE_BAD_NUMBER:
		ctl_note("--%s must be %s, not %s", option->name, option->must_be, show(line->word).text);
		break;
	case PARSE_TOO_OFTEN:
		ctl_note("--%s can be given at most %u times", option->name, CTL_WORDS_MAX);
		break;
	}
	return point_to_help(line->command);
}

static int check_options(const struct command_line *line)
{
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++) {
		const struct option_row *option = &option_rows[id];
		struct shown_word word = {{'-', option->letter}};
		if (!line->given[id] || command_accepts(line->command, id))
			continue;
		if (option->name != NULL)
			(void)snprintf(word.text, sizeof word.text, "--%s", option->name);
		return reject_option(line->command, word.text);
	}
	return CTL_OK;
}

static int check_arguments(const struct command_line *line)
{
	const struct ctl_command *command = line->command;
	const bool lists = line->options.list_connections;
	const int max = lists ? 1 : command->arguments_max;
	if (line->n_arguments < command->arguments_min && !lists) {
		ctl_note("an argument is missing after %s", command->name);
		if (command->missing_hint != NULL)
			(void)fprintf(stderr, "%s\n", command->missing_hint);
	} else if (line->n_arguments > max) {
		ctl_note("unexpected argument %s", show(line->arguments[max]).text);
		if (command->surplus_hint != NULL)
			(void)fprintf(stderr, "%s\n", command->surplus_hint);
	} else if (line->program != NULL && line->program[0] == NULL) {
		ctl_note("a command is missing after --");
	} else {
		return CTL_OK;
	}
	return point_to_help(command);
}

static void print_warnings(const struct command_line *line)
{
	const unsigned asks_no_member = COMMAND_ASKS_BRIDGE | COMMAND_ASKS_AGENT;
	if (line->given[OPTION_id] && command_has_flag(line->command, asks_no_member | COMMAND_IGNORES_ID))
		ctl_warn_ignored(line->command->name, "id");
	if (line->given[OPTION_key_path] && command_has_flag(line->command, asks_no_member | COMMAND_IGNORES_KEY))
		ctl_warn_ignored(line->command->name, "key");
	/* A script may store any value, and should get no warning for that. */
	bool is_value_of_script = command_has_flag(line->command, COMMAND_TAKES_KEY) && isatty(STDERR_FILENO) != 1;
	if (line->doubtful_argument != NULL && !is_value_of_script)
		ctl_note("warning: %s is taken as an argument, not as an option. See 'raftctl help %s'", show(line->doubtful_argument).text,
			 line->command->name);
}

int usage_check(const struct command_line *line, enum parse_result result)
{
	bool is_runnable = line->command != NULL && line->command->run != NULL;
	if (is_runnable && result != PARSE_UNKNOWN_OPTION && check_options(line) != CTL_OK)
		return CTL_USAGE;
	if (report_syntax(line, result) != CTL_OK)
		return CTL_USAGE;
	if (!is_runnable) {
		ctl_note("a %s is missing", line->command != NULL ? "subcommand" : "command");
		return point_to_help(line->command);
	}
	if (check_arguments(line) != CTL_OK)
		return CTL_USAGE;
	print_warnings(line);
	return CTL_OK;
}
