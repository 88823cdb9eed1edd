/*
 * raftctl get, inspect, scan, range, count, put, expire, ttl, delete and txn. The command line is turned into a request of the line
 * protocol, and the reply is printed.
 */
#include "common/base/printable.h"
#include "common/host/files.h"
#include "common/host/shell_quote.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/verbs/keys/commands.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/lock_conflict.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Besides the arguments, a request has at most three options with their values, "--", and the word that ends the list. */
#define OTHER_WORDS_MAX 8U

struct key_value_client {
	struct ctl *ctl;
	struct line_client line;
	int input_argument; /* the index of the argument that standard input replaces; 0: none */
	struct bytes input;
	struct fixed_string command; /* the request's command, with the options that have no value */
	struct bytes *words;	     /* the request's further words */
	struct json json;
	uint64_t n_printed;
	uint64_t n_spared; /* the locks and anchors that a dry run has left out */
};

static bool is(const struct key_value_client *client, const char *command)
{
	return strcmp(client->ctl->command, command) == 0;
}

/* Checking arguments and printing results ------------------------------------------------------------- */

/* The indexes of two arguments of an operation of txn. Each is 0 if the operation has no such argument. */
struct operation_arguments {
	int value, ttl;
};

/* Returns true if the argument exists and is one of `words`, each of which stands between two spaces. */
static bool argument_is(const struct ctl *ctl, int index, const char *words)
{
	char word[16];
	return index < ctl->n_arguments && strchr(ctl->arguments[index], ' ') == NULL &&
	       snprintf(word, sizeof word, " %s ", ctl->arguments[index]) < (int)sizeof word && strstr(words, word) != NULL;
}

/* Skips the options of the put or update at `name`, by the rules of kv/client/line/txn.c. Returns the index after them. */
static int skip_put_options(const struct ctl *ctl, int name, int *ret_ttl)
{
	bool may_be_key = argument_is(ctl, name, " put ");
	int at = name + 1;
	for (; argument_is(ctl, at, " -t -f -i -l -m -o "); at += 2) {
		bool is_ttl = argument_is(ctl, at, " -t ");
		if (may_be_key && (!is_ttl || at > name + 1) &&
		    (at + 2 == ctl->n_arguments || argument_is(ctl, at + 2, " get put delete expire ")))
			break;
		may_be_key &= is_ttl;
		*ret_ttl = is_ttl ? at + 1 : *ret_ttl;
	}
	return at;
}

/* Examines the txn operation at *at, and advances *at to the next one. The parser of the line protocol reports malformed operations
 * later. */
static struct operation_arguments next_operation(const struct ctl *ctl, int *at)
{
	struct operation_arguments found = {0};
	int name = *at, key = name + 1 + argument_is(ctl, name, " lease ");
	bool grants = key == name + 2 && argument_is(ctl, name + 1, " grant ");
	if (argument_is(ctl, name, " put update "))
		key = skip_put_options(ctl, name, &found.ttl);
	while (grants && argument_is(ctl, key, " -v -d "))
		key += 2;
	key += argument_is(ctl, name, " put update expire lease ") && argument_is(ctl, key, " -- ");
	if (argument_is(ctl, name, " put update equal "))
		found.value = key + 1;
	if (argument_is(ctl, name, " expire "))
		found.ttl = key + 1;
	*at = key + (grants || argument_is(ctl, name, " put update equal expire if owned available atmost ") ? 2 : 1);
	return *at <= ctl->n_arguments ? found : (struct operation_arguments){0};
}

int ctl_txn_count_arguments(char **words, int n_words)
{
	const struct ctl ctl = {.arguments = words, .n_arguments = n_words};
	int at = argument_is(&ctl, 0, " -s ");
	while (at < n_words && words[at][0] != '-')
		(void)next_operation(&ctl, &at);
	return at < n_words ? at : n_words;
}

