/*
 * raftctl get, scan, range, count, put, expire, ttl, delete and txn. The command line is turned into a request of the line protocol, and
 * the answer is printed. Normally an engine in this process executes the request. If the user cannot read an access key, the bridge
 * executes it instead. Such a user's `status` also goes to the bridge.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/base/key_space.h"
#include "bridge/line/line_protocol.h"
#include "bridge/raftctl/call.h"
#include "bridge/raftctl/connection.h"
#include "bridge/raftctl/items.h"
#include "daemon/base/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct value {
	int argument_index;
	uint8_t *data; /* the value's bytes, allocated with malloc; NULL: no value was read */
	uint32_t size;
};

struct client {
	const struct ctl *ctl;
	struct ctl_links *links; /* NULL: requests go to the bridge */
	struct buffer unread_lines;
	uint64_t revision, deleted; /* The revision and the number of deleted keys from the engine's last answer. */
	struct line_protocol protocol;
	struct speaker speaker;
	const char *command;
	/* the value read from the command line or standard input, if any; the request uses it in place of the argument */
	struct value value;
	uint8_t last_key[KV_KEY_SIZE_MAX]; /* scan and range continue after this key. */
	size_t last_key_size;		   /* the size of the last key that a scan has printed; 0: the scan starts at the beginning */
	/* the connection to the bridge; requests that go directly to the members are also built in its buffer */
	struct connection connection;
	struct ctl_items items;
	int exit_code; /* the exit status after ask() or read_next() has returned NULL */
};

/* Checking arguments and printing results ------------------------------------------------------------- */

int ctl_check_key(const char *key)
{
	size_t size = strlen(key);
	if (size >= 1 && size <= KV_KEY_SIZE_MAX)
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "the key has %zu bytes. 1 to %u are allowed", size, KV_KEY_SIZE_MAX);
}

static bool is_dash(const char *text)
{
	return strcmp(text, "-") == 0;
}

/* Copies the argument with this index into *ret_value. For "-" it reads standard input. After an error nothing has to be freed. */
static int read_value(const struct ctl *ctl, int argument, struct value *ret_value)
{
	const char *text = ctl->arguments[argument];
	bool reads = is_dash(text);
	uint8_t *data = malloc(KV_VALUE_SIZE_MAX + 1u);
	*ret_value = (struct value){.argument_index = argument};
	if (data == NULL)
		return ctl_out_of_memory();
	size_t size = reads ? fread(data, 1, KV_VALUE_SIZE_MAX + 1u, stdin) : strlen(text);
	int code = CTL_OK;
	if (reads && ferror(stdin) != 0)
		code = ctl_fail(CTL_FAILED, "cannot read the value from standard input: %s", strerror(errno));
	else if (size > KV_VALUE_SIZE_MAX)
		code = ctl_fail(CTL_USAGE, "the value is too long: at most %u bytes are allowed", KV_VALUE_SIZE_MAX);
	else if (!reads)
		memcpy(data, text, size);
	if (code != CTL_OK) {
		free(data);
		return code;
	}
	ret_value->data = data;
	ret_value->size = (uint32_t)size;
	return CTL_OK;
}

/* Returns the argument index of the value in the txn step at *at, and advances *at to the next step. Returns 0 if the step has no value or
 * is malformed. The parser of the line protocol reports malformed steps later. */
static int next_value(const struct ctl *ctl, int *at)
{
	const char *step = ctl->arguments[*at];
	bool puts = strcmp(step, "put") == 0;
	int key = *at + 1;
	if (puts && key < ctl->n_arguments && strcmp(ctl->arguments[key], "-t") == 0)
		key += 2;
	if (puts && key < ctl->n_arguments && strcmp(ctl->arguments[key], "--") == 0)
		key++;
	bool has_value = puts || strcmp(step, "equal") == 0;
	*at = key + (has_value || strcmp(step, "if") == 0 ? 2 : 1);
	return has_value && key + 1 < ctl->n_arguments ? key + 1 : 0;
}

/* Reads standard input if one value in the steps of txn is "-". */
static int read_step_value(const struct ctl *ctl, struct value *ret_value)
{
	int from_input = 0;
	*ret_value = (struct value){.argument_index = 0};
	for (int at = 0; at < ctl->n_arguments;) {
		int argument = next_value(ctl, &at);
		if (argument == 0 || !is_dash(ctl->arguments[argument]))
			continue;
		if (from_input != 0)
			return ctl_fail(CTL_USAGE,
					"two values are '-', but standard input has only one value. Nothing was "
					"written");
		from_input = argument;
	}
	return from_input != 0 ? read_value(ctl, from_input, ret_value) : CTL_OK;
}

