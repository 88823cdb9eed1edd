#include "bridge/agent/local/drains.h"

#include "bridge/agent/base/path.h"
#include "bridge/agent/copy/instance.h"
#include "common/files/background_file.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

struct drains {
	json_t *reasons; /* This object maps IDs to reasons, and is also the content of the file. */
	char path[PATH_MAX];
	uint64_t version, started_version, finished_version, durable_version;
	struct error_message failure;
	struct background_file writer;
};

struct drains *drains_load(const char *state_folder)
{
	struct drains *drains = must_have(calloc(1, sizeof *drains));
	drains->reasons = json_load_file(path_join(drains->path, state_folder, "maintenance.json"), 0, NULL);
	if (json_is_object(drains->reasons))
		return drains;
	if (access(drains->path, F_OK) == 0)
		service_log(LOG_WARNING, "agent-state", "%s is unreadable or corrupt, so no service is drained", drains->path);
	json_decref(drains->reasons);
	drains->reasons = json_object();
	return drains;
}

static void finish_writing(struct drains *drains, int result)
{
	drains->finished_version = drains->started_version;
	if (result == 0) {
		drains->durable_version = drains->started_version;
		return;
	}
	error_set(&drains->failure, 0, "cannot write %s: %s; the change applies, but a restart of raft-agent may undo it", drains->path,
		  strerror(-result));
	service_log(LOG_WARNING, "agent-state", "%s", drains->failure.text);
}

void drains_tick(struct drains *drains)
{
	int result;
	if (background_file_poll(&drains->writer, &result))
		finish_writing(drains, result);
	if (drains->writer.is_writing || drains->started_version == drains->version)
		return;
	char *text = must_have(json_dumps(drains->reasons, JSON_COMPACT));
	drains->started_version = drains->version;
	background_file_start(&drains->writer, "save-drains", drains->path,
			      (struct atomic_file){.bytes = text, .size = strlen(text), .mode = 0600, .durable = true});
}

void drains_free(struct drains *drains)
{
	int result;
	while (background_file_wait(&drains->writer, &result)) {
		finish_writing(drains, result);
		drains_tick(drains);
	}
	json_decref(drains->reasons);
	free(drains);
}

const char *drains_reason(const struct drains *drains, const char *id)
{
	return json_string_value(json_object_get(drains->reasons, id));
}

void drains_set(struct drains *drains, const char *id, const char *reason)
{
	if (reason != NULL)
		json_object_set_new(drains->reasons, id, json_string(reason));
	else
		json_object_del(drains->reasons, id);
	drains->version++;
	drains_tick(drains);
}

uint64_t drains_version(const struct drains *drains)
{
	return drains->version;
}

int drains_save_result(struct drains *drains, uint64_t version, struct error_message *problem)
{
	drains_tick(drains);
	if (version > drains->finished_version)
		return -EINPROGRESS;
	return version <= drains->durable_version ? 0 : error_set(problem, -EIO, "%s", drains->failure.text);
}
