/*
 * raftctl dump: prints the keys of one member or of a backup in key order, as put commands of the line protocol.
 *
 * All pages of a dump come from one state, which the member keeps while it continues to work. If the member drops that state or restarts,
 * the dump starts again. Nothing is printed before the dump is complete.
 */
#include "common/base/clock.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/offline/backup_file.h"
#include "daemon/raftctl/verbs/export/commands.h"
#include "daemon/raftctl/verbs/export/stored_key.h"
#include "kv/client/base/line_details.h"
#include "kv/client/blocking/quoting.h"
#include "kv/protocol/backup.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* A dump gets at least five attempts, and further attempts until --timeout has passed. */
#define TRIES_MIN 5u

struct dump_command {
	struct ctl *ctl;
	struct key_ranges ranges; /* selects the keys of a backup */
	FILE *file;		  /* A member's dump goes to a temporary file, and a backup's dump to stdout. */
	bool begun;
	bool more;
	/* The store's applied index and hash, as the dump's first page reported them. Every later page must report the same values. */
	uint64_t applied, hash;
	uint8_t last_key[KV_KEY_SIZE_MAX];
	size_t last_key_size;
	uint64_t n_locks; /* the number of locks that were left out */
};

static void write_item(struct dump_command *dump, const struct kv_item *item)
{
	const struct kv_attributes *attributes = &item->attributes;
	bool is_hold = item->lease != 0 && attributes->attachment == KV_ATTACH_NONE;
	if (dump->ctl->options.revisions)
		(void)fprintf(dump->file, "%llu ", (unsigned long long)item->revision);
	/* A key with a lease is printed with `hold`, so that sending the dump to a bridge does not make the key permanent. */
	(void)fputs(item->lease == 0 ? "put" : is_hold && item->key[0] == '-' ? "hold --" : "hold", dump->file);
	if (attributes->attachment != KV_ATTACH_NONE)
		(void)fprintf(dump->file, " -m %s", line_mode_name(attributes->attachment));
	if (attributes->holder_size > 0) {
		(void)fputs(" -o", dump->file);
		ctl_add_word(dump->file, attributes->holder, attributes->holder_size);
	}
	if (item->deadline != 0 && !is_hold)
		(void)fprintf(dump->file, " -t @%llu", (unsigned long long)item->deadline);
	if (attributes->flags != 0)
		(void)fprintf(dump->file, " -f %llu", (unsigned long long)attributes->flags);
	if (attributes->lock_index != 0)
		(void)fprintf(dump->file, " -i %llu", (unsigned long long)kv_lock_index(attributes));
	ctl_add_word(dump->file, item->key, item->key_size);
	ctl_add_word(dump->file, item->value, item->value_size);
	(void)fputc('\n', dump->file);
}

/* Writes the items of the page. Returns false if the page is malformed. */
static bool write_page(struct dump_command *dump, struct kv_dump_page *page)
{
	uint32_t n = 0;
	struct kv_item item;
	while (kv_dump_item_decode(page, &item)) {
		if (item.key_size > KV_KEY_SIZE_MAX || item.value_size > KV_VALUE_SIZE_MAX)
			return false;
		write_item(dump, &item);
		memcpy(dump->last_key, item.key, item.key_size);
		dump->last_key_size = item.key_size;
		n++;
	}
	return page->items_size == 0 && (n > 0 || !page->more);
}

/* Fetches and writes one page. Sets *ret_changed if the member no longer has the state of the first page. */
static int fetch_page(struct dump_command *dump, bool *ret_changed)
{
	uint8_t body[KV_DUMP_BODY_SIZE(KV_KEY_SIZE_MAX)];
	const struct kv_dump_request request = {.flags = (dump->begun ? KV_DUMP_AFTER : 0) | KV_DUMP_DEADLINES | KV_DUMP_LEASES |
							 KV_DUMP_DETAILS,
						.applied = dump->begun ? dump->applied : 0,
						.key = dump->last_key,
						.key_size = dump->last_key_size};
	kv_dump_encode(body, &request);
	const struct ctl_query query = {.member = dump->ctl->options.id,
					.type = KV_REQUEST_DUMP,
					.body = body,
					.size = KV_DUMP_BODY_SIZE(dump->last_key_size),
					.handles_rejection = true};
	const struct kv_answer_body *answer = &dump->ctl->answer;
	struct kv_dump_page page;
	CTL_TRY(ctl_ask(dump->ctl, &query));
	*ret_changed = dump->begun && answer->answer == KV_ANSWER_NOT_FOUND;
	if (*ret_changed)
		return CTL_OK;
	if (answer->answer != KV_ANSWER_OK)
		return ctl_rejected(dump->ctl);
	if (!kv_dump_page_decode(answer->data, answer->size, &page))
		return ctl_unreadable_answer();
	*ret_changed = dump->begun && (page.applied != dump->applied || page.hash != dump->hash);
	if (*ret_changed)
		return CTL_OK;
	dump->begun = true;
	dump->applied = page.applied;
	dump->hash = page.hash;
	dump->more = page.more;
	return write_page(dump, &page) ? CTL_OK : ctl_unreadable_answer();
}