static int check_delete(const struct ctl *ctl)
{
	const char *key = ctl->arguments[0];
	if (!ctl->options.prefix && ctl->options.yes)
		return ctl_fail(CTL_USAGE, "--yes is only for delete -p");
	if (!ctl->options.prefix)
		return ctl_check_key(key);
	if (strlen(key) > KV_KEY_SIZE_MAX)
		return ctl_fail(CTL_USAGE, "a prefix has at most %u bytes", KV_KEY_SIZE_MAX);
	if (*key == '\0' && !ctl->options.yes)
		return ctl_fail(CTL_USAGE, "an empty prefix means all keys. To delete everything, add --yes");
	return CTL_OK;
}

/* Returns true if the bytes contain a control character other than a line end or a tab. C1 controls count too, both as single bytes and in
 * UTF-8. */
static bool controls_terminal(const uint8_t *data, size_t size)
{
	unsigned n_following = 0; /* Number of continuation bytes that the current UTF-8 character still needs. */
	for (size_t k = 0; k < size; k++) {
		uint8_t byte = data[k];
		bool follows = n_following > 0 && (byte & 0xc0) == 0x80;
		bool ends_line = byte == '\n' || (byte == '\r' && k + 1 < size && data[k + 1] == '\n');
		bool is_c1 = byte >= 0x80 && byte < 0xa0 && (!follows || data[k - 1] == 0xc2);
		if ((byte < 0x20 && !ends_line && byte != '\t') || byte == 0x7f || is_c1)
			return true;
		n_following = follows ? n_following - 1 : byte >= 0xf0 ? 3 : byte >= 0xe0 ? 2 : byte >= 0xc2 ? 1 : 0;
	}
	return false;
}

static int print_value(const struct ctl *ctl, struct ctl_items *items, const struct kv_item *item)
{
	if (ctl->options.json)
		ctl_items_print(items, item);
	/* A value with control characters is printed quoted, so that the value cannot control the terminal. */
	else if (isatty(STDOUT_FILENO) == 1 && controls_terminal(item->value, item->value_size))
		ctl_print_word(stdout, item->value, item->value_size);
	else
		/* check_output reports write errors at the end. */
		(void)fwrite(item->value, 1, item->value_size, stdout);
	/* A terminal gets a line feed, so that the prompt starts on a new line. A script gets the exact bytes. */
	if (ctl->options.json || isatty(STDOUT_FILENO) == 1)
		(void)putchar('\n');
	return CTL_OK;
}

static int print_revision(const struct ctl *ctl, uint64_t revision)
{
	printf(ctl->options.json ? "{\"revision\":%llu}\n" : "OK %llu\n", (unsigned long long)revision);
	return CTL_OK;
}

static int print_count(const struct ctl *ctl, uint64_t count)
{
	printf(ctl->options.json ? "{\"count\":%llu}\n" : "%llu\n", (unsigned long long)count);
	return CTL_OK;
}

static int print_ttl(const struct ctl *ctl, uint64_t revision, const uint64_t *left_ms)
{
	if (ctl->options.json) {
		struct json json = {.file = stdout};
		json_begin_object(&json, NULL);
		json_u64(&json, "revision", revision);
		if (left_ms == NULL)
			json_null(&json, "ttl_ms");
		else
			json_u64(&json, "ttl_ms", *left_ms);
		json_end_object(&json);
		(void)putchar('\n');
	} else if (left_ms == NULL) {
		puts("never");
	} else {
		printf("%llums\n", (unsigned long long)*left_ms); /* `raftctl expire` accepts a duration in this format. */
	}
	return CTL_OK;
}

/* Recognizes a txn step that was quoted as one argument, such as 'put a b'. */
static bool is_whole_step(const char *argument)
{
	return begins(argument, "if ") || begins(argument, "equal ") || begins(argument, "get ") ||
	       begins(argument, "put ") || begins(argument, "delete ");
}

static int refuse_steps(const struct ctl *ctl, const char *problem)
{
	if (is_whole_step(ctl->arguments[0]))
		return ctl_fail(CTL_USAGE,
				"'%.60s' is one argument. Write each word of a step as an argument of its own, for "
				"example: raftctl txn put KEY 'a value'",
				ctl->arguments[0]);
	return ctl_fail(CTL_USAGE, "%s", problem);
}

