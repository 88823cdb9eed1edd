/* See backup_codec.h. */
#include "daemon/replicator/recovery/backup_codec.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "daemon/replicator/recovery/message.h"

#include <errno.h>
#include <string.h>

#define RAFTCTL_MAGIC "RKVB" /* The backups of the key-value store begin with these bytes (kv/protocol/backup.c). */

static uint64_t checksum_of(const uint8_t *part, size_t size, uint64_t previous)
{
	return hash_seeded(part + BACKUP_PART_AT_TYPE, size - BACKUP_PART_AT_TYPE, previous);
}

/* Writing --------------------------------------------------------------------------------------------- */

size_t backup_encode_part(const struct raft_entry *part, uint64_t *checksum, uint8_t *buf)
{
	const size_t size = (size_t)BACKUP_PART_HEADER_SIZE + part->size;
	put_le32(buf + BACKUP_PART_AT_TYPE, part->type);
	put_le32(buf + BACKUP_PART_AT_SIZE, part->size);
	put_le64(buf + BACKUP_PART_AT_TIME, part->time_ms);
	put_bytes(buf + BACKUP_PART_HEADER_SIZE, part->data, part->size);
	*checksum = checksum_of(buf, size, *checksum);
	put_le64(buf, *checksum);
	return size;
}

size_t backup_encode_beginning(const struct member_history *history, uint64_t *ret_checksum, uint8_t *buf)
{
	uint8_t summary[BACKUP_SUMMARY_AT_CONFIG + RAFT_CONFIG_SIZE_MAX];
	put_bytes(buf, (const uint8_t *)BACKUP_MAGIC, BACKUP_AT_VERSION);
	put_le32(buf + BACKUP_AT_VERSION, BACKUP_VERSION);
	*ret_checksum = hash_bytes(buf, BACKUP_HEADER_SIZE);

	put_le64(summary + BACKUP_SUMMARY_AT_CLUSTER, history->cluster);
	put_le64(summary + BACKUP_SUMMARY_AT_TERM, history->term);
	put_le64(summary + BACKUP_SUMMARY_AT_SNAPSHOT, history->snapshot_index);
	put_le64(summary + BACKUP_SUMMARY_AT_LAST, history->last_index);
	const size_t size = BACKUP_SUMMARY_AT_CONFIG + raft_config_encode(&history->config, summary + BACKUP_SUMMARY_AT_CONFIG);
	const struct raft_entry part = {
		.type = BACKUP_PART_SUMMARY, .time_ms = history->snapshot_time_ms, .size = (uint32_t)size, .data = summary};
	return BACKUP_HEADER_SIZE + backup_encode_part(&part, ret_checksum, buf + BACKUP_HEADER_SIZE);
}

/* Reading --------------------------------------------------------------------------------------------- */

static int reject_corrupt(const struct backup_reader *reader)
{
	return recovery_report(reader->message, REPLICATOR_E_DAMAGED, "%s is corrupt near byte %ju; use another copy or another backup",
			       reader->path, reader->offset);
}

static int reject_newer(const struct backup_reader *reader)
{
	return recovery_report(reader->message, REPLICATOR_E_LEVEL,
			       "a newer version of libreplicator wrote %s. Install that version, or a later one; this is " RAFT_KV_VERSION,
			       reader->path);
}

static int read_bytes(struct backup_reader *reader, uint8_t *buf, size_t size)
{
	const size_t n = fread(buf, 1, size, reader->file);
	const int error = errno;
	reader->offset += n;
	if (n == size)
		return 0;
	if (ferror(reader->file) != 0)
		return recovery_report(reader->message, -error, "cannot read %s: %s", reader->path, strerror(error));
	return recovery_report(reader->message, REPLICATOR_E_DAMAGED, "%s is truncated after %ju bytes; copy the backup again",
			       reader->path, reader->offset);
}

static int read_part(struct backup_reader *reader, struct raft_entry *ret)
{
	uint8_t *buf = reader->buf;
	int r = read_bytes(reader, buf, BACKUP_PART_HEADER_SIZE);
	if (r != 0)
		return r;
	*ret = (struct raft_entry){.type = buf[BACKUP_PART_AT_TYPE],
				   .size = get_le32(buf + BACKUP_PART_AT_SIZE),
				   .time_ms = get_le64(buf + BACKUP_PART_AT_TIME),
				   .data = buf + BACKUP_PART_HEADER_SIZE};
	if (ret->size > RAFT_ENTRY_SIZE_MAX || get_le32(buf + BACKUP_PART_AT_TYPE) != ret->type)
		return reject_corrupt(reader);
	r = read_bytes(reader, buf + BACKUP_PART_HEADER_SIZE, ret->size);
	if (r != 0)
		return r;
	reader->checksum = checksum_of(buf, (size_t)BACKUP_PART_HEADER_SIZE + ret->size, reader->checksum);
	return reader->checksum == get_le64(buf) ? 0 : reject_corrupt(reader);
}

