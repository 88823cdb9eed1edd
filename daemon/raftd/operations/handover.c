#include "daemon/raftd/operations/handover.h"

/* The election of a later term may need this member's vote, which a slow disk delays. So the member stays until it knows the winner. */
bool handover_is_over(const struct replicator_status *status, uint64_t led_term)
{
	return status->leader == 0 ? status->term == led_term : status->leader != status->id;
}
