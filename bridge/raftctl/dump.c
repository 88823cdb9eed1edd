/*
 * raftctl dump: prints the keys of one member or of a backup in key order, as put commands of the line protocol.
 *
 * All pages of a dump come from one state, which the member keeps while it continues to work. If the member drops that state or restarts,
 * the dump starts again. Nothing is printed before the dump is complete.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/raftctl/call.h"
#include "bridge/raftctl/data.h"
#include "bridge/raftctl/items.h"
#include "daemon/base/clock.h"
#include "kv/protocol/backup.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* A dump gets at least five attempts, and further attempts until --timeout has passed. */
#define TRIES_MIN 5u

struct dump {
	struct ctl_call call;
	const struct ctl *ctl;
	FILE *file;	       /* A member's dump goes to a temporary file, and a backup's dump to stdout. */
	uint8_t refused_flags; /* KV_DUMP_ flags that are no longer sent, because an older member refused them. */
	bool begun;
	bool more;
	/* The store's applied index and hash, as the dump's first page reported them. Every later page must report the same values. */
	uint64_t applied, hash;
	uint8_t last_key[KV_KEY_SIZE_MAX];
	size_t last_key_size;
};

static void write_item(struct dump *dump, const struct kv_item *item)
{
	if (dump->ctl->options.revisions)
		(void)fprintf(dump->file, "%llu ", (unsigned long long)item->revision);
	/* A key with a lease belongs to a client, so it is printed as a `hold` request and not as `put`. */
	(void)fputs(item->lease == 0 ? "put " : item->key[0] == '-' ? "hold -- " : "hold ", dump->file);
	if (item->deadline != 0 && item->lease == 0)
		(void)fprintf(dump->file, "-t @%llu ", (unsigned long long)item->deadline);
	ctl_print_word(dump->file, item->key, item->key_size);
	(void)fputc(' ', dump->file);
	ctl_print_word(dump->file, item->value, item->value_size);
	(void)fputc('\n', dump->file);
}

