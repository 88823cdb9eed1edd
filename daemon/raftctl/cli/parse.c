/*
 * A command line is OPTIONS COMMAND OPTIONS [SUBCOMMAND], followed by arguments and options in any order.
 *
 * getopt_long does not fit: the command decides what an option means even if it follows that option, and a value may begin with a dash.
 */
#include "daemon/raftctl/cli/parse.h"

#include <stdlib.h>
#include <string.h>

/* Options ---------------------------------------------------------------------------------------------- */

static bool is_separator(const char *word)
{
	return strcmp(word, "--") == 0;
}

static bool looks_like_option(const char *word)
{
	return word[0] == '-' && word[1] != '\0' && !is_separator(word);
}

/* The better matches come last. Other commands' options match, too, because the command may not be known yet. */
enum match { MATCH_NONE, MATCH_FOREIGN_ABBREVIATION, MATCH_ABBREVIATION, MATCH_FOREIGN, MATCH_FAMILY, MATCH_LISTED };

static enum match match_name(const struct ctl_command *command, enum option_id id, const char *name, size_t size)
{
	const char *full = option_rows[id].name;
	if (full == NULL || size == 0 || strncmp(full, name, size) != 0)
		return MATCH_NONE;
	bool is_in_family = command_family_lists(command, id);
	if (full[size] != '\0')
		return is_in_family || command_accepts(command, id) ? MATCH_ABBREVIATION : MATCH_FOREIGN_ABBREVIATION;
	if (command_lists(command, id))
		return MATCH_LISTED;
	return is_in_family ? MATCH_FAMILY : MATCH_FOREIGN;
}

static enum parse_result find_by_name(struct command_line *line, const char *name, size_t size)
{
	enum match best = MATCH_NONE;
	bool is_unique = true;
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++) {
		enum match match = match_name(line->command, id, name, size);
		if (match >= best)
			is_unique = match > best;
		if (match > best) {
			best = match;
			line->option = id;
		}
	}
	if (best == MATCH_NONE || (best == MATCH_FOREIGN_ABBREVIATION && line->command != NULL))
		return PARSE_UNKNOWN_OPTION;
	return best == MATCH_ABBREVIATION && !is_unique ? PARSE_AMBIGUOUS_OPTION : PARSE_OK;
}

static enum option_id find_by_letter(char letter)
{
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++)
		if (option_rows[id].letter == letter)
			return id;
	return OPTION_NONE;
}

static enum parse_result store_value(struct ctl_options *options, const struct option_row *row, const char *value)
{
	void *field = (char *)options + row->offset;
	struct ctl_words *list = field;
	switch (row->type) {
	case OPTION_TYPE_FLAG:
		*(bool *)field = true;
		break;
	case OPTION_TYPE_NUMBER:
		return config_parse_u64(value, 1, row->max, field) ? PARSE_OK : PARSE_BAD_NUMBER;
	case OPTION_TYPE_TEXT:
		*(const char **)field = value;
		break;
	case OPTION_TYPE_WORDS:
		if (list->n == CTL_WORDS_MAX)
			return PARSE_TOO_OFTEN;
		list->words[list->n++] = value;
		break;
	}
	return PARSE_OK;
}

/* The words that remain to be read. */
struct cursor {
	char **at, **end;
};

/* Sets line->option. `value` is the text that was attached to the option, or NULL. */
static enum parse_result set_option(struct command_line *line, struct cursor *cursor, const char *value)
{
	const struct option_row *row = &option_rows[line->option];
	line->given[line->option] = true;
	if (row->type == OPTION_TYPE_FLAG)
		return value == NULL ? store_value(&line->options, row, "") : PARSE_SURPLUS_VALUE;
	if (value == NULL && cursor->at == cursor->end)
		return PARSE_MISSING_VALUE;
	line->word = value != NULL ? value : *cursor->at++;
	return store_value(&line->options, row, line->word);
}

/* Reads one word of options, such as --ttl=5 or -sk, and the next word if that is a value. */
static enum parse_result read_option(struct command_line *line, struct cursor *cursor)
{
	const char *word = *cursor->at++;
	enum parse_result result = PARSE_OK;
	line->word = word;
	if (word[1] == '-') {
		const char *name = word + 2, *end = strchrnul(name, '=');
		result = find_by_name(line, name, (size_t)(end - name));
		return result == PARSE_OK ? set_option(line, cursor, *end == '=' ? end + 1 : NULL) : result;
	}
	for (const char *letter = word + 1; result == PARSE_OK && *letter != '\0'; letter++) {
		line->option = find_by_letter(*letter);
		if (line->option == OPTION_NONE)
			return PARSE_UNKNOWN_OPTION;
		if (option_rows[line->option].type != OPTION_TYPE_FLAG && letter[1] != '\0')
			return set_option(line, cursor, letter + 1);
		result = set_option(line, cursor, NULL);
	}
	return result;
}

/* Reads options, and stops at the first word that is not an option. */
static enum parse_result read_options(struct command_line *line, struct cursor *cursor)
{
	enum parse_result result = PARSE_OK;
	while (result == PARSE_OK && cursor->at < cursor->end && looks_like_option(*cursor->at))
		result = read_option(line, cursor);
	return result;
}

static bool skip_separator(struct cursor *cursor)
{
	if (cursor->at == cursor->end || !is_separator(*cursor->at))
		return false;
	cursor->at++;
	return true;
}

