/* See own_write.h. */
#include "kv/client/engine/locks/own_write.h"

#include "kv/client/base/key_space.h"
#include "kv/client/engine/internal.h"

bool own_write_submit(struct engine *engine, struct own_write *write, const struct request_call *call)
{
	bool urgent = write->kind == OWN_RENEW_LEASE;
	raft_assert(write->request == NULL);
	struct request *request = urgent || session_has_capacity(engine) ? request_new(engine->options.pool, call, &key_space_all) : NULL;
	if (request == NULL)
		return false;
	request->own = write;
	request->urgent = urgent;
	write->request = request;
	write->submitted_ms = engine->now_ms;
	session_submit(engine, request);
	return true;
}

struct own_outcome own_write_finish(const struct request *request, const uint8_t *data, uint32_t size)
{
	struct own_outcome outcome = {.number = request->answer == ANSWER_NOT_FOUND ? 0 : request->number, .problem = request->problem};
	struct kv_results results;
	raft_assert(request->own->request == request);
	request->own->request = NULL;
	if (request->answer == ANSWER_PROBLEM)
		outcome.status = request->problem.error == LINE_E_UNKNOWN ? OWN_UNKNOWN : OWN_REJECTED;
	else if (request->answer == ANSWER_RESULTS &&
		 (!kv_results_decode(data, size, &results) || !kv_results_next(&results, &outcome.result)))
		outcome.status = OWN_UNKNOWN;
	return outcome;
}
