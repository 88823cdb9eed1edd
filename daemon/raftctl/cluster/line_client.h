/*
 * Executes requests of the line protocol, one at a time. Normally an engine in this process does that. If the user cannot read a
 * credential, the bridge does it instead.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_LINE_CLIENT_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_LINE_CLIENT_H

#include "daemon/raftctl/cluster/ctl.h"
#include "kv/client/blocking/bridge_connection.h"
#include "kv/client/line/line_protocol.h"

struct line_client {
	struct ctl *ctl;
	bool may_write;			     /* Error messages say whether something was changed. */
	int exit_code;			     /* the exit status after a function has returned NULL */
	struct bridge_connection connection; /* to the bridge */
	struct line_request request;	     /* Each further page repeats this request. */
	bool is_well_formed;		     /* After an error, this flag says that the request itself has the right syntax and size. */

	/* The remaining fields parse requests, and execute them with the engine in this process. */
	struct line_protocol protocol;
	struct codec_state codec_state;
	struct pool pool;
	struct buffer unread_lines;
	struct reply_line parsed;
	bool has_connected;

	/* These fields come from the engine's last reply. */
	uint64_t revision, deleted;
	bool has_timed_out;
};

/* Returns true if --socket is given, or if the members require a credential and this user may not read the key files of this host. */
bool ctl_needs_bridge(struct ctl *ctl);

void line_client_init(struct line_client *client, struct ctl *ctl, bool may_write);
void line_client_fini(struct line_client *client);

/* These two return the first and the next line of the reply, which may be an ERR line and is valid until the next call. Without a line,
 * they print why, set client->exit_code and return NULL. Both fetch the further pages of a listing by themselves, so they never return
 * MORE, and the request must stay valid until the last line. */
const struct reply_line *line_client_ask(struct line_client *client, struct line_request request);
const struct reply_line *line_client_read_next(struct line_client *client);
/* Counts the keys with the prefix. It prints its errors, and returns an exit status. */
int line_client_count(struct line_client *client, const char *prefix, uint64_t *ret_count) __attribute__((warn_unused_result));

/* Prints the error and returns its exit status. Any other line is reported as a reply that raftctl cannot read. If `line` is NULL, the
 * function only returns client->exit_code. */
int line_client_report(const struct line_client *client, const struct reply_line *line);
/* Sets client->exit_code and returns NULL. */
const struct reply_line *line_client_give_up(struct line_client *client, int code);
/* Prints that --id does not work through the bridge, and returns CTL_USAGE. */
int line_client_reject_id(void);

#endif
