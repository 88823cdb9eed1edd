/* Lets a simulated member treat a bridge's reads of overdue keys as raftd does, and checks that no read sees such a key. */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_HOST_OVERDUE_H
#define RAFT_KV_TESTS_SIM_CLIENTS_HOST_OVERDUE_H

#include "tests/sim/clients/hosts_internal.h"

enum host_read_verdict { HOST_READ_SERVE, HOST_READ_WAIT, HOST_READ_REJECT };

/* Decides what the member does with a confirmed read. With HOST_READ_REJECT, it sets the reply. */
enum host_read_verdict host_overdue_decide(struct host *host, unsigned member, struct host_item *read,
					   struct kv_answer_body *ret_rejection);
/* Proposes the removal of the overdue keys that reads have met. */
void host_overdue_remove(struct host *host, unsigned member);

struct host_moment host_overdue_moment(const struct sim *sim);
/* Checks the reply to a PEXPIRETIME against the moment at which the program sent it. This covers the time that the bridge gives a read. */
void host_overdue_check_expiry(struct sim *sim, struct host_moment sent, int64_t expiry_ms);

#endif
