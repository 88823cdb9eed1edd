#include "common/config/watch.h"

#include <sys/stat.h>

#define INTERVAL_MS 1000u

/* Returns the file's ctime, or 0 if the file is missing. The ctime changes with every write, and when the file is replaced. */
static uint64_t changed_ns(const char *path)
{
	struct stat file;
	if (stat(path, &file) != 0)
		return 0;
	return (uint64_t)file.st_ctim.tv_sec * 1000000000u + (uint64_t)file.st_ctim.tv_nsec;
}

void config_watch_begin(struct config_watch *watch, const char *path)
{
	*watch = (struct config_watch){.read_ns = changed_ns(path)};
}

bool config_watch_changed(struct config_watch *watch, const char *path, uint64_t now_ms)
{
	if (now_ms < watch->due_ms)
		return false;
	watch->due_ms = now_ms + INTERVAL_MS;
	uint64_t now_ns = changed_ns(path);
	bool changed = now_ns != 0 && now_ns != watch->read_ns && now_ns == watch->seen_ns;
	watch->seen_ns = now_ns;
	if (changed)
		watch->read_ns = now_ns;
	return changed;
}
