/*
 * Checks that a member's start has erased the beginning of a torn record at the end of its log.
 *
 * If the record's header stayed, a later torn write could complete its body and bring it back. That takes two crashes with matching
 * bytes, which random faults rarely produce, so this check inspects the disk instead.
 */
#include "tests/sim/checks/check.h"

#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "daemon/storage/internal.h"

#include <inttypes.h>
#include <string.h>

struct log_tail {
	char name[DISK_NAME_MAX];
	uint64_t offset;
	bool has_remains;
};

static void inspect_file(void *arg, const char *name, const uint8_t *bytes, uint64_t size)
{
	struct log_tail *tail = arg;
	if (strcmp(name, tail->name) == 0 && tail->offset < size)
		tail->has_remains =
			!all_zero(bytes + tail->offset, min_u64(FORMAT_PAGE - (tail->offset % FORMAT_PAGE), size - tail->offset));
}

void sim_check_tail(struct sim *sim, unsigned number)
{
	const struct sim_shadow *shadow = &sim->checks->members[number].shadow;
	struct disk *disk = sim->members[number].disk_files;
	struct log_tail tail = {.offset = shadow->offset};
	/* A new log may begin in a recycled file, whose old records belong to another checksum chain. */
	if (shadow->newest == 0 || sim_platter_damaged(disk))
		return;
	segments_name(tail.name, shadow->sequence);
	sim_platter_each(disk, inspect_file, &tail);
	if (tail.has_remains)
		sim_fail(sim, "member %u has started and left a torn record at offset %" PRIu64 " of %s", number + 1, tail.offset,
			 tail.name);
}