/* Writes the items of the page. Returns false if the page is malformed. */
static bool write_page(struct dump *dump, struct kv_dump_page *page)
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
static int take_page(struct dump *dump, bool *ret_changed)
{
	uint8_t body[KV_DUMP_BODY_SIZE(KV_KEY_SIZE_MAX)];
	const struct kv_dump_request request = {
		.flags = (uint8_t)((dump->begun ? KV_DUMP_AFTER : 0) |
				   ((KV_DUMP_DEADLINES | KV_DUMP_LEASES) & ~dump->refused_flags)),
		.applied = dump->begun ? dump->applied : 0,
		.key = dump->last_key,
		.key_size = dump->last_key_size};
	kv_dump_encode(body, &request);
	struct ctl_question question = {
		.type = KV_REQUEST_DUMP, .body = body, .size = KV_DUMP_BODY_SIZE(dump->last_key_size)};
	struct kv_answer_body answer;
	struct kv_dump_page page;
	dump->call.deadline_us = ctl_deadline_us(dump->ctl);
	int code = ctl_call_any(&dump->call, &question, &answer);
	if (code != CTL_OK)
		return code;
	*ret_changed = dump->begun && answer.answer == KV_ANSWER_NOT_FOUND;
	if (*ret_changed)
		return CTL_OK;
	if (answer.answer == KV_ANSWER_BAD_REQUEST && (dump->refused_flags & KV_DUMP_DEADLINES) == 0) {
		dump->refused_flags |= dump->refused_flags == 0 ? KV_DUMP_LEASES : KV_DUMP_DEADLINES;
		return take_page(dump, ret_changed);
	}
	if (answer.answer != KV_ANSWER_OK)
		return ctl_call_refused(&answer);
	if (!kv_dump_page_decode(answer.data, answer.size, &page))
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

/* Dumps all pages into an empty file. Sets *ret_changed if the member no longer has the version of the store that the first page came
 * from. The caller must then start again. */
static int fetch_from_start(struct dump *dump, bool *ret_changed)
{
	dump->begun = false;
	dump->last_key_size = 0;
	do {
		int code = take_page(dump, ret_changed);
		if (code != CTL_OK || *ret_changed)
			return code;
	} while (dump->more);
	return CTL_OK;
}

static int retry_all(struct dump *dump)
{
	uint64_t end_us = ctl_deadline_us(dump->ctl);
	unsigned tries = 0;
	while (tries < TRIES_MIN || clock_us(CLOCK_MONOTONIC) < end_us) {
		bool changed = false;
		FILE *file = tmpfile();
		if (file == NULL)
			return ctl_fail(CTL_FAILED, "cannot create a temporary file: %s", strerror(errno));
		if (dump->file != NULL)
			(void)fclose(dump->file); /* Discard the temporary file of the previous, failed attempt. */
		dump->file = file;
		int code = fetch_from_start(dump, &changed);
		if (code != CTL_OK || !changed)
			return code;
		tries++;
	}
	return ctl_fail(CTL_FAILED,
			"the dump was too slow: in %u attempts, too many writes came meanwhile. Try again when there "
			"is less load",
			tries);
}

static int print_file(FILE *file)
{
	char buf[65536];
	if (fflush(file) != 0 || ferror(file) != 0 || fseek(file, 0, SEEK_SET) != 0)
		return ctl_fail(CTL_FAILED, "cannot use the temporary file: %s", strerror(errno));
	for (;;) {
		size_t n = fread(buf, 1, sizeof buf, file);
		if (n == 0)
			break;
		if (fwrite(buf, 1, n, stdout) != n)
			return CTL_OK; /* The write error is not lost, because raftctl checks stdout before it exits. */
	}
	if (ferror(file) != 0)
		return ctl_mark_incomplete(ctl_fail(CTL_FAILED, "cannot use the temporary file: %s", strerror(errno)));
	return CTL_OK;
}

/* Dumping a backup ------------------------------------------------------------------------------------ */

struct selection {
	struct dump *dump;
	const char *prefix;
	size_t prefix_size;
};

static bool write_selected(void *arg, const struct kv_item *item)
{
	const struct selection *selection = arg;
	/* Keys are sorted, so no later key begins with the prefix. */
	if (item->key_size < selection->prefix_size ||
	    memcmp(item->key, selection->prefix, selection->prefix_size) != 0)
		return false;
	write_item(selection->dump, item);
	return true;
}

/* The arguments are FILE and an optional PREFIX. */
static int dump_backup(const struct ctl *ctl)
{
	struct kv_backup_header header;
	struct kv_store *store = NULL;
	struct dump dump = {.ctl = ctl, .file = stdout};
	struct selection selection = {.dump = &dump, .prefix = ctl->n_arguments > 1 ? ctl->arguments[1] : ""};
	selection.prefix_size = strlen(selection.prefix);
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "name either a member with --id, or the file of a backup");
	int code = ctl_read_backup(ctl->arguments[0], &header, &store);
	if (code != CTL_OK)
		return code;
	struct kv_snapshot *snapshot = kv_store_snapshot(store);
	if (snapshot == NULL)
		code = ctl_out_of_memory();
	else
		kv_snapshot_walk(snapshot, (const uint8_t *)selection.prefix, selection.prefix_size, false,
				 write_selected, &selection);
	kv_snapshot_free(snapshot);
	kv_store_free(store);
	return code;
}

int ctl_dump(struct ctl *ctl)
{
	struct ctl_links links;
	struct dump dump = {.ctl = ctl};
	if (ctl->n_arguments > 0)
		return dump_backup(ctl);
	if (ctl->options.id == 0)
		return ctl_fail(CTL_USAGE, "--id N is missing: the member whose data to print. Or name a backup");
	int code = CTL_FAILED;
	dump.call.links = &links;
	if (ctl_open(ctl, ctl->options.id, &links) == 0)
		code = retry_all(&dump);
	if (code == CTL_OK)
		code = print_file(dump.file);
	if (dump.file != NULL)
		(void)fclose(dump.file);
	ctl_links_close(&links);
	return code;
}
