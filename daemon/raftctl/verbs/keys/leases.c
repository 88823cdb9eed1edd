/* raftctl lease and raftctl locks. Both send requests of the line protocol. */
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/verbs/keys/commands.h"
#include "kv/catalog/names.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/http_layout.h"

#include <inttypes.h>
#include <poll.h>
#include <search.h>
#include <stdlib.h>

#define WORDS_MAX 4U /* The longest request has "--" and three arguments. */
#define RENEWALS_PER_TTL 3U
#define RENEWAL_PAUSE_MAX_MS 60000U
#define SHOWN_VALUE_MAX 60U
#define KEY_COLUMN_WIDTH 24U

struct lease_client {
	struct ctl *ctl;
	struct line_client line;
	struct json json;
	uint64_t n_printed;
	bool outlasts_full_disks; /* A full disk counts as a timeout, after which the request is repeated. */
	void *names;		  /* a tree of struct lease_name, for tsearch */
	struct reply_line reply;  /* This is the line that was read last. */
};

struct lease_name {
	uint64_t id;
	size_t size;
	uint8_t bytes[];
};

/* Requests --------------------------------------------------------------------------------------------- */

static struct quoted_key quote_argument(const struct lease_client *client, int number)
{
	return key_quote(bytes_of(client->ctl->arguments[number]));
}

static int no_lease(const struct lease_client *client)
{
	return ctl_fail(CTL_NEGATIVE, "there is no lease %s: it has expired, was revoked, or never existed",
			quote_argument(client, 0).text);
}

static int accept_reply(struct lease_client *client, const struct reply_line *line)
{
	if (line == NULL)
		return client->line.exit_code;
	if (line->kind == REPLY_ERROR || line->kind == REPLY_UNREADABLE) {
		int code = line_client_report(&client->line, line);
		return client->outlasts_full_disks && reply_line_is_error(line, LINE_E_DISK_FULL) ? CTL_TIMEOUT : code;
	}
	client->reply = *line;
	return line->kind == REPLY_NOT_FOUND ? no_lease(client) : CTL_OK;
}

/* Sends the command with the arguments of the command line. */
static int ask(struct lease_client *client, const char *command)
{
	const struct ctl *ctl = client->ctl;
	struct bytes words[WORDS_MAX + 1] = {bytes_of("--")};
	raft_assert((unsigned)ctl->n_arguments < WORDS_MAX);
	for (int k = 0; k < ctl->n_arguments; k++)
		words[k + 1] = bytes_of(ctl->arguments[k]);
	return accept_reply(client, line_client_ask(&client->line, (struct line_request){command, words}));
}

/* Calls `visit` for each item of a listing. */
static int for_each(struct lease_client *client, const char *command, const char *argument, int (*visit)(struct lease_client *client))
{
	const struct line_request request = LINE_REQUEST(command, bytes_of("--"), bytes_of(argument));
	CTL_TRY(accept_reply(client, line_client_ask(&client->line, request)));
	while (client->reply.kind == REPLY_KEY) {
		CTL_TRY(visit(client));
		CTL_TRY(accept_reply(client, line_client_read_next(&client->line)));
	}
	return client->reply.kind == REPLY_OK ? CTL_OK : line_client_report(&client->line, &client->reply);
}

/* Output ----------------------------------------------------------------------------------------------- */

static struct ctl_span span_of(uint64_t ms)
{
	return ms == KV_LEASE_ENDLESS ? (struct ctl_span){"never"} : ctl_span(ms);
}

static void json_span(struct json *json, const char *name, uint64_t ms)
{
	json_u64_or_null(json, name, ms != KV_LEASE_ENDLESS, ms);
}

static void json_word(struct json *json, const char *name, struct bytes word)
{
	if (word.data != NULL)
		json_bytes(json, name, word.data, word.size);
	else
		json_null(json, name);
}

static void print_line(struct bytes word)
{
	ctl_print_word(stdout, word.data, word.size);
	(void)putchar('\n');
}

/* Prints a listing as a table or as a JSON array. After a failure, it ends visibly incomplete. */
static int print_list(struct lease_client *client, const char *command, const char *prefix, int (*print)(struct lease_client *client))
{
	bool as_json = client->ctl->options.json;
	if (as_json)
		json_begin_array(&client->json, NULL);
	int code = for_each(client, command, prefix, print);
	if (!as_json)
		return code != CTL_OK && client->n_printed > 0 ? ctl_mark_incomplete(code) : code;
	if (code == CTL_OK)
		json_end_array(&client->json);
	(void)putchar('\n');
	return code;
}

/* raftctl lease ---------------------------------------------------------------------------------------- */

