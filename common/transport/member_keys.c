#include "common/transport/member_keys.h"

#include "common/transport/curve.h"
#include "common/transport/endpoint.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int read_files(struct member_keys *keys, struct keyring **ret_ring, char *message)
{
	char path[KEY_PATH_SIZE], own_name[40];

	if (key_path(keys->config_path, "authorized_keys", path) == NULL)
		return -ENAMETOOLONG;
	if (keyring_read(path, ret_ring, config_collect, message) != 0)
		return -ENOKEY;
	(void)snprintf(own_name, sizeof(own_name), "member-%ju.key", keys->id);
	return curve_load(keys->config_path, *ret_ring, own_name, true, &keys->zmq, message) == 0 ? 0 : -ENOKEY;
}

/*
 * Returns the keyring's line with the public half of the private key in `text`. Returns NULL if there is no such line, or if the text is
 * not a key.
 */
static const struct key_line *find_pair(const struct keyring *ring, const char *text, struct key *ret_private)
{
	struct key public_key;

	if (text == NULL || !key_parse(text, strlen(text), ret_private) || curve_public(ret_private, &public_key) != 0)
		return NULL;
	return keyring_find(ring, &public_key);
}

static int read_texts(struct member_keys *keys, const struct member_key_source *texts, struct keyring **ret_ring, char *message)
{
	const char *authorized = texts->authorized != NULL ? texts->authorized : "";
	struct transport_keys zmq = {.serves = true};

	if (keyring_parse("authorized", authorized, ret_ring, config_collect, message) != 0)
		return -ENOKEY;
	const struct key_line *cluster = find_pair(*ret_ring, texts->cluster_private, &zmq.server_private);
	const struct key_line *own = find_pair(*ret_ring, texts->member_private, &zmq.own_private);
	if (cluster == NULL || cluster->role != KEY_CLUSTER) {
		config_collect(message, "cluster_private: expected the private key for a 'cluster' line of authorized");
	} else if (own == NULL || own->role != KEY_MEMBER || own->member != keys->id) {
		config_collect(message, "member_private: expected the private key for this member's line of authorized");
	} else {
		zmq.own_public = own->key;
		zmq.n_cluster_keys = keyring_cluster_keys(*ret_ring, zmq.cluster_keys);
		keys->zmq = zmq;
	}
	explicit_bzero(&zmq, sizeof(zmq));
	return message[0] == '\0' ? 0 : -ENOKEY;
}

int member_keys_read(struct member_keys *keys, const struct member_key_source *source, struct keyring **ret_ring, char *message)
{
	*ret_ring = NULL;
	message[0] = '\0';
	int r = source->config_path != NULL ? read_files(keys, ret_ring, message) : read_texts(keys, source, ret_ring, message);
	if (r != 0)
		*ret_ring = keyring_free(*ret_ring);
	keys->own.member = keys->zmq.own_public;
	return r;
}

/*
 * Fails if the private cluster key exists, but authorized_keys is missing and raft.conf does not set keyed_ports. In that case
 * authorized_keys was probably lost, and the ports would accept unauthenticated connections.
 */
static int check_not_lost(const char *config_path, const struct config *config, char *message)
{
	struct key key;
	char why[KEY_WHY_SIZE];

	if (config->keyed_ports.is_given || key_read_private(config_path, "cluster.key", &key, why) != 0)
		return 0;
	explicit_bzero(&key, sizeof(key));
	(void)snprintf(message, CONFIG_MESSAGE_SIZE,
		       "this host has the cluster's private key, but there is no file authorized_keys beside %.1000s. See \"Replace a lost "
		       "credential\" in raft-kv-security(7). Only if the whole cluster has no credentials, write keyed_ports = none into "
		       "[cluster]",
		       config_path);
	return -ENOKEY;
}

