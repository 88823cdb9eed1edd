/* `raftctl service list` prints this host's copy of the catalog, from which DNS answers too. It therefore needs no quorum. */
#include "common/base/minmax.h"
#include "daemon/raftctl/verbs/services/agent_client.h"
#include "daemon/raftctl/verbs/services/change.h"
#include "daemon/raftctl/verbs/services/commands.h"
#include "daemon/raftctl/verbs/services/drain.h"
#include "daemon/raftctl/verbs/services/problems.h"
#include "kv/catalog/definition.h"
#include "kv/client/blocking/quoting.h"

#include <string.h>

enum { COLUMN_SERVICE, COLUMN_HOST, COLUMN_INSTANCE, COLUMN_ADDRESS, COLUMN_PORT, COLUMN_STATUS, N_COLUMNS };

static struct fixed_string cell(const json_t *instance, unsigned column)
{
	static const char *const fields[N_COLUMNS] = {"name", "node", "id", "address", "port", "status"};
	struct fixed_string text;
	if (column == COLUMN_PORT)
		return string_format("%" JSON_INTEGER_FORMAT, json_integer_value(json_object_get(instance, fields[column])));
	if (column == COLUMN_STATUS && json_is_true(json_object_get(instance, "drained")))
		return string_format("drained");
	copy_printable(text.text, sizeof text.text, agent_text(instance, fields[column]));
	return text;
}

static void print_row(const json_t *instance, const size_t widths[N_COLUMNS])
{
	const json_t *tags = json_object_get(instance, "tags");
	for (unsigned column = 0; column < N_COLUMNS; column++)
		printf("%s%-*s ", column > 0 ? " " : "", (int)widths[column], cell(instance, column).text);
	for (size_t k = 0; k < json_array_size(tags); k++)
		ctl_add_word(stdout, json_string_value(json_array_get(tags, k)), json_string_length(json_array_get(tags, k)));
	puts(json_array_size(tags) == 0 ? " -" : "");
	struct fixed_string reason;
	copy_printable(reason.text, sizeof reason.text, agent_text(instance, "reason"));
	if (reason.text[0] != '\0')
		printf("  %s\n", reason.text);
	if (json_is_false(json_object_get(instance, "confirmed")))
		puts("  unconfirmed: the store has no record of it, or this host has not been able to read the store");
}

static void print_table(const json_t *instances)
{
	static const char *const headings[N_COLUMNS] = {"service", "host", "instance", "address", "port", "status"};
	size_t widths[N_COLUMNS];
	for (unsigned column = 0; column < N_COLUMNS; column++) {
		widths[column] = strlen(headings[column]);
		for (size_t k = 0; k < json_array_size(instances); k++)
			widths[column] = max_u64(widths[column], strlen(cell(json_array_get(instances, k), column).text));
		printf("%-*s  ", (int)widths[column], headings[column]);
	}
	puts("tags");
	for (size_t k = 0; k < json_array_size(instances); k++)
		print_row(json_array_get(instances, k), widths);
}

/* These drains have no row in the table, but will keep their instances out of DNS. They have no service name by which to select them. */
static int report_unregistered_drains(const struct ctl *ctl, json_t *document)
{
	json_t *drains = NULL, *reason;
	const char *id;
	int code = drain_find_unregistered(ctl, &drains);
	if (json_object_size(drains) > 0)
		(void)json_object_set(document, "unregistered_drains", drains);
	json_object_foreach (ctl->options.json ? NULL : drains, id, reason) {
		struct fixed_string text;
		copy_printable(text.text, sizeof text.text,
			       string_format("%s is drained on this host, but not registered now: %s", id, json_string_value(reason)).text);
		ctl_note("%s", text.text);
	}
	json_decref(drains);
	return code;
}

/* An agent of 1.1 cannot select a service, so the result may have the instances of all services. */
static int ask_instances(const struct ctl *ctl, const char *name, json_t **ret_instances)
{
	struct fixed_string why;
	const int code = name != NULL ? agent_request(ctl, string_format("GET /v1/raft/services/%s?stale", agent_escape(name).text).text,
						      ret_instances, &why)
				      : CTL_FAILED;
	if (code == CTL_TIMEOUT)
		return ctl_fail(CTL_TIMEOUT, "%s", why.text);
	return code == CTL_OK ? code : agent_ask(ctl, "GET /v1/raft/services?stale", ret_instances);
}

int ctl_service_list(struct ctl *ctl)
{
	const char *name = ctl->n_arguments > 0 ? ctl->arguments[0] : NULL;
	json_t *all = NULL;
	CTL_TRY(ask_instances(ctl, name, &all));
	services_warn(ctl);
	json_t *document = json_pack("{s[]}", "instances"), *shown = json_object_get(document, "instances"), *instance;
	size_t k;
	json_array_foreach (all, k, instance)
		if (name == NULL || strcasecmp(agent_text(instance, "name"), name) == 0)
			(void)json_array_append(shown, instance);
	const int code = report_unregistered_drains(ctl, document);
	bool is_empty = json_array_size(shown) == 0;
	if (ctl->options.json) {
		services_print_json(document);
		(void)putchar('\n');
	} else if (is_empty) {
		ctl_note("no host has %s; 'raftctl service add' registers one", name != NULL ? "a service of this name" : "a service");
	} else {
		print_table(shown);
	}
	json_decref(document);
	json_decref(all);
	return is_empty && name != NULL ? CTL_NEGATIVE : code;
}
