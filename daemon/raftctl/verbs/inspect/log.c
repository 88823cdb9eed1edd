/*
 * raftctl log: prints a member's log, one entry a line. The command asks a running member, or reads the data directory of a stopped member.
 *
 *     INDEX TERM TIME SESSION:SEQUENCE put KEY SIZE
 *
 * An entry without a session shows "-". With --values, the value replaces its size. The operations of a transaction are printed as in a txn
 * of the line protocol. A lease entry shows the lease's number and duration; the number is 0 when the entry opens a new lease. Uncommitted
 * entries are printed too, although a leader may replace them later.
 *
 * The commands of another program that uses libreplicator are not decoded. With --values, their bytes follow as one quoted word:
 *
 *     INDEX TERM TIME EPOCH:NUMBER submitted SIZE
 *     INDEX TERM TIME - proposed SIZE
 */
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "daemon/raftctl/base/dates.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/offline/other_program.h"
#include "daemon/raftctl/verbs/inspect/commands.h"
#include "daemon/replicator/untagged.h"
#include "daemon/storage/storage.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"
#include "kv/format/operation_numbers.h"
#include "kv/format/transaction.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct log_view {
	bool values;
	bool is_of_other_program;
	bool has_printed;
	uint64_t n_unreadable;
	uint64_t next, last; /* The entries from `next` to `last` remain to be printed. */
};

/* Printing an entry ----------------------------------------------------------------------------------- */

static void print_value(const struct log_view *view, const uint8_t *value, uint32_t size)
{
	(void)putchar(' ');
	if (view->values)
		ctl_print_word(stdout, value, size);
	else
		printf("%" PRIu32, size);
}

/* Prints an operation's TTL in the syntax of the line protocol. That protocol cannot express KV_DEADLINE_KEEP and KV_DEADLINE_LATER, which
 * are printed as "kept" and "<n>ms-later". */
static void print_ttl(const struct kv_step *step)
{
	switch ((enum kv_deadline)step->deadline) {
	case KV_DEADLINE_NONE:
		(void)fputs("never", stdout);
		break;
	case KV_DEADLINE_KEEP:
		(void)fputs("kept", stdout);
		break;
	case KV_DEADLINE_AT:
		printf("@%" PRIu64, step->time);
		break;
	case KV_DEADLINE_AFTER:
		printf("%" PRIu64 "ms", step->time);
		break;
	case KV_DEADLINE_LATER:
		printf("%" PRIu64 "ms-later", step->time);
		break;
	}
}

static void print_check(struct log_view *view, const struct kv_step *step)
{
	bool by_value = step->condition == KV_IF_EQUAL;
	(void)fputs(by_value ? " equal " : step->condition == KV_IF_REVISION ? " if " : " check ", stdout);
	ctl_print_word(stdout, step->key, step->key_size);
	if (step->condition == KV_IF_REVISION)
		printf(" %" PRIu64, step->revision);
	if (by_value)
		print_value(view, step->wanted, step->wanted_size);
}

static void print_operation(struct log_view *view, const struct kv_step *step)
{
	printf(" %s ", kv_step_name(step->operation));
	if (step->operation == KV_STEP_PUT && step->deadline != KV_DEADLINE_NONE) {
		(void)fputs("-t ", stdout);
		print_ttl(step);
		(void)putchar(' ');
	}
	ctl_print_word(stdout, step->key, step->key_size);
	if (step->argument_size > 0 || step->operation == KV_STEP_PUT)
		print_value(view, step->argument, step->argument_size);
	if (step->operation == KV_STEP_EXPIRE) {
		(void)putchar(' ');
		print_ttl(step);
	}
}

static void print_transaction(struct log_view *view, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK)
			print_check(view, &step);
		else
			print_operation(view, &step);
	}
}

static void print_applications(const struct kv_command *command)
{
	struct kv_app_table table = {0};
	/* kv_command_decode has validated the table. */
	if (command->operation == KV_SET_EXTENDED_APPS)
		(void)kv_extended_apps_decode(command->value, command->value_size, &table);
	else
		(void)kv_app_table_decode(command->value, command->value_size, &table);
	printf("- %s", kv_operation_name(KV_SET_APPS)); /* The encoding of the table does not concern the reader. */
	for (unsigned k = 0; k < table.n; k++)
		printf(" %s", table.rows[k].name);
}

static void print_key_list(const struct kv_command *command)
{
	struct kv_key_list list = {.cursor = command->value, .size = command->value_size};
	const uint8_t *key;
	size_t key_size;
	printf("- %s", kv_operation_name(command->operation));
	while (kv_key_list_next(&list, &key, &key_size))
		ctl_add_word(stdout, key, key_size);
}

