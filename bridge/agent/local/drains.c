#include "bridge/agent/local/drains.h"

#include "bridge/agent/base/path.h"
#include "bridge/agent/copy/instance.h"
#include "common/json/parse_error.h"
#include "common/service/service.h"
#include "kv/catalog/fields.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>

#define FILE_NAME "maintenance.json"
#define QUARANTINED_PREFIX FILE_NAME ".damaged-"
#define DETAILS_KEY "\tdetails" /* No ID has a control character, so this key cannot be that of a drain. */

struct drains {
	json_t *details; /* This object has the form that drains_describe returns. */
	const char *folder;
	struct state_file file;
	struct error_message damage; /* It is set while the file is one that could not be read. */
	bool may_have_quarantined;   /* While this is false, a request for the status need not wait for the disk. */
};

/* Files that cannot be read ---------------------------------------------------------------------------- */

static bool is_missing(const char *path)
{
	struct stat status;
	return lstat(path, &status) < 0 && errno == ENOENT;
}

static int is_quarantined(const struct dirent *entry)
{
	return strncmp(entry->d_name, QUARANTINED_PREFIX, strlen(QUARANTINED_PREFIX)) == 0;
}

/* Finds the first corrupt file of drains that was renamed to maintenance.json.damaged-N. Returns false if there is none. */
static bool find_quarantined(const char *folder, char ret_path[PATH_MAX])
{
	struct dirent **entries = NULL;
	int count = scandir(folder, &entries, is_quarantined, versionsort);
	if (count > 0)
		path_join(ret_path, folder, entries[0]->d_name);
	for (int k = 0; k < count; k++)
		free(entries[k]);
	free(entries);
	return count > 0;
}

/* Renames a corrupt file of drains just before a write would replace it. Until then, the operator can repair the file and restart the
 * agent to get its drains back. */
static int quarantine(struct drains *drains)
{
	char name[sizeof QUARANTINED_PREFIX "4294967295"], path[PATH_MAX];
	struct stat status;
	unsigned number = 0;
	do
		(void)snprintf(name, sizeof name, QUARANTINED_PREFIX "%u", ++number);
	while (lstat(path_join(path, drains->folder, name), &status) == 0);
	if (rename(drains->file.path, path) < 0 && errno != ENOENT)
		return -errno;
	error_clear(&drains->damage);
	drains->may_have_quarantined = true;
	return 0;
}

struct error_message drains_problem(struct drains *drains)
{
	char path[PATH_MAX];
	struct error_message problem = {""};
	if (error_is_set(&drains->damage) && is_missing(drains->file.path))
		error_clear(&drains->damage);
	drains->may_have_quarantined = drains->may_have_quarantined && find_quarantined(drains->folder, path);
	if (error_is_set(&drains->damage))
		error_set(
			&problem, 0,
			"drains may be lost, because %s is unreadable or corrupt (%s); repair it and restart raft-agent, or delete it and "
			"repeat 'raftctl service drain' where it is needed",
			drains->file.path, drains->damage.text);
	else if (drains->may_have_quarantined)
		error_set(&problem, 0,
			  "drains may be lost, because their file was unreadable or corrupt; repeat 'raftctl service drain' where it is "
			  "needed, and then delete %s, which is that file",
			  path);
	return problem;
}

/* Reading and writing the file ------------------------------------------------------------------------- */

static struct drain decode_drain(const json_t *json)
{
	const char *application = json_string_value(json_object_get(json, "application"));
	return (struct drain){.reason = json_string_value(json_object_get(json, "reason")),
			      .application = application != NULL ? application : "",
			      .is_from_raftctl = json_is_true(json_object_get(json, "raftctl"))};
}

static json_t *encode_drain(struct drain drain)
{
	return must_have(
		json_pack("{ss ss sb}", "reason", drain.reason, "application", drain.application, "raftctl", drain.is_from_raftctl));
}

/* A file that 0.8 has written last can have outdated details. So details count only while their reason is still that of the drain. */
static void read_drains(struct drains *drains, json_t *file)
{
	const char *id;
	json_t *value;
	json_object_foreach (file, id, value) {
		const char *reason = json_string_value(value);
		if (text_has_control(id))
			continue;
		if (reason == NULL) {
			error_set(&drains->damage, 0, "the reason for '%.64s' is not a string", id);
			continue;
		}
		struct drain drain = decode_drain(json_object_get(json_object_get(file, DETAILS_KEY), id));
		if (drain.reason == NULL || strcmp(drain.reason, reason) != 0)
			drain = (struct drain){.reason = reason, .application = ""};
		json_object_set_new(drains->details, id, encode_drain(drain));
	}
}

static void read_file(struct drains *drains)
{
	json_error_t error;
	json_t *file = json_load_file(drains->file.path, 0, &error);
	if (json_is_object(file))
		read_drains(drains, file);
	else if (file != NULL)
		error_set(&drains->damage, 0, "it is not a JSON object");
	else if (json_error_code(&error) == json_error_cannot_open_file)
		error_set(&drains->damage, 0, "%s", error.text); /* This text has only the path and the reason. */
	else
		error_set(&drains->damage, 0, "line %d, near column %d: %s", error.line, error.column, json_error_cause(&error));
	json_decref(file);
}

static int prepare_write(void *arg, json_t **ret_contents)
{
	struct drains *drains = arg;
	int r = error_is_set(&drains->damage) ? quarantine(drains) : 0;
	if (r < 0)
		return r;
	const char *id;
	json_t *file = json_object(), *drain;
	json_object_foreach (drains->details, id, drain)
		json_object_set(file, id, json_object_get(drain, "reason"));
	json_object_set(file, DETAILS_KEY, drains->details);
	*ret_contents = file;
	return 0;
}

struct drains *drains_load(const char *state_folder)
{
	struct drains *drains = must_have(calloc(1, sizeof *drains));
	drains->details = json_object();
	drains->may_have_quarantined = true;
	drains->folder = state_folder;
	drains->file = (struct state_file){.thread_name = "save-drains", .prepare = prepare_write, .arg = drains};
	if (!is_missing(path_join(drains->file.path, state_folder, FILE_NAME)))
		read_file(drains);
	const struct error_message problem = drains_problem(drains);
	if (error_is_set(&problem))
		service_log(LOG_WARNING, "agent-state", "%s", problem.text);
	return drains;
}

void drains_free(struct drains *drains)
{
	state_file_flush(&drains->file);
	json_decref(drains->details);
	free(drains);
}

/* Drains ----------------------------------------------------------------------------------------------- */

struct drain drains_get(const struct drains *drains, const char *id)
{
	return decode_drain(json_object_get(drains->details, id));
}

const char *drains_reason(const struct drains *drains, const char *id)
{
	return drains_get(drains, id).reason;
}

void drains_set(struct drains *drains, const char *id, struct drain drain)
{
	json_object_set_new(drains->details, id, encode_drain(drain));
	state_file_save(&drains->file);
}

void drains_end(struct drains *drains, const char *id)
{
	json_object_del(drains->details, id);
	state_file_save(&drains->file);
}

json_t *drains_describe(const struct drains *drains)
{
	return must_have(json_deep_copy(drains->details));
}

struct state_file *drains_file(struct drains *drains)
{
	return &drains->file;
}
