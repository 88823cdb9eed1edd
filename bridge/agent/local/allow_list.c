#include "bridge/agent/local/allow_list.h"

#include "common/base/utf8.h"
#include "common/files/text_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int find_name(const char *path, const char *service)
{
	char *line = NULL;
	size_t capacity = 0;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return errno == ENOENT ? -EPERM : -errno;
	int r = -EPERM;
	for (ssize_t size; r != -EILSEQ && (size = getline(&line, &capacity, file)) >= 0;) {
		const bool is_text = strlen(line) == (size_t)size;
		char *word = line + utf8_mark_size(line, (size_t)size);
		word += strspn(word, " \t");
		word[strcspn(word, " \t\r\n")] = '\0';
		if (!is_text)
			r = -EILSEQ;
		else if (word[0] != '#' && strcasecmp(word, service) == 0)
			r = 0;
	}
	if (r == -EPERM && ferror(file))
		r = -EIO;
	free(line);
	(void)fclose(file);
	return r;
}

int allow_list_check(const char *folder, const char *application, const char *service, struct error_message *problem)
{
	char path[PATH_MAX];
	if (application[0] == '\0')
		return 0;
	(void)snprintf(path, sizeof path, "%s/%s.allow", folder, application);
	int r = find_name(path, service);
	if (r == -EPERM)
		return error_set(problem, r, "this application may not register this name; run 'raftctl service allow %s %s' on this host",
				 application, service);
	/* A file that is not text allows no name. */
	return r < 0 ? error_set(problem, r == -EILSEQ ? -EPERM : r, "raft-agent cannot read %s: %s", path, text_file_explain(r)) : 0;
}