/* Choosing between bridge and engine ------------------------------------------------------------------ */

bool ctl_needs_bridge(struct ctl *ctl)
{
	static const char *const names[] = {"private/operator.key", "private/bridge.key"};
	char path[KEY_PATH_SIZE];
	if (ctl->options.key_path != NULL || ctl_read_access(ctl))
		return false;
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if (key_path(ctl->options.config_path, names[k], path) != NULL && access(path, R_OK) < 0 &&
		    errno == EACCES)
			return true;
	return false;
}

/* Sending the request --------------------------------------------------------------------------------- */

static bool add_option(struct connection *connection, bool given, const char *option, const char *argument)
{
	return !given ||
	       (connection_add(connection, option) && (argument == NULL || connection_add(connection, argument)));
}

static bool add_request(struct client *client)
{
	const struct ctl_options *options = &client->ctl->options;
	struct connection *connection = &client->connection;
	static const char *const take_dashes[] = {"scan", "range", "count", "expire", "ttl"};
	bool done = connection_begin(connection, client->command) &&
		    add_option(connection, options->stale, "-s", NULL) &&
		    add_option(connection, options->keys, "-k", NULL) &&
		    add_option(connection, options->ttl != NULL, "-t", options->ttl) &&
		    add_option(connection, options->prefix, "-p", NULL);
	if (client->last_key_size > 0)
		done = done && connection_add(connection, "-a") &&
		       connection_add_bytes(connection, client->last_key, client->last_key_size);
	for (size_t k = 0; k < sizeof take_dashes / sizeof take_dashes[0]; k++)
		if (strcmp(client->command, take_dashes[k]) == 0)
			done = done && connection_add(connection, "--");
	for (int k = 0; done && k < client->ctl->n_arguments; k++)
		done = client->value.data != NULL && k == client->value.argument_index
			       ? connection_add_bytes(connection, client->value.data, client->value.size)
			       : connection_add(connection, client->ctl->arguments[k]);
	return done;
}

static bool may_write(const char *command)
{
	static const char *const names[] = {"put", "expire", "delete", "txn"};
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if (strcmp(command, names[k]) == 0)
			return true;
	return false;
}

/* Prints the error and returns its exit status. `error` is the answer line, or NULL if the bridge did not answer. */
static int report(const struct client *client, const char *error)
{
	static const struct {
		const char *begin;
		enum ctl_exit code;
	} rows[] = {{"ERR bad_request ", CTL_USAGE},
		    {"ERR too_big ", CTL_USAGE},
		    {"ERR no_quorum ", CTL_TIMEOUT},
		    {"ERR unknown ", CTL_TIMEOUT},
		    {"ERR busy ", CTL_TIMEOUT},
		    {"ERR ", CTL_FAILED}};
	if (error != NULL && strcmp(client->command, "txn") == 0 && begins(error, rows[0].begin))
		return refuse_steps(client->ctl, error + strlen(rows[0].begin));
	if (client->deleted > 0)
		return ctl_fail(CTL_TIMEOUT,
				"the request failed. %" PRIu64
				" keys were deleted before that. Run the command again for the others",
				client->deleted);
	/* The engine's messages for timeouts are worded for the bridge, so raftctl replaces them. */
	if (client->links != NULL && error != NULL && begins(error, "ERR unknown no answer"))
		return ctl_fail(CTL_TIMEOUT,
				"no answer in time. The change may or may not have taken effect: check before "
				"you repeat it");
	if (client->links != NULL && error != NULL && !begins(error, "ERR unknown ") &&
	    strstr(error, "request_timeout_ms") != NULL)
		return ctl_fail(CTL_TIMEOUT, "no %s answered in time.%s Run 'raftctl status'",
				client->ctl->options.stale ? "member" : "leader",
				may_write(client->command) ? " Nothing was changed." : "");
	for (size_t k = 0; error != NULL && k < sizeof rows / sizeof rows[0]; k++)
		if (begins(error, rows[k].begin) && strchr(error + strlen("ERR "), ' ') != NULL)
			return ctl_fail(rows[k].code, "%s", strchr(error + strlen("ERR "), ' ') + 1);
	if (error != NULL)
		return ctl_fail(CTL_FAILED, "the bridge sent an answer that this version of raftctl cannot read");
	return ctl_fail(CTL_TIMEOUT, "%s%s", client->connection.error_text,
			may_write(client->command)
				? ". A change may or may not have taken effect: check before you repeat it"
				: "");
}

