/* raftctl check: verifies every byte of a stopped member's directory, and changes nothing. */

#include "daemon/raftctl/offline/backup_file.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/verbs/repair/commands.h"
#include "daemon/storage/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void print_finding(void *arg, enum storage_finding finding, const char *file, uint64_t offset, const char *what)
{
	(void)arg;
	printf("%s %s at byte %" PRIu64 ": %s\n", finding == STORAGE_FINDING_DAMAGE ? "DAMAGED" : "note", file, offset,
	       what);
}

static int report_newer_format(const char *directory, uint64_t damages)
{
	ctl_note("a newer release wrote %s, so the check is incomplete. Keep the directory as it is. Install that release, or a later "
		 "one, and check again; this is " RAFT_KV_VERSION,
		 directory);
	if (damages == 0)
		return CTL_FAILED;
	return ctl_fail(CTL_NEGATIVE, "%" PRIu64 " corruptions were found in the part that this release can read", damages);
}

int ctl_check(struct ctl *ctl)
{
	struct storage_check check = {.report = print_finding};
	struct disk *disk;
	if (ctl->options.data != NULL && (ctl->n_arguments > 0 || ctl->options.json))
		return ctl_fail(CTL_USAGE, "--data checks a data directory, and takes neither a file nor --json");
	if (ctl->n_arguments > 0)
		return ctl_check_backup(ctl);
	if (ctl->options.data == NULL)
		return ctl_fail(CTL_USAGE, "an argument is missing. Name a backup file, or with --data DIR the data directory of a "
					   "stopped member");
	if (ctl_data_is_in_use(ctl->options.data))
		return CTL_FAILED;
	int r = disk_posix_open_readonly(ctl->options.data, &disk);
	if (r < 0)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", ctl->options.data, strerror(-r));
	r = storage_check(disk, &check);
	disk->ops->close(disk);
	if (r < 0)
		return ctl_fail(CTL_FAILED, "cannot read %s: %s", ctl->options.data, strerror(-r));
	if (r == STORAGE_E_VERSION)
		return report_newer_format(ctl->options.data, check.damages);
	if (check.level > RAFT_LEVEL_MAX)
		ctl_note("a newer release wrote %s at feature level %u, and this one supports levels up to %u. Install that "
			 "release before you start the member",
			 ctl->options.data, check.level, RAFT_LEVEL_MAX);
	if (r == 0 && check.segments == 0 && check.snapshots == 0)
		return ctl_fail(CTL_FAILED,
				"%s contains no member's log, so there is nothing to check. Is it the right directory?",
				ctl->options.data);
	printf("%" PRIu64 " bytes in %" PRIu64 " segments and %" PRIu64 " good snapshots; ", check.bytes,
	       check.segments, check.snapshots);
	if (check.last_index > check.base_index)
		printf("the log has entries %" PRIu64 " to %" PRIu64 "\n", check.base_index + 1, check.last_index);
	else
		printf("the log is empty after entry %" PRIu64 "\n", check.base_index);
	if (r == 0) {
		printf("no damage found\n");
		return CTL_OK;
	}
	return ctl_fail(CTL_NEGATIVE,
			"%" PRIu64
			" corruptions were found. If a quorum of the other members is running, run 'raftctl rejoin'. It keeps "
			"this directory, and the member copies the data from the others",
			check.damages);
}
