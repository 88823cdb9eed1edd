#include "bridge/agent/local/saved_registry.h"

#include "common/files/atomic_file.h"
#include "common/service/service.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

#define SERVICE_SUFFIX ".service.json"

static const char *service_path(char path[PATH_MAX], const char *folder, uint64_t number)
{
	(void)snprintf(path, PATH_MAX, "%s/%ju" SERVICE_SUFFIX, folder, (uintmax_t)number);
	return path;
}

static int fail(const char *path, int error, struct error_message *problem)
{
	error_set(problem, 0, "cannot write %s: %s", path, strerror(error));
	service_log(LOG_WARNING, "agent-state", "%s", problem->text);
	return -EIO;
}

static int write_json(const char *path, const json_t *json, struct error_message *problem)
{
	char *text = must_have(json_dumps(json, JSON_COMPACT));
	int r = atomic_file_replace(path, &(struct atomic_file){.bytes = text, .size = strlen(text), .mode = 0600});
	free(text);
	return r < 0 ? fail(path, -r, problem) : 0;
}

enum saved_form { WITH_STATUS, WITHOUT_STATUS };

static json_t *encode_service(const struct local_service *service, enum saved_form form)
{
	json_t *checks = json_array();
	for (unsigned k = 0; k < service->n_checks; k++) {
		const struct local_check *check = service->checks[k];
		json_t *json = json_pack("{sO}", "check", check->definition.json);
		if (form == WITH_STATUS)
			json_object_update_new(json, json_pack("{ss ss sb}", "status", check_status_name(check->status), "output",
							       check->output, "expired", check->has_expired));
		json_array_append_new(checks, json);
	}
	return must_have(json_pack("{ss ss sO* so}", "owner", service->owner, "file", service->file, "service", service->definition.json,
				   "checks", checks));
}

int saved_service_write(const char *folder, const struct local_service *service, struct error_message *problem)
{
	char path[PATH_MAX];
	json_t *json = encode_service(service, WITH_STATUS);
	int r = write_json(service_path(path, folder, service->number), json, problem);
	json_decref(json);
	return r;
}

int saved_service_delete(const char *folder, const struct local_service *service, struct error_message *problem)
{
	char path[PATH_MAX];
	return unlink(service_path(path, folder, service->number)) < 0 && errno != ENOENT ? fail(path, errno, problem) : 0;
}

/* A restored TTL starts again, because no heartbeat could arrive while the agent was down. */
static bool read_status(json_t *json, struct local_check *check)
{
	const char *status_name, *output;
	if (json_unpack(json, "{ss ss}", "status", &status_name, "output", &output) < 0 || !check_parse_status(status_name, &check->status))
		return false;
	check->has_expired = json_is_true(json_object_get(json, "expired"));
	copy_printable(check->output, sizeof check->output, output);
	return true;
}

static bool read_check(json_t *json, enum saved_form form, struct local_service *service, uint64_t now_ms)
{
	struct error_message problem;
	struct check_definition definition;
	if (service->n_checks == DEFINITION_CHECKS_MAX || definition_parse_check(json_object_get(json, "check"), &definition, &problem) < 0)
		return false;
	struct local_check *check = check_new(&definition, NULL, now_ms);
	service->checks[service->n_checks++] = check;
	definition_release_check(&definition);
	if (form == WITH_STATUS)
		return read_status(json, check);
	check_mark_booted(check, now_ms);
	return true;
}

static bool read_service(json_t *json, enum saved_form form, uint64_t number, saved_service_handler restore, struct registry *registry,
			 uint64_t now_ms)
{
	struct error_message problem;
	struct local_service service = {.definition = HOST_ENTRY_DEFINITION, .number = number};
	json_t *checks, *definition = json_object_get(json, "service");
	if (json_unpack(json, "{ss ss so}", "owner", &service.owner, "file", &service.file, "checks", &checks) < 0)
		return false;
	bool is_valid = definition == NULL || definition_parse_service(definition, &service.definition, &problem) == 0;
	for (size_t k = 0; is_valid && k < json_array_size(checks); k++)
		is_valid = read_check(json_array_get(checks, k), form, &service, now_ms);
	if (is_valid)
		restore(registry, &service, now_ms);
	while (!is_valid && service.n_checks > 0)
		check_free(service.checks[--service.n_checks]);
	definition_release_service(&service.definition);
	return is_valid;
}

void saved_services_read(const char *folder, saved_service_handler restore, struct registry *registry, uint64_t now_ms)
{
	struct dirent **entries = NULL;
	int count = scandir(folder, &entries, NULL, versionsort);
	for (int k = 0; k < count; k++) {
		char path[PATH_MAX], *suffix;
		uint64_t number = strtoull(entries[k]->d_name, &suffix, 10);
		if (strcmp(suffix, SERVICE_SUFFIX) == 0) {
			json_t *json = json_load_file(service_path(path, folder, number), 0, NULL);
			if (!read_service(json, WITH_STATUS, number, restore, registry, now_ms))
				service_log(LOG_WARNING, "agent-state", "%s is unreadable or corrupt, so it is ignored", path);
			json_decref(json);
		}
		free(entries[k]);
	}
	free(entries);
}

/* Registrations in the state folder -------------------------------------------------------------------- */

json_t *saved_registrations_encode(const struct local_service *first)
{
	json_t *names = must_have(json_object());
	for (const struct local_service *service = first; service != NULL; service = TAILQ_NEXT(service, entry)) {
		if (service->file[0] != '\0' || local_service_is_empty_host(service))
			continue;
		if (json_object_get(names, service->definition.name) == NULL)
			json_object_set_new(names, service->definition.name, json_array());
		json_array_append_new(json_object_get(names, service->definition.name), encode_service(service, WITHOUT_STATUS));
	}
	return names;
}

/* The next write would replace a file that cannot be read, so such a file is moved aside. */
static json_t *load_registrations(const char *path)
{
	char damaged[PATH_MAX + sizeof ".damaged"];
	json_t *names = json_load_file(path, 0, NULL);
	if (json_is_object(names))
		return names;
	json_decref(names);
	(void)snprintf(damaged, sizeof damaged, "%s.damaged", path);
	if (rename(path, damaged) == 0 || errno != ENOENT)
		service_log(LOG_WARNING, "agent-state", "%s is unreadable or corrupt, so registrations over HTTP may be lost", path);
	return must_have(json_object());
}

json_t *saved_registrations_read(const char *path, saved_service_handler restore, struct registry *registry, uint64_t now_ms)
{
	const char *name;
	json_t *names = load_registrations(path), *instances, *instance;
	size_t k;
	json_object_foreach (names, name, instances)
		json_array_foreach (instances, k, instance)
			if (!read_service(instance, WITHOUT_STATUS, 0, restore, registry, now_ms))
				service_log(LOG_WARNING, "agent-state", "%s has a corrupt registration, which is ignored", path);
	return names;
}
