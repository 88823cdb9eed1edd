#include "daemon/replicator/member_keys.h"

#include "daemon/base/assert.h"
#include "daemon/transport/curve.h"
#include "daemon/replicator/replicator.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void mistakes_add(void *arg, const char *line)
{
	struct mistakes *mistakes = arg;
	size_t room = REPLICATOR_MESSAGE_MAX - mistakes->len;
	int n = snprintf(mistakes->text + mistakes->len, room, "%s%s", mistakes->len > 0 ? "\n" : "", line);

	raft_assert(n >= 0);
	mistakes->len += (size_t)n < room ? (size_t)n : room - 1;
}

/* Reads authorized_keys and this member's private keys. */
static int read_files(const struct member_keys *keys, struct keyring **ret_ring, struct transport_keys *ret_zmq,
		      char *message)
{
	struct mistakes mistakes = {.text = message};
	char path[KEY_PATH_SIZE], own_name[40], why[KEY_WHY_SIZE];

	message[0] = '\0';
	if (key_path(keys->config_path, "authorized_keys", path) == NULL)
		return -ENAMETOOLONG;
	if (keyring_read(path, ret_ring, mistakes_add, &mistakes) != 0)
		return REPLICATOR_E_CONFIG;
	(void)snprintf(own_name, sizeof(own_name), "member-%" PRIu64 ".key", keys->id);
	if (curve_load(keys->config_path, *ret_ring, own_name, true, ret_zmq, why) == 0)
		return 0;
	mistakes_add(&mistakes, why);
	*ret_ring = keyring_free(*ret_ring);
	return REPLICATOR_E_CONFIG;
}

/* Refuses the start if the private cluster key exists, but authorized_keys is missing and raft.conf does not set keyed_ports. In that
 * case authorized_keys was probably lost, and the ports would be open to everybody. */
static int check_not_lost(const char *config_path, const struct config *config, char *message)
{
	struct key key;
	char why[KEY_WHY_SIZE];

	if (config->keyed_ports.is_given || key_read_private(config_path, "cluster.key", &key, why) != 0)
		return 0;
	explicit_bzero(&key, sizeof(key));
	(void)snprintf(
		message, REPLICATOR_MESSAGE_MAX,
		"this host has the cluster's private key, but beside %.1000s there is no file authorized_keys: copy it "
		"from another member's host; to open the ports to everybody, write keyed_ports = none into [cluster]",
		config_path);
	return REPLICATOR_E_CONFIG;
}

/* Takes ownership of `ring`. */
static int begin(struct member_keys *keys, struct keyring *ring, unsigned roles)
{
	keys->own.member = keys->zmq.own_public;
	keys->guard = key_guard_new(ring, roles);
	return keys->guard != NULL ? curve_public(&keys->zmq.server_private, &keys->own.cluster) : -ENOMEM;
}

int member_keys_new(const char *config_path, const struct config *config, uint64_t id, unsigned roles,
		    struct member_keys **ret, char *message)
{
	struct keyring *ring = NULL;

	if (config->keyed_ports.n_ranges == 0) {
		*ret = NULL;
		return check_not_lost(config_path, config, message);
	}
	struct member_keys *keys = calloc(1, sizeof(*keys));
	if (keys == NULL)
		return -ENOMEM;
	keys->config = *config;
	keys->id = id;
	keys->config_path = strdup(config_path);
	int r = keys->config_path != NULL ? read_files(keys, &ring, &keys->zmq, message) : -ENOMEM;
	if (r == 0)
		r = begin(keys, ring, roles);
	if (r == 0)
		*ret = keys;
	else
		(void)member_keys_free(keys); /* the result is ignored, because it is always NULL */
	return r;
}

struct member_keys *member_keys_free(struct member_keys *keys)
{
	if (keys == NULL)
		return NULL;
	keys->guard = key_guard_free(keys->guard);
	explicit_bzero(&keys->zmq, sizeof(keys->zmq));
	free(keys->config_path);
	free(keys);
	return NULL;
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

/* After a reload, the ports keep the cluster key that they were bound with. */
int member_keys_reload(struct member_keys *keys, struct keyring **ret_file, char *message)
{
	int r = read_files(keys, ret_file, &keys->zmq, message);

	keys->own.member = keys->zmq.own_public;
	return r;
}

bool member_keys_follow(struct member_keys *keys, const struct replica_keys *in_force)
{
	if (keys->generation == in_force->generation)
		return false;
	struct keyring *ring = keyring_copy(in_force->accepted);
	if (ring == NULL || !key_guard_set(keys->guard, ring))
		return false;
	keys->generation = in_force->generation;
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

/* Keys as texts ---------------------------------------------------------------------------------------- */

/* Returns the keyring's line with the public half of the private key in `text`. Returns NULL if there is no such line, or if the text is
 * not a key. */
static const struct key_line *find_pair(const struct keyring *ring, const char *text, struct key *ret_private)
{
	struct key public_key;

	if (text == NULL || !key_parse(text, strlen(text), ret_private) || curve_public(ret_private, &public_key) != 0)
		return NULL;
	return keyring_find(ring, &public_key);
}

/* Parses the authorized keys and this member's private keys from strings instead of files. */
static int read_texts(const struct replicator_keys *texts, uint64_t id, struct keyring **ret_ring,
		      struct transport_keys *ret_zmq, char *message)
{
	struct mistakes mistakes = {.text = message};
	struct transport_keys zmq = {.serves = true};

	message[0] = '\0';
	if (keyring_parse("authorized", texts->authorized != NULL ? texts->authorized : "", ret_ring, mistakes_add,
			  &mistakes) != 0)
		return REPLICATOR_E_CONFIG;
	const struct key_line *cluster = find_pair(*ret_ring, texts->cluster_private, &zmq.server_private);
	const struct key_line *own = find_pair(*ret_ring, texts->member_private, &zmq.own_private);
	if (cluster == NULL || cluster->role != KEY_CLUSTER) {
		mistakes_add(&mistakes,
			     "cluster_private: wanted is the private key for a line 'cluster' of authorized");
	} else if (own == NULL || own->role != KEY_MEMBER || own->member != id) {
		mistakes_add(&mistakes,
			     "member_private: wanted is the private key for this member's line of authorized");
	} else {
		zmq.own_public = own->key;
		zmq.n_cluster_keys = keyring_cluster_keys(*ret_ring, zmq.cluster_keys);
		*ret_zmq = zmq;
	}
	explicit_bzero(&zmq, sizeof(zmq));
	if (mistakes.len == 0)
		return 0;
	*ret_ring = keyring_free(*ret_ring);
	return REPLICATOR_E_CONFIG;
}

int member_keys_from_texts(const struct replicator_keys *texts, const struct config *config, uint64_t id,
			   struct member_keys **ret, char *message)
{
	struct keyring *ring = NULL;
	struct member_keys *keys = calloc(1, sizeof(*keys));

	if (keys == NULL)
		return -ENOMEM;
	keys->config = *config;
	keys->id = id;
	int r = read_texts(texts, id, &ring, &keys->zmq, message);
	if (r == 0)
		r = begin(keys, ring, 1u << KEY_MEMBER);
	if (r == 0)
		*ret = keys;
	else
		(void)member_keys_free(keys); /* the result is ignored, because it is always NULL */
	return r;
}

int member_keys_set_texts(struct member_keys *keys, const struct replicator_keys *texts, struct keyring **ret_ring,
			  char *message)
{
	int r = read_texts(texts, keys->id, ret_ring, &keys->zmq, message);

	keys->own.member = keys->zmq.own_public;
	return r;
}
