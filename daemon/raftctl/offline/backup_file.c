/* Reads and verifies the files that `raftctl backup` writes, and implements `raftctl check FILE`. */
#include "daemon/raftctl/offline/backup_file.h"

#include "common/base/hash.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/replicator/recovery/backup_format.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define CHUNK_BYTES (256u * 1024u)

struct backup_file {
	FILE *file;
	const char *name; /* Messages call the file by this name. */
	/* The exit status for a file that can be read, but is not an intact backup. */
	enum ctl_exit invalid;
};

static int fail_to_read(const struct backup_file *backup)
{
	return ctl_fail(CTL_FAILED, "cannot read %s: %s", backup->name, strerror(errno));
}

/* The exit status is never backup->invalid, because a newer raftctl may well find the backup intact. */
static int reject_newer(const struct backup_file *backup)
{
	return ctl_fail(CTL_FAILED,
			"%s is from a newer version than this raftctl supports. Install the release of raft-kv that wrote it, or a later "
			"one; this is " RAFT_KV_VERSION,
			backup->name);
}

/* Explains a header that could not be decoded. People compress backups, so the usual formats are recognised. */
static int reject_header(const struct backup_file *backup, const uint8_t *bytes, size_t size, int result)
{
	static const struct {
		const char *magic, *format, *program;
	} compressions[] = {{"\x1f\x8b", "gzip", "zcat"},
			    {"\x28\xb5\x2f\xfd", "zstd", "zstdcat"},
			    {"\3757zXZ", "xz", "xzcat"},
			    {"BZh", "bzip2", "bzcat"}};
	for (size_t k = 0; k < sizeof compressions / sizeof compressions[0]; k++) {
		size_t magic_size = strlen(compressions[k].magic);
		if (size >= magic_size && memcmp(bytes, compressions[k].magic, magic_size) == 0)
			return ctl_fail(backup->invalid, "%s is compressed with %s. Pipe it through %s, and give '-' as the file",
					backup->name, compressions[k].format, compressions[k].program);
	}
	if (size >= strlen(BACKUP_MAGIC) && memcmp(bytes, BACKUP_MAGIC, strlen(BACKUP_MAGIC)) == 0)
		return ctl_fail(CTL_FAILED, "%s is the backup of another program that uses libreplicator; see replicator-recovery(7)",
				backup->name);
	if (size == 0)
		return ctl_fail(backup->invalid, "%s is empty; copy the backup again", backup->name);
	if (result == KV_BACKUP_SHORT && memcmp(bytes, "RKVB", size < 4 ? size : 4) == 0)
		return ctl_fail(backup->invalid, "%s is truncated within its header; copy the backup again", backup->name);
	if (result == KV_BACKUP_BAD_VERSION)
		return reject_newer(backup);
	return ctl_fail(backup->invalid, "%s is %s", backup->name,
			kv_backup_result_name(result == KV_BACKUP_SHORT ? KV_BACKUP_MAGIC : result));
}

/* Reads the rest of the file and compares its size and checksum with the header. The bytes go to the loader unless it is NULL. */
static int read_body(const struct backup_file *backup, const struct kv_backup_header *header, struct kv_store_loader *loader)
{
	uint8_t *chunk = malloc(CHUNK_BYTES);
	XXH3_state_t *hash = XXH3_createState();
	int code = chunk != NULL && hash != NULL ? CTL_OK : ctl_out_of_memory();
	uint64_t total = 0;
	bool has_unknown_version = false;
	size_t size;
	if (code == CTL_OK)
		(void)XXH3_64bits_reset(hash);
	while (code == CTL_OK && (size = fread(chunk, 1, CHUNK_BYTES, backup->file)) > 0) {
		hash_add(hash, chunk, size);
		total += size;
		int r = loader != NULL && !has_unknown_version ? kv_store_load_feed(loader, chunk, size) : KV_LOAD_OK;
		if (r == KV_LOAD_VERSION)
			has_unknown_version = true; /* Only the checksum shows whether a newer release wrote it, or it is corrupt. */
		else if (r == KV_LOAD_MEMORY)
			code = ctl_out_of_memory();
		else if (r != KV_LOAD_OK)
			code = ctl_fail(backup->invalid, "%s is corrupt at byte %" PRIu64 ": %s", backup->name,
					KV_BACKUP_HEADER_SIZE + kv_store_load_offset(loader), kv_load_result_name(r));
	}
	if (code == CTL_OK && ferror(backup->file) != 0)
		code = fail_to_read(backup);
	if (code == CTL_OK && total < header->size)
		code = ctl_fail(backup->invalid, "%s is truncated: it has %" PRIu64 " of %" PRIu64 " bytes; copy the backup again",
				backup->name, KV_BACKUP_HEADER_SIZE + total, KV_BACKUP_HEADER_SIZE + header->size);
	if (code == CTL_OK && (total != header->size || XXH3_64bits_digest(hash) != header->checksum))
		code = ctl_fail(backup->invalid, "%s is %s", backup->name, kv_backup_result_name(KV_BACKUP_DAMAGED));
	if (code == CTL_OK && has_unknown_version)
		code = reject_newer(backup);
	(void)XXH3_freeState(hash);
	free(chunk);
	return code;
}

