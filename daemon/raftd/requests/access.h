/*
 * Controls access to this member: checks its endpoints, keeps its credentials up to date, and checks each request against the sender's
 * key. kv/protocol/permissions.h has the table of rights. Without keys every request is allowed, and the checks cost nothing.
 *
 * What this must not know: what the requests do.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_ACCESS_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_ACCESS_H

#include "daemon/raftd/requests/clients.h"
#include "common/transport/endpoint.h"
#include "kv/protocol/admin.h"

struct access {
	const struct member *member;
	struct clients *clients;
	struct member_keys *keys; /* this member's credentials; NULL if none of its ports uses keys */
	/* False while this member's list of credentials may be outdated: the cluster may have removed keys while the member was offline. */
	bool keys_are_current;
	uint32_t caller; /* the roles of the current frame's sender, as bits of enum kv_caller */
	/* the authorized_keys line of the current frame's sender; NULL if the frame came through an endpoint without keys */
	const struct key_line *caller_line;
	const char *caller_address; /* the address of the current frame's sender */
	/* If this member listens only on loopback, these hold the endpoint's host name and its loopback address. Otherwise they are
	 * empty. */
	char loopback_host[ENDPOINT_TEXT_SIZE], loopback_address[ENDPOINT_TEXT_SIZE];
	unsigned n_open_endpoints; /* endpoints that other hosts can reach without a key */
	char open_endpoints[4 * ENDPOINT_TEXT_SIZE];
};

/* access_check_endpoints checks that this host can listen on the member's endpoints. access_open opens the clients' transport, and needs
 * the replicator. Both return 0, or an error like replicator_new. */
int access_check_endpoints(struct access *access, char message[REPLICATOR_MESSAGE_MAX]);
int access_open(struct access *access, char message[REPLICATOR_MESSAGE_MAX]);
void access_fini(struct access *access); /* call it after clients_fini */
/* Logs a warning for endpoints that no other host can reach, and for endpoints that are open to the network without keys. */
void access_warn(const struct access *access);

/* Records the sender of a frame. Returns false if the event is not a frame; events about closed connections are logged. */
bool access_identify(struct access *access, const struct transport_event *event);
/* Remembers the credential of the frame's sender, so that a later revocation also stops the replies to this frame. */
void access_record_key(const struct access *access, struct client *client);
/* Returns false, after replying to the client, if the frame's sender may not make this request. */
bool access_allows(const struct access *access, struct client *client, const struct kv_frame_item *item);
/* Applies changes of the key list to the clients' port, and logs rejected connections. */
void access_tend(struct access *access);

void access_answer_keys(const struct access *access, struct client *client, const struct kv_frame_item *item);
void access_change_keys(const struct access *access, struct client *client, const struct kv_frame_item *item);
void access_add_cluster_keys(const struct access *access, struct kv_membership *membership);
/* Reads authorized_keys again. On errors, changes nothing, writes one error per line to `message`, and returns false. */
bool access_reload(const struct access *access, char message[REPLICATOR_MESSAGE_MAX]);
/* Returns the message for a reload that found no change in raft.conf. */
const char *access_explain_reload(const struct access *access);

#endif
