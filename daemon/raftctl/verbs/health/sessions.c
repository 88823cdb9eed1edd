/* Finds the HTTP sessions without a TTL, and reports them for `raftctl health`. */
#include "daemon/raftctl/verbs/health/sessions.h"

#include "daemon/raftctl/cluster/line_client.h"
#include "kv/client/blocking/quoting.h"

#define REPORTED_MAX 16U

struct session_report {
	struct json *json;
	uint64_t leases[REPORTED_MAX];
	unsigned n_leases;
};

static void report_key(struct session_report *report, struct bytes key, const struct kv_details *details)
{
	const struct kv_attributes *attributes = &details->attributes;
	if (attributes->holder_size == 0 || details->lease_left_ms != KV_LEASE_ENDLESS || report->n_leases == REPORTED_MAX)
		return;
	for (unsigned k = 0; k < report->n_leases; k++)
		if (report->leases[k] == details->lease)
			return;
	report->leases[report->n_leases++] = details->lease;
	if (report->json != NULL) {
		if (report->n_leases == 1)
			json_begin_array(report->json, "sessions_without_ttl");
		json_begin_object(report->json, NULL);
		json_bytes(report->json, "session", attributes->holder, attributes->holder_size);
		json_bytes(report->json, "key", key.data, key.size);
		json_end_object(report->json);
		return;
	}
	printf("sessions: [!]no TTL: ");
	ctl_print_word(stdout, attributes->holder, attributes->holder_size);
	printf(" holds ");
	ctl_print_word(stdout, key.data, key.size);
	puts(" even if its client has died; 'raftctl locks' lists all locks");
}

/* An error is only a warning, because the other checks say why the cluster serves no reads. */
void sessions_report(struct ctl *ctl, const struct survey *survey, struct json *json)
{
	if (survey->leader == NULL || survey->leader->client_leases == 0)
		return;
	struct session_report report = {.json = json};
	CLEANUP(line_client_fini) struct line_client client;
	line_client_init(&client, ctl, false);
	const struct reply_line *line = line_client_ask(&client, LINE_REQUEST("scan -l -k", bytes_of("")));
	for (; line != NULL && line->kind == REPLY_KEY; line = line_client_read_next(&client))
		report_key(&report, line->key, &line->details);
	if (line == NULL || line->kind != REPLY_OK)
		ctl_warn_unread(survey->leader->id, "sessions");
	if (json != NULL && report.n_leases > 0)
		json_end_array(json);
}
