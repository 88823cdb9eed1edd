/*
 * A raft-bridge process between pretended members and clients of the test. All members share one store, as if
 * replication were perfect; what each answers is up to the test. Everything runs in the test's one thread, whenever
 * it waits.
 */
#ifndef RAFT_KV_TESTS_BRIDGE_FIXTURE_H
#define RAFT_KV_TESTS_BRIDGE_FIXTURE_H

#include "kv/protocol/admin.h"
#include "kv/protocol/request.h"
#include "kv/format/range.h"
#include "kv/store/store.h"
#include "tests/unit/common/transport/zmq_send.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define FAKE_MEMBERS 3u
#define WAIT_MS 60000

struct fake_member {
	struct zmq_socket *socket; /* NULL: it does not run */
	bool leads;
	uint64_t term;
	bool silent;	       /* takes nothing in, like a stopped process */
	bool withholds_writes; /* takes writes and neither applies nor answers them */
	bool loses_replies;    /* does what it is asked, and tells nobody */
	unsigned answers_next; /* so many answers to reads and writes before it loses_next */
	unsigned loses_next;   /* so many answers to reads and writes, and no others */
	bool loses_leadership; /* appends writes, then answers that it does not know */
	bool drops_appended;   /* with the above: they will never be applied */
	unsigned busy_every;   /* of the writes that it could apply, each so-manieth is refused as busy; 0: none */
	unsigned n_applied;    /* since it last refused one as busy */
	uint8_t refuse_reads;  /* enum kv_answer instead of a value; 0: none */
	bool refuses_first;    /* the first get of each frame, as busy */
	bool refused_first;    /* in this frame */
	bool lacks_cluster_id; /* The member has not learned the cluster ID yet, and reports it as 0. */
	bool refuses_members;  /* The member replies "busy" to queries for the membership. */
	uint64_t n_writes;     /* taken in */
	uint64_t n_reads;
	uint64_t n_ordered; /* gets with KV_GET_ORDERED */
	uint64_t n_probes;
	uint64_t n_memberships; /* asked for */
};

struct fixture {
	char dir[64];
	char config_path[96];
	char socket_path[96];
	pid_t bridge;
	struct zmq_context *context;
	struct kv_store *store;
	bool rejects_steps; /* the members reject transactions and ranges, as they do with requests above their feature level */
	uint8_t known_level; /* the feature level of the members' release; that of 1.1 by default */
	bool disk_full;	 /* the leader refuses all writes */
	bool store_full; /* the leader refuses what adds to the store */
	uint64_t index;
	uint64_t time_ms; /* of the entries, and of the store for reads */
	uint64_t cluster;
	uint64_t cluster_id;
	struct kv_frame frame;
	struct kv_membership membership; /* what every member says it is; with index 0, the bridge keeps the members of its file */
	uint64_t founding;		 /* part of the members' incarnations */
	struct fake_member members[FAKE_MEMBERS];
};

/* For cmocka. Starts the members and the bridge: [bridge] keys as given. Member 1 leads in term 1. *state is the struct fixture. 0 */
int fixture_start(void **state, const char *bridge_keys);
int fixture_stop(void **state);
/* Stops the bridge and starts it with a configuration whose members are elsewhere: "g" instead of "m" in the endpoints. */
void fixture_restart_bridge_elsewhere(struct fixture *fixture);

void fixture_open_member(struct fixture *fixture, unsigned k);
void fixture_close_member(struct fixture *fixture, unsigned k);
/* The member leads in a term of its own, the others do not. */
void fixture_elect(struct fixture *fixture, unsigned k);
void fixture_depose_all(struct fixture *fixture);
/* From now on the membership of this index is the first n members. */
void fixture_set_membership(struct fixture *fixture, uint64_t index, unsigned n);

/* One round of the members' work, waiting at most so long for anything. */
void fixture_pump(struct fixture *fixture, int wait_ms);
/* Until the first member has taken in more writes than these. */
void fixture_await_write(struct fixture *fixture, uint64_t n_writes);

/* Clients */
int fixture_connect(struct fixture *fixture);
void fixture_send(struct fixture *fixture, int fd, const char *data, size_t size);
void fixture_say(struct fixture *fixture, int fd, const char *text);
/* The next line, without its newline, from malloc; NULL: the end of the connection. */
char *fixture_read_line(struct fixture *fixture, int fd, size_t *ret_size);
void fixture_expect(struct fixture *fixture, int fd, const char *line);	       /* exactly */
void fixture_expect_start(struct fixture *fixture, int fd, const char *start); /* begins with */
void fixture_expect_end(struct fixture *fixture, int fd);
void fixture_await(struct fixture *fixture, int fd, short events); /* until poll() reports one of them */

int64_t fixture_now_ms(void);
size_t fixture_bridge_rss(const struct fixture *fixture); /* bytes */
/* Fails when the bridge uses more; under a sanitizer, which keeps what is freed, it says nothing. */
void fixture_expect_rss(const struct fixture *fixture, size_t max);
/* Waits for the bridge to end and returns its exit code; -1: killed. */
int fixture_wait_bridge(struct fixture *fixture);

#endif
