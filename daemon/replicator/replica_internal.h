/*
 * The inside of a replica: what all files of this folder may use.
 *
 * The rest of a replica's state is in parts. Each part belongs to the file of the same name, which alone changes it unless a comment says
 * otherwise. Its struct is in that file's header: a file that does not include the header cannot look into the part.
 */
#ifndef RAFT_KV_REPLICA_INTERNAL_H
#define RAFT_KV_REPLICA_INTERNAL_H

#include "daemon/replicator/observer.h"
#include "daemon/replicator/replica.h"

struct wire_message; /* ../transport/wire.h */

#define REPLICA_RETRY_US 1000000u /* retry delay after ENOSPC or ENOMEM */

struct replica {
	struct replica_options options;
	struct raft *core;
	uint64_t core_deadline_us; /* when the core wants its next tick */
	struct storage *storage;
	struct disk *disk; /* the storage's */
	struct transport *transport;
	const struct replicator_machine *machine;
	void *machine_arg;

	/* What start.c found in the data directory. */
	uint64_t incarnation;
	bool has_set_aside; /* damaged data, or a snapshot that cannot be read: no cluster is founded with this directory */
	uint64_t promises_end_us; /* longer promises of earlier starts are over then; 0: there were none */

	struct observer observer;

	unsigned level; /* the feature level of the configuration in force */

	/* The current call. */
	uint64_t now_us;
	uint64_t wall_ms;
	bool work_left; /* frames or entries were left over */
	int failed;	/* why the member must stop: nothing is done any more */

	/* Scratch memory for WIRE_ENTRIES_MAX entries. */
	struct raft_entry *entries;
	uint32_t *sizes;

	struct replica_applying *applying; /* apply.h */
	struct replica_clock *clock;
	struct replica_config_file *config_file;
	struct replica_connections *connections;
	struct replica_damage *damage;
	struct replica_distance *distance;
	struct replica_divergence *divergence;
	struct replica_duplicates *duplicates;
	struct replica_every_entry *every_entry; /* NULL: states are not compared after every entry */
	struct replica_followers *followers;
	struct replica_former *former;
	struct replica_founding *founding;
	struct replica_frames *frames;	       /* receive.h */
	struct replica_installing *installing; /* snapshot_install.h */
	struct replica_leader_news *leader_news;
	struct replica_keys *keys;	       /* access_keys.h */
	struct replica_levels *levels;	       /* level.h */
	struct replica_membership *membership;
	struct replica_other_founding *other_founding;
	struct replica_peer *peers; /* REPLICA_PEERS_MAX */
	struct replica_poll *poll;  /* clock_poll.h */
	struct replica_reach *reach;
	struct replica_requests *requests;
	struct replica_room *room;
	struct replica_sending *sending; /* snapshot_send.h */
	struct replica_submitted *submitted;   /* submit.h */
	struct replica_submitters *submitters; /* submit_leader.h */
	struct replica_taking *taking;	 /* snapshot_take.h */
	struct replica_trace *trace;
	struct replica_writes *writes;
};

#endif
