/*
 * Who reaches this member, and who may ask it for what: its endpoints, its keys, and the key that a frame comes with. kv/protocol/access.h has the table
 * of rights. Without keys everybody may ask for everything, and nothing here costs anything.
 *
 * What this must not know: what the requests do.
 */
#ifndef RAFT_KV_DAEMON_ACCESS_H
#define RAFT_KV_DAEMON_ACCESS_H

#include "daemon/clients.h"
#include "daemon/transport/endpoint.h"
#include "kv/protocol/admin.h"

struct access {
	const struct member *member;
	struct clients *clients;
	struct member_keys *keys; /* NULL: no port uses keys */
	bool keys_are_current;	  /* false: keys may have been removed while this member was away */
	/* The sender of the frame that is being taken. */
	uint32_t caller;		    /* bits of enum kv_caller */
	const struct key_line *caller_line; /* NULL: the endpoint uses no keys */
	const char *caller_address;
	/* Set when other hosts cannot reach this member: the host of its endpoint, and the loopback address that it has. */
	char loopback_host[ENDPOINT_TEXT_SIZE], loopback_address[ENDPOINT_TEXT_SIZE];
	unsigned n_open_endpoints; /* that other hosts can reach without a key */
	char open_endpoints[4 * ENDPOINT_TEXT_SIZE];
};

/* Both return 0, or fail as replicator_new does. The first asks whether this host can listen on the member's endpoints. The second needs the
 * replicator, and opens the clients' transport. */
int access_check_endpoints(struct access *access, char message[REPLICATOR_MESSAGE_MAX]);
int access_open(struct access *access, char message[REPLICATOR_MESSAGE_MAX]);
void access_fini(struct access *access); /* after clients_fini */
/* Tells the journal of endpoints that no other host reaches, or that everybody reaches. */
void access_warn(const struct access *access);

/* Notes whose frame this is. False: the event is no frame, and the journal has it. */
bool access_identify(struct access *access, const struct transport_event *event);
/* False: the sender of the frame may not make this request, and has its answer. */
bool access_allows(const struct access *access, struct client *client, const struct kv_frame_item *item);
/* Follows the list of keys, and tells the journal of connections that were not let in. */
void access_tend(struct access *access);

void access_answer_keys(const struct access *access, struct client *client, const struct kv_frame_item *item);
void access_change_keys(const struct access *access, struct client *client, const struct kv_frame_item *item);
void access_add_cluster_keys(const struct access *access, struct kv_membership *membership);
/* Reads authorized_keys again. False: message has the mistakes, one a line, and nothing changed. */
bool access_reload(const struct access *access, char message[REPLICATOR_MESSAGE_MAX]);
/* What a reload says when raft.conf is unchanged. */
const char *access_explain_reload(const struct access *access);

#endif