static int run_change(struct lease_client *client, const char *command)
{
	const struct ctl *ctl = client->ctl;
	CTL_TRY(ask(client, command));
	if (client->reply.kind == REPLY_MISMATCH)
		return ctl_fail(CTL_NEGATIVE, "%s exists already, as a lease or as a key. Choose another name",
				quote_argument(client, 0).text);
	if (client->reply.kind == REPLY_HELD)
		return ctl_fail(CTL_HELD, "%s exists, and this lease does not hold it. See 'raftctl locks'",
				quote_argument(client, 1).text);
	printf(ctl->options.json ? "{\"revision\":%" PRIu64 "}\n" : "OK %" PRIu64 "\n", client->reply.revision);
	return CTL_OK;
}

/* The first call sets *id. The anchor's revision does not identify a lease, because its value can be changed. */
static int check_same_lease(struct lease_client *client, uint64_t *id)
{
	CTL_TRY(ask(client, "inspect"));
	if (client->reply.details.attributes.attachment != KV_ATTACH_ANCHOR)
		return no_lease(client);
	if (*id != 0 && *id != client->reply.details.lease)
		return ctl_fail(CTL_NEGATIVE, "the lease has ended, and a new one has its name");
	*id = client->reply.details.lease;
	return CTL_OK;
}

static int run_keep_alive(struct lease_client *client, const char *command)
{
	uint64_t id = 0;
	client->line.may_write = false; /* A renewal with an unknown outcome needs no check before it is repeated. */
	client->outlasts_full_disks = true;
	for (;;) {
		uint64_t sent_ms = clock_us(CLOCK_MONOTONIC) / 1000, pause_ms = CONNECTION_RETRY_US / 1000;
		if (!client->ctl->asks_bridge)
			ctl_follow_members(client->ctl);
		int code = check_same_lease(client, &id);
		if (code == CTL_OK)
			code = ask(client, command);
		if (code == CTL_OK) {
			pause_ms = client->reply.number / RENEWALS_PER_TTL;
			pause_ms = pause_ms < RENEWAL_PAUSE_MAX_MS ? pause_ms : RENEWAL_PAUSE_MAX_MS;
		} else if (code != CTL_TIMEOUT && code != CTL_UNREACHABLE) {
			return code;
		}
		uint64_t spent_ms = (clock_us(CLOCK_MONOTONIC) / 1000) - sent_ms;
		(void)poll(NULL, 0, spent_ms < pause_ms ? (int)(pause_ms - spent_ms) : 0);
	}
}

/* Prints a row of the table, or begins a JSON object that stays open. */
static void begin_lease(struct lease_client *client)
{
	const struct kv_details *details = &client->reply.details;
	uint64_t ttl_ms = details->attributes.ttl_ms != 0 ? details->attributes.ttl_ms : KV_LEASE_ENDLESS;
	if (client->ctl->options.json) {
		json_begin_object(&client->json, NULL);
		json_word(&client->json, "name", client->reply.key);
		json_u64(&client->json, "revision", client->reply.revision);
		json_span(&client->json, "ttl_ms", ttl_ms);
		json_span(&client->json, "left_ms", details->lease_left_ms);
		return;
	}
	if (client->n_printed++ == 0)
		printf("%-7s %-7s name\n", "ttl", "left");
	printf("%-7s %-7s ", span_of(ttl_ms).text, span_of(details->lease_left_ms).text);
	print_line(client->reply.key);
}

static int print_lease(struct lease_client *client)
{
	begin_lease(client);
	if (client->ctl->options.json)
		json_end_object(&client->json);
	return CTL_OK;
}

static int run_list(struct lease_client *client, const char *command)
{
	return print_list(client, command, client->ctl->n_arguments > 0 ? client->ctl->arguments[0] : "", print_lease);
}

static int print_leased_key(struct lease_client *client)
{
	if (client->ctl->options.json) {
		json_begin_object(&client->json, NULL);
		json_word(&client->json, "key", client->reply.key);
		json_end_object(&client->json);
	} else {
		printf("%s  ", client->n_printed++ == 1 ? "keys:\n" : "");
		print_line(client->reply.key);
	}
	return CTL_OK;
}

static int run_show(struct lease_client *client, const char *command)
{
	CTL_TRY(ask(client, command));
	if (client->reply.details.attributes.attachment != KV_ATTACH_ANCHOR || client->reply.details.lease_left_ms == 0)
		return no_lease(client);
	begin_lease(client);
	if (client->ctl->options.json)
		json_begin_array(&client->json, "keys");
	CTL_TRY(for_each(client, "lease keys", client->ctl->arguments[0], print_leased_key));
	if (client->ctl->options.json) {
		json_end_array(&client->json);
		ctl_json_end(&client->json);
	}
	return CTL_OK;
}

static int run_with_client(struct ctl *ctl, int (*run)(struct lease_client *client, const char *command), const char *command)
{
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "this command goes to the leader. Leave out --id");
	struct lease_client client = {.ctl = ctl, .json.file = stdout};
	line_client_init(&client.line, ctl, run == run_change);
	int code = run(&client, command);
	line_client_fini(&client.line);
	return code;
}