static int print_file(FILE *file)
{
	char buf[65536];
	size_t n;
	if (fflush(file) != 0 || ferror(file) != 0 || fseek(file, 0, SEEK_SET) != 0)
		return ctl_fail(CTL_FAILED, "cannot use the temporary file: %s", strerror(errno));
	while ((n = fread(buf, 1, sizeof buf, file)) > 0 && fwrite(buf, 1, n, stdout) == n)
		; /* A write error is not lost, because raftctl checks stdout before it exits. */
	if (ferror(file) != 0)
		return ctl_fail(CTL_FAILED, "cannot use the temporary file: %s", strerror(errno));
	return CTL_OK;
}

/* Dumps all pages into a temporary file, and prints that file. Sets *ret_changed and prints nothing if the member no longer has the state
 * of the first page. */
static int try_dump(struct ctl *ctl, bool *ret_changed)
{
	struct dump_command dump = {.ctl = ctl, .file = tmpfile(), .more = true};
	int code = CTL_OK;
	*ret_changed = false;
	if (dump.file == NULL)
		return ctl_fail(CTL_FAILED, "cannot create a temporary file: %s", strerror(errno));
	while (code == CTL_OK && !*ret_changed && dump.more)
		code = fetch_page(&dump, ret_changed);
	if (code == CTL_OK && !*ret_changed)
		code = print_file(dump.file);
	(void)fclose(dump.file);
	return code;
}

/* Dumping a backup ------------------------------------------------------------------------------------ */

/* Lines without revisions can be sent to a bridge, so they must not bring back the lock or session of a client that may be long gone. */
static int write_range(struct dump_command *dump, struct state_reader *reader, struct bytes prefix)
{
	struct side_keys side_keys = {0};
	int code = state_reader_seek(reader, prefix);
	if (code == CTL_OK)
		code = side_keys_read(&side_keys, reader, prefix);
	for (; code == CTL_OK && key_has_prefix(reader->item.key, reader->item.key_size, prefix); code = state_reader_next(reader)) {
		const struct stored_key key = stored_key_of(&reader->item, &side_keys);
		if (dump->ctl->options.revisions)
			write_item(dump, &reader->item);
		else if (!key.is_ephemeral)
			key_file_write_line(dump->file, &key.content);
		else if (!side_keys_is_reserved(key.content.key))
			dump->n_locks++;
	}
	side_keys_free(&side_keys);
	return code;
}

static int write_selected(void *arg, struct state_reader *reader)
{
	struct dump_command *dump = arg;
	for (size_t k = 0; k < dump->ranges.n; k++)
		CTL_TRY(write_range(dump, reader, dump->ranges.prefixes[k]));
	return CTL_OK;
}

/* The arguments are FILE and an optional PREFIX. */
static int dump_backup(struct ctl *ctl)
{
	struct kv_backup_header header;
	struct kv_store *store = NULL;
	struct dump_command dump = {.ctl = ctl, .file = stdout};
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "the dump of a member takes no prefix and no backup. Use 'raftctl export PREFIX', or leave out "
					   "--id to dump a backup");
	CTL_TRY(ctl_read_backup(ctl->arguments[0], &header, &store));
	key_ranges_init(&dump.ranges, ctl->n_arguments > 1 ? ctl->arguments[1] : "");
	const int code = state_read_store(store, (struct state_source){0}, dump.ranges.prefixes[0], write_selected, &dump);
	if (dump.n_locks > 0)
		ctl_note("left out locks, which belong to the clients that held them: %llu. --revisions shows them",
			 (unsigned long long)dump.n_locks);
	kv_store_free(store);
	return code;
}

int ctl_dump(struct ctl *ctl)
{
	uint64_t end_us = ctl->deadline_us;
	unsigned tries = 0;
	if (ctl->n_arguments > 0)
		return dump_backup(ctl);
	if (ctl->options.id == 0)
		return ctl_fail(CTL_USAGE, "--id N is missing. Name the member whose data to print, or a backup file");
	for (bool changed; tries < TRIES_MIN || clock_us(CLOCK_MONOTONIC) < end_us; tries++) {
		int code = try_dump(ctl, &changed);
		if (code != CTL_OK || !changed)
			return code;
	}
	return ctl_too_slow("dump", tries);
}