/* Reads standard input if the value of put, or one value in the operations of txn, is "-". */
static int read_input(struct key_value_client *client)
{
	static uint8_t data[KV_VALUE_SIZE_MAX + 1u];
	const struct ctl *ctl = client->ctl;
	if (is(client, "put") && strcmp(ctl->arguments[1], "-") == 0)
		client->input_argument = 1;
	for (int at = 0; is(client, "txn") && at < ctl->n_arguments;) {
		int argument = next_operation(ctl, &at).value;
		if (argument == 0 || strcmp(ctl->arguments[argument], "-") != 0)
			continue;
		if (client->input_argument != 0)
			return ctl_fail(CTL_USAGE, "two values are '-', but standard input has only one value. Nothing "
						   "was written");
		client->input_argument = argument;
	}
	if (client->input_argument == 0)
		return CTL_OK;
	client->input = (struct bytes){data, fread(data, 1, sizeof data, stdin)};
	if (ferror(stdin) != 0)
		return ctl_fail(CTL_FAILED, "cannot read the value from standard input: %s", strerror(errno));
	if (client->input.size > KV_VALUE_SIZE_MAX)
		return ctl_fail(CTL_USAGE, "the value is too long: at most %u bytes are allowed", KV_VALUE_SIZE_MAX);
	return CTL_OK;
}

/* A date in seconds, as `date +%s` prints it, would delete the key at once. */
static int check_ttl(const char *ttl)
{
	uint8_t kind = KV_DEADLINE_NONE;
	uint64_t time = 0;
	if (ttl == NULL || line_read_ttl(&(struct bytes){(const uint8_t *)ttl, strlen(ttl)}, &kind, &time) != NULL ||
	    kind != KV_DEADLINE_AT || !date_is_in_seconds(time))
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "%s: " DATE_IN_SECONDS_TEXT ". Nothing was changed", ttl);
}

static int check_ttls(const struct key_value_client *client)
{
	const struct ctl *ctl = client->ctl;
	CTL_TRY(check_ttl(is(client, "expire") ? ctl->arguments[1] : ctl->options.ttl));
	for (int at = 0; is(client, "txn") && at < ctl->n_arguments;) {
		int argument = next_operation(ctl, &at).ttl;
		CTL_TRY(check_ttl(argument != 0 ? ctl->arguments[argument] : NULL));
	}
	return CTL_OK;
}

static int check_delete(const struct ctl *ctl)
{
	const char *key = ctl->arguments[0];
	if (!ctl->options.prefix && (ctl->options.yes || ctl->options.dry_run))
		return ctl_fail(CTL_USAGE, "%s is only for delete -p", ctl->options.yes ? "--yes" : "--dry-run");
	if (!ctl->options.prefix)
		return ctl_check_key(key);
	if (*key == '\0' && !ctl->options.yes && !ctl->options.dry_run)
		return ctl_fail(CTL_USAGE, "an empty prefix means all keys. To delete everything, add --yes");
	return ctl_check_prefix(key);
}

/* Returns true if the bytes contain a control character other than a line end or a tab. */
static bool controls_terminal(const uint8_t *data, size_t size)
{
	for (size_t k = 0, length; k < size; k += length) {
		bool ends_line = data[k] == '\n' || (data[k] == '\r' && k + 1 < size && data[k + 1] == '\n');
		if (begins_with_control(data + k, size - k, &length) && !ends_line && data[k] != '\t')
			return true;
	}
	return false;
}

/* Prints the item's key and revision as an object that stays open. */
static void begin_item(struct json *json, const char *name, const struct kv_item *item)
{
	json_begin_object(json, name);
	json_bytes(json, "key", item->key, item->key_size);
	json_u64(json, "revision", item->revision);
}

/* As in the line protocol, details that are 0 or empty are left out. */
static void write_details(struct json *json, const struct kv_item *item)
{
	const struct kv_attributes *attributes = &item->attributes;
	if (attributes->flags != 0)
		json_u64(json, "flags", attributes->flags);
	if (attributes->lock_index != 0)
		json_u64(json, "lock_index", kv_lock_index(attributes));
	if (attributes->holder_size > 0)
		json_bytes(json, "holder", attributes->holder, attributes->holder_size);
	if (item->lease == 0)
		return;
	json_string(json, "mode", line_mode_name(attributes->attachment));
	json_u64_or_null(json, "left_ms", item->lease_left_ms != KV_LEASE_ENDLESS, item->lease_left_ms);
}