static char *give_up(struct client *client, int code)
{
	client->exit_code = code;
	return NULL;
}

static char *read_next(struct client *client)
{
	struct buffer *unread_lines = &client->unread_lines;
	char *line;
	if (client->links == NULL)
		return connection_read(&client->connection, &line) ? line : give_up(client, report(client, NULL));
	char *end =
		unread_lines->len > 0 ? memchr(unread_lines->bytes + unread_lines->at, '\n', unread_lines->len) : NULL;
	if (end == NULL)
		return give_up(client, ctl_out_of_memory());
	line = (char *)unread_lines->bytes + unread_lines->at;
	*end = '\0';
	unread_lines->at += (uint32_t)(end + 1 - line);
	unread_lines->len -= (uint32_t)(end + 1 - line);
	return line;
}

/* Sends the request to the bridge. If the bridge stops before it has read the request, the request is sent again to the restarted
 * bridge. */
static char *ask_bridge(struct client *client)
{
	const struct ctl_options *options = &client->ctl->options;
	uint64_t end_us = ctl_deadline_us(client->ctl);
	/* Without a bridge, `status` fails with CTL_FAILED. CTL_UNREACHABLE would claim that no member answers, although no member was
	 * asked. */
	enum ctl_exit without_bridge = strcmp(client->command, "status") == 0 ? CTL_FAILED : CTL_UNREACHABLE;
	char *line;
	do {
		connection_close(&client->connection);
		if (!connection_open(&client->connection, options->config_path))
			return give_up(client, ctl_fail(without_bridge, "%s", client->connection.error_text));
		/* Without --timeout, raftctl waits longer so that the bridge times out first. Only the bridge's answer can say whether a
		 * write took effect. */
		connection_limit(&client->connection,
				 options->timeout_given ? options->timeout_ms : 4u * options->timeout_ms);
		if (!add_request(client))
			return give_up(client, ctl_out_of_memory());
		if (connection_ask(&client->connection, &line))
			return line;
	} while (connection_is_unread(&client->connection) && clock_us(CLOCK_MONOTONIC) < end_us);
	return give_up(client, report(client, NULL));
}

static void take_answer(void *arg, const struct answer *answer)
{
	struct client *client = arg;
	struct output output = {.pool = &client->links->pool, .buffer = &client->unread_lines};
	client->revision = answer->number;
	client->deleted = answer->total;
	client->protocol.codec.write(&client->speaker, answer, &output);
}

static char *ask_engine(struct client *client)
{
	struct ctl_call call = {.links = client->links, .deadline_us = ctl_deadline_us(client->ctl)};
	struct connection *request = &client->connection;
	struct codec_input input = {0};
	int code = CTL_OK;
	if (!add_request(client) || !connection_end(request))
		return give_up(client, ctl_out_of_memory());
	if (client->protocol.codec.read(&client->speaker, (uint8_t *)request->line, request->len, &input) != CODEC_CALL)
		take_answer(client, &(struct answer){.kind = ANSWER_PROBLEM, .problem = &input.problem});
	else if (client->links->engine == NULL && ctl_open(client->ctl, client->ctl->options.id, client->links) != 0)
		code = CTL_FAILED;
	else
		code = ctl_call_keys(&call, &input.call, take_answer, client);
	return code == CTL_OK ? read_next(client) : give_up(client, code);
}

/* Sends the request and returns the first line of the answer. After an error it sets client->exit_code and returns NULL. */
static char *ask(struct client *client)
{
	char *line = client->links != NULL ? ask_engine(client) : ask_bridge(client);
	if (line != NULL && begins(line, "ERR ") && !begins(line, "ERR partial "))
		return give_up(client, report(client, line));
	return line;
}

/* Printing the answer --------------------------------------------------------------------------------- */

/* Splits the text into words and decodes them in place. Returns false if the text is malformed or empty. */
static bool split(char *text, struct line *ret_line)
{
	return line_split((uint8_t *)text, strlen(text), ret_line) == LINE_OK && ret_line->n_words > 0;
}

static uint64_t number_of(const struct line *line, unsigned k)
{
	uint64_t number = 0;
	return k < line->n_words && line_read_u64(&line->words[k], &number) ? number : 0;
}

