#include "bridge/agent/local/app_list.h"

#include "common/service/service.h"

#include <syslog.h>

struct app_list {
	struct registry *registry;
	struct app_list_port port;
	json_t *names;	  /* The keys of this object are the last list. It is NULL while there is none. */
	json_t *received; /* This object collects the names of the reply that is arriving. */
	/* The first list may be older than a registration that was accepted for lack of a list. So only later lists remove instances. */
	bool may_remove;
	uint64_t n_sent, n_ended; /* At most one query is in flight. */
	uint64_t sent_ms;
};

struct app_list *app_list_new(struct registry *registry, struct app_list_port port)
{
	struct app_list *list = must_have(malloc(sizeof *list));
	*list = (struct app_list){.registry = registry, .port = port, .received = json_object()};
	return list;
}

void app_list_free(struct app_list *list)
{
	json_decref(list->names);
	json_decref(list->received);
	free(list);
}

static void replace_names(struct app_list *list, json_t *names)
{
	list->may_remove = list->names != NULL && names != NULL;
	json_decref(list->names);
	list->names = names;
}

static void on_reply(void *context, const struct reply_line *line)
{
	struct app_list *list = context;
	if (line->kind == REPLY_KEY) {
		char name[KV_KEY_SIZE_MAX + 1];
		(void)snprintf(name, sizeof name, "%.*s", (int)line->key.size, (const char *)line->key.data);
		json_object_set_new(list->received, name, json_true());
		return;
	}
	if (line->kind == REPLY_REPORTED)
		replace_names(list, json_copy(list->received));
	json_object_clear(list->received);
	list->n_ended++;
}

static void ask_unless_busy(struct app_list *list, uint64_t now_ms)
{
	if (list->n_ended < list->n_sent)
		return;
	list->n_sent++;
	list->sent_ms = now_ms;
	append_text(list->port.request(list->port.queue, on_reply, list), "apps\n");
}

static bool is_listed(const struct app_list *list, const char *name)
{
	return json_object_get(list->names, name) != NULL;
}

static bool has_instances(const struct registry *registry)
{
	for (const struct local_service *service = registry_first(registry); service != NULL; service = TAILQ_NEXT(service, entry))
		if (service->owner[0] != '\0')
			return true;
	return false;
}

static void remove_unlisted(const struct app_list *list)
{
	struct error_message problem;
	for (struct local_service *service = registry_first(list->registry), *next; service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		if (service->owner[0] == '\0' || is_listed(list, service->owner))
			continue;
		service_log(LOG_NOTICE, "agent-service", "removing the instance '%s', because the cluster has no application '%s'",
			    service->definition.id, service->owner);
		(void)registry_remove(service, &problem); /* If the removal fails, the next tick repeats it. */
	}
}

void app_list_tick(struct app_list *list, uint64_t now_ms)
{
	if (list->may_remove)
		remove_unlisted(list);
	bool has_only_first_list = list->names != NULL && !list->may_remove;
	bool is_due = list->n_sent == 0 ? has_instances(list->registry) : now_ms >= list->sent_ms + APP_LIST_POLL_MS;
	if (is_due || has_only_first_list)
		ask_unless_busy(list, now_ms);
}

struct app_list_wait app_list_begin_wait(const struct app_list *list, uint64_t now_ms)
{
	return (struct app_list_wait){.query = list->n_sent + 1, .deadline_ms = now_ms + APP_LIST_WAIT_MS};
}

/* Callers wait only for the agent's first query, so that an outage does not delay every heartbeat. */
static enum app_list_verdict decide_without_list(struct app_list *list, uint64_t now_ms)
{
	if (list->n_sent == 0)
		ask_unless_busy(list, now_ms);
	bool expects_list = list->n_ended == 0 && now_ms < list->sent_ms + APP_LIST_WAIT_MS;
	return expects_list ? APP_LIST_UNDECIDED : APP_LIST_ACCEPTED;
}

enum app_list_verdict app_list_decide(struct app_list *list, const char *name, struct app_list_wait wait, uint64_t now_ms)
{
	if (list->names == NULL)
		return decide_without_list(list, now_ms);
	if (is_listed(list, name))
		return APP_LIST_ACCEPTED;
	if (list->n_ended >= wait.query || now_ms >= wait.deadline_ms)
		return APP_LIST_REJECTED;
	ask_unless_busy(list, now_ms);
	return APP_LIST_UNDECIDED;
}