/* A host name is not resolved, so that the result depends only on the files, and packaging/upgrade-check.sh can predict it. */
bool member_keys_check_ports(const struct config *config, uint64_t id, bool is_embedded, char *message)
{
	const struct config_member *member = config_find_member(config, id);
	const char *const endpoints[] = {member->peer, member->also_peer, is_embedded ? "" : member->client, member->also_client};
	char buffer[CONFIG_ENDPOINT_MAX + 1], host[ENDPOINT_TEXT_SIZE];

	for (size_t k = 0; k < sizeof(endpoints) / sizeof(endpoints[0]) && !config->keyed_ports.is_given; k++) {
		const char *bound = config_bound_endpoint(member, endpoints[k], buffer);
		if (config_port_of(bound) == 0 || config_is_keyed(config, bound))
			continue;
		endpoint_get_host(bound, host);
		if (endpoint_host_is_loopback(host))
			continue;
		(void)snprintf(message, CONFIG_MESSAGE_SIZE,
			       "%s is not a loopback address, so it needs credentials, but there is no file authorized_keys beside the "
			       "configuration. See \"Ports without credentials\" in raft-kv-security(7)",
			       bound);
		return false;
	}
	return true;
}

static int load(struct member_keys *keys, const struct member_key_source *source, unsigned roles, char *message)
{
	struct keyring *ring;

	keys->config_path = source->config_path != NULL ? strdup(source->config_path) : NULL;
	if (source->config_path != NULL && keys->config_path == NULL)
		return -ENOMEM;
	int r = member_keys_read(keys, source, &ring, message);
	if (r != 0)
		return r;
	keys->guard = key_guard_new(ring, roles);
	return keys->guard != NULL ? curve_public(&keys->zmq.server_private, &keys->own.cluster) : -ENOMEM;
}

int member_keys_new(const struct member_key_source *source, const struct config *config, uint64_t id, unsigned roles,
		    struct member_keys **ret, char *message)
{
	*ret = NULL;
	if (config->keyed_ports.n_ranges == 0)
		return check_not_lost(source->config_path, config, message);
	struct member_keys *keys = calloc(1, sizeof(*keys));
	if (keys == NULL)
		return -ENOMEM;
	keys->config = *config;
	keys->id = id;
	int r = load(keys, source, roles, message);
	if (r == 0)
		*ret = keys;
	else
		member_keys_free(keys);
	return r;
}

void member_keys_free(struct member_keys *keys)
{
	if (keys == NULL)
		return;
	keys->guard = key_guard_free(keys->guard);
	explicit_bzero(&keys->zmq, sizeof(keys->zmq));
	free(keys->config_path);
	free(keys);
}

static bool is_keyed(const void *arg, const char *endpoint)
{
	const struct member_keys *keys = arg;

	return config_is_keyed(&keys->config, endpoint);
}

void member_keys_fill(const struct member_keys *keys, struct transport_options *options)
{
	options->is_keyed = is_keyed;
	options->arg = keys;
	options->keys = &keys->zmq;
	options->guard = keys->guard;
}

bool member_keys_follow(struct member_keys *keys, const struct keyring *accepted, uint64_t generation)
{
	if (keys->generation == generation)
		return false;
	struct keyring *ring = keyring_copy(accepted);
	if (ring == NULL || !key_guard_set(keys->guard, ring))
		return false;
	keys->generation = generation;
	unsigned n = keyring_cluster_keys(ring, keys->zmq.cluster_keys);
	/* Also try this member's own cluster key when connecting, if the list lacks it. A member that was down during a key change has
	 * an outdated list, while the other members already serve with the new key. */
	if (!keyring_has(ring, &keys->own.cluster, KEY_CLUSTER, 0)) {
		keys->zmq.cluster_keys[1] = keys->zmq.cluster_keys[n - 1];
		keys->zmq.cluster_keys[0] = keys->own.cluster;
		n = KEYRING_CLUSTER_KEYS_MAX;
	}
	keys->zmq.n_cluster_keys = n;
	return true;
}
