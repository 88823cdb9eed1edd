/*
 * One member at work: the event loop and what hangs on it. main.c makes and runs it; requests.c takes the requests of clients,
 * and reads.c answers reads; machine.c applies commands and answers them; deadlines.c removes keys that are due; state.c writes and loads
 * the store whole; pages.c gives the long answers
 * (status, dump, log), which answers.c fills in; admin.c is for operators; manager.c for the service manager; health.c
 * and monitor.c have checks, alarms and metrics; limit.c is the memory limit of the store; results.c says what results of the
 * replicator mean.
 */
#ifndef RAFT_KV_SERVER_H
#define RAFT_KV_SERVER_H

#include "daemon/account.h"
#include "daemon/admission.h"
#include "daemon/applications.h"
#include "daemon/callers.h"
#include "daemon/changes.h"
#include "daemon/clients.h"
#include "daemon/expiry.h"
#include "daemon/timing.h"
#include "daemon/base/role.h"
#include "daemon/config/config.h"
#include "daemon/config/watch.h"
#include "daemon/metrics/endpoint.h"
#include "daemon/replicator/pending.h"
#include "daemon/replicator/replicator.h"
#include "daemon/service/service.h"
#include "daemon/transport/endpoint.h"
#include "kv/store/pack.h"
#include "kv/store/pins.h"
#include "kv/store/snapshot_stream.h"
#include "kv/store/store.h"
#include "kv/protocol/story.h"

#include <event2/event.h>

/* A turn of the loop has five shares of work, in the units of kv_store_effort: taking frames, applying, waking watchers, answering reads, and
 * tending the heap. A part stops after the request that has spent its share, and goes on in the next turn. Timers and peers are looked at in between. */
#define SERVER_WORK_SHARE 1000u
#define SERVER_FRAME_WORK 16u	/* of a frame besides its bytes */
#define SERVER_WORK_BYTES 1024u /* of frames and of answers that are one unit: they are copied and hashed several times */
/* Requests that wait for a commit or a read round; beyond, clients are told KV_ANSWER_BUSY. */
#define SERVER_WAITING_MAX 1000000u
/* Commands proposed in one step: the replicator takes them all or none. A frame may hold more. */
#define SERVER_PROPOSALS_MAX 8192u
/* Bytes of values that a client's writes in flight return. More would wait in this process and take its time from heartbeats, and at last
 * answers would be lost. The client is told KV_ANSWER_BUSY and sends the rest again. */
#define SERVER_RETURNING_MAX (16u * 1024u * 1024u)
/* So many bytes that such writes rewrite count as one that they return. The writes and reads of all clients wait while they are applied. */
#define SERVER_REWRITTEN_PER_RETURNED 4u
#define SERVER_RETURNING_SMALL 4096u /* a client that reads slowly gets no larger ones */
#define SERVER_UNSEEN_MAX 16u	     /* of so many writes that return values, one is looked at … */
#define SERVER_LOOKS 1000u	     /* … and after a large one, so many more */

/* A write that the disk has not answered for so long is stuck: far above any sync of a disk that works. */
#define SERVER_DISK_ALIVE_US 5000000u

/* Counted for the metrics. */
struct server_counters {
	uint64_t proposals[KV_ANSWERS]; /* by enum kv_answer */
	uint64_t reads[KV_ANSWERS];	/* linearizable ones, likewise */
	uint64_t stale_reads;		/* answered */
	uint64_t refused_growth;	/* commands refused because the store is full */
	uint64_t frames, frame_bytes;	/* of clients */
	struct metrics_histogram turns; /* how long each turn of the loop took */
	uint64_t turn_us_max;
	uint64_t turn_work_max;
	struct timing write_timing, read_timing; /* linearizable reads */
};

/* A proposal that waits: the k-th in the queue has ticket first_proposal_ticket + k. */
struct server_proposal {
	struct client *client; /* NULL: the command that removes keys that are due */
	uint64_t id;
	uint32_t returning; /* bytes of values that its answer will have, about */
};

