/* See backup.h. */
#include "kv/protocol/backup.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"

#define MAGIC "RKVB"

enum {
	OFFSET_MAGIC = 0,
	OFFSET_VERSION = 4,
	OFFSET_CLUSTER = 8,
	OFFSET_APPLIED = 16,
	OFFSET_SIZE = 24,
	OFFSET_CHECKSUM = 32,
	OFFSET_IDENTITY = 40,
	OFFSET_TIME = 48,
	OFFSET_HEADER_CHECKSUM = 56,
};
_Static_assert(KV_BACKUP_HEADER_SIZE == OFFSET_HEADER_CHECKSUM + 8, "the checksum ends it");

const char *kv_backup_result_name(int result)
{
	static const char *const names[] = {
		[KV_BACKUP_OK] = "a backup",
		[KV_BACKUP_SHORT] = "too short to be a backup",
		[KV_BACKUP_MAGIC] = "not a raftctl backup",
		[KV_BACKUP_BAD_VERSION] = "from a newer version than this raftctl supports",
		[KV_BACKUP_DAMAGED] = "corrupt: its content has changed since it was written",
	};

	_Static_assert(sizeof(names) / sizeof(names[0]) == KV_BACKUP_DAMAGED + 1, "each has a name");
	return result >= 0 && (size_t)result < sizeof(names) / sizeof(names[0]) ? names[result] : NULL;
}

/* Programs before 0.5 read only version 1. They can restore a backup until its cluster has an identity. */
static uint32_t version_for(uint64_t identity)
{
	return identity != 0 ? 2 : 1;
}

void kv_backup_header_encode(uint8_t *buf, const struct kv_backup_header *header)
{
	memset(buf, 0, KV_BACKUP_HEADER_SIZE);
	memcpy(buf + OFFSET_MAGIC, MAGIC, sizeof(MAGIC) - 1);
	put_le32(buf + OFFSET_VERSION, version_for(header->identity));
	put_le64(buf + OFFSET_CLUSTER, header->cluster);
	put_le64(buf + OFFSET_APPLIED, header->applied);
	put_le64(buf + OFFSET_SIZE, header->size);
	put_le64(buf + OFFSET_CHECKSUM, header->checksum);
	put_le64(buf + OFFSET_IDENTITY, header->identity);
	put_le64(buf + OFFSET_TIME, header->identity != 0 ? header->time_ms : 0);
	put_le64(buf + OFFSET_HEADER_CHECKSUM, hash_bytes(buf, OFFSET_HEADER_CHECKSUM));
}

int kv_backup_header_decode(const uint8_t *buf, size_t size, struct kv_backup_header *ret_header)
{
	if (size < KV_BACKUP_HEADER_SIZE)
		return KV_BACKUP_SHORT;
	if (memcmp(buf + OFFSET_MAGIC, MAGIC, sizeof(MAGIC) - 1) != 0)
		return KV_BACKUP_MAGIC;
	if (get_le64(buf + OFFSET_HEADER_CHECKSUM) != hash_bytes(buf, OFFSET_HEADER_CHECKSUM))
		return KV_BACKUP_DAMAGED;
	uint64_t identity = get_le64(buf + OFFSET_IDENTITY);
	uint64_t time_ms = get_le64(buf + OFFSET_TIME);
	if (get_le32(buf + OFFSET_VERSION) != version_for(identity) || (identity == 0 && time_ms != 0))
		return KV_BACKUP_BAD_VERSION;
	*ret_header = (struct kv_backup_header){
		.cluster = get_le64(buf + OFFSET_CLUSTER),
		.applied = get_le64(buf + OFFSET_APPLIED),
		.size = get_le64(buf + OFFSET_SIZE),
		.checksum = get_le64(buf + OFFSET_CHECKSUM),
		.identity = identity,
		.time_ms = time_ms,
	};
	return KV_BACKUP_OK;
}
