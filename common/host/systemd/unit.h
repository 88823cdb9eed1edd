/* The properties of a unit that raftctl uses. org.freedesktop.systemd1(5) describes them, and query.h reads them. */
#ifndef RAFT_KV_COMMON_HOST_SYSTEMD_UNIT_H
#define RAFT_KV_COMMON_HOST_SYSTEMD_UNIT_H

#include "common/base/fixed_string.h"

#include <stdbool.h>
#include <stdint.h>

/* States stay strings, because new releases of systemd add states, and messages quote them. */
#define SYSTEMD_WORD_SIZE 32U
#define SYSTEMD_NAME_SIZE 256U
#define SYSTEMD_INVOCATION_SIZE 33U

/* A property that the unit's type does not have is empty, 0 or false. The elements of a list are separated by spaces. */
struct systemd_unit {
	char id[SYSTEMD_NAME_SIZE]; /* This is the unit's own name, also if the query has named an alias. */
	struct fixed_string names;
	char description[SYSTEMD_NAME_SIZE];

	char load_state[SYSTEMD_WORD_SIZE], unit_file_state[SYSTEMD_WORD_SIZE];
	char active_state[SYSTEMD_WORD_SIZE], sub_state[SYSTEMD_WORD_SIZE], result[SYSTEMD_WORD_SIZE];
	struct fixed_string status_text;
	bool has_job;
	uint32_t n_restarts, main_pid;
	char invocation_id[SYSTEMD_INVOCATION_SIZE]; /* The ID has lowercase hexadecimal digits, and is empty before the first start. */
	/* These are times of CLOCK_MONOTONIC, or 0 if the event has not happened. */
	uint64_t inactive_exit_us, active_enter_us, active_exit_us, exec_main_exit_us;

	char type[SYSTEMD_WORD_SIZE];
	bool remain_after_exit, can_reload, default_dependencies;
	struct fixed_string triggered_by, binds_to, consists_of, conflicted_by, wanted_by, before;
	struct fixed_string user, group, supplementary_groups;
	struct fixed_string fragment_path, drop_in_paths;
};

#endif
