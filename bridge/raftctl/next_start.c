/* See next_start.h. */
#include "bridge/raftctl/next_start.h"

#include "bridge/raftctl/key_list.h"
#include "bridge/raftctl/keyfiles.h"
#include "daemon/transport/endpoint.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static struct config file; /* The contents of raft.conf, as read_section last parsed them. */

static void keep_mistake(void *arg, const char *line)
{
	(void)snprintf(arg, KEY_WHY_SIZE, "%s", line);
}

/* Returns the member's section in raft.conf, or NULL with the reason in `why`. The file is read again, because ctl->config holds the
 * cluster's current members, whereas a starting member uses the file. */
static const struct config_member *read_section(const struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	if (config_read(ctl->options.config_path, &file, keep_mistake, why) != 0)
		return NULL;
	(void)snprintf(why, KEY_WHY_SIZE, "%.1000s has no section [member %" PRIu64 "]", ctl->options.config_path, id);
	return config_find_member(&file, id);
}

/* Returns 0 if this host could listen on the endpoint, or a negative errno. A port in use is no error, because the running member holds
 * it. */
static int check_endpoint(const char *endpoint)
{
	struct endpoint_addresses addresses;
	int r = endpoint[0] != '\0' ? endpoint_resolve_local(endpoint, &addresses) : 0;
	return r == -EADDRINUSE ? 0 : r;
}

bool ctl_is_member_here(const struct ctl *ctl, uint64_t id)
{
	char why[KEY_WHY_SIZE];
	const struct config_member *member = read_section(ctl, id, why);
	return member != NULL && ctl->options.key_path == NULL && access(member->data, R_OK) == 0 &&
	       check_endpoint(member->peer) == 0;
}

/* raftctl cannot check an encrypted key, because only systemd can decrypt it. See "Encrypt private keys" in raft-kv(7). */
static bool has_encrypted_key(const struct ctl *ctl, uint64_t id)
{
	char own[64];
	(void)snprintf(own, sizeof own, "private/member-%" PRIu64 ".key.encrypted", id);
	return keyfiles_exists(ctl->options.config_path, "private/cluster.key.encrypted") ||
	       keyfiles_exists(ctl->options.config_path, own);
}

/* Returns true if raftd would refuse to start because authorized_keys is missing. A host needs that file if it has the private cluster
 * key, unless raft.conf has a keyed_ports line. */
static bool lacks_key_file(const struct ctl *ctl)
{
	char why[KEY_WHY_SIZE];
	struct key key;
	if (file.keyed_ports.n_ranges > 0 || file.keyed_ports.is_given)
		return false;
	bool has_key = key_read_private(ctl->options.config_path, "cluster.key", &key, why) == 0;
	explicit_bzero(&key, sizeof key);
	return has_key || keyfiles_exists(ctl->options.config_path, "private/cluster.key.encrypted");
}

/* Checks that authorized_keys is present and valid. The check reads no member's private key, so it also works with encrypted keys. */
static bool check_key_file(const struct ctl *ctl, char why[KEY_WHY_SIZE])
{
	char path[KEY_PATH_SIZE];
	struct keyring *ring = NULL;
	if (key_path(ctl->options.config_path, "authorized_keys", path) == NULL)
		return true;
	if (lacks_key_file(ctl)) {
		(void)snprintf(why, KEY_WHY_SIZE, "%.1000s is missing: copy it from the host of another member", path);
		return false;
	}
	bool is_well = file.keyed_ports.n_ranges == 0 || keyring_read(path, &ring, keep_mistake, why) == 0;
	(void)keyring_free(ring);
	return is_well;
}

bool ctl_check_start_files(const struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	return read_section(ctl, id, why) != NULL && check_key_file(ctl, why);
}

bool ctl_check_next_start(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	const struct config_member *member = read_section(ctl, id, why);
	if (member == NULL)
		return false;
	const char *const endpoints[] = {member->peer, member->client, member->also_peer, member->also_client};
	for (size_t k = 0; k < sizeof endpoints / sizeof endpoints[0]; k++) {
		int r = check_endpoint(endpoints[k]);
		if (r == 0)
			continue;
		(void)snprintf(why, KEY_WHY_SIZE, "it could not listen on %s: %s", endpoints[k], endpoint_explain(r));
		return false;
	}
	if (access(member->data, F_OK) != 0 && errno == ENOENT) {
		(void)snprintf(why, KEY_WHY_SIZE, "its data are not in %.1000s, which raft.conf names", member->data);
		return false;
	}
	return check_key_file(ctl, why) && (has_encrypted_key(ctl, id) || key_check_member(ctl, id, why));
}
