/*
 * Loading while receiving. A member without a state has nothing else to do, and joins sooner.
 *
 * The state machine gets each block as soon as it is verified, before the disk has it. Installing the snapshot reads and verifies
 * the file as always, and feeds only what the state machine does not have yet.
 */
#include "daemon/replicator/snapshot_ahead.h"

#include "daemon/replicator/apply.h"
#include "daemon/replicator/snapshot_install.h"

#include "daemon/storage/snapshots.h"

static bool begin(struct replica *replica, const struct storage_received_block *block)
{
	struct replica_ahead *ahead = &replica->installing->ahead;
	replica_ahead_drop(replica);
	if (replica->applying->applied > 0 || replica_is_restoring(replica) ||
	    replica->machine->restore_begin(replica->machine_arg, block->index) != 0)
		return false;
	*ahead = (struct replica_ahead){.index = block->index, .term = block->term, .until = block->begin};
	return true;
}

static void take_block(void *arg, const struct storage_received_block *block)
{
	struct replica *replica = arg;
	struct replica_ahead *ahead = &replica->installing->ahead;
	if (block->is_first && !begin(replica, block))
		return;
	if (ahead->index != block->index || ahead->term != block->term || ahead->until != block->begin)
		return;
	if (replica->machine->restore_feed(replica->machine_arg, block->payload, block->size) != 0) {
		replica_ahead_drop(replica); /* installing finds out why, and says so */
		return;
	}
	ahead->until = block->end;
	ahead->checksum = block->checksum;
}

void replica_ahead_init(struct replica *replica)
{
	if (replica->machine->restore_begin != NULL)
		storage_watch_received(replica->storage, take_block, replica);
}

bool replica_ahead_take(struct replica *replica, uint64_t index, uint64_t term, struct replica_ahead *ret_ahead)
{
	struct replica_ahead *ahead = &replica->installing->ahead;
	if (ahead->index != index || ahead->term != term) {
		replica_ahead_drop(replica);
		return false;
	}
	*ret_ahead = *ahead;
	ahead->index = 0;
	return true;
}

void replica_ahead_drop(struct replica *replica)
{
	struct replica_ahead *ahead = &replica->installing->ahead;
	if (ahead->index != 0)
		(void)replica->machine->restore_end(replica->machine_arg, false);
	ahead->index = 0;
}
