/* What the files of hosts.h share. */
#ifndef RAFT_KV_SIM_HOSTS_INTERNAL_H
#define RAFT_KV_SIM_HOSTS_INTERNAL_H

#include "tests/sim/hosts.h"

#include "bridge/base/memory.h"
#include "bridge/engine/engine.h"
#include "bridge/front/sockets.h"

#include <sys/queue.h>

#define HOST_PROGRAMS 3u
#define HOST_LOCKERS 2u
#define HOST_SOCKETS (HOST_PROGRAMS + HOST_LOCKERS)
#define HOST_LOCKS 3u
#define HOST_OPS_MAX 512u /* unanswered, of one program */

/* A connection between a program and the bridge of its host. */
struct host_socket {
	struct client *client; /* of the bridge; NULL: it has closed its end */
	bool open;	       /* the program's end */
	size_t capacity;       /* of the kernel's buffer for answers */
	struct buffer requests, answers;
	uint64_t heard_us; /* the program has waited for its next answer since then */
};

/* A frame on its way, or a request that a member has taken. */
struct host_item {
	TAILQ_ENTRY(host_item) entry;
	uint64_t at_us;
	uint64_t connection;
	uint64_t id, ticket;
	uint8_t type, flags;
	bool confirmed; /* a read that may be executed */
	size_t size;
	uint8_t bytes[];
};
TAILQ_HEAD(host_items, host_item);

/* Between a host and one member. */
struct host_link {
	int number;	     /* of the member in the engine; -1: the engine wants no connection */
	bool up;	     /* as the engine was told */
	uint64_t connection; /* counts them */
	unsigned life;	     /* of the member that has `taken` */
	struct host_items requests, replies, taken;
};

struct host_op {
	uint8_t kind;
	uint8_t keys;	/* bits */
	uint32_t value; /* that it writes */
	uint64_t floor; /* newest entry that any program had seen when it was sent */
};

#define HOST_KEYS 5u

struct host_program {
	bool redis;
	uint64_t name; /* of its connection */
	uint64_t next_us;
	uint64_t deaf_us; /* it reads nothing until then */
	struct host_op ops[HOST_OPS_MAX];
	unsigned first, end;
	uint64_t position;	     /* its next read shows the state after this entry, or a later one */
	uint64_t read_at[HOST_KEYS]; /* the same when each key was last read */
	uint64_t written;	     /* its newest value that has taken effect */
	bool listens;		     /* it watches, or subscribes */
	uint64_t timeout_us;	     /* its request for that cannot time out earlier */
	bool begun;		     /* it was told where that begins */
	uint64_t told;		     /* all changes or messages up to this entry */
	bool told_exactly;	     /* … and none after it */
};

enum host_phase { PHASE_IDLE, PHASE_ASKED, PHASE_HOLDS, PHASE_GIVES_BACK };

struct host_locker {
	enum host_phase phase;
	unsigned lock;
	uint64_t token;
	uint64_t next_us;    /* when it does something else */
	uint64_t changed_us; /* its key was changed then; 0: not */
	unsigned refusals;   /* of guarded writes since then, at most one in each REFUSAL_US */
	bool writes;	     /* a guarded write is unanswered */
};

struct host {
	struct sim *sim;
	unsigned number;
	struct engine *engine; /* NULL: the bridge is down */
	struct clients *clients;
	struct pool pool;
	uint32_t timeout_ms;
	int64_t drift_ppm;
	uint64_t lease;			 /* in a file, as the next one */
	struct kv_membership membership; /* count 0: none */
	uint64_t paused_us;		 /* until then; 0: it has had a turn since */
	uint64_t cut_us, down_us;	 /* until then */
	uint64_t steady_us;		 /* until then host_mishap is false */
	uint64_t wake_us, step_us;
	uint64_t ticket;
	struct host_link links[SIM_MEMBERS_MAX];
	struct host_socket sockets[HOST_SOCKETS];
	struct host_program programs[HOST_PROGRAMS];
	struct host_locker lockers[HOST_LOCKERS];
};

/* What a program has asked to be written. Its number is its place in sim_hosts.values; 0 stands for no value. */
struct host_value {
	struct host_program *writer;
	uint64_t name;	/* of the writer's connection */
	uint64_t index; /* of the entry at which it took effect; 0: it has not */
	uint8_t key;
	bool refused; /* the writer was told that nothing was written */
};

struct sim_hosts {
	struct host hosts[SIM_HOSTS_MAX];
	struct sim_random random;
	struct config config;
	struct sockets sockets;
	struct pool pool; /* of the programs */
	uint8_t *page;
	uint64_t refused_growth; /* sim_counts.growth_refused before the proposal that is being made */

	struct host_value *values;
	uint32_t *effects; /* values in the order in which they took effect */
	uint32_t n_values, n_effects, capacity;
	size_t n_changes; /* of the model */
	uint64_t seen;	  /* newest entry whose effect a program has seen */
	uint64_t names;

	struct {
		uint64_t revision; /* 0: there is no such key */
		uint64_t token;	   /* the highest that somebody got */
		uint64_t written;  /* the highest with which somebody wrote */
		uint64_t spoilt;   /* the last entry of the saboteur */
	} locks[HOST_LOCKS];
};

static inline uint64_t host_below(const struct host *host, uint64_t bound)
{
	return sim_random_below(&host->sim->hosts->random, bound);
}

/* Whether a small fault happens, which it does once in so many times. */
static inline bool host_mishap(const struct host *host, uint64_t times)
{
	return !host->sim->calm && host->steady_us <= host->sim->now_us && host_below(host, times) == 0;
}

/* hosts.c */
void host_wake(struct host *host, uint64_t at_us);
uint64_t host_now_ms(const struct host *host); /* by its own clock */
bool host_runs(const struct host *host);
void host_connect(struct host *host, struct host_socket *socket);
void host_close(struct host *host, struct host_socket *socket);
void host_say(struct host *host, struct host_socket *socket, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Takes the next line, or with `redis` the next reply, and ends it with a zero byte. NULL: it is not complete. */
char *host_hear(struct host *host, struct host_socket *socket, bool redis);
/* Fails the run if the program has waited longer than its request may take, and `more_ms`. */
void host_check_patience(const struct host *host, const struct host_socket *socket, uint64_t more_ms);

/* host_links.c */
void host_links_attach(struct host *host, struct engine_options *options);
void host_links_init(struct host *host);
void host_links_fini(struct host *host);
void host_links_serve(struct host *host);   /* the members' side; also while the bridge does not run */
void host_links_receive(struct host *host); /* the bridge's side */

/* host_programs.c, host_locks.c */
void host_program_read(struct host *host, unsigned number);
void host_program_step(struct host *host, unsigned number);
void host_programs_modelled(struct sim *sim, uint64_t index, const struct kv_command *command);
void host_locker_read(struct host *host, unsigned number);
void host_locker_step(struct host *host, unsigned number);
void host_locks_sabotage(struct host *host);
void host_locks_modelled(struct sim *sim, uint64_t index, const struct kv_command *command,
			 const struct model_effect *effect);

#endif
