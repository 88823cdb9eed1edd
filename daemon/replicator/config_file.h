/* The members of the configuration file beside those of the log. */
#ifndef RAFT_KV_REPLICA_CONFIG_FILE_H
#define RAFT_KV_REPLICA_CONFIG_FILE_H

#include "daemon/replicator/replica_internal.h"

struct replica_config_file {
	uint64_t difference_us; /* the file is compared with the configuration in force then; UINT64_MAX: never */
	bool difference_told;

	bool is_used;	       /* members are looked for at the endpoints of the file */
	bool doubts_log;       /* some members did not answer at the log's endpoints, and the file has others */
	uint64_t tried_us;     /* since when the endpoints in use are tried */
	uint64_t corrected_us; /* when the leader last tried to put the file's endpoints into the log */
};

void replica_start_config_file(struct replica *replica);
/* The file's entry for a member of the log's configuration if it has other endpoints, else NULL. */
const struct raft_config_member *replica_find_listed(const struct replica *replica,
						     const struct raft_config_member *member);
/* Where that member is looked for: the log's endpoint, or the file's. */
const char *replica_current_endpoint(const struct replica *replica, const struct raft_config_member *member);
/* Goes over to the other endpoints if the present ones lead to no leader. */
void replica_try_endpoints(struct replica *replica);
/* The leader puts endpoints of the file at which members answer into the log. 0 or a negative errno. */
int replica_correct_endpoints(struct replica *replica) __attribute__((warn_unused_result));
/* The log has another configuration. */
void replica_compare_config_file(struct replica *replica);
void replica_report_differences(struct replica *replica);

#endif
