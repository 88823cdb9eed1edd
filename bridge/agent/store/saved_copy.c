#include "bridge/agent/store/saved_copy.h"

#include "bridge/agent/agent.h"
#include "common/base/clock.h"
#include "common/base/thread.h"
#include "common/files/atomic_file.h"
#include "common/service/service.h"

#include <syslog.h>

#define FIRST_LINE "raft-agent catalog 1\n"
#define LAST_LINE "end\n"
#define SAVE_PAUSE_MS 5000u

static struct {
	char path[PATH_MAX];
	uint64_t n_changes, next_ms;
	bool is_writing;
	pthread_t thread;
	/* While is_writing is set, the following fields belong to the thread. */
	char *text;
	size_t size;
	int result;
} saved;

void saved_copy_load(void)
{
	char *line = NULL;
	size_t capacity = 0;
	FILE *file = fopen(agent_path(saved.path, agent.state_folder, "catalog"), "re");
	if (file == NULL)
		return;
	bool is_intact = getline(&line, &capacity, file) > 0 && strcmp(line, FIRST_LINE) == 0;
	while (is_intact) {
		ssize_t size = getline(&line, &capacity, file);
		if (size > 0 && strcmp(line, LAST_LINE) == 0)
			break;
		struct instance *instance = size > 0 ? instance_decode(line, (size_t)size - 1) : NULL;
		is_intact = instance != NULL;
		if (is_intact)
			copy_put_saved(agent.copy, instance);
	}
	if (is_intact)
		copy_set_known(agent.copy);
	else
		service_log(LOG_WARNING, "agent-state", "%s is corrupt; it is replaced when a quorum replies", saved.path);
	saved.n_changes = copy_count_changes(agent.copy);
	free(line);
	(void)fclose(file);
}

static void *write_file(void *arg)
{
	saved.result = atomic_file_replace(saved.path,
					   &(struct atomic_file){.bytes = saved.text, .size = saved.size, .mode = 0600, .durable = true});
	return arg;
}

static void finish_writing(void)
{
	saved.is_writing = false;
	free(saved.text);
	if (saved.result < 0) {
		saved.n_changes = 0;
		service_log_lasting(LOG_WARNING, "agent-state", NULL, "cannot write %s: %s", saved.path, strerror(-saved.result));
	}
}

static void start_writing(void)
{
	struct instance_list all = copy_instances(agent.copy);
	if (!copy_is_known(agent.copy) || saved.n_changes == copy_count_changes(agent.copy))
		return;
	FILE *text = must_have(open_memstream(&saved.text, &saved.size));
	fputs(FIRST_LINE, text);
	for (size_t k = 0; k < all.count; k++)
		if (!all.items[k]->is_local)
			fprintf(text, "%s\n", all.items[k]->record);
	fputs(LAST_LINE, text);
	(void)fclose(text);
	saved.n_changes = copy_count_changes(agent.copy);
	saved.next_ms = clock_ms(CLOCK_MONOTONIC) + SAVE_PAUSE_MS;
	saved.is_writing = true;
	int r = thread_start(&saved.thread, "save-catalog", write_file, NULL);
	if (r < 0) {
		saved.result = r;
		finish_writing();
	}
}

void saved_copy_tick(void)
{
	if (saved.is_writing && pthread_tryjoin_np(saved.thread, NULL) == 0)
		finish_writing();
	if (!saved.is_writing && clock_ms(CLOCK_MONOTONIC) >= saved.next_ms)
		start_writing();
}

static void await_writing(void)
{
	if (saved.is_writing && pthread_join(saved.thread, NULL) == 0)
		finish_writing();
}

void saved_copy_flush(void)
{
	await_writing();
	start_writing();
	await_writing();
}