static void print_command(struct log_view *view, const struct kv_command *command)
{
	if (command->operation == KV_REGISTER)
		printf("- register %016" PRIx64, command->expected);
	else if (command->operation == KV_EXPIRE || command->operation == KV_CONVERT_HTTP || command->operation == KV_START_CLUSTER)
		printf("- %s", kv_operation_name(command->operation));
	else if (command->operation == KV_SET_APPS || command->operation == KV_SET_EXTENDED_APPS)
		print_applications(command);
	else if (command->operation == KV_EXPIRE_KEYS || command->operation == KV_EVICT)
		print_key_list(command);
	else if (command->operation == KV_MOVE_DEADLINES)
		printf("- move-deadlines %+" PRId64 "ms", (int64_t)command->expected);
	else if (command->operation == KV_RECORD_LAG)
		printf("- record-lag %" PRIu64 "ms", command->expected);
	else
		printf("%" PRIu64 ":%" PRIu64 " %s", command->session, command->sequence, kv_operation_name(command->operation));
	if (command->key_size > 0) {
		ctl_add_word(stdout, command->key, command->key_size);
	}
	if (command->operation == KV_CAS)
		printf(" %" PRIu64, command->expected);
	if (command->operation == KV_PUT || command->operation == KV_CAS)
		print_value(view, command->value, command->value_size);
	if (command->operation == KV_TRANSACTION)
		print_transaction(view, command);
	if (command->operation == KV_LEASE)
		printf(" %" PRIu64 " %" PRIu32 "ms", command->expected, kv_command_lease_ms(command));
}

/* The tag of a submitted command is its submitter epoch and its number (daemon/replicator/entries/submit.c). */
static void print_opaque(const struct log_view *view, const struct raft_entry *entry, const struct raft_entry *command)
{
	if (entry->type == RAFT_ENTRY_SUBMITTED)
		printf("%016" PRIx64 ":%" PRIu64 " submitted", get_le64(entry->data), get_le64(entry->data + sizeof(uint64_t)));
	else
		(void)fputs("- proposed", stdout);
	printf(" %" PRIu32, command->size);
	if (view->values)
		ctl_add_word(stdout, command->data, command->size);
}

static void print_unreadable(struct log_view *view, const struct raft_entry *entry)
{
	view->n_unreadable++;
	if (entry->type != RAFT_ENTRY_COMMAND)
		printf("- unknown-type-%u %" PRIu32, entry->type, entry->size);
	else
		printf("- undecodable %" PRIu32, entry->size);
}

/* Fails only to end the walk through the log. raftctl reports the failure of stdout before it exits. */
static int print_entry(void *arg, uint64_t index, const struct raft_entry *entry)
{
	struct log_view *view = arg;
	view->has_printed = true;
	struct kv_command command;
	const struct raft_entry untagged = raft_entry_untagged(*entry);
	printf("%" PRIu64 " %" PRIu64 " %s ", index, entry->term, date_format(entry->time_ms).text);
	if (entry->type == RAFT_ENTRY_NOOP)
		(void)fputs("- leader", stdout);
	else if (entry->type == RAFT_ENTRY_CONFIG)
		printf("- members %" PRIu32, entry->size);
	else if (view->is_of_other_program && untagged.type == RAFT_ENTRY_COMMAND)
		print_opaque(view, entry, &untagged);
	else if (entry->type != RAFT_ENTRY_COMMAND || kv_command_decode(entry->data, entry->size, &command) != KV_DECODE_OK)
		print_unreadable(view, entry);
	else
		print_command(view, &command);
	(void)putchar('\n');
	view->next = index + 1;
	return ferror(stdout) == 0 ? CTL_OK : CTL_FAILED;
}

/* A log has the entries from `first` to `last`. term_before is the term of the entry before `first`, or 0 if that term is unknown. */
struct extent {
	uint64_t first, last, term_before;
};

/* Prints a note if the log lacks entries that the user asked for. */
static void report_missing(const struct ctl_options *options, const struct extent *log)
{
	char term[40] = "";
	if (log->term_before != 0)
		(void)snprintf(term, sizeof term, " of term %" PRIu64, log->term_before);
	if (log->last < log->first && log->last > 0)
		ctl_note("the log has no entries after entry %" PRIu64 "%s, which is only in the snapshot", log->last, term);
	else if (log->last < log->first)
		ctl_note("the log has no entries");
	else if ((options->from != 0 && options->from < log->first) || (options->to != 0 && options->to < log->first))
		ctl_note("the log begins with entry %" PRIu64 ". Earlier entries were compacted into the snapshot", log->first);
	else if (options->from > log->last)
		ctl_note("the log ends with entry %" PRIu64, log->last);
}

