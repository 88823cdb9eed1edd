/* Creates and loads CURVE keys. libzmq returns key pairs in its own text encoding, Z85. */
#include "common/transport/curve.h"

#include "common/base/assert.h"
#include "common/transport/transport.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

#define Z85_SIZE 41u /* a key in ZeroMQ's Z85 encoding has 40 characters, plus a NUL */

static void from_z85(const char text[Z85_SIZE], struct key *ret)
{
	const uint8_t *bytes = zmq_z85_decode(ret->bytes, text);

	raft_assert(bytes != NULL); /* zmq_z85_decode fails only if the text is not valid Z85 */
}

int curve_new(struct key *ret_private, struct key *ret_public)
{
	char private_text[Z85_SIZE], public_text[Z85_SIZE];

	if (zmq_curve_keypair(public_text, private_text) < 0)
		return -zmq_errno();
	from_z85(private_text, ret_private);
	from_z85(public_text, ret_public);
	explicit_bzero(private_text, sizeof(private_text));
	return 0;
}

int curve_public(const struct key *private_key, struct key *ret_public)
{
	char private_text[Z85_SIZE], public_text[Z85_SIZE];

	const char *text = zmq_z85_encode(private_text, private_key->bytes, KEY_SIZE);
	raft_assert(text != NULL); /* zmq_z85_encode fails only if the input size is not a multiple of 4 */
	int r = zmq_curve_public(public_text, private_text) < 0 ? -zmq_errno() : 0;
	explicit_bzero(private_text, sizeof(private_text));
	if (r == 0)
		from_z85(public_text, ret_public);
	return r;
}

static int load_pair(const char *config_path, const char *name, struct key *ret_private, struct key *ret_public, char *ret_why)
{
	int r = key_read_private(config_path, name, ret_private, ret_why);

	if (r == -ENOENT) {
		(void)snprintf(ret_why, KEY_WHY_SIZE,
			       "there is no private key %s for %.900s; see \"Replace a lost credential\" in raft-kv-security(7)%s", name,
			       config_path, getenv("CREDENTIALS_DIRECTORY") != NULL ? KEY_LOAD_CREDENTIAL_ADVICE : "");
		return -ENOKEY;
	}
	if (r == 0)
		r = curve_public(ret_private, ret_public);
	if (r == -ENOTSUP)
		(void)snprintf(ret_why, KEY_WHY_SIZE, "libzmq on this host was built without encryption (CURVE)");
	return r;
}

int curve_load(const char *config_path, const struct keyring *ring, const char *own_name, bool serves, struct transport_keys *ret,
	       char ret_why[KEY_WHY_SIZE])
{
	struct transport_keys keys = {.serves = serves};
	struct key cluster_public;
	bool fits = !serves;

	keys.n_cluster_keys = keyring_cluster_keys(ring, keys.cluster_keys);
	int r = load_pair(config_path, own_name, &keys.own_private, &keys.own_public, ret_why);
	if (r == 0 && serves)
		r = load_pair(config_path, "cluster.key", &keys.server_private, &cluster_public, ret_why);
	for (unsigned k = 0; r == 0 && k < keys.n_cluster_keys; k++)
		fits = fits || key_equal(&cluster_public, &keys.cluster_keys[k]);
	if (r == 0 && !fits) {
		/*
		 * The start fails if cluster.key matches no cluster key in authorized_keys, because clients and members could not connect.
		 */
		(void)snprintf(ret_why, KEY_WHY_SIZE,
			       "the private key cluster.key matches no 'cluster' line of the authorized_keys beside %.1000s; copy both "
			       "files from the same host",
			       config_path);
		r = -ENOKEY;
	}
	if (r == 0)
		*ret = keys;
	explicit_bzero(&keys, sizeof(keys));
	return r;
}