/* Prints a key as JSON, or as words of the line protocol. The words begin with the revision unless `tag` is NULL. */
static void print_item(struct key_value_client *client, const char *tag, const struct kv_item *item)
{
	if (client->ctl->options.json) {
		begin_item(&client->json, NULL, item);
		if (item->value != NULL)
			json_bytes(&client->json, "value", item->value, item->value_size);
		else if (!client->ctl->options.keys)
			json_null(&client->json, "value");
		write_details(&client->json, item);
		json_end_object(&client->json);
		return;
	}
	if (tag != NULL)
		printf("%s%" PRIu64 " ", tag, item->revision);
	ctl_print_word(stdout, item->key, item->key_size);
	if (item->value != NULL)
		ctl_add_word(stdout, item->value, item->value_size);
	uint8_t details[LINE_DETAILS_SIZE_MAX];
	(void)fwrite(details, 1, line_write_details(details, &(struct kv_details){item->attributes, item->lease, item->lease_left_ms, 0}),
		     stdout);
	(void)putchar('\n');
}

static void print_value(struct key_value_client *client, const struct kv_item *item)
{
	bool as_json = client->ctl->options.json;
	if (as_json)
		print_item(client, NULL, item);
	/* A value with control characters is printed quoted, so that the value cannot control the terminal. */
	else if (isatty(STDOUT_FILENO) == 1 && controls_terminal(item->value, item->value_size))
		ctl_print_word(stdout, item->value, item->value_size);
	else
		/* check_output reports write errors at the end. */
		(void)fwrite(item->value, 1, item->value_size, stdout);
	/* A terminal gets a line feed, so that the prompt starts on a new line. A script gets the exact bytes. */
	if (as_json || isatty(STDOUT_FILENO) == 1)
		(void)putchar('\n');
}

static void print_ttl(const struct ctl *ctl, uint64_t revision, bool has_ttl, uint64_t left_ms)
{
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		json_u64(&json, "revision", revision);
		json_u64_or_null(&json, "ttl_ms", has_ttl, left_ms);
		ctl_json_end(&json);
	} else if (has_ttl && left_ms >= 1000 && isatty(STDOUT_FILENO) == 1) {
		printf("%" PRIu64 "ms (%s)\n", left_ms, ctl_span(left_ms).text);
	} else if (has_ttl) {
		printf("%" PRIu64 "ms\n", left_ms); /* `raftctl expire` accepts a duration in this format. */
	} else {
		puts("never");
	}
}

static int fail_with(enum ctl_exit code, const struct reply_line *error)
{
	return ctl_fail(code, "%.*s", (int)error->value.size, (const char *)error->value.data);
}

static int reject_operations(const struct ctl *ctl, const struct reply_line *error)
{
	const char *first = ctl->arguments[0];
	if (begins(first, "if ") || begins(first, "equal ") || begins(first, "get ") || begins(first, "put ") || begins(first, "delete "))
		return ctl_fail(CTL_USAGE,
				"'%.60s' is one argument. Pass each word of an operation as a separate argument, for example: raftctl "
				"txn put KEY 'a value'",
				first);
	return fail_with(CTL_USAGE, error);
}

/* The parser and the store reject an operation with the same codes. If the request is well-formed, the error comes from the store. */
static bool is_aborted(const struct key_value_client *client, const struct reply_line *error)
{
	bool has_code = reply_line_is_error(error, LINE_E_BAD_REQUEST) || reply_line_is_error(error, LINE_E_TOO_BIG);
	bool names_operation = reply_line_next_step(error, &(size_t){0}) != 0;
	return has_code && names_operation && client->line.is_well_formed;
}

/* Reports a transaction that the store has rejected, because it could not complete one of the operations. */
static int report_aborted(const struct ctl *ctl, const struct reply_line *error)
{
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		json_bool(&json, "done", false);
		ctl_json_end(&json);
	}
	return fail_with(CTL_FAILED, error);
}

/* Sending the request --------------------------------------------------------------------------------- */

static struct bytes *add_option(struct bytes *word, const char *option, const char *argument)
{
	if (argument != NULL) {
		*word++ = bytes_of(option);
		*word++ = bytes_of(argument);
	}
	return word;
}