static bool is_option_of(const struct ctl_command *command, struct cursor cursor)
{
	struct command_line trial = {.command = command};
	return looks_like_option(*cursor.at) && read_option(&trial, &cursor) != PARSE_UNKNOWN_OPTION &&
	       command_accepts(command, trial.option);
}

/* Arguments -------------------------------------------------------------------------------------------- */

/* Takes the next word as an argument, together with the following words that cannot be options. */
static void take_arguments(struct command_line *line, struct cursor *cursor, bool follows_separator)
{
	const struct ctl_command *command = line->command;
	int wanted = 0;
	if (follows_separator && command_has_flag(command, COMMAND_ALLOWS_DASHES))
		wanted = command->arguments_max;
	else if (command->count_arguments != NULL)
		wanted = command->count_arguments(cursor->at, (int)(cursor->end - cursor->at));
	else if (follows_separator || command_has_flag(command, COMMAND_TAKES_KEY))
		wanted = command->arguments_min;
	do {
		if (!follows_separator && is_option_of(command, *cursor))
			line->doubtful_argument = *cursor->at;
		line->arguments[line->n_arguments++] = *cursor->at++;
	} while (cursor->at < cursor->end && line->n_arguments < wanted);
}

static bool is_argument_with_dash(const struct command_line *line, struct cursor cursor)
{
	const struct ctl_command *command = line->command;
	if (!command_has_flag(command, COMMAND_ALLOWS_DASHES) || line->n_arguments == 0 || line->n_arguments >= command->arguments_max)
		return false;
	if (is_separator(*cursor.at))
		return cursor.at + 1 == cursor.end;
	return looks_like_option(*cursor.at) && !is_option_of(command, cursor);
}

static enum parse_result read_arguments(struct command_line *line, struct cursor *cursor)
{
	const struct ctl_command *command = line->command;
	enum parse_result result = PARSE_OK;
	line->arguments = cursor->at;
	while (result == PARSE_OK && cursor->at < cursor->end && line->program == NULL) {
		if (is_argument_with_dash(line, *cursor)) {
			line->doubtful_argument = *cursor->at;
			take_arguments(line, cursor, false);
			continue;
		}
		if (looks_like_option(*cursor->at)) {
			result = read_option(line, cursor);
			continue;
		}
		bool follows_separator = skip_separator(cursor);
		bool expects_program = command_has_flag(command, COMMAND_RUNS_PROGRAM) && line->n_arguments >= command->arguments_min;
		if (expects_program && (follows_separator || command_has_flag(command, COMMAND_OPTIONAL_SEPARATOR)))
			line->program = cursor->at;
		else if (cursor->at < cursor->end)
			take_arguments(line, cursor, follows_separator);
	}
	return result;
}

/* The command ------------------------------------------------------------------------------------------ */

/* If the next word after any options names a subcommand of line->command, selects it and moves the cursor past it. Those options are left
 * for later in *ret_options. */
static void select_subcommand(struct command_line *line, struct cursor *cursor, struct cursor *ret_options)
{
	struct command_line trial = {.command = line->command};
	struct cursor ahead = *cursor;
	*ret_options = (struct cursor){.at = cursor->at, .end = cursor->at};
	if (read_options(&trial, &ahead) != PARSE_OK)
		return;
	bool is_argument = skip_separator(&ahead) && line->command != NULL && line->command->arguments_max > 0;
	if (is_argument || ahead.at == ahead.end)
		return;
	const struct ctl_command *found = command_find(line->command, *ahead.at);
	if (found == NULL)
		return;
	line->command = found;
	ret_options->end = ahead.at;
	cursor->at = ahead.at + 1;
}

/* Reads the rest of a line in which only a subcommand could follow, but none does. */
static enum parse_result read_without_arguments(struct command_line *line, struct cursor *cursor)
{
	enum parse_result result = read_options(line, cursor);
	(void)skip_separator(cursor);
	if (result != PARSE_OK || cursor->at == cursor->end)
		return result;
	const char *unknown = *cursor->at++;
	if (line->command != NULL)
		(void)read_options(line, cursor); /* They may ask for the list of subcommands. */
	line->word = unknown;
	return PARSE_UNKNOWN_COMMAND;
}

static enum parse_result read_line(char **words, struct command_line *ret)
{
	struct cursor cursor = {.at = words, .end = words}, before_command, before_subcommand;
	while (*cursor.end != NULL)
		cursor.end++;
	*ret = (struct command_line){0};
	for (enum option_id id = OPTION_NONE + 1; id < OPTION_END; id++)
		if (option_rows[id].preset != NULL)
			(void)store_value(&ret->options, &option_rows[id], option_rows[id].preset);
	select_subcommand(ret, &cursor, &before_command);
	select_subcommand(ret, &cursor, &before_subcommand);
	enum parse_result result = read_options(ret, &before_command);
	if (result == PARSE_OK)
		result = read_options(ret, &before_subcommand);
	if (result != PARSE_OK)
		return result;
	if (ret->command == NULL || (ret->command->arguments_max == 0 && command_next(ret->command, NULL) != NULL))
		return read_without_arguments(ret, &cursor);
	return read_arguments(ret, &cursor);
}

enum parse_result command_line_parse(char **words, struct command_line *ret)
{
	const enum parse_result result = read_line(words, ret);
	const char *config_path = getenv(CTL_CONFIG_VARIABLE);
	if (!ret->given[OPTION_config_path] && config_path != NULL && config_path[0] != '\0') {
		ret->given[OPTION_config_path] = true;
		ret->options.config_path = config_path;
		ret->options.config_is_from_variable = true;
	}
	return result;
}
