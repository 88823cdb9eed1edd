#include "bridge/agent/local/files.h"

#include "bridge/agent/base/path.h"
#include "bridge/agent/local/allow_list.h"
#include "common/service/service.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>

static void reject(const struct service_files *files, const char *file, const char *reason)
{
	if (json_object_get(files->problems, file) != NULL)
		return;
	json_object_set_new(files->problems, file, json_string(reason));
	service_log(LOG_WARNING, "agent-definition", "%s/%s: %s", files->folder, file, reason);
}

static bool matches(const char *name, const char *pattern)
{
	return fnmatch(pattern, name, FNM_PERIOD | FNM_CASEFOLD) == 0;
}

static int is_definition(const struct dirent *entry)
{
	return matches(entry->d_name, "*.json") || matches(entry->d_name, "*.hcl");
}

/* Adds an entry for the file to `parsed`. The entry is an object that maps the IDs of the file's valid services to their JSON. */
static void read_file(const struct service_files *files, json_t *parsed, const char *name)
{
	char path[PATH_MAX], file[2 * NAME_MAX + 1];
	struct error_message problem;
	struct stat status;
	json_t *list = NULL, *services = json_object(), *json;
	size_t k;
	copy_printable(file, sizeof file, name);
	path_join(path, files->folder, name);
	if (matches(name, "*.hcl"))
		reject(files, file, "HCL is not supported; write the definition as JSON");
	else if (stat(path, &status) == 0 && !S_ISREG(status.st_mode))
		reject(files, file, "it is not a regular file");
	else if (definition_read_file(path, &list, &problem) < 0)
		reject(files, file, problem.text);
	json_array_foreach (list, k, json) {
		struct service_definition definition;
		struct error_message located;
		if (definition_parse_service(json, &definition, &problem) < 0) {
			error_set(&located, 0, "service %zu: %s", k + 1, problem.text);
			reject(files, file, json_array_size(list) > 1 ? located.text : problem.text);
			continue;
		}
		if (json_object_get(services, definition.id) == NULL) {
			json_object_set(services, definition.id, json);
		} else {
			error_set(&problem, 0, "two services have the ID '%s'; give each its own 'id'", definition.id);
			reject(files, file, problem.text);
		}
		definition_release_service(&definition);
	}
	json_decref(list);
	json_object_set_new(parsed, file, services);
}

static bool is_kept_by_its_file(const struct service_files *files, const json_t *parsed, const struct local_service *service)
{
	return json_object_get(files->problems, service->file) != NULL ||
	       json_object_get(json_object_get(parsed, service->file), service->definition.id) != NULL;
}

static bool is_in_any_file(json_t *parsed, const char *id)
{
	const char *file;
	json_t *services;
	json_object_foreach (parsed, file, services)
		if (json_object_get(services, id) != NULL)
			return true;
	return false;
}

static void remove_undefined(const struct service_files *files, json_t *parsed)
{
	struct error_message problem;
	for (struct local_service *service = registry_first(files->registry), *next; service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		if (service->file[0] == '\0' || is_kept_by_its_file(files, parsed, service) ||
		    is_in_any_file(parsed, service->definition.id))
			continue;
		if (registry_undefine(service, &problem) < 0)
			reject(files, service->file, problem.text);
	}
}

static int define(const struct service_files *files, const json_t *parsed, const char *file, json_t *json, uint64_t now_ms,
		  struct error_message *problem)
{
	struct service_definition definition;
	int r = definition_parse_service(json, &definition, problem);
	raft_assert(r == 0);
	const struct local_service *before = registry_find(files->registry, definition.id);
	if (before != NULL && strcmp(before->file, file) != 0 && is_kept_by_its_file(files, parsed, before))
		r = error_set(problem, -EEXIST, "the ID '%s' is already defined in %s", definition.id, before->file);
	else
		r = registry_define(files->registry, file, &definition, now_ms, problem);
	definition_release_service(&definition);
	return r;
}

/* All files are parsed before anything changes, so that a service which has moved to another file is not withdrawn in between. */
static void read_definitions(struct service_files *files, uint64_t now_ms)
{
	struct error_message problem;
	struct dirent **entries = NULL;
	json_decref(files->problems);
	files->problems = json_object();
	int count = scandir(files->folder, &entries, is_definition, alphasort);
	if (count < 0 && errno != ENOENT) {
		reject(files, ".", strerror(errno));
		return;
	}
	const char *file, *id;
	json_t *parsed = json_object(), *services, *json;
	for (int k = 0; k < count; k++) {
		read_file(files, parsed, entries[k]->d_name);
		free(entries[k]);
	}
	free(entries);
	remove_undefined(files, parsed);
	json_object_foreach (parsed, file, services)
		json_object_foreach (services, id, json)
			if (define(files, parsed, file, json, now_ms, &problem) < 0)
				reject(files, file, problem.text);
	json_decref(parsed);
}

int service_files_reload(struct service_files *files, uint64_t now_ms, struct error_message *problem)
{
	int r = 0;
	read_definitions(files, now_ms);
	for (struct local_service *service = registry_first(files->registry), *next; r == 0 && service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		/* An unreadable list removes nothing, because the operator has not withdrawn the permission. */
		if (allow_list_check(files->folder, service->owner, service->definition.name, problem) == -EPERM)
			r = registry_remove(service, problem);
	}
	return r;
}
