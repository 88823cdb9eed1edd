/* Builds the requests of the line protocol that raftctl and sync send. */
#include "kv/client/blocking/line_request.h"

#include "kv/client/blocking/quoting.h"

struct file_text line_request_format(struct line_request request, struct bytes after)
{
	struct file_text line;
	FILE *file = file_text_open(&line);
	(void)fputs(request.command, file);
	if (after.size > 0) {
		(void)fputs(" -a", file);
		ctl_add_word(file, after.data, after.size);
	}
	for (const struct bytes *word = request.words; word->data != NULL; word++)
		ctl_add_word(file, word->data, word->size);
	(void)fputc('\n', file);
	file_text_close(file);
	return line;
}
