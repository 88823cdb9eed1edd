/* Declarations that the files of applications/ share. app_socket.h says what they do together. */
#ifndef RAFT_KV_BRIDGE_PROXY_APPLICATIONS_INTERNAL_H
#define RAFT_KV_BRIDGE_PROXY_APPLICATIONS_INTERNAL_H

#include "bridge/proxy/applications/app_socket.h"
#include "bridge/proxy/connections/internal.h"
#include "bridge/proxy/sockets/admit.h"
#include "bridge/shared/app_groups.h"

/* An application that has had a client on this host. It stays until the bridge ends, because sessions, cursors and unfinished writes point
 * to its key space. */
struct local_app {
	struct local_app *next;
	struct kv_app row;
	bool is_defined;		 /* The table still has this name with this prefix. */
	bool lost_rights;		 /* The last change of the table has removed it, or made it read-only. */
	struct socket_listener listener; /* This has the rights and the counters, but no descriptor. */
};

struct app_socket {
	struct bridge_clients *clients;
	struct app_groups groups;
	STAILQ_HEAD(, waiting_client) waiting; /* the new connections whose group names an application that the table lacks */

	struct local_app *first;
	uint64_t release_ms; /* the time at which revoked clients are freed, or UINT64_MAX */
	uint64_t enforced_version;

	/* Queries for the table are numbered. These are the last query that was sent, the last that was answered, and the last that a
	 * client or a poll has waited for. */
	uint64_t asked, answered, needed;
	uint64_t asked_ms; /* the time at which the last query was sent */
	struct kv_app_table table;
	bool needs_caches; /* A waiting client also needs the statistics of the caches. */
	struct kv_caches caches;
};

/* Each of the functions *_tick returns the time at which it is due again, or UINT64_MAX. */

/* login.c */
uint64_t app_login_tick(struct app_socket *apps, uint64_t now_ms);
enum resp_lookup app_log_in(void *arg, struct codec_state *codec_state, const struct resp_login *login);

/* rights.c */
uint64_t app_rights_tick(struct app_socket *apps, uint64_t now_ms);
/* Returns this host's state of the application, and creates it for the first client. Returns NULL if out of memory. */
struct local_app *app_rights_find(struct app_socket *apps, const struct kv_app *row);

/* table.c */
uint64_t app_table_tick(struct app_socket *apps, uint64_t now_ms);
/* Makes the bridge ask the leader. Once `answered` has reached the returned number, the table is newer than this call. */
uint64_t app_table_request(struct app_socket *apps);
/* Call this if the table lacks what the client's request needs. It first pauses the client until the table is fresh, and returns
 * RESP_LOOKUP_WAITS. When the request is parsed again, it returns RESP_LOOKUP_NO, or RESP_LOOKUP_NO_LEADER after a timeout. */
enum resp_lookup app_table_confirm_absence(struct app_socket *apps, struct bridge_client *client);
enum resp_lookup app_table_has_databases(void *arg, struct codec_state *codec_state, bool may_wait);
bool app_table_has_cache(void *arg, const struct key_space *space);
uint64_t app_table_get_quota(void *arg, const struct key_space *space);
enum resp_lookup app_table_describe_cache(void *arg, struct codec_state *codec_state, bool may_wait, const struct kv_cache **ret_cache);

/* `arg` is that of struct resp_options. */
static inline struct app_socket *app_socket_of(void *arg)
{
	return ((struct bridge_clients *)arg)->options.sockets->apps;
}

#endif
