/*
 * The world of an epilogue (epilogue.c): processes with copies of the run's data directories, on a network of their own. Unlike in the run,
 * a frame goes to whichever process listens at an address, and two processes may have one id. Its disks and network have no faults.
 */
#ifndef RAFT_KV_TESTS_SIM_OPERATORS_EPILOGUE_H
#define RAFT_KV_TESTS_SIM_OPERATORS_EPILOGUE_H

#include "tests/sim/faults/copy_disk.h"

#define EPILOGUE_STEP_US 5000u
#define EPILOGUE_PROCESSES_MAX (2 * SIM_MEMBERS_MAX) /* each member, and its replacement */

struct process_link {
	char endpoint[RAFT_ENDPOINT_MAX + 1]; /* empty if the process does not know this peer */
	struct process *connected;	      /* NULL while there is no connection */
};

struct process {
	struct transport base; /* must be the first field, because process_of() casts a pointer to it */
	struct world *world;
	uint64_t id;
	struct raft_config file; /* its configuration file; the process listens at its own endpoint in there */
	struct copy directory;
	struct replicator *replica; /* NULL while the process is down */
	bool is_former;		    /* it is left over from before a recovery or a restore, or belongs to a second cluster */
	uint64_t n_starts;
	bool is_mute; /* all frames that it sends are lost */
	struct process_link links[SIM_MEMBERS_MAX];
	struct packet *inbox, *arrived, *outgoing;
	struct kv_store *store;
	struct kv_snapshot *snapshot; /* the snapshot that is being written */
	struct kv_store_loader *loader;
};

struct world {
	struct sim *sim;
	struct sim_random random;
	uint64_t now_us, n_steps, ticket;
	uint64_t completed_id; /* the request id of the last write that was applied, or of the last read that was confirmed */
	uint64_t read_number;  /* the result of that read */
	uint64_t n_writes;
	unsigned n_addresses;	 /* how many new addresses were given out */
	struct raft_config file; /* what the operator writes into configuration files: all members at their newest addresses */
	unsigned n_processes;
	struct process processes[EPILOGUE_PROCESSES_MAX];
};

/* Adds a process that is down, with an empty directory and the operator's present file. */
struct process *world_add_process(struct world *world, uint64_t id);
void world_run(struct world *world, uint64_t span_us);
struct process *world_find_listener(struct world *world, const char *endpoint); /* Returns NULL if there is no such process. */
/* Gives the member a new address in this file, and adds it if it is missing. No process and no log knows the address yet. */
void world_give_address(struct world *world, struct raft_config *file, uint64_t id);
void world_start_all(struct world *world);
/* Waits for a leader that has stayed for lasting_us, and whose write has reached all. `when` is for the message of a failure. */
struct process *world_await_leader(struct world *world, uint64_t lasting_us, const char *when);

void process_start(struct process *process);
void process_stop(struct process *process);
struct replicator_status process_status(const struct process *process);
/* These two return 0, or an enum replicator_result. A change uses the member's endpoints in the operator's file. */
int process_propose(struct process *process);
int process_change(struct process *process, enum replicator_change_type type, uint64_t id);
/* These two write and read the number in one key. They return 0 if the member has accepted the request, which gets the world's next
 * request id. */
int process_write(struct process *process, uint64_t number);
int process_read(struct process *process);
uint64_t process_number(const struct process *process); /* returns the number in the process's store, or 0 */
/* These two rewrite the directory of a process that is down, as `raftctl recover` and `raftctl restore` do. */
void process_recover(struct process *process);
void process_restore(struct process *process);

void epilogue_second_cluster(struct world *world);

#endif
