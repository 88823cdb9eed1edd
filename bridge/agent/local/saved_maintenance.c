#include "bridge/agent/local/saved_maintenance.h"

#include "bridge/agent/agent.h"
#include "common/base/thread.h"
#include "common/files/atomic_file.h"
#include "common/service/service.h"

#include <errno.h>
#include <syslog.h>
#include <unistd.h>

static struct {
	char path[PATH_MAX];
	uint64_t version, started_version, finished_version, durable_version;
	struct error_message failure;
	char *next_text;
	pthread_t thread;
	/* While there is a text, the following fields belong to the thread. */
	char *text;
	int result;
} saved;

json_t *saved_maintenance_read(void)
{
	json_t *reasons = json_load_file(agent_path(saved.path, agent.state_folder, "maintenance.json"), 0, NULL);
	if (json_is_object(reasons))
		return reasons;
	if (access(saved.path, F_OK) == 0)
		service_log(LOG_WARNING, "agent-state", "%s is unreadable or corrupt, so no service is drained", saved.path);
	json_decref(reasons);
	return json_object();
}

static void *write_file(void *arg)
{
	const struct atomic_file file = {.bytes = saved.text, .size = strlen(saved.text), .mode = 0600, .durable = true};
	saved.result = atomic_file_replace(saved.path, &file);
	return arg;
}

static void finish_writing(int result)
{
	free(saved.text);
	saved.text = NULL;
	saved.finished_version = saved.started_version;
	if (result == 0) {
		saved.durable_version = saved.started_version;
		return;
	}
	error_set(&saved.failure, 0, "cannot write %s: %s; the change applies, but a restart of raft-agent may undo it", saved.path,
		  strerror(-result));
	service_log(LOG_WARNING, "agent-state", "%s", saved.failure.text);
}

void saved_maintenance_tick(void)
{
	if (saved.text != NULL && pthread_tryjoin_np(saved.thread, NULL) == 0)
		finish_writing(saved.result);
	if (saved.text != NULL || saved.next_text == NULL)
		return;
	saved.text = saved.next_text;
	saved.next_text = NULL;
	saved.started_version = saved.version;
	int r = thread_start(&saved.thread, "save-drains", write_file, NULL);
	if (r < 0)
		finish_writing(r);
}

void saved_maintenance_write(const json_t *reasons)
{
	free(saved.next_text);
	saved.next_text = must_have(json_dumps(reasons, JSON_COMPACT));
	saved.version++;
	saved_maintenance_tick();
}

uint64_t saved_maintenance_version(void)
{
	return saved.version;
}

int saved_maintenance_result(uint64_t version, struct error_message *problem)
{
	saved_maintenance_tick();
	if (version > saved.finished_version)
		return -EINPROGRESS;
	return version <= saved.durable_version ? 0 : error_set(problem, -EIO, "%s", saved.failure.text);
}

void saved_maintenance_flush(void)
{
	while (saved.text != NULL && pthread_join(saved.thread, NULL) == 0) {
		finish_writing(saved.result);
		saved_maintenance_tick();
	}
}
