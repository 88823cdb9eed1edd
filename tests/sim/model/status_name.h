/* Converts a result code of the store, such as KV_NOT_FOUND, to text for the simulator's failure messages. */
#ifndef RAFT_KV_TESTS_SIM_MODEL_STATUS_NAME_H
#define RAFT_KV_TESTS_SIM_MODEL_STATUS_NAME_H

#include "kv/store/store.h"

static inline const char *status_name(uint8_t status)
{
	static const char *const names[] = {
		[KV_OK] = "ok",
		[KV_NOT_FOUND] = "not_found",
		[KV_CAS_MISMATCH] = "cas_mismatch",
		[KV_NO_SESSION] = "no_session",
		[KV_OUT_OF_ORDER] = "out_of_order",
		[KV_ALREADY_ACKNOWLEDGED] = "already_acknowledged",
		[KV_BAD_COMMAND] = "bad_command",
		[KV_WINDOW_FULL] = "window_full",
		[KV_DONE] = "done",
		[KV_CHECK_FAILED] = "check_failed",
		[KV_RESULTS_GONE] = "results_gone",
	};

	_Static_assert(sizeof(names) / sizeof(names[0]) == KV_RESULTS_GONE + 1, "each has a name");
	return status < sizeof(names) / sizeof(names[0]) ? names[status] : NULL;
}

#endif
