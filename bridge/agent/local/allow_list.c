#include "bridge/agent/local/allow_list.h"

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
	bool is_listed = false;
	while (!is_listed && getline(&line, &capacity, file) >= 0) {
		char *word = line + strspn(line, "\xef\xbb\xbf \t"); /* An editor may have added a byte order mark. */
		word[strcspn(word, " \t\r\n")] = '\0';
		is_listed = word[0] != '#' && strcasecmp(word, service) == 0;
	}
	int failure = ferror(file) ? -EIO : -EPERM;
	free(line);
	(void)fclose(file);
	return is_listed ? 0 : failure;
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
	return r < 0 ? error_set(problem, r, "raft-agent cannot read %s: %s", path, strerror(-r)) : 0;
}