/* Limits --from and --to to the entries in the log. Returns false if no entry is left. */
static bool choose_range(struct log_view *view, const struct ctl_options *options, const struct extent *log)
{
	view->next = max_u64(options->from, log->first);
	view->last = options->to != 0 && options->to < log->last ? options->to : log->last;
	report_missing(options, log);
	return view->next <= view->last;
}

/* The log of a running member ------------------------------------------------------------------------- */

/* Prints one page of entries. Returns false if the page is malformed. */
static bool print_page(struct log_view *view, struct kv_log_page *page)
{
	struct kv_log_item item;
	if (page->count == 0 || page->first < view->next)
		return false;
	while (kv_log_item_decode(page, &item)) {
		if (item.index < view->next || item.size > RAFT_ENTRY_SIZE_MAX)
			return false;
		struct raft_entry entry = {
			.term = item.term, .time_ms = item.time_ms, .type = item.type, .size = item.size, .data = item.data};
		if (item.index <= view->last)
			(void)print_entry(view, item.index, &entry);
		else
			view->next = item.index;
	}
	return page->entries_size == 0;
}

static int log_of_member(struct ctl *ctl, struct log_view *view)
{
	struct kv_member_status status;
	CTL_TRY(ctl_ask_status(ctl, &status));
	if (!choose_range(view, &ctl->options, &(struct extent){.first = status.first, .last = status.last}))
		return CTL_OK;
	while (view->next <= view->last && ferror(stdout) == 0) {
		uint8_t body[KV_LOG_BODY_SIZE];
		uint64_t left = view->last - view->next + 1;
		kv_log_encode(body, view->next, left < KV_LOG_PAGE_ENTRIES ? (uint32_t)left : KV_LOG_PAGE_ENTRIES);
		CTL_TRY(ctl_ask(ctl,
				&(struct ctl_query){.member = ctl->options.id, .type = KV_REQUEST_LOG, .body = body, .size = sizeof body}));
		struct kv_log_page page;
		bool good = kv_log_page_decode(ctl->answer.data, ctl->answer.size, &page);
		if (good && page.count == 0 && page.last < view->next) {
			ctl_note("warning: the member has removed the entries from %" PRIu64 " on in the meantime", view->next);
			break;
		}
		if (good && page.first > view->next)
			ctl_note("warning: the member has compacted entries %" PRIu64 " to %" PRIu64 " in the meantime", view->next,
				 page.first - 1);
		if (!good || !print_page(view, &page))
			return ctl_unreadable_answer();
	}
	return CTL_OK;
}

/* The log of a stopped member ------------------------------------------------------------------------- */

static int log_by_directory(struct ctl *ctl, struct log_view *view)
{
	struct storage *storage;
	struct storage_state state;
	uint64_t id = ctl_data_owner(ctl);
	if (id == 0)
		return CTL_USAGE;
	CTL_TRY(ctl_data_open(ctl, ctl->options.data, id, &storage, &state));
	if (state.torn_bytes > 0)
		ctl_note("the last write was never completed: %" PRIu64 " bytes at the end are skipped (%s)", state.torn_bytes,
			 state.torn_where);
	const struct extent log = {.first = state.base_index + 1, .last = state.last_index, .term_before = state.base_term};
	int code = other_program_detect(storage, &state, &view->is_of_other_program);
	if (code == CTL_OK && choose_range(view, &ctl->options, &log))
		code = ctl_data_walk(storage, view->next, view->last, print_entry, view);
	storage_free(storage);
	return code;
}

int ctl_log(struct ctl *ctl)
{
	struct log_view view = {.values = ctl->options.values};
	if (ctl->options.id == 0 && ctl->options.data == NULL)
		return ctl_fail(CTL_USAGE, "--id N or --data DIR is missing. Name the member whose log to print");
	if (ctl->options.to != 0 && ctl->options.to < ctl->options.from)
		return ctl_fail(CTL_USAGE, "--to must not be less than --from");
	int code = ctl->options.data != NULL ? log_by_directory(ctl, &view) : log_of_member(ctl, &view);
	if (view.n_unreadable > 0)
		ctl_note("warning: entries that this version of raftctl cannot decode: %" PRIu64, view.n_unreadable);
	return code != CTL_OK && view.has_printed ? ctl_mark_incomplete(code) : code;
}
