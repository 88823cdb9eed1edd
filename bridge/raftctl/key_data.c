/* The list of access keys in the data directory of a stopped member. See key_list.h. */
#include "bridge/raftctl/data.h"
#include "bridge/raftctl/key_list.h"
#include "bridge/raftctl/keyfiles.h"

#include "daemon/replicator/snapshot_meta.h"
#include "daemon/storage/snapshots.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define PAGE_ENTRIES 1024u
#define PAGE_BYTES (4u * 1024u * 1024u)

/* Replaces *ring by the list of this configuration, if it has one. */
static int take_list(const struct raft_config *config, struct keyring **ring)
{
	if (config->keys_size == 0)
		return 0;
	*ring = keyring_free(*ring);
	return keyring_decode(config->keys, config->keys_size, ring) == -ENOMEM ? -ENOMEM : 0;
}

static int read_snapshot(struct storage *storage, uint64_t index, struct keyring **ring)
{
	struct snapshot_reader *reader = NULL;
	struct storage_snapshot_info info;
	struct raft_config config;
	const uint8_t *meta = NULL;
	uint64_t time_ms = 0;
	int r = snapshot_reader_new(storage, index, &reader, &info, &meta);
	if (r == 0)
		r = snapshot_meta_decode(meta, info.config_size, &time_ms, &config) ? take_list(&config, ring)
										    : STORAGE_E_CORRUPT;
	(void)snapshot_reader_free(reader); /* always NULL */
	return r;
}

static int read_log(struct storage *storage, uint64_t index, uint64_t last, struct keyring **ring)
{
	static struct raft_entry entries[PAGE_ENTRIES];
	struct raft_config config;
	uint32_t n = 1;
	int r = 0;
	for (; r == 0 && n > 0 && index <= last; index += n) {
		r = storage_read(storage, index, PAGE_ENTRIES, PAGE_BYTES, entries, &n);
		for (uint32_t k = 0; r == 0 && k < n; k++)
			if (entries[k].type == RAFT_ENTRY_CONFIG &&
			    raft_config_decode(entries[k].data, entries[k].size, &config) == RAFT_CONFIG_OK)
				r = take_list(&config, ring);
	}
	return r;
}

int key_data_read(const struct ctl *ctl, const char *directory, uint64_t id, struct keyring **ret)
{
	struct storage *storage = NULL;
	struct storage_state state;
	*ret = NULL;
	int code = ctl_data_open(ctl, directory, id, &storage, &state);
	if (code != CTL_OK)
		return code;
	int r = state.snapshot_index > 0 ? read_snapshot(storage, state.snapshot_index, ret) : 0;
	if (r == 0 && !state.snapshot_beyond_log)
		r = read_log(storage, state.snapshot_index + 1, state.last_index, ret);
	storage_free(storage);
	if (r == 0)
		return CTL_OK;
	*ret = keyring_free(*ret);
	return ctl_fail(CTL_FAILED, "cannot read the list of keys in %s: %s", directory,
			r < 0 ? strerror(-r) : storage_result_name(r));
}

int key_data_save(const struct ctl *ctl, const char *directory, uint64_t id)
{
	char path[KEY_PATH_SIZE];
	struct keyring *file = NULL, *ring = NULL;
	bool changed = false;
	if (key_path(ctl->options.config_path, "authorized_keys", path) == NULL || access(path, F_OK) != 0)
		return CTL_OK;
	int code = keyfiles_read_ring(path, &file);
	if (code == CTL_OK)
		code = key_data_read(ctl, directory, id, &ring);
	if (code == CTL_OK && ring != NULL) {
		struct key_stamp saved = keyring_stamp(file), stamp = keyring_stamp(ring);
		struct key cluster;
		bool found = false;
		/* After 'raftctl init --keys --force' the file has the keys of the hosts, and the log has former ones. */
		code = keyfiles_read_public(ctl->options.config_path, "cluster.key", &cluster, &found);
		bool is_older = (saved.identity == stamp.identity && saved.version > stamp.version) ||
				(found && !keyfiles_is_cluster_key(ring, &cluster));
		keyring_set_stamp(ring, (struct key_stamp){0}); /* the last change may never have been committed */
		if (code == CTL_OK && !is_older && keyring_digest(ring) != keyring_digest(file))
			code = keyfiles_save(path, ring, true, &changed);
	}
	if (changed)
		(void)ctl_fail(CTL_OK, "%s has got the list of keys from %s", path, directory);
	(void)keyring_free(file); /* always NULL */
	(void)keyring_free(ring); /* always NULL */
	return code;
}