/* Converts a line "KEY REVISION KEY [VALUE]" to an item. */
static struct kv_item item_of(const struct line *line)
{
	struct kv_item item = {.revision = number_of(line, 1)};
	if (line->n_words > 2) {
		item.key = line->words[2].data;
		item.key_size = (uint16_t)line->words[2].size;
	}
	if (line->n_words > 3) {
		item.value = line->words[3].data;
		item.value_size = (uint32_t)line->words[3].size;
	}
	return item;
}

static int print_single(struct client *client, char *text)
{
	const struct ctl *ctl = client->ctl;
	struct line line;
	bool is_value = begins(text, "VALUE "), is_count = begins(text, "COUNT "), is_ttl = begins(text, "TTL ");
	if (begins(text, "NOT_FOUND"))
		return ctl_fail(CTL_NEGATIVE, "not found: %s", ctl->arguments[0]);
	if (!split(text, &line) || line.n_words < (is_value || is_count || is_ttl ? 3 : 2))
		return report(client, "");
	uint64_t revision = number_of(&line, 1), number = number_of(&line, 2);
	if (is_value) {
		const struct kv_item item = {.key = (const uint8_t *)ctl->arguments[0],
					     .key_size = (uint16_t)strlen(ctl->arguments[0]),
					     .value = line.words[2].data,
					     .value_size = (uint32_t)line.words[2].size,
					     .revision = revision};
		return print_value(ctl, &client->items, &item);
	}
	if (is_count)
		return print_count(ctl, number);
	if (is_ttl)
		/* The answer's third word is either the TTL as a number or the word "never". */
		return print_ttl(ctl, revision, line.words[2].data[0] == 'n' ? NULL : &number);
	return print_revision(ctl, revision);
}

/* Prints the keys of one answer. Sets *ret_more if more keys follow after client->last_key. */
static int print_page(struct client *client, char *text, bool *ret_more)
{
	struct line line;
	while (begins(text, "KEY ")) {
		if (!split(text, &line))
			return report(client, "");
		const struct kv_item item = item_of(&line);
		ctl_items_print(&client->items, &item);
		text = read_next(client);
		if (text == NULL)
			return client->exit_code;
	}
	*ret_more = begins(text, "MORE ");
	if (!*ret_more)
		return begins(text, "OK ") ? CTL_OK : report(client, text);
	if (!split(text, &line) || line.n_words != 3 || line.words[2].size > sizeof client->last_key)
		return report(client, "");
	memcpy(client->last_key, line.words[2].data, line.words[2].size);
	client->last_key_size = line.words[2].size;
	return CTL_OK;
}

static int print_range(struct client *client)
{
	bool more = false;
	char *text = ask(client);
	if (client->links != NULL && client->links->engine == NULL)
		return client->exit_code; /* The request failed before any member was asked. */
	ctl_items_begin(&client->items);
	int code = text != NULL ? print_page(client, text, &more) : client->exit_code;
	while (code == CTL_OK && more) {
		text = ask(client);
		code = text != NULL ? print_page(client, text, &more) : client->exit_code;
	}
	return ctl_items_end(&client->items, code);
}

/* Prints the bridge's status line for each member unchanged. */
static int print_status(struct client *client)
{
	bool has_leader = false, has_answer = false;
	char *text = ask(client);
	for (; text != NULL && begins(text, "member "); text = read_next(client)) {
		has_leader |= strstr(text, " leader term ") != NULL;
		has_answer |= strstr(text, " term ") != NULL;
		puts(text);
	}
	if (text == NULL)
		return client->exit_code;
	return has_leader ? CTL_OK : has_answer ? CTL_NEGATIVE : CTL_UNREACHABLE;
}

/* txn ------------------------------------------------------------------------------------------------------- */

/* Reports the steps that were not executed. The text looks like "ERR partial step 65, 66: not executed …". */
static int print_left_out(struct client *client, const char *text)
{
	const char *at = text + strcspn(text, "0123456789");
	if (client->items.as_json) {
		json_begin_array(&client->items.json, "left_out");
		while (*at >= '0' && *at <= '9') {
			char *end;
			json_u64(&client->items.json, NULL, strtoull(at, &end, 10));
			at = end + strspn(end, ", ");
		}
		json_end_array(&client->items.json);
	}
	return ctl_fail(CTL_FAILED, "%s", text + strlen("ERR partial "));
}

