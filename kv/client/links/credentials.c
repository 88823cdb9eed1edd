/* Reads the credentials with which a bridge or raftctl connects to the members. */
#include "kv/client/links/credentials.h"

#include "common/base/assert.h"
#include "common/transport/curve.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Stores the first error message in access->why, and ignores later messages. */
static void record_error(void *arg, const char *line)
{
	struct client_credentials *access = arg;
	if (access->why[0] == '\0')
		(void)snprintf(access->why, sizeof access->why, "%.1000s", line);
}

static void record_missing(struct client_credentials *access, const char *config_path, const char *name)
{
	char folder[KEY_PATH_SIZE];
	if (strchr(name, '/') != NULL || key_path(config_path, "private", folder) == NULL)
		(void)snprintf(access->why, sizeof access->why, "there is no key in %.1000s", name);
	/* Under systemd, the program sees only the copies of key files that systemd made when it started the program. */
	else if (getenv("CREDENTIALS_DIRECTORY") != NULL)
		(void)snprintf(access->why, sizeof access->why,
			       "%.900s/%s was missing when this program started. If the file exists now, restart the "
			       "program. Otherwise run 'raftctl key new %.*s' as root" KEY_LOAD_CREDENTIAL_ADVICE,
			       folder, name, (int)strcspn(name, "."), name);
	else
		(void)snprintf(access->why, sizeof access->why,
			       "%.1000s/%s is missing. To create a credential, run as root: raftctl key new %.*s", folder, name,
			       (int)strcspn(name, "."), name);
}

static bool is_listed(const struct keyring *ring, const struct key *private_key)
{
	struct key public_key;
	return curve_public(private_key, &public_key) == 0 && keyring_find(ring, &public_key) != NULL;
}

/* Returns the first file whose key is in authorized_keys, or else the last existing file. Returns NULL and sets access->why if no file
 * exists, or a file cannot be read. */
static const char *find_name(const char *config_path, const struct keyring *ring, const char *const names[],
			     struct client_credentials *access)
{
	const char *found = NULL;
	unsigned k = 0;
	for (; names[k] != NULL; k++) {
		struct key key;
		int r = key_read_private(config_path, names[k], &key, access->why);
		bool listed = r == 0 && is_listed(ring, &key);
		explicit_bzero(&key, sizeof key);
		if (r != 0 && r != -ENOENT)
			return NULL;
		if (r == 0)
			found = names[k];
		if (listed)
			break;
	}
	if (found == NULL)
		record_missing(access, config_path, names[k - 1]);
	return found;
}

/* Records what access_explain needs for its advice. The role is inferred from the file name, because a rejected credential is not in the
 * cluster's list. */
static void describe_key(struct client_credentials *access, const char *config_path, const char *name)
{
	const char *file = basename(name);
	if (strcmp(file, "bridge.key") == 0)
		access->role = "client";
	else if (strcmp(file, "operator.key") == 0)
		access->role = "operator";
	if (strcmp(name, "operator.key") == 0 && key_path(config_path, "private/operator.key", access->optional_file) == NULL)
		access->optional_file[0] = '\0';
}

bool access_read(struct client_credentials *ret, const char *config_path, const struct config *config, const char *const names[])
{
	char path[KEY_PATH_SIZE];
	struct keyring *ring = NULL;
	raft_assert(ret != NULL && names[0] != NULL);
	*ret = (struct client_credentials){0};
	if (config->keyed_ports.n_ranges == 0)
		return true;
	if (key_path(config_path, "authorized_keys", path) == NULL) {
		(void)snprintf(ret->why, sizeof ret->why, "the path of the configuration is too long");
		return false;
	}
	if (keyring_read(path, &ring, record_error, ret) != 0)
		return false;
	const char *name = find_name(config_path, ring, names, ret);
	if (name != NULL && curve_load(config_path, ring, name, false, &ret->keys, ret->why) == 0)
		describe_key(ret, config_path, name);
	(void)keyring_free(ring);
	return ret->keys.n_cluster_keys > 0;
}

const char *access_explain(const struct client_credentials *access, enum transport_refusal refusal, char ret[ACCESS_TEXT_SIZE])
{
	char text[KEY_TEXT_SIZE], other_key[KEY_PATH_SIZE + 100] = "";
	switch (refusal) {
	case TRANSPORT_REFUSAL_KEY:
		/* systemd copies the key when the service starts, so the host may have a newer key by now. */
		if (getenv("CREDENTIALS_DIRECTORY") != NULL)
			(void)snprintf(other_key, sizeof other_key,
				       " If the host has a new credential, run 'systemctl restart raft-bridge'.");
		else if (access->optional_file[0] != '\0')
			(void)snprintf(other_key, sizeof other_key, " If only this credential was revoked, run 'rm \"%s\"'.",
				       access->optional_file);
		(void)snprintf(
			ret, ACCESS_TEXT_SIZE,
			"it does not accept this host's credential.%s If this host was removed or its access was revoked, stop "
			"raft-bridge.socket and raft-bridge here. Otherwise run on the host of a member: raftctl key add %s %s ADDRESS",
			other_key, access->role != NULL ? access->role : "ROLE", key_format(&access->keys.own_public, text));
		break;
	case TRANSPORT_REFUSAL_HANDSHAKE:
		(void)snprintf(
			ret, ACCESS_TEXT_SIZE,
			access->keys.n_cluster_keys == 0
				? "it requires a credential, but this host has none for the port. See raft-kv-security(7), \"Credentials\""
				: "that host was reinstalled, only one side uses credentials on this port, or the cluster key has changed. "
				  "Compare keyed_ports in raft.conf and the 'cluster' lines in authorized_keys on both hosts");
		break;
	}
	return ret;
}
