#include "bridge/usage.h"

#include "daemon/base/assert.h"

#define SKIP_MS 60000U

static void report(const struct usage *usage, struct engine *engine, const struct kv_applications *applications,
		   uint64_t now_ms)
{
	uint8_t body[KV_APPLICATIONS_MAX * KV_APPLICATION_SIZE];
	kv_applications_encode(body, applications);
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		if (now_ms >= usage->skip_until_ms[k] && engine_get_member(engine, k, now_ms).up)
			(void)engine_ask(engine, k, USAGE_QUESTION_ID, KV_REQUEST_USAGE, body,
					 applications->n * KV_APPLICATION_SIZE,
					 now_ms); /* a failure is ignored, because the next report follows soon */
}

void usage_turn(struct usage *usage, const struct clients *clients, struct engine *engine, uint64_t now_ms)
{
	if (now_ms < usage->due_ms)
		return;
	struct kv_applications applications;
	uint64_t requests[KV_APPLICATIONS_MAX];
	uint64_t span_ms = now_ms > usage->counted_ms ? now_ms - usage->counted_ms : 1;
	bool used = false;
	clients_list_applications(clients, &applications, requests);
	for (unsigned k = 0; k < applications.n; k++) {
		struct kv_application *row = &applications.rows[k];
		row->requests_per_s = ((requests[k] - usage->requests[k]) * 1000 + span_ms - 1) / span_ms;
		usage->requests[k] = requests[k];
		used |= row->connections > 0 || row->requests_per_s > 0;
	}
	usage->counted_ms = now_ms;
	usage->due_ms = applications.n > 0 ? now_ms + KV_USAGE_EVERY_MS : UINT64_MAX;
	if (used)
		report(usage, engine, &applications, now_ms);
}

void usage_take_reply(struct usage *usage, unsigned member, const struct kv_answer_body *answer, uint64_t now_ms)
{
	raft_assert(member < RAFT_MEMBERS_MAX);
	if (answer->answer == KV_ANSWER_BAD_REQUEST || answer->answer == KV_ANSWER_REFUSED)
		usage->skip_until_ms[member] = now_ms + SKIP_MS;
}
