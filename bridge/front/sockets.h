/*
 * The listening sockets: those that systemd passes, or else those that raft.conf describes. Each socket has its own key space.
 *
 * This module must not know connections or the event loop.
 */
#ifndef RAFT_KV_BRIDGE_FRONT_SOCKETS_H
#define RAFT_KV_BRIDGE_FRONT_SOCKETS_H

#include "bridge/base/key_space.h"
#include "daemon/config/config.h"

#include <stdint.h>

#define REDIS_PASSWORD_MAX 512u
#define SOCKETS_MAX 128u /* the limit for listening sockets; one socket unit may pass several */

struct socket_place {
	int fd; /* a non-blocking listening socket; negative while the TCP port of the setting redis_listen cannot be opened */
	struct key_space space;
	uint32_t connections_max; /* the limit for this socket; the bridge's overall limit applies as well */
	const char *path;	  /* the socket file that sockets_close removes; NULL if this process made none */
	bool redis;		  /* only Redis's protocol is spoken here, over TCP */
	bool may_flush;		  /* FLUSHALL and FLUSHDB are allowed */
	char refusal[200];	  /* if not "", every client gets this error and is disconnected */
};

struct sockets {
	unsigned n;
	char redis_password[REDIS_PASSWORD_MAX + 1]; /* "": none */
	struct config_listen redis_listen;
	const char *config_path;
	struct socket_place places[SOCKETS_MAX];
};

/* `path` names the main socket, for a start without systemd. The password file is found relative to `config_path`. Both paths and the
 * configuration must outlive the sockets. Returns 0, or logs and returns a negative errno; sockets_close must be called in both cases. */
int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *config_path)
	__attribute__((warn_unused_result));
void sockets_close(struct sockets *sockets);

#endif
