#include "bridge/agent/store/saved_copy.h"

#include "bridge/agent/base/path.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <string.h>
#include <syslog.h>

#define FIRST_LINE "raft-agent catalog 1\n"
#define LAST_LINE "end\n"
#define SAVE_PAUSE_MIN_MS 5000u
/* Every change rewrites the whole file. The pause grows with the file, so that one flapping check cannot wear out the disks of all hosts.
 * This rate amounts to 350 MB a day. */
#define SAVED_BYTES_PER_MS 4u

bool saved_copy_read(FILE *file, struct catalog_copy *copy)
{
	char *line = NULL;
	size_t capacity = 0;
	bool is_intact = getline(&line, &capacity, file) > 0 && strcmp(line, FIRST_LINE) == 0;
	while (is_intact) {
		ssize_t size = getline(&line, &capacity, file);
		if (size > 0 && strcmp(line, LAST_LINE) == 0)
			break;
		struct instance *instance = size > 0 ? instance_decode(line, (size_t)size - 1) : NULL;
		is_intact = instance != NULL;
		if (is_intact)
			copy_put_saved(copy, instance);
	}
	free(line);
	if (is_intact)
		copy_set_known(copy);
	return is_intact;
}

/* The format cannot mark an instance as replaced, so the next start would show a saved one to all clients. */
void saved_copy_write(FILE *file, const struct catalog_copy *copy)
{
	struct instance_list all = copy_instances(copy);
	fputs(FIRST_LINE, file);
	for (size_t k = 0; k < all.count; k++)
		if (!all.items[k]->is_local && !all.items[k]->is_replaced)
			fprintf(file, "%s\n", all.items[k]->record);
	fputs(LAST_LINE, file);
}

void saved_copy_load(struct saved_copy *saved, const char *state_folder, struct catalog_copy *copy)
{
	*saved = (struct saved_copy){.copy = copy};
	FILE *file = fopen(path_join(saved->path, state_folder, "catalog"), "re");
	if (file == NULL)
		return;
	if (!saved_copy_read(file, copy))
		service_log(LOG_WARNING, "agent-state", "%s is corrupt; it is replaced when a quorum replies", saved->path);
	saved->n_saved_changes = copy_count_changes(copy);
	(void)fclose(file);
}

/* Returns the size of the write, or 0 if the file needs none. A copy that is not known must not be saved, because the next start would
 * trust it. */
static size_t start_writing(struct saved_copy *saved)
{
	char *text = NULL;
	size_t size = 0;
	if (!copy_is_known(saved->copy) || saved->n_saved_changes == copy_count_changes(saved->copy))
		return 0;
	FILE *stream = must_have(open_memstream(&text, &size));
	saved_copy_write(stream, saved->copy);
	(void)fclose(stream);
	saved->n_saved_changes = copy_count_changes(saved->copy);
	background_file_start(&saved->writer, "save-catalog", saved->path,
			      (struct atomic_file){.bytes = text, .size = size, .mode = 0600, .durable = true});
	return size;
}

static void finish_writing(struct saved_copy *saved, int result)
{
	if (result == 0)
		return;
	saved->n_saved_changes = 0; /* A known copy has at least one change, so the write is repeated. */
	service_log_lasting(LOG_WARNING, "agent-state", NULL, "cannot write %s: %s", saved->path, strerror(-result));
}

void saved_copy_tick(struct saved_copy *saved, uint64_t now_ms)
{
	int result;
	if (background_file_poll(&saved->writer, &result))
		finish_writing(saved, result);
	bool may_write = !saved->writer.is_writing && now_ms >= saved->next_write_ms;
	size_t size = may_write ? start_writing(saved) : 0;
	if (size > 0)
		saved->next_write_ms = now_ms + max_u64(SAVE_PAUSE_MIN_MS, size / SAVED_BYTES_PER_MS);
}

static void await_writing(struct saved_copy *saved)
{
	int result;
	if (background_file_wait(&saved->writer, &result))
		finish_writing(saved, result);
}

void saved_copy_flush(struct saved_copy *saved)
{
	await_writing(saved);
	if (start_writing(saved) > 0)
		await_writing(saved);
}
