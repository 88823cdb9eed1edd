/*
 * Checks the reads that a bridge confirms itself (docs/maintainers/invariants.md, rule 23).
 *
 * A leader that has skipped its heartbeats appends a tag to the value. When a program receives such a value, a quorum of that leader's
 * voters must have told the bridge, in replies to queries that it sent after the read, that they know no later term. So a missing
 * confirmation fails the run even if the value happens to be current.
 */
#ifndef RAFT_KV_TESTS_SIM_CLIENTS_HOST_WITNESSES_H
#define RAFT_KV_TESTS_SIM_CLIENTS_HOST_WITNESSES_H

#include "tests/sim/clients/hosts_internal.h"

/* Returns the tag for the reads of this request frame, or 0 if the member must confirm them itself. */
uint32_t host_witnesses_accept(struct host *host, unsigned member, const struct host_item *frame, struct kv_frame_reader reader);
/* Appends the read's tag to the value in the reply, if the read has one and is for a key of the programs. */
void host_witnesses_add_tag(const struct host *host, const struct host_item *read, struct kv_answer_body *answer);
/* Returns the simulator's own view of the member that answers this KV_REQUEST_TERM, so that the check need not trust the reply. */
struct host_testimony host_witnesses_testify(const struct host *host, unsigned member, const struct host_item *query);
/* Call this when the bridge receives the member's reply to KV_REQUEST_TERM. */
void host_witnesses_record(struct host *host, const struct host_testimony *testimony);
/* Call this when a simulated client receives the result of a read. */
void host_witnesses_check(const struct host *host, const char *reply);
void host_witnesses_free(struct host *host);

#endif
