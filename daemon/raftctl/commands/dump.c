/*
 * raftctl dump: prints the keys of one member or of a backup in key order, as put commands of the line protocol.
 *
 * All pages of a dump come from one state, which the member keeps while it continues to work. If the member drops that state or restarts,
 * the dump starts again. Nothing is printed before the dump is complete.
 */
#include "daemon/raftctl/raftctl.h"

#include "daemon/raftctl/offline/backup_file.h"
#include "common/base/clock.h"
#include "kv/protocol/backup.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* A dump gets at least five attempts, and further attempts until --timeout has passed. */
#define TRIES_MIN 5u

struct dump_command {
	struct ctl *ctl;
	const char *prefix;	/* selects the keys of a backup */
	FILE *file;		/* A member's dump goes to a temporary file, and a backup's dump to stdout. */
	uint8_t rejected_flags; /* KV_DUMP_ flags that are no longer sent, because an older member rejected them. */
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
	if (dump->ctl->options.revisions)
		(void)fprintf(dump->file, "%llu ", (unsigned long long)item->revision);
	/* A key with a client lease is a lock, so it is printed as a `hold` request and not as `put`. */
	(void)fputs(item->lease == 0 ? "put " : item->key[0] == '-' ? "hold -- " : "hold ", dump->file);
	if (item->deadline != 0 && item->lease == 0)
		(void)fprintf(dump->file, "-t @%llu ", (unsigned long long)item->deadline);
	ctl_print_word(dump->file, item->key, item->key_size);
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
	const struct kv_dump_request request = {.flags =
							(uint8_t)((dump->begun ? KV_DUMP_AFTER : 0) |
								  ((KV_DUMP_DEADLINES | KV_DUMP_LEASES) & ~(unsigned)dump->rejected_flags)),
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
	int code = ctl_ask(dump->ctl, &query);
	if (code != CTL_OK)
		return code;
	*ret_changed = dump->begun && answer->answer == KV_ANSWER_NOT_FOUND;
	if (*ret_changed)
		return CTL_OK;
	if (answer->answer == KV_ANSWER_BAD_REQUEST && (dump->rejected_flags & KV_DUMP_DEADLINES) == 0) {
		dump->rejected_flags |= dump->rejected_flags == 0 ? KV_DUMP_LEASES : KV_DUMP_DEADLINES;
		return fetch_page(dump, ret_changed);
	}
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
		return ctl_mark_incomplete(ctl_fail(CTL_FAILED, "cannot use the temporary file: %s", strerror(errno)));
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

static bool write_selected(void *arg, const struct kv_item *item)
{
	struct dump_command *dump = arg;
	size_t size = strlen(dump->prefix);
	if (item->key_size < size || memcmp(item->key, dump->prefix, size) != 0)
		return false; /* Keys are sorted, so no later key begins with the prefix. */
	/* A `hold` line would acquire the lock of a client that may be long gone. Lines with revisions cannot be sent to a bridge. */
	if (item->lease != 0 && !dump->ctl->options.revisions)
		dump->n_locks++;
	else
		write_item(dump, item);
	return true;
}

/* The arguments are FILE and an optional PREFIX. */
static int dump_backup(struct ctl *ctl)
{
	struct kv_backup_header header;
	struct kv_store *store = NULL;
	struct dump_command dump = {.ctl = ctl, .file = stdout, .prefix = ctl->n_arguments > 1 ? ctl->arguments[1] : ""};
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "the dump of a member takes no prefix and no backup. Use 'raftctl export PREFIX', or leave out "
					   "--id to dump a backup");
	int code = ctl_read_backup(ctl->arguments[0], &header, &store);
	if (code != CTL_OK)
		return code;
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	if (snapshot == NULL)
		code = ctl_out_of_memory();
	else
		kv_snapshot_walk(snapshot, (const uint8_t *)dump.prefix, strlen(dump.prefix), false, write_selected, &dump);
	if (dump.n_locks > 0)
		ctl_note("left out locks, which belong to the clients that held them: %llu. --revisions shows them",
			 (unsigned long long)dump.n_locks);
	kv_snapshot_free(snapshot);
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