/* The reads of one frame: the linearizable ones share one read round, the stale ones wait for nothing. */
struct server_read_batch {
	uint64_t ticket; /* 0: stale */
	uint64_t after;	 /* it is answered once first_proposal_ticket has reached this */
	struct client *client;
	uint32_t n;	/* left to be answered */
	size_t next;	/* where the first of them begins in items */
	uint8_t *items; /* in the account: n times struct read_item of reads.c, then its bytes */
};

/* What the status line was made of. Without padding: it is compared whole. */
struct server_told {
	uint32_t role, blank, n_voters, n_answering;
	uint64_t leader, term, commit, missing, duplicate;
	uint64_t former; /* or false; compared as bytes */
	uint64_t at_us;	 /* 0: never */
};

struct wait;
struct member_keys;
struct key_line;

struct server {
	struct config *config;
	const char *config_path;
	const struct config_member *member;
	struct wait *wait; /* for the start */
	/* Set when other hosts cannot reach this member: the host of its endpoint, and the loopback address that it has. */
	char loopback_host[ENDPOINT_TEXT_SIZE], loopback_address[ENDPOINT_TEXT_SIZE];
	struct event_base *base;
	struct event *replicator_event;
	struct event *clients_event;
	struct event *turn_event; /* one turn, whatever has called for it */
	struct event *terminate_event;
	struct event *interrupt_event;
	struct event *watchdog_event;
	struct event *reload_event;
	struct event *status_event; /* the status line changes again then */
	struct event *retry_event;  /* there is more to do, or a client's queue was full */
	struct event *stop_event;   /* bounds the hand-over at a stop */
	struct event *expiry_event; /* the next deadline of a key */

	struct transport *transport; /* for clients */
	bool clients_ready;	     /* it may have events */
	struct member_keys *keys;	    /* NULL: no port uses keys */
	uint32_t caller;		    /* of the frame being taken: bits of enum kv_caller */
	bool keys_are_current;		    /* false: keys may have been removed while this member was away */
	const struct key_line *caller_line; /* NULL: it came to an endpoint without keys */
	const char *caller_address;
	unsigned n_open_endpoints;	    /* that other hosts can reach without a key */
	char open_endpoints[4 * ENDPOINT_TEXT_SIZE];
	struct clients clients;
	struct callers callers;
	uint64_t callers_leader; /* that was known when they last asked for one */
	struct replicator *replicator;
	struct replicator_status status; /* refreshed once a turn */
	struct kv_store *store;
	bool has_data;			/* as of the last server_has_data */
	uint64_t store_max;		/* bytes that it may take */
	struct admission admission;	/* what accepted writes may add to it */
	struct applications applications;
	uint64_t store_bearable;	/* bytes of it that the host has memory for */
	uint64_t store_checked;		/* its bytes when that was last looked at */
	uint64_t heap_unused;		/* the least bytes of the heap outside the store since the last pass of packing began */
	bool packs;			/* such a pass is under way */
	struct kv_pack pack;
	struct kv_garbage garbage;	/* trees of snapshots and stores that are no longer needed */
	bool store_was_full;		/* and the journal has it */
	struct kv_store_loader *loader; /* while a snapshot is being loaded */
	struct kv_pins pins;		/* of dumps and backups under way */
	uint64_t mark_index, mark_hash; /* see kv_member_status */
	uint64_t mark_passed;		/* the last one that was looked at */
	struct expiry expiry;
	uint64_t expiry_armed_ms; /* the cluster's time that expiry_event waits for; 0: it does not */
	uint64_t expiry_armed_steps; /* status.time_steps when expiry_event was armed */
	uint64_t effort_before;	  /* kv_store_effort when the turn began */
	uint64_t work;		  /* of this turn, besides the store's effort */

