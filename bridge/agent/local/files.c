#include "bridge/agent/local/files.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/local/registry.h"
#include "common/service/service.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <syslog.h>

static json_t *problems;

json_t *service_files_problems(void)
{
	return problems;
}

static void reject(const char *file, const char *reason)
{
	if (json_object_get(problems, file) != NULL)
		return;
	json_object_set_new(problems, file, json_string(reason));
	service_log(LOG_WARNING, "agent-definition", "%s/%s: %s", agent.services_folder, file, reason);
}

static bool matches(const char *name, const char *pattern)
{
	return fnmatch(pattern, name, FNM_PERIOD | FNM_CASEFOLD) == 0;
}

static int is_definition(const struct dirent *entry)
{
	return matches(entry->d_name, "*.json") || matches(entry->d_name, "*.hcl");
}

/* Adds an object to `files` that maps the IDs of the file's valid services to their JSON. */
static void read_file(json_t *files, const char *name)
{
	char path[PATH_MAX], file[2 * NAME_MAX + 1];
	struct error_message problem;
	struct stat status;
	json_t *list = NULL, *services = json_object(), *json;
	size_t k;
	copy_printable(file, sizeof file, name);
	agent_path(path, agent.services_folder, name);
	if (matches(name, "*.hcl"))
		reject(file, "HCL is not supported; write the definition as JSON");
	else if (stat(path, &status) == 0 && !S_ISREG(status.st_mode))
		reject(file, "it is not a regular file");
	else if (definition_read_file(path, &list, &problem) < 0)
		reject(file, problem.text);
	json_array_foreach (list, k, json) {
		struct service_definition definition;
		struct error_message located;
		if (definition_parse_service(json, &definition, &problem) < 0) {
			error_set(&located, 0, "service %zu: %s", k + 1, problem.text);
			reject(file, json_array_size(list) > 1 ? located.text : problem.text);
			continue;
		}
		if (json_object_get(services, definition.id) == NULL) {
			json_object_set(services, definition.id, json);
		} else {
			error_set(&problem, 0, "two services have the ID '%s'; give each its own 'id'", definition.id);
			reject(file, problem.text);
		}
		definition_release_service(&definition);
	}
	json_decref(list);
	json_object_set_new(files, file, services);
}

static bool is_kept_by_its_file(const json_t *files, const struct local_service *service)
{
	return json_object_get(problems, service->file) != NULL ||
	       json_object_get(json_object_get(files, service->file), service->definition.id) != NULL;
}

static bool is_in_any_file(json_t *files, const char *id)
{
	const char *file;
	json_t *services;
	json_object_foreach (files, file, services)
		if (json_object_get(services, id) != NULL)
			return true;
	return false;
}

static void remove_undefined(json_t *files)
{
	struct error_message problem;
	for (struct local_service *service = registry_first(), *next; service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		if (service->file[0] == '\0' || is_kept_by_its_file(files, service) || is_in_any_file(files, service->definition.id))
			continue;
		if (registry_remove(service, &problem) < 0)
			reject(service->file, problem.text);
	}
}

static int define(const json_t *files, const char *file, json_t *json, struct error_message *problem)
{
	struct service_definition definition;
	int r = definition_parse_service(json, &definition, problem);
	raft_assert(r == 0);
	const struct local_service *before = registry_find(definition.id);
	if (before != NULL && strcmp(before->file, file) != 0 && is_kept_by_its_file(files, before))
		r = error_set(problem, -EEXIST, "the ID '%s' is already defined in %s", definition.id, before->file);
	else
		r = registry_define(file, &definition, problem);
	definition_release_service(&definition);
	return r;
}

void service_files_reload(void)
{
	struct error_message problem;
	struct dirent **entries = NULL;
	json_decref(problems);
	problems = json_object();
	int count = scandir(agent.services_folder, &entries, is_definition, alphasort);
	if (count < 0 && errno != ENOENT) {
		reject(".", strerror(errno));
		return;
	}
	const char *file, *id;
	json_t *files = json_object(), *services, *json;
	for (int k = 0; k < count; k++) {
		read_file(files, entries[k]->d_name);
		free(entries[k]);
	}
	free(entries);
	remove_undefined(files);
	json_object_foreach (files, file, services)
		json_object_foreach (services, id, json)
			if (define(files, file, json, &problem) < 0)
				reject(file, problem.text);
	json_decref(files);
}