static struct line_request make_request(struct key_value_client *client)
{
	const struct ctl *ctl = client->ctl;
	const struct ctl_options *options = &ctl->options;
	const bool confirms_all = options->prefix && options->yes && ctl->arguments[0][0] == '\0';
	client->command = string_format("%s%s%s%s%s%s", ctl->command, options->stale ? " -s" : "", options->keys ? " -k" : "",
					options->prefix ? " -p" : "", confirms_all ? " --yes" : "", options->dry_run ? " -x" : "");
	struct bytes *word = add_option(client->words, "-t", options->ttl);
	word = add_option(word, "-l", options->lease);
	word = add_option(word, "-f", options->flags);
	if (is(client, "scan") || is(client, "range") || is(client, "count") || is(client, "expire") || is(client, "ttl") ||
	    is(client, "inspect"))
		*word++ = bytes_of("--");
	for (int k = 0; k < ctl->n_arguments; k++)
		*word++ = k > 0 && k == client->input_argument ? client->input : bytes_of(ctl->arguments[k]);
	return (struct line_request){client->command.text, client->words};
}

/* Sends the request and returns the first line of the reply. After an error it sets client->line.exit_code and returns NULL. */
static const struct reply_line *ask(struct key_value_client *client)
{
	const struct reply_line *line = line_client_ask(&client->line, make_request(client));
	if (line == NULL || line->kind != REPLY_ERROR || reply_line_is_error(line, LINE_E_PARTIAL))
		return line;
	if (is_aborted(client, line))
		return line_client_give_up(&client->line, report_aborted(client->ctl, line));
	if (is(client, "txn") && reply_line_is_error(line, LINE_E_BAD_REQUEST))
		return line_client_give_up(&client->line, reject_operations(client->ctl, line));
	return line_client_give_up(&client->line, line_client_report(&client->line, line));
}

/* Printing the reply --------------------------------------------------------------------------------- */

static struct kv_item item_of(const struct reply_line *line)
{
	return (struct kv_item){.key = line->key.data,
				.key_size = (uint16_t)line->key.size,
				.value = line->value.data,
				.value_size = (uint32_t)line->value.size,
				.revision = line->revision,
				.attributes = line->details.attributes,
				.lease = line->details.lease,
				.lease_left_ms = line->details.lease_left_ms};
}

static void print_key(struct key_value_client *client, const char *tag, const struct reply_line *line)
{
	struct kv_item item = item_of(line);
	if (client->ctl->options.dry_run) {
		if (item.lease_left_ms > 0 && kv_lock_kind_of(&item.attributes) != KV_LOCK_NONE) {
			client->n_spared++;
			return;
		}
		item = (struct kv_item){.key = item.key, .key_size = item.key_size, .revision = item.revision};
	}
	print_item(client, tag, &item);
	if (client->ctl->options.json && is(client, "inspect"))
		(void)putchar('\n');
	client->n_printed++;
}

/* The reply to ttl is only about the key's own TTL, but a lease can end the key, too. */
static void mention_lease(struct key_value_client *client)
{
	(void)fflush(stdout); /* The note follows the TTL also in a pipe. raftctl checks stdout before it exits. */
	const struct reply_line *line = line_client_ask(&client->line, LINE_REQUEST("inspect --", bytes_of(client->ctl->arguments[0])));
	if (line == NULL || line->kind != REPLY_KEY)
		return;
	const struct kv_details *details = &line->details;
	if (details->lease == 0 || details->attributes.attachment == KV_ATTACH_DETACH)
		return;
	if (details->lease_left_ms == KV_LEASE_ENDLESS)
		ctl_note("this is the key's own TTL. It also ends with its lease, which has no TTL");
	else
		ctl_note("this is the key's own TTL. It also ends with its lease, which has %s left unless it is renewed",
			 ctl_span(details->lease_left_ms).text);
}

static void mention_spared(uint64_t n_spared)
{
	if (n_spared == 0)
		return;
	(void)fflush(stdout); /* The note follows the result also in a pipe. raftctl checks stdout before it exits. */
	ctl_note("at feature level 11, a deletion by prefix spares locks and leases: %" PRIu64 ". To list them, run 'raftctl locks' and "
		 "'raftctl lease list'",
		 n_spared);
}

