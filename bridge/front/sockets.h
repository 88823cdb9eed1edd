/*
 * The sockets at which clients connect: those that systemd passes, otherwise those that raft.conf describes. Each has its key space.
 *
 * What this must not know: connections, the loop.
 */
#ifndef RAFT_KV_BRIDGE_SOCKETS_H
#define RAFT_KV_BRIDGE_SOCKETS_H

#include "bridge/base/key_space.h"
#include "bridge/front/redis_listen.h"
#include "daemon/config/config.h"

#include <stdint.h>

#define SOCKETS_MAX 128u /* a unit may have several ListenStream= */

struct socket_place {
	int fd; /* listens; non-blocking. Negative: see sockets_open_again */
	struct key_space space;
	uint32_t connections_max; /* of those of all sockets */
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

/* path: of the main socket, without systemd; config_path: of the configuration, beside which the password is. It and the configuration's sockets must live as long as the result. Returns 0, or negative
 * errno with a log line; then sockets_close is still due. */
int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *config_path)
	__attribute__((warn_unused_result));
/* Only the last socket can be missing, redis_listen: another program may have the port. Tries to open it; false: it is still missing. */
bool sockets_open_again(struct sockets *sockets);
void sockets_close(struct sockets *sockets);

#endif
