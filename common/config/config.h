/*
 * The strict reader of raft.conf, shared by raftd, the replicator library, raft-bridge and raftctl.
 *
 * iniparser parses; everything it is known to get wrong is caught before or after it: a
 * pre-scan finds unknown, duplicate and malformed lines with their numbers, and numbers, durations, sizes and
 * endpoints are parsed here. Every mistake is reported as `file:line: [section] key: what is wrong, what is
 * allowed`, all of them and not only the first. settings.def has the settings with their limits and defaults.
 *
 * What this must not know: Raft, ZeroMQ, how the values are used. Includes nothing else of this project but
 * entry.h for the limit on members.
 */
#ifndef RAFT_KV_CONFIG_H
#define RAFT_KV_CONFIG_H

#include "common/base/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CONFIG_NAME_MAX 64u	 /* cluster name */
#define CONFIG_ENDPOINT_MAX 200u /* bytes of one endpoint; an ipc path is at most 107 */
#define CONFIG_PATH_MAX 4000u
#define CONFIG_SOCKET_PATH_MAX 107u /* sizeof(sun_path) less the NUL: the kernel's limit for every Unix socket */
#define CONFIG_SOCKETS_MAX 64u
#define CONFIG_PREFIX_MAX 255u

/* Where metrics and health are served: a Unix socket, an address, or (both empty) nowhere. */
#define CONFIG_LISTEN_HOST_MAX 45u
struct config_listen {
	char path[CONFIG_SOCKET_PATH_MAX + 1];
	char host[CONFIG_LISTEN_HOST_MAX + 1]; /* a numeric address */
	uint16_t port;
};

/* The TCP ports whose connections use keys. */
#define CONFIG_PORT_RANGES_MAX 32u
#define CONFIG_PORT_MAX 65535u
struct config_port_range {
	uint16_t first, last;
};
struct config_ports {
	bool is_given; /* the file has the key; otherwise authorized_keys has decided */
	unsigned n_ranges;
	struct config_port_range ranges[CONFIG_PORT_RANGES_MAX];
};

struct config_member {
	uint64_t id;
	char peer[CONFIG_ENDPOINT_MAX + 1];
	char client[CONFIG_ENDPOINT_MAX + 1];
	char also_peer[CONFIG_ENDPOINT_MAX + 1]; /* "": none */
	char also_client[CONFIG_ENDPOINT_MAX + 1];
	char listen[CONFIG_LISTEN_HOST_MAX + 3]; /* a numeric address as it stands in an endpoint; "": the hosts of the endpoints */
	char data[CONFIG_PATH_MAX + 1];
	struct config_listen metrics;
};

enum config_access { CONFIG_ACCESS_READ, CONFIG_ACCESS_WRITE };
#define CONFIG_AS_IN_BRIDGE UINT32_MAX /* the section of the socket does not have the key */
#define CONFIG_FLUSH_OWN_KEYS 2u       /* [bridge] has no redis_flush, so only an application may flush, and only its own keys. */

struct config_socket {
	char name[CONFIG_NAME_MAX + 1];
	char prefix[CONFIG_PREFIX_MAX + 1]; /* "": all keys */
	enum config_access access;
	uint64_t max; /* quota in bytes; 0: none */
	uint32_t connections_max;
	char path[CONFIG_SOCKET_PATH_MAX + 1];
	uint32_t mode;
	uint32_t redis_flush; /* 0, 1 or CONFIG_AS_IN_BRIDGE */
};

enum config_log_level {
	CONFIG_LOG_ERROR = 3,
	CONFIG_LOG_WARNING = 4,
	CONFIG_LOG_NOTICE = 5,
	CONFIG_LOG_INFO = 6,
	CONFIG_LOG_DEBUG = 7
}; /* syslog's numbers */

enum config_read_mode { CONFIG_READ_INDEX, CONFIG_READ_LEASE };