/* grant, renew, revoke and lock have the same names in the line protocol. */
int ctl_lease_change(struct ctl *ctl)
{
	return run_with_client(ctl, run_change, ctl->command);
}

int ctl_lease_keep_alive(struct ctl *ctl)
{
	return run_with_client(ctl, run_keep_alive, "lease renew");
}

int ctl_lease_show(struct ctl *ctl)
{
	return run_with_client(ctl, run_show, "inspect");
}

int ctl_lease_list(struct ctl *ctl)
{
	return run_with_client(ctl, run_list, "lease list -k");
}

/* raftctl locks ---------------------------------------------------------------------------------------- */

static int compare_ids(const void *a, const void *b)
{
	uint64_t left = ((const struct lease_name *)a)->id, right = ((const struct lease_name *)b)->id;
	return (left > right) - (left < right);
}

static int remember_name(struct lease_client *client)
{
	struct bytes key = client->reply.key;
	struct lease_name *name = malloc(sizeof *name + key.size);
	if (name == NULL)
		return ctl_out_of_memory();
	*name = (struct lease_name){.id = client->reply.details.lease, .size = key.size};
	memcpy(name->bytes, key.data, key.size);
	struct lease_name *const *stored = tsearch(name, &client->names, compare_ids);
	if (stored == NULL || *stored != name)
		free(name);
	return stored != NULL ? CTL_OK : ctl_out_of_memory();
}

/* The name's data are NULL for a bridge's lease, for a lease that has just been granted, and for one outside this socket's prefix. */
static struct bytes name_of(const struct lease_client *client, uint64_t id)
{
	const struct lease_name *const *found = tfind(&(struct lease_name){.id = id}, &client->names, compare_ids);
	return found != NULL ? (struct bytes){(*found)->bytes, (*found)->size} : (struct bytes){0};
}

static void print_lock_row(struct lease_client *client, const char *kind, struct bytes holder)
{
	struct bytes key = client->reply.key;
	size_t width = line_written_size(key.data, key.size);
	if (client->n_printed++ == 0)
		printf("%-*s %-7s %-7s %-10s holder\n", (int)KEY_COLUMN_WIDTH, "key", "kind", "left", "token");
	ctl_print_word(stdout, key.data, key.size);
	printf("%*s %-7s %-7s %-10" PRIu64 " ", width < KEY_COLUMN_WIDTH ? (int)(KEY_COLUMN_WIDTH - width) : 0, "", kind,
	       span_of(client->reply.details.lease_left_ms).text, client->reply.revision);
	print_line(holder);
}

static int print_lock(struct lease_client *client)
{
	const struct kv_attributes *attributes = &client->reply.details.attributes;
	const struct bytes key = client->reply.key;
	bool is_instance = bytes_begin_with(key, bytes_of(CATALOG_PREFIX));
	if (is_instance || attributes->attachment == KV_ATTACH_ANCHOR || attributes->attachment == KV_ATTACH_LINGER)
		return CTL_OK;
	struct bytes name = name_of(client, client->reply.details.lease), value = client->reply.value, holder = name;
	const char *kind = attributes->attachment == KV_ATTACH_NONE ? "hold" : "lease";
	if (name.data != NULL && kv_http_folder_of(name.data, name.size, &(size_t){0}) == KV_HTTP_SESSION)
		kind = "session";
	if (attributes->holder_size > 0)
		holder = (struct bytes){attributes->holder, attributes->holder_size};
	else if (name.data == NULL)
		holder = (struct bytes){value.data, value.size < SHOWN_VALUE_MAX ? value.size : SHOWN_VALUE_MAX};
	if (!client->ctl->options.json) {
		print_lock_row(client, kind, holder);
		return CTL_OK;
	}
	json_begin_object(&client->json, NULL);
	json_word(&client->json, "key", client->reply.key);
	json_u64(&client->json, "revision", client->reply.revision);
	json_string(&client->json, "kind", kind);
	json_word(&client->json, "holder", holder);
	json_word(&client->json, "lease", name);
	json_span(&client->json, "left_ms", client->reply.details.lease_left_ms);
	json_word(&client->json, "value", value);
	json_end_object(&client->json);
	return CTL_OK;
}

int ctl_locks(struct ctl *ctl)
{
	struct lease_client client = {.ctl = ctl, .json.file = stdout};
	const char *prefix = ctl->n_arguments > 0 ? ctl->arguments[0] : "";
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "this command goes to the leader. Leave out --id");
	if (ctl_check_prefix(prefix) != CTL_OK)
		return CTL_USAGE;
	line_client_init(&client.line, ctl, false);
	int code = for_each(&client, "lease list -k", "", remember_name);
	if (code == CTL_OK)
		code = print_list(&client, "scan -l", prefix, print_lock);
	tdestroy(client.names, free);
	line_client_fini(&client.line);
	return code;
}
