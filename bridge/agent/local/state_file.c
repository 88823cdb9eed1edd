#include "bridge/agent/local/state_file.h"

#include "bridge/agent/copy/instance.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>

static void finish_writing(struct state_file *file, int result)
{
	file->finished_version = file->started_version;
	if (result == 0) {
		file->durable_version = file->started_version;
		return;
	}
	error_set(&file->failure, 0, "cannot write %s: %s; the change applies, but a restart of raft-agent may undo it", file->path,
		  strerror(-result));
	service_log_about(LOG_WARNING, "agent-state", file->thread_name, "%s", file->failure.text);
}

/* Collects the result of a write, and starts the next one if there was a change meanwhile. */
static void advance(struct state_file *file)
{
	int result;
	json_t *contents = NULL;
	if (background_file_poll(&file->writer, &result))
		finish_writing(file, result);
	if (file->writer.is_writing || file->started_version == file->version)
		return;
	file->started_version = file->version;
	result = file->prepare(file->arg, &contents);
	if (result < 0) {
		finish_writing(file, result);
		return;
	}
	char *text = must_have(json_dumps(contents, JSON_COMPACT));
	json_decref(contents);
	background_file_start(&file->writer, file->thread_name, file->path,
			      (struct atomic_file){.bytes = text, .size = strlen(text), .mode = 0600, .durable = true});
}

void state_file_save(struct state_file *file)
{
	file->version++;
	advance(file);
}

void state_file_tick(struct state_file *file)
{
	advance(file);
	if (file->finished_version == file->version && file->durable_version < file->version)
		state_file_save(file);
}

void state_file_flush(struct state_file *file)
{
	int result;
	state_file_tick(file);
	while (background_file_wait(&file->writer, &result)) {
		finish_writing(file, result);
		advance(file);
	}
}

uint64_t state_file_version(struct state_file *file)
{
	state_file_tick(file);
	return file->version;
}

int state_file_result(struct state_file *file, uint64_t version, struct error_message *problem)
{
	advance(file);
	if (version > file->finished_version)
		return -EINPROGRESS;
	return version <= file->durable_version ? 0 : error_set(problem, -EIO, "%s", file->failure.text);
}