struct config {
	char cluster_name[CONFIG_NAME_MAX + 1];
	struct config_ports keyed_ports;
	uint32_t bootstrap; /* 0: an empty member never creates a cluster by itself */
	unsigned n_members; /* 1 … RAFT_MEMBERS_MAX, in ascending order of id */
	struct config_member members[RAFT_MEMBERS_MAX];
	uint32_t heartbeat_ms;
	uint32_t election_timeout_min_ms;
	uint32_t election_timeout_max_ms;
	uint32_t read_lease_ms;	   /* no setting: how long a member promises not to vote with read_mode = lease */
	bool has_implied_timeout;  /* The file lacks an election timeout, which another setting has made shorter than its default. */
	enum config_read_mode read_mode;
	uint32_t clock_drift_percent;
	uint32_t segment_size;
	uint64_t log_cache_size;
	uint64_t snapshot_log_size;    /* a snapshot is due when the log since the last one is larger than this … */
	uint32_t snapshot_log_percent; /* … and than this share of the last snapshot's size */
	uint64_t store_max;	       /* bytes; 0: a share of the memory */
	uint32_t feature_level_max;    /* the cluster is held at this feature level; 0: it is not */
	enum config_log_level log_level;
	char bridge_socket[CONFIG_PATH_MAX + 1];
	uint32_t bridge_socket_mode;
	uint32_t request_timeout_ms;
	uint32_t redis_timeout_ms;
	uint32_t connections_max;
	struct config_listen bridge_metrics;
	uint32_t redis_flush;		   /* 0, 1 or CONFIG_FLUSH_OWN_KEYS */
	struct config_listen redis_listen; /* an address, never a path */
	struct config_listen app_listen;   /* the applications' port; an address, never a path */
	unsigned n_sockets; /* in the order of the file */
	struct config_socket sockets[CONFIG_SOCKETS_MAX];
};

/* Reads and checks the file. Returns 0 and fills *ret_config, or the number of mistakes (> 0), each handed to
 * `report` as one complete line without newline; *ret_config is then untouched. An unreadable file is one mistake. Not
 * thread safe (iniparser has a global error callback). */
int config_read(const char *path, struct config *ret_config, void (*report)(void *arg, const char *line), void *arg)
	__attribute__((warn_unused_result));

/* A `report` that appends each line to a text of CONFIG_MESSAGE_SIZE bytes, as far as it fits. */
#define CONFIG_MESSAGE_SIZE 8192u
void config_collect(void *message, const char *line);

/* As config_read, but with the settings of library.h, and members need no client endpoint. If `text` is not NULL, it is read in place of the
 * file. The library makes such a text of a program's configuration. */
int config_read_for_library(const char *path, const char *text, struct config *ret_config,
			    void (*report)(void *arg, const char *line), void *arg) __attribute__((warn_unused_result));

/* Reports every key whose value differs, as "[raft] log_level", and every member that only one of them has, as "[member 4]". */
void config_compare(const struct config *a, const struct config *b, void (*report)(void *arg, const char *name),
		    void *arg);

enum config_program { CONFIG_RAFTD = 1, CONFIG_BRIDGE = 2 };
/* Returns true if the running program can apply a difference that config_compare has reported as `name`. */
bool config_reloads(enum config_program program, const char *name);
/* Copies the settings that the program reloads from `fresh`. Sections of members and sockets come and go, so they are replaced as a whole
 * if the program reloads any of their keys. */
void config_reload(enum config_program program, struct config *config, const struct config *fresh);

/* The member with this id, or NULL. */
const struct config_member *config_find_member(const struct config *config, uint64_t id);

/* Returns what the member binds for one of its endpoints: the endpoint itself, or its port at the address of the setting `listen`. The
 * result may point into `buffer`. */
const char *config_bound_endpoint(const struct config_member *member, const char *endpoint, char buffer[CONFIG_ENDPOINT_MAX + 1]);

/* Returns the TCP port of an endpoint, or 0 if the endpoint has no port. */
unsigned config_port_of(const char *endpoint);

/* Connections to this endpoint use keys, on both sides. Never for ipc, whose file mode says who may connect. */
bool config_is_keyed(const struct config *config, const char *endpoint);

/* Strict parsers, also for command lines. True and *ret only if the whole text is one value in range. */
bool config_parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *ret);
bool config_parse_size(const char *text, uint64_t min, uint64_t max, uint64_t *ret); /* 4096, 16KiB, 4MiB, 1GiB */
/* tcp://host:port, tcp://[ipv6]:port, ipc:///absolute/path; host a name or an address, port 1 … 65535. On false,
 * *ret_why is a static text that says what is wrong. */
bool config_parse_endpoint(const char *text, const char **ret_why);

#endif
