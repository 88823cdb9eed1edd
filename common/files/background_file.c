#include "common/files/background_file.h"

#include "common/base/assert.h"
#include "common/base/thread.h"

#include <stdio.h>
#include <stdlib.h>

static void *write_file(void *arg)
{
	struct background_file *file = arg;
	file->result = atomic_file_replace(file->path, &file->contents);
	return NULL;
}

void background_file_start(struct background_file *file, const char *thread_name, const char *path, struct atomic_file contents)
{
	raft_assert(!file->is_writing);
	*file = (struct background_file){.is_writing = true, .contents = contents};
	(void)snprintf(file->path, sizeof file->path, "%s", path);
	int r = thread_start(&file->thread, thread_name, write_file, file);
	file->has_thread = r == 0;
	if (r < 0)
		file->result = r;
}

static bool collect(struct background_file *file, int (*join)(pthread_t thread, void **ret_value), int *ret_result)
{
	if (!file->is_writing)
		return false;
	bool is_running = file->has_thread && join(file->thread, NULL) != 0;
	if (is_running)
		return false;
	free((void *)file->contents.bytes);
	file->is_writing = false;
	*ret_result = file->result;
	return true;
}

bool background_file_poll(struct background_file *file, int *ret_result)
{
	return collect(file, pthread_tryjoin_np, ret_result);
}

bool background_file_wait(struct background_file *file, int *ret_result)
{
	return collect(file, pthread_join, ret_result);
}