	struct pending_queue proposals;	    /* struct server_proposal */
	uint64_t first_proposal_ticket;	    /* of the front; next one: this + count */
	struct pending_queue read_batches;  /* struct server_read_batch: waiting for their rounds, in order */
	struct pending_queue ready_batches; /* the same: may be answered now, a share of work a turn */
	struct pending_queue ordered_batches; /* confirmed, and waiting for proposals before them */
	uint64_t next_read_ticket;
	uint64_t reads_waiting;
	uint64_t read_round; /* in which each client may spend the share of one turn */
	struct account account; /* memory of the requests that wait */
	uint8_t *page;		    /* scratch for a page of a range or of changes; NULL: nobody asked for one */
	struct changes_waits waits; /* clients that wait for a change */

	/* Scratch for the commands of one frame. */
	struct replicator_command *commands;
	struct server_proposal *command_proposals;
	uint32_t commands_capacity;

	struct server_told told;
	struct kv_story story;
	uint64_t leader_seen, leader_seen_term, leader_since_us; /* since when this leader is known in this term */
	struct config_watch file;
	uint64_t leaderless_us; /* since when; 0: there is a leader */
	bool leaderless_told;
	bool watchdog_withheld;

	uint64_t started_ms;
	uint64_t reads_answered;
	uint64_t bad_frames;
	uint64_t refused_connections; /* as last reported */
	struct server_counters counters;
	struct metrics_endpoint *metrics; /* NULL: not served */
	struct event *metrics_event;	  /* the next attempt to open it */
	uint64_t files_stamp;		  /* next_start.c: of the files at the last check */
	bool cannot_start_again;	  /* its result */
	bool stopping;
	int exit_code;
};

/* The work of this turn so far. */
static inline uint64_t server_turn_work(const struct server *server)
{
	return server->work + kv_store_effort(server->store) - server->effort_before;
}

/* addresses.c. Before the data are read, which may take long: 0 or negative errno, noted for the start that waits. */
int server_check_endpoints(struct server *server);
void server_warn_of_loopback(const struct server *server);
void server_warn_of_open(const struct server *server);

