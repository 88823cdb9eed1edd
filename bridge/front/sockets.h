/*
 * The sockets at which clients connect: those that systemd passes, otherwise those that raft.conf describes. Each has its key space.
 *
 * What this must not know: connections, the loop.
 */
#ifndef RAFT_KV_BRIDGE_SOCKETS_H
#define RAFT_KV_BRIDGE_SOCKETS_H

#include "bridge/base/key_space.h"
#include "daemon/config/config.h"

#include <stdint.h>

#define REDIS_PASSWORD_MAX 512u
#define SOCKETS_MAX 128u /* a unit may have several ListenStream= */

struct socket_place {
	int fd; /* listens; non-blocking. Negative: redis_listen could not be opened yet */
	struct key_space space;
	uint32_t connections_max; /* of this socket; they count for the limit of the bridge, too */
	const char *path;	  /* made by this process, and removed by sockets_close; NULL: by systemd */
	bool redis;		  /* only Redis's protocol is spoken here, over TCP */
	bool may_flush;		  /* FLUSHALL and FLUSHDB are allowed */
	char refusal[200];	  /* "": none; otherwise what each client is told, and nothing else */
};

struct sockets {
	unsigned n;
	char redis_password[REDIS_PASSWORD_MAX + 1]; /* "": none */
	struct config_listen redis_listen;
	const char *config_path;
	struct socket_place places[SOCKETS_MAX];
};

/* `path` names the main socket, for a start without systemd. The password lies beside `config_path`. These paths and the configuration must
 * outlive the sockets. Returns 0, or negative errno with a line in the journal; then sockets_close is still due. */
int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *config_path)
	__attribute__((warn_unused_result));
void sockets_close(struct sockets *sockets);

#endif
