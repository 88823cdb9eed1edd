/* See backup_record.h. */
#include "daemon/raftd/operations/backup_record.h"

#include "common/base/clock.h"
#include "common/files/text_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

/* A backup is overdue after this time, which allows for weekly backups. A member has no record of earlier backups after an upgrade from
 * 1.0, a restore or a recovery, so it then waits this long for a report. */
#define AGE_MAX_S (UINT64_C(8) * 86400)

static uint64_t now_s(void)
{
	return clock_ms(CLOCK_REALTIME) / 1000;
}

static bool read_record(struct backup_record *record)
{
	char line[64], *end = line;
	if (text_file_read(record->path, line, sizeof line) <= 0)
		return false;
	record->last_s = strtoull(line, &end, 10);
	record->complete_from_s = strtoull(end, &end, 10);
	return *end == '\n';
}

void backup_record_open(struct backup_record *record, const struct member *member)
{
	*record = (struct backup_record){.member = member};
	(void)snprintf(record->path, sizeof record->path, "%s/" KV_BACKUP_RECORD_NAME, member->own->data);
	if (!member->status.blank && read_record(record))
		return;
	record->last_s = 0;
	record->complete_from_s = member->status.blank ? 0 : now_s() + AGE_MAX_S;
	record->is_unsaved = true;
}

void backup_record_add(struct backup_record *record)
{
	record->last_s = now_s();
	record->is_unsaved = true;
}

bool backup_record_is_overdue(const struct backup_record *record)
{
	return now_s() > record->last_s + AGE_MAX_S && now_s() >= record->complete_from_s;
}

static void log_result(const struct backup_record *record, int r)
{
	if (r < 0)
		service_log(LOG_WARNING, "memory-failed", "cannot write %s: %s; a restart may make this member forget the last backup",
			    record->path, strerror(-r));
}

void backup_record_tick(struct backup_record *record)
{
	char *text = NULL;
	int result = 0;
	if (background_file_poll(&record->writer, &result))
		log_result(record, result);
	if (!record->is_unsaved || record->writer.is_writing || record->member->status.blank)
		return;
	record->is_unsaved = false;
	const int size = asprintf(&text, "%" PRIu64 " %" PRIu64 "\n", record->last_s, record->complete_from_s);
	if (size < 0)
		log_result(record, -ENOMEM);
	else
		background_file_start(&record->writer, "raft-backups", record->path,
				      (struct atomic_file){.bytes = text, .size = (size_t)size});
}

static void await_write(struct backup_record *record)
{
	int result = 0;
	if (background_file_wait(&record->writer, &result))
		log_result(record, result);
}

void backup_record_close(struct backup_record *record)
{
	await_write(record);
	backup_record_tick(record);
	await_write(record);
}