/* access.c */
int server_open_keys(struct server *server); /* before the clients' transport. As replicator_new */
/* Reads authorized_keys again. False: message (REPLICATOR_MESSAGE_MAX bytes) has the mistakes, one a line, and nothing changed. */
bool server_reload_keys(struct server *server, char *message);
/* Notes whose frame this is. False: the event is no frame, and the journal has it. */
bool server_identify(struct server *server, const struct transport_event *event);
/* False: the sender of the frame may not make this request, and has its answer. */
bool server_may_ask(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_follow_keys(struct server *server); /* once a turn, after replicator_process: the list may have changed */
/* What a reload has to say about authorized_keys. */
const char *server_explain_key_file(const struct server *server);
struct kv_membership;
void server_add_cluster_keys(const struct server *server, struct kv_membership *membership);
void server_answer_keys(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_change_keys(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_report_refused(struct server *server); /* once a turn: a connection that was not let in */

/* manager.c */
#define SERVER_TEXT_MAX 2048u
struct server_text {
	char text[SERVER_TEXT_MAX];
};
struct service_fields server_log_fields(const struct server *server);
void server_machine_starting(void *arg, uint64_t read_bytes, uint64_t bytes_max);
void server_tell_status(struct server *server); /* cheap when nothing has changed */
void server_watch_leader(struct server *server);
void server_feed_watchdog(struct server *server); /* only while the disk answers */
/* Reads the configuration again. True: what can be taken over is; false: it has mistakes, and nothing changed. *ret_text says
 * what was done, in lines. */
bool server_reload(struct server *server, struct server_text *ret_text);
void server_watch_file(struct server *server); /* reads a changed one by itself while there is no cluster */

/* requests.c */
void server_take_frame(struct server *server, uint64_t from, const uint8_t *frame, size_t len);
void server_requests_fini(struct server *server);
/* What a result of the replicator means to the client. held: clients_hold was called for this request. */
void server_answer_result(struct server *server, struct client *client, uint64_t id, int result, bool held);

/* machine.c */
extern const struct replicator_machine server_machine;

/* reads.c: answers reads that are ready, as many as fit one turn. True: more can be answered in the next one. */
bool server_answer_reads(struct server *server);

/* deadlines.c */
/* Once a turn, after replicator_process: proposes to remove keys that are due, or sets the timer for the next deadline. True: another turn
 * must follow at once. Costs nothing while no key has a deadline. */
bool server_tend_deadlines(struct server *server);
void server_take_time_step(struct server *server, struct client *client, const struct kv_frame_item *item);
uint64_t server_time_alarms(const struct server *server); /* bits of enum kv_alarm */

/* watches.c: changes of keys */
bool server_has_page(struct server *server); /* Makes server->page if need be. False: no memory */
void server_answer_changes(struct server *server, struct client *client, uint64_t id, const uint8_t *body, size_t size);
/* False: this is no request that waits for a change. */
bool server_take_wait(struct server *server, struct client *client, const struct kv_frame_item *item);
/* Once a turn, after replicator_process, if requests wait for changes. True: another turn must follow at once. */
bool server_wake_watchers(struct server *server);

/* results.c: what a result of the replicator means for a client, and in words for an operator whose change was refused */
enum kv_answer server_answer_from(int result);
const char *server_refusal_from(int result);

/* state.c: the rest of server_machine */
void *server_snapshot_take(void *arg);
size_t server_snapshot_read(void *arg, void *snapshot, uint8_t *buf, size_t capacity);
void server_snapshot_free(void *arg, void *snapshot);
int server_restore_begin(void *arg, uint64_t index);
int server_restore_feed(void *arg, const uint8_t *buf, size_t len);
int server_restore_end(void *arg, bool success);
uint64_t server_state_hash(void *arg);

/* admin.c: false when this is no such request. */
/* A definite no, with words for the operator. */
void server_refuse(struct server *server, struct client *client, uint64_t id, const char *text);
bool server_take_admin(struct server *server, struct client *client, const struct kv_frame_item *item);

/* health.c: bits of enum kv_check and enum kv_alarm, as of the last turn; server_check is for metrics/endpoint.h */
uint64_t server_failed_checks(const struct server *server);
uint64_t server_alarms(const struct server *server, const struct replicator_metrics *metrics);
bool server_check(void *arg, bool ready, struct metrics_text *text);
/* False: this member has an empty directory, or had one and has not received the cluster's data yet. Its store answers nothing. */
bool server_has_data(struct server *server);

/* next_start.c: sets cannot_start_again */
void server_check_next_start(struct server *server);

/* story.c: what happened lately, for those who look at the cluster */
void server_begin_story(struct server *server); /* from here on events are kept */
void server_answer_story(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_note_leader(struct server *server); /* once a turn */
uint64_t server_leader_us(const struct server *server);

/* overview.c: /state.json */
bool server_write_state(void *arg, struct metrics_text *text);

/* limit.c */
void server_set_store_max(struct server *server);
/* Once a turn. True: the log has made the store larger than store_max, and the host has no memory for more. The journal says how much it needs. */
bool server_lacks_memory(struct server *server);
/* Once a turn: frees a piece of the garbage, or packs a piece of the store if the heap has many holes.
 * True: another turn must follow at once. */
bool server_tend_heap(struct server *server);
uint64_t server_store_alarms(const struct server *server);
/* Once a turn: ends reservations, and says in the journal when the store is full, and no longer. */
void server_watch_store(struct server *server);

/* monitor.c: metrics, where the configuration wants them. An address that cannot be used is tried every second. 0 or -ENOMEM. */
int server_open_metrics(struct server *server);

/* pages.c */
/* By the log; by the configuration file while there is no cluster. */
unsigned server_count_members(const struct server *server);
/* Refreshes server->status; all that kv/protocol/facts.def lists, and what is counted beyond it. */
void server_get_facts(struct server *server, struct replicator_metrics *ret_metrics,
		      struct kv_member_status *ret_facts);
void server_answer_status(struct server *server, struct client *client, uint64_t id);
void server_answer_applications(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_answer_dump(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_answer_backup(struct server *server, struct client *client, const struct kv_frame_item *item);
void server_answer_log(struct server *server, struct client *client, const struct kv_frame_item *item);

#endif
