/* Records the failed steps of a running sync, and observes its service. */
#include "bridge/sync/service/server.h"

#include "common/base/minmax.h"
#include "common/service/service.h"

#include <string.h>
#include <syslog.h>

bool sync_server_record_failure(const struct sync_server *server, struct sync_step *step, const struct sync_problem *problem,
				uint64_t backoff_max_ms)
{
	bool is_new = strcmp(step->problem.text, problem->text) != 0;
	step->problem = *problem;
	step->backoff_ms = min_u64(max_u64(2 * step->backoff_ms, SYNC_TICK_MS), backoff_max_ms);
	step->retry_ms = sync_port_now_ms(server->port) + step->backoff_ms;
	return is_new;
}

void sync_server_observe(struct sync_server *server)
{
	const struct sync_service *service = &server->care.service;
	sync_care_observe(&server->care);
	const bool has_failed = sync_service_has_failed_with_files(service);
	if (has_failed && !server->has_logged_failure)
		service_log(LOG_WARNING, "sync-unit-failed", "%s has failed", server->settings->unit);
	server->has_logged_failure = has_failed || (server->has_logged_failure && service->debt.has_failed);
}