static int read_header(struct backup_reader *reader, uint32_t *ret_version)
{
	uint8_t header[BACKUP_HEADER_SIZE] = {0};
	reader->offset = 0;
	int r = read_bytes(reader, header, sizeof header);
	if (memcmp(header, RAFTCTL_MAGIC, strlen(RAFTCTL_MAGIC)) == 0)
		return recovery_report(reader->message, REPLICATOR_E_DAMAGED,
				       "%s is a backup of the key-value store, which only 'raftctl restore' can read", reader->path);
	if (memcmp(header, BACKUP_MAGIC, reader->offset < BACKUP_AT_VERSION ? reader->offset : BACKUP_AT_VERSION) != 0)
		return recovery_report(reader->message, REPLICATOR_E_DAMAGED,
				       "%s is not a backup from replicator_backup(). If it is compressed or encrypted, unpack it first",
				       reader->path);
	reader->checksum = hash_bytes(header, sizeof header);
	*ret_version = get_le32(header + BACKUP_AT_VERSION);
	return r;
}

/* The version counts only after the first part's checksum has verified it, so that corruption is not mistaken for a newer version. */
int backup_read_summary(struct backup_reader *reader, struct member_history *ret)
{
	struct raft_entry part = {0};
	struct raft_config config;
	uint32_t version = 0;
	int r = read_header(reader, &version);
	if (r == 0)
		r = read_part(reader, &part);
	if (r != 0)
		return r;
	if (version > BACKUP_VERSION)
		return reject_newer(reader);
	if (version == 0 || part.type != BACKUP_PART_SUMMARY || part.size < BACKUP_SUMMARY_AT_CONFIG)
		return reject_corrupt(reader);
	const uint8_t *bytes = part.data + BACKUP_SUMMARY_AT_CONFIG;
	const size_t size = part.size - BACKUP_SUMMARY_AT_CONFIG;
	if (raft_config_level(bytes, size) > RAFT_LEVEL_MAX)
		return reject_newer(reader);
	if (raft_config_decode(bytes, size, &config) != RAFT_CONFIG_OK)
		return reject_corrupt(reader);
	*ret = (struct member_history){.cluster = get_le64(part.data + BACKUP_SUMMARY_AT_CLUSTER),
				       .term = get_le64(part.data + BACKUP_SUMMARY_AT_TERM),
				       .snapshot_index = get_le64(part.data + BACKUP_SUMMARY_AT_SNAPSHOT),
				       .snapshot_time_ms = part.time_ms,
				       .last_index = get_le64(part.data + BACKUP_SUMMARY_AT_LAST)};
	history_set_config(ret, &config);
	const bool is_possible = ret->term <= RAFT_TERM_MAX && ret->last_index > 0 && ret->last_index <= RAFT_INDEX_MAX &&
				 ret->snapshot_index <= ret->last_index;
	return is_possible ? 0 : reject_corrupt(reader);
}

/* Returns true if the part may follow the entry `index`. */
static bool is_expected(const struct raft_entry *part, const struct member_history *history, uint64_t index)
{
	if (index == 0)
		return part->type == RAFT_ENTRY_CONFIG;
	if (part->type == BACKUP_PART_SNAPSHOT)
		return index == history->snapshot_index;
	if (index == history->last_index)
		return part->type == BACKUP_PART_END;
	if (part->type == RAFT_ENTRY_SUBMITTED)
		return part->size >= RAFT_ENTRY_TAG_SIZE;
	return part->type == RAFT_ENTRY_NOOP || part->type == RAFT_ENTRY_COMMAND || part->type == RAFT_ENTRY_CONFIG;
}

int backup_read_parts(struct backup_reader *reader, const struct member_history *history, history_visit *visit, void *arg)
{
	struct raft_entry part = {0};
	int r = 0;
	for (uint64_t index = history->snapshot_index; r == 0 && part.type != BACKUP_PART_END; index += part.type != BACKUP_PART_SNAPSHOT) {
		r = read_part(reader, &part);
		if (r == 0 && (!is_expected(&part, history, index) || (part.type == BACKUP_PART_END && fgetc(reader->file) != EOF)))
			r = reject_corrupt(reader);
		if (r == 0)
			r = visit(arg, &part);
	}
	return r;
}
