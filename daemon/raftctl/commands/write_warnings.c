/* See write_warnings.h. */
#include "daemon/raftctl/commands/write_warnings.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

static const struct reply_line *ask(struct line_client *client, const char *command, struct line_word after, const char *key)
{
	struct file_text request;
	FILE *file = file_text_open(&request);
	(void)fputs(command, file);
	if (after.data != NULL) {
		(void)fputs(" -a", file);
		ctl_add_word(file, after.data, after.size);
	}
	(void)fputs(" --", file);
	ctl_add_word(file, key, strlen(key));
	(void)fputc('\n', file);
	file_text_close(file);
	const bool may_write = client->may_write;
	client->may_write = false;
	const struct reply_line *line = line_client_ask(client, &request);
	client->may_write = may_write;
	free(request.bytes);
	return line;
}

/* Counts the key if it is a lock or a lease's anchor. A KV_ATTACH_LINGER key has a lease too, but only records a lock delay. */
static void count_leased(struct write_warnings *warnings, const struct reply_line *line)
{
	const uint8_t attachment = line->details.attributes.attachment;
	if (line->kind != REPLY_KEY || line->details.lease == 0 || attachment == KV_ATTACH_LINGER || warnings->n_leased++ > 0)
		return;
	warnings->key = key_quote(line->key);
	warnings->lease = line->details.lease;
	warnings->is_anchor = attachment == KV_ATTACH_ANCHOR;
}

/* These two functions return the last line of the last reply, or NULL as line_client_ask does. */
static const struct reply_line *read_key(struct line_client *client, struct write_warnings *ret)
{
	const struct reply_line *line = ask(client, "inspect", (struct line_word){0}, client->ctl->arguments[0]);
	if (line != NULL)
		count_leased(ret, line);
	return line;
}

static const struct reply_line *read_prefix(struct line_client *client, struct write_warnings *ret)
{
	const char *prefix = client->ctl->arguments[0];
	const struct reply_line *line = NULL;
	do {
		line = ask(client, "scan -k -l", line != NULL ? line->key : (struct line_word){0}, prefix);
		for (; line != NULL && line->kind == REPLY_KEY; line = line_client_read_next(client))
			count_leased(ret, line);
	} while (line != NULL && line->kind == REPLY_MORE);
	if (line == NULL || line->kind != REPLY_OK || prefix[0] == '\0' || prefix[strlen(prefix) - 1] == '/')
		return line;
	line = ask(client, "count", (struct line_word){0}, string_format("%s/", prefix).text);
	ret->n_in_folder = line != NULL && line->kind == REPLY_COUNT ? line->number : 0;
	return line;
}

int write_warnings_prepare(struct line_client *client, struct write_warnings *ret)
{
	if (isatty(STDERR_FILENO) != 1)
		return CTL_OK;
	const struct reply_line *line = client->ctl->options.prefix ? read_prefix(client, ret) : read_key(client, ret);
	return line != NULL ? CTL_OK : client->exit_code;
}

/* Returns true if the key is still attached to its lease. A put detaches it, unless it has `-t keep` or passes that lease with `-l`. */
static bool has_kept_lease(struct line_client *client, const struct write_warnings *before)
{
	const struct ctl_options *options = &client->ctl->options;
	struct write_warnings after = {0};
	if (options->ttl != NULL || options->lease != NULL)
		(void)read_key(client, &after);
	return after.lease == before->lease;
}

void write_warnings_print(struct line_client *client, const struct write_warnings *before, uint64_t n_deleted)
{
	const struct fixed_string prefix = shell_quote(client->ctl->arguments[0]);
	(void)fflush(stdout); /* The warnings follow the result also in a pipe. raftctl checks stdout before it exits. */
	if (before->n_leased > 0 && !has_kept_lease(client, before))
		ctl_note("warning: this has ended the %s %s%s. A holder may not notice that, while another client can take its place. Stop "
			 "the former holder, or restart it",
			 before->is_anchor ? "lease" : "lock", before->key.text,
			 before->n_leased > 1 ? string_format(", and %" PRIu64 " more", before->n_leased - 1).text : "");
	if (before->n_in_folder > 0 && n_deleted > before->n_in_folder)
		ctl_note("warning: the prefix has no slash at its end, so %" PRIu64 " of the deleted keys were outside that folder. To see "
			 "them, run: raftctl history -p %s",
			 n_deleted - before->n_in_folder, prefix.text);
}