static int load_store(const struct backup_file *backup, const struct kv_backup_header *header, struct kv_store **ret_store)
{
	struct kv_stats stats;
	struct kv_store_loader *loader = kv_store_load_new();
	int code = loader != NULL ? read_body(backup, header, loader) : ctl_out_of_memory();
	int r = code == CTL_OK ? kv_store_load_finish(loader, ret_store) : KV_LOAD_OK;
	kv_store_load_free(loader);
	if (r != KV_LOAD_OK)
		return ctl_fail(backup->invalid, "%s is %s", backup->name, kv_load_result_name(r));
	if (code != CTL_OK)
		return code;
	kv_store_stats(*ret_store, &stats);
	if (stats.applied == header->applied && header->applied > 0)
		return CTL_OK;
	kv_store_free(*ret_store);
	*ret_store = NULL;
	return ctl_fail(backup->invalid, "%s is %s", backup->name, kv_backup_result_name(KV_BACKUP_DAMAGED));
}

static int read_backup(const char *path, enum ctl_exit invalid, struct kv_backup_header *ret_header, struct kv_store **ret_store)
{
	uint8_t bytes[KV_BACKUP_HEADER_SIZE];
	bool is_stdin = strcmp(path, "-") == 0;
	if (is_stdin && isatty(STDIN_FILENO))
		return ctl_fail(CTL_USAGE, "standard input is a terminal. Name the backup's file, or pipe the backup into this command");
	const struct backup_file backup = {
		.file = is_stdin ? stdin : fopen(path, "re"), .name = is_stdin ? "standard input" : path, .invalid = invalid};
	if (backup.file == NULL)
		return ctl_fail(CTL_FAILED, "cannot open %s: %s", path, strerror(errno));
	/* Dropping the cached pages makes the check read from the disk. */
	(void)posix_fadvise(fileno(backup.file), 0, 0, POSIX_FADV_DONTNEED);
	size_t size = fread(bytes, 1, sizeof bytes, backup.file);
	int code, r = kv_backup_header_decode(bytes, size, ret_header);
	if (ferror(backup.file) != 0)
		code = fail_to_read(&backup);
	else if (r != KV_BACKUP_OK)
		code = reject_header(&backup, bytes, size, r);
	else
		code = ret_store != NULL ? load_store(&backup, ret_header, ret_store) : read_body(&backup, ret_header, NULL);
	if (!is_stdin)
		(void)fclose(backup.file); /* An error from fclose does not matter, because the file was only read. */
	return code;
}

int ctl_read_backup(const char *path, struct kv_backup_header *ret_header, struct kv_store **ret_store)
{
	return read_backup(path, CTL_FAILED, ret_header, ret_store);
}

/* raftctl check FILE ---------------------------------------------------------------------------------- */

static void ignore_error(void *arg, const char *line)
{
	(void)arg, (void)line;
}

/* A backup has only a hash of its cluster's name. Returns the name from raft.conf if the hash matches, or else NULL. */
static const char *find_cluster_name(struct ctl *ctl, const struct kv_backup_header *header)
{
	if (config_read(ctl->options.config_path, &ctl->config, ignore_error, NULL) != 0)
		return NULL;
	return kv_cluster_id(ctl->config.cluster_name) == header->cluster ? ctl->config.cluster_name : NULL;
}

static void print_json(const char *name, const struct kv_backup_header *header, uint64_t n_keys)
{
	struct json json = ctl_json_begin();
	if (name != NULL)
		json_string(&json, "cluster", name);
	else
		json_null(&json, "cluster");
	json_hex(&json, "name_hash", header->cluster);
	json_hex(&json, "identity", header->identity);
	json_u64_or_null(&json, "time_ms", header->time_ms != 0, header->time_ms);
	json_u64(&json, "revision", header->applied);
	json_u64(&json, "keys", n_keys);
	json_u64(&json, "bytes", KV_BACKUP_HEADER_SIZE + header->size);
	ctl_json_end(&json);
}

static void print_text(const struct ctl *ctl, const char *name, const struct kv_backup_header *header, uint64_t n_keys)
{
	char date[32];
	struct tm tm;
	time_t seconds = (time_t)(header->time_ms / 1000);
	bool has_date = header->time_ms != 0 && gmtime_r(&seconds, &tm) != NULL && strftime(date, sizeof date, "%F %T UTC", &tm) > 0;
	if (name != NULL)
		printf("cluster   %s", name);
	else
		ctl_print_text(stdout, "cluster   not the one in %s; its name has the hash %016" PRIx64, ctl->options.config_path,
			       header->cluster);
	if (header->identity != 0)
		printf(", id %016" PRIx64, header->identity);
	printf("\ntime      %s\nrevision  %" PRIu64 "\nkeys      %" PRIu64 "\nthe backup is intact\n",
	       has_date ? date : "not recorded in this old format", header->applied, n_keys);
}

int ctl_check_backup(struct ctl *ctl)
{
	struct kv_backup_header header = {0};
	struct kv_store *store = NULL;
	struct kv_stats stats;
	CTL_TRY(read_backup(ctl->arguments[0], CTL_NEGATIVE, &header, &store));
	kv_store_stats(store, &stats);
	kv_store_free(store);
	if (ctl->options.json)
		print_json(find_cluster_name(ctl, &header), &header, stats.keys);
	else
		print_text(ctl, find_cluster_name(ctl, &header), &header, stats.keys);
	return CTL_OK;
}
