#include "bridge/agent/local/lost_services.h"

#include "bridge/agent/base/path.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

/* A missing or corrupt file counts as an empty set, because only a warning depends on it. */
static json_t *read_names(const char *path)
{
	json_t *names = json_load_file(path, 0, NULL);
	if (json_is_object(names))
		return names;
	json_decref(names);
	return must_have(json_object());
}

/* The caller frees the bytes. */
static struct atomic_file encode(const json_t *names)
{
	char *text = must_have(json_dumps(names, JSON_COMPACT));
	return (struct atomic_file){.bytes = text, .size = strlen(text), .mode = 0600};
}

static void report_write(const char *path, int result)
{
	if (result < 0)
		service_log(LOG_WARNING, "agent-state", "cannot write %s: %s", path, strerror(-result));
}

static void save_lost(const struct lost_services *services)
{
	if (json_object_size(services->lost) == 0) {
		(void)unlink(services->lost_path);
		return;
	}
	const struct atomic_file file = encode(services->lost);
	report_write(services->lost_path, atomic_file_replace(services->lost_path, &file));
	free((void *)file.bytes);
}

/* The operator ends the warning by deleting the file. */
static void update_lost(struct lost_services *services)
{
	if (json_object_size(services->lost) > 0 && access(services->lost_path, F_OK) < 0 && errno == ENOENT)
		json_object_clear(services->lost);
	const size_t n_before = json_object_size(services->lost);
	for (const struct local_service *service = registry_first(services->registry); service != NULL;
	     service = TAILQ_NEXT(service, entry))
		(void)json_object_del(services->lost, service->definition.name);
	if (json_object_size(services->lost) != n_before)
		save_lost(services);
}

struct error_message lost_services_problem(struct lost_services *services)
{
	struct error_message problem = {""};
	char others[48] = "";
	update_lost(services);
	const size_t n_lost = json_object_size(services->lost);
	if (n_lost > 1)
		(void)snprintf(others, sizeof others, " and %zu more", n_lost - 1);
	if (n_lost > 0)
		error_set(&problem, 0,
			  "the reboot has ended the HTTP registration of the service %s%s; register again, or use 'raftctl service add', "
			  "which lasts. %s has the names; if they are no longer needed, delete that file",
			  json_object_iter_key(json_object_iter(services->lost)), others, services->lost_path);
	return problem;
}

void lost_services_load(struct lost_services *services, const struct registry *registry, const char *state_folder,
			const char *runtime_folder, bool has_booted)
{
	*services = (struct lost_services){.registry = registry};
	path_join(services->lost_path, runtime_folder, "lost.json");
	services->registered = read_names(path_join(services->registered_path, state_folder, "registered.json"));
	services->lost = has_booted ? must_have(json_copy(services->registered)) : read_names(services->lost_path);
	if (!has_booted)
		return;
	save_lost(services);
	const struct error_message problem = lost_services_problem(services);
	if (error_is_set(&problem))
		service_log(LOG_WARNING, "agent-lost-services", "%s", problem.text);
}

void lost_services_tick(struct lost_services *services)
{
	int result;
	update_lost(services);
	if (background_file_poll(&services->writer, &result))
		report_write(services->registered_path, result);
	json_t *names = must_have(json_object());
	for (const struct local_service *service = registry_first(services->registry); (service = TAILQ_NEXT(service, entry)) != NULL;)
		if (service->file[0] == '\0')
			json_object_set_new(names, service->definition.name, json_true());
	if (services->writer.is_writing || json_equal(names, services->registered)) {
		json_decref(names);
		return;
	}
	json_decref(services->registered);
	services->registered = names;
	struct atomic_file file = encode(names);
	file.durable = true;
	background_file_start(&services->writer, "save-names", services->registered_path, file);
}

void lost_services_flush(struct lost_services *services)
{
	int result;
	lost_services_tick(services);
	while (background_file_wait(&services->writer, &result)) {
		report_write(services->registered_path, result);
		lost_services_tick(services);
	}
}