static int print_single(struct key_value_client *client)
{
	const struct ctl *ctl = client->ctl;
	const struct reply_line *line = ask(client);
	if (line == NULL)
		return client->line.exit_code;
	if (line->kind == REPLY_NOT_FOUND)
		return ctl_fail(CTL_NEGATIVE, "not found: %s", ctl->arguments[0]);
	if (line->kind == REPLY_KEY) {
		print_key(client, "", line);
	} else if (line->kind == REPLY_VALUE) {
		struct kv_item item = item_of(line);
		item.key = (const uint8_t *)ctl->arguments[0];
		item.key_size = (uint16_t)strlen(ctl->arguments[0]);
		print_value(client, &item);
	} else if (line->kind == REPLY_COUNT) {
		printf(ctl->options.json ? "{\"count\":%" PRIu64 "}\n" : "%" PRIu64 "\n", line->number);
		mention_spared(line->n_spared);
	} else if (line->kind == REPLY_TTL) {
		print_ttl(ctl, line->revision, line->number != KV_LEASE_ENDLESS, line->number);
		mention_lease(client);
	} else if (line->kind == REPLY_OK) {
		printf(ctl->options.json ? "{\"revision\":%" PRIu64 "}\n" : "OK %" PRIu64 "\n", line->revision);
	} else {
		return line_client_report(&client->line, line);
	}
	return CTL_OK;
}

/* `delete -p web` was probably meant for the folder web/ if that has keys, and must then not take website/ with it. */
static int check_neighbours(struct key_value_client *client)
{
	const char *prefix = client->ctl->arguments[0];
	const size_t size = strlen(prefix);
	uint64_t n_all = 0, n_in_folder = 0;
	if (client->ctl->options.yes || size == 0 || size == KV_KEY_SIZE_MAX || prefix[size - 1] == '/')
		return CTL_OK;
	const struct fixed_string folder = string_format("%s/", prefix);
	CTL_TRY(line_client_count(&client->line, folder.text, &n_in_folder));
	if (n_in_folder > 0)
		CTL_TRY(line_client_count(&client->line, prefix, &n_all));
	if (n_all <= n_in_folder)
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"the prefix has no slash at its end, so it also matches %" PRIu64 " %s outside the folder %s. Add the slash, or "
			"add --yes to delete all of them. Nothing was changed",
			n_all - n_in_folder, n_all - n_in_folder == 1 ? "key" : "keys", shell_quote(folder.text).text);
}

/* Prints the keys of a reply that begins with this line. Returns the first line after them, or NULL as line_client_read_next does. */
static const struct reply_line *print_keys(struct key_value_client *client, const char *tag, const struct reply_line *line)
{
	for (; line != NULL && line->kind == REPLY_KEY; line = line_client_read_next(&client->line))
		print_key(client, tag, line);
	return line;
}

/* After a failure, the list ends visibly incomplete. */
static int print_range(struct key_value_client *client)
{
	const struct reply_line *line = ask(client);
	if (!client->ctl->asks_bridge && !client->line.has_connected)
		return client->line.exit_code; /* The request failed before any member was asked. */
	if (client->ctl->options.json)
		json_begin_array(&client->json, NULL);
	line = print_keys(client, client->ctl->options.revisions ? "" : NULL, line);
	const int code = line != NULL && line->kind == REPLY_OK ? CTL_OK : line_client_report(&client->line, line);
	if (!client->ctl->options.json)
		return code != CTL_OK && client->n_printed > 0 ? ctl_mark_incomplete(code) : code;
	if (code == CTL_OK)
		json_end_array(&client->json);
	(void)putchar('\n');
	return code;
}

/* `delete -p --dry-run` is a scan of the prefix that leaves out the locks and anchors. */
static int print_deletable(struct key_value_client *client)
{
	struct ctl *ctl = client->ctl;
	ctl->command = "scan";
	ctl->options.keys = true;
	ctl->options.prefix = client->line.may_write = false;
	int code = print_range(client);
	(void)fflush(stdout); /* The summary follows the keys also in a pipe. raftctl checks stdout before it exits. */
	if (code == CTL_OK)
		ctl_note("dry run: %" PRIu64 " to delete. Nothing was changed", client->n_printed);
	mention_spared(client->n_spared);
	return code;
}