/* Prints the last line of a transaction's answer. `keys` holds the JSON array elements for the keys that were read. */
static int print_end(struct client *client, char *text, const char *keys, size_t keys_size)
{
	struct ctl_items *items = &client->items;
	struct line line;
	bool done = begins(text, "OK "), refused = begins(text, "MISMATCH ");
	uint64_t revision = done ? strtoull(text + 3, NULL, 10) : client->revision;
	int code = CTL_OK;
	if (!done && !refused && !begins(text, "ERR partial "))
		return report(client, text);
	if (items->as_json) {
		json_begin_object(&items->json, NULL);
		json_bool(&items->json, "done", done);
	}
	/* A partly executed transaction has no revision if the bridge answered, because the bridge's "ERR partial" line lacks the
	 * revision. */
	if (items->as_json && !refused && (done || client->links != NULL))
		json_u64(&items->json, "revision", revision);
	if (items->as_json && !refused) {
		json_begin_array(&items->json, "keys");
		(void)fwrite(keys, 1, keys_size, stdout);
		json_end_array(&items->json);
	}
	if (refused) {
		code = CTL_NEGATIVE;
		if (!split(text, &line))
			return report(client, "");
		const struct kv_item item = item_of(&line);
		ctl_items_print_mismatch(items, &item);
	} else if (!done) {
		code = print_left_out(client, text);
	} else if (!items->as_json) {
		printf("OK %" PRIu64 "\n", revision);
	}
	if (items->as_json) {
		json_end_object(&items->json);
		(void)putchar('\n');
	}
	return code;
}

/* The JSON document has the revision before the keys, but the answer has the revision last. So the keys are collected in memory first. */
static int print_transaction(struct client *client)
{
	struct ctl_items *items = &client->items;
	char *keys = NULL;
	size_t keys_size = 0;
	FILE *memory = open_memstream(&keys, &keys_size);
	if (memory == NULL)
		return ctl_out_of_memory();
	items->json.file = memory;
	char *text = ask(client);
	while (text != NULL && begins(text, "KEY ")) {
		struct line line;
		if (!split(text, &line))
			break; /* print_end reports the malformed line. */
		const struct kv_item item = item_of(&line);
		ctl_items_print_read(items, &item, line.n_words > 3);
		text = read_next(client);
	}
	if (fclose(memory) != 0 && text != NULL)
		text = give_up(client, ctl_out_of_memory());
	items->json = (struct json){.file = stdout};
	int code = text != NULL ? print_end(client, text, keys, keys_size) : client->exit_code;
	free(keys);
	return code;
}

/* Running the command --------------------------------------------------------------------------------- */

static int run(struct client *client)
{
	if (strcmp(client->command, "status") == 0)
		return print_status(client);
	if (strcmp(client->command, "txn") == 0)
		return print_transaction(client);
	if (strcmp(client->command, "scan") == 0 || strcmp(client->command, "range") == 0)
		return print_range(client);
	char *text = ask(client);
	return text != NULL ? print_single(client, text) : client->exit_code;
}

static int check_id(const struct ctl *ctl)
{
	if (ctl->options.id != 0 && ctl->asks_bridge)
		return ctl_fail(CTL_USAGE, "--id asks a member, and this user cannot read an access key of this host. "
					   "Leave out --id to ask the bridge at its socket, or run raftctl as root");
	if (ctl->options.id != 0 && !ctl->options.stale)
		return ctl_fail(CTL_USAGE,
				"this asks the leader. Leave out --id, or add -s to read the copy of one member");
	return CTL_OK;
}

int ctl_kv(struct ctl *ctl)
{
	struct ctl_links links = {0};
	struct client client = {.ctl = ctl,
				.links = ctl->asks_bridge ? NULL : &links,
				.command = ctl->command,
				.connection = {.fd = -1},
				.items = ctl_items_for(ctl)};
	int code = check_id(ctl);
	line_protocol_init(&client.protocol);
	client.speaker = (struct speaker){.codec = &client.protocol.codec, .space = &key_space_all};
	if (code == CTL_OK && strcmp(client.command, "delete") == 0)
		code = check_delete(ctl);
	else if (code == CTL_OK && strcmp(client.command, "put") == 0)
		code = read_value(ctl, 1, &client.value);
	else if (code == CTL_OK && strcmp(client.command, "txn") == 0)
		code = read_step_value(ctl, &client.value);
	if (code == CTL_OK)
		code = run(&client);
	buffer_release(&links.pool, &client.unread_lines);
	ctl_links_close(&links);
	line_protocol_fini(&client.protocol);
	connection_close(&client.connection);
	free(client.value.data);
	return code;
}