/* txn ------------------------------------------------------------------------------------------------------- */

/* Adds the numbers of the operations that were not executed. */
static void write_left_out(struct json *json, const struct reply_line *error)
{
	size_t at = 0;
	json_begin_array(json, "left_out");
	for (uint64_t step; (step = reply_line_next_step(error, &at)) != 0;)
		json_u64(json, NULL, step);
	json_end_array(json);
}

/* Prints the key whose condition has failed. */
static int print_mismatch(struct key_value_client *client, const struct reply_line *line)
{
	const struct kv_item item = item_of(line);
	if (!client->ctl->options.json) {
		print_item(client, "MISMATCH ", &item);
		return CTL_NEGATIVE;
	}
	struct json json = ctl_json_begin();
	json_bool(&json, "done", false);
	begin_item(&json, "mismatch", &item);
	json_end_object(&json);
	ctl_json_end(&json);
	return CTL_NEGATIVE;
}

/* Prints the last line of a transaction's reply. `keys` holds the JSON array elements for the keys that were read. */
static int print_end(struct key_value_client *client, const struct reply_line *line, const struct file_text *keys)
{
	bool done = line->kind == REPLY_OK;
	uint64_t revision = done ? line->revision : client->line.revision;
	if (!done && !reply_line_is_error(line, LINE_E_PARTIAL))
		return line->kind == REPLY_MISMATCH ? print_mismatch(client, line) : line_client_report(&client->line, line);
	if (client->ctl->options.json) {
		struct json json = ctl_json_begin();
		json_bool(&json, "done", done);
		if (done || !client->ctl->asks_bridge) /* The bridge's "ERR partial" line lacks the revision. */
			json_u64(&json, "revision", revision);
		json_begin_array(&json, "keys");
		(void)fwrite(keys->bytes, 1, keys->len, stdout);
		json_end_array(&json);
		if (!done)
			write_left_out(&json, line);
		ctl_json_end(&json);
	} else if (done) {
		printf("OK %" PRIu64 "\n", revision);
	}
	mention_spared(line->n_spared);
	return done ? CTL_OK : fail_with(CTL_FAILED, line);
}

/* The JSON document has the revision before the keys, but the reply has the revision last. So the keys are collected in memory first. */
static int print_transaction(struct key_value_client *client)
{
	struct file_text keys;
	client->json.file = file_text_open(&keys);
	const struct reply_line *line = print_keys(client, "KEY ", ask(client));
	file_text_close(client->json.file);
	int code = line != NULL ? print_end(client, line, &keys) : client->line.exit_code;
	free(keys.bytes);
	return code;
}

/* Running the command --------------------------------------------------------------------------------- */

static int run(struct key_value_client *client)
{
	const struct ctl *ctl = client->ctl;
	if (ctl->options.id != 0 && ctl->asks_bridge)
		return line_client_reject_id();
	if (ctl->options.id != 0 && !ctl->options.stale)
		return ctl_fail(CTL_USAGE, "this command goes to the leader. Leave out --id, which only a stale read (-s) accepts");
	CTL_TRY(check_ttls(client));
	CTL_TRY(is(client, "delete") ? check_delete(ctl) : read_input(client));
	if (ctl->options.dry_run)
		return print_deletable(client);
	if (is(client, "txn"))
		return print_transaction(client);
	if (is(client, "delete") && ctl->options.prefix)
		CTL_TRY(check_neighbours(client));
	return is(client, "scan") || is(client, "range") ? print_range(client) : print_single(client);
}

int ctl_kv(struct ctl *ctl)
{
	struct key_value_client client = {.ctl = ctl, .json.file = stdout};
	client.words = calloc((size_t)ctl->n_arguments + OTHER_WORDS_MAX, sizeof *client.words);
	if (client.words == NULL)
		return ctl_out_of_memory();
	line_client_init(&client.line, ctl, is(&client, "put") || is(&client, "expire") || is(&client, "delete") || is(&client, "txn"));
	int code = run(&client);
	line_client_fini(&client.line);
	free(client.words);
	return code;
}
