/*
 * The options and the commands of raftctl.
 *
 * raftctl.c parses the command line and calls a command. links.c connects to the members. call.c asks one member, the leader or all members
 * until a deadline. raftctl has no event loop: it asks, prints and exits.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_RAFTCTL_H
#define RAFT_KV_BRIDGE_RAFTCTL_RAFTCTL_H

#include "bridge/raftctl/fail.h"
#include "bridge/raftctl/links.h"
#include "daemon/config/config.h"
#include "kv/protocol/admin.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ctl_options {
#define OPTION(type, member, ...) type member;
#include "bridge/raftctl/options.def"
#undef OPTION
	bool timeout_given;
};

#define CTL_CONFIG_FOLDER "/etc/raft/"
#define CTL_CONFIG_PATH_DEFAULT CTL_CONFIG_FOLDER "raft.conf"

struct ctl {
	struct ctl_options options;
	struct access access; /* Connections use these access keys. */
	/* `config` is read from raft.conf. ctl_discover then replaces its members by the cluster's current members. */
	struct config config;
	struct config known;		 /* The members of `config`, plus those that appear only in raft.conf. */
	struct kv_membership membership; /* membership.count is 0 if no member has answered. */
	const char *command;
	bool asks_bridge; /* Requests go to the bridge instead of the members. */
	int n_arguments;  /* The arguments exclude the command's name and all options. */
	char **arguments;
};

/* Connects to all members of ctl->config, or only to member `id` of ctl->known if `id` is not 0. --timeout sets how long connecting may
 * take. The limit is five seconds, because ZeroMQ then gives up the attempt. */
int ctl_open(const struct ctl *ctl, uint64_t id, struct ctl_links *ret_links) __attribute__((warn_unused_result));
/* Connects to all members of ctl->known. */
int ctl_open_known(const struct ctl *ctl, struct ctl_links *ret_links) __attribute__((warn_unused_result));
/* Reads raft.conf into ctl->config. Returns CTL_OK, or prints the mistakes and returns CTL_USAGE. */
int ctl_read_config(struct ctl *ctl) __attribute__((warn_unused_result));
/* Reads the access keys that the configuration requires. Returns false if a key is missing; the error is printed when a connection is
 * opened. */
bool ctl_read_access(struct ctl *ctl);
/* Returns the current time of CLOCK_MONOTONIC plus --timeout. */
uint64_t ctl_deadline_us(const struct ctl *ctl);

/* Each command prints its result on stdout and its errors on stderr, and returns an exit status. */
int ctl_status(struct ctl *ctl);
int ctl_health(struct ctl *ctl);
int ctl_watch_cluster(struct ctl *ctl);
int ctl_kv(struct ctl *ctl); /* This function runs get, put and the other commands for keys. */
int ctl_lock(struct ctl *ctl);
int ctl_watch_keys(struct ctl *ctl);
int ctl_transfer(struct ctl *ctl);
int ctl_time(struct ctl *ctl);
int ctl_dump(struct ctl *ctl);
int ctl_log(struct ctl *ctl);
int ctl_member(struct ctl *ctl);
int ctl_bootstrap(struct ctl *ctl);
int ctl_snapshot(struct ctl *ctl);
int ctl_reload(struct ctl *ctl);
int ctl_backup(struct ctl *ctl);
int ctl_restore(struct ctl *ctl);
int ctl_verify(struct ctl *ctl);
int ctl_check(struct ctl *ctl);
int ctl_recover(struct ctl *ctl);
int ctl_restart(struct ctl *ctl);
int ctl_init(struct ctl *ctl);
int ctl_init_keys(struct ctl *ctl);
int ctl_init_add(struct ctl *ctl);
int ctl_key(struct ctl *ctl);

/* Returns true if the members require an access key, and this user may not read the key files of this host. */
bool ctl_needs_bridge(struct ctl *ctl);

/* Prints an error and returns CTL_USAGE if the key is empty or too long. */
int ctl_check_key(const char *key);

/* A neighbour is another member that is running and has data. raftctl looks for neighbours before it creates a new cluster. */
struct ctl_neighbour {
	uint64_t id;	     /* the id of a running member that has data; 0 if no such member answered, or if --force was given */
	/* That member's last log index. If several members answer, raftctl reports the member with the highest index. */
	uint64_t last_index;
	bool has_leader;     /* At least one of the running members that have data knows a leader. */
};
int ctl_find_neighbour(const struct ctl *ctl, uint64_t id, struct ctl_neighbour *ret)
	__attribute__((warn_unused_result));
/* Prints an error that names the neighbour and ends with `advice`. Returns CTL_FAILED. */
int ctl_refuse_neighbour(const struct ctl *ctl, const struct ctl_neighbour *neighbour, const char *advice);

/* Asks the members in raft.conf for the cluster's current members, and stores these in ctl->config. Waits for the leader, or for all
 * members if there is no leader, and takes the newest list. One answer is not enough, because a member has an outdated list if it was
 * down or if its data is from before a recovery. */
void ctl_discover(struct ctl *ctl);
/* Works like ctl_discover, but takes the first list that arrives. Any list is good enough to find the leader or a single member. */
void ctl_discover_any(struct ctl *ctl);
/* Works like ctl_discover. If no member answers and a member refuses this host's keys, prints that error and returns false. */
bool ctl_discover_or_report(struct ctl *ctl);

struct ctl_call;
/* Asks the leader for the members of the cluster. */
int ctl_call_membership(struct ctl_call *call, struct kv_membership *ret) __attribute__((warn_unused_result));

/* Sends a request without a body to all links, and waits at most wait_us. `take` gets each successful answer, and returns true to stop
 * waiting. Returns 0 or a negative errno. */
int ctl_ask_all(struct ctl_links *links, uint8_t type, uint64_t wait_us,
		bool (*take)(void *arg, unsigned link, const struct kv_answer_body *answer), void *arg);
/* Asks one member for its status, with a new deadline from --timeout. */
int ctl_ask_status(const struct ctl *ctl, struct ctl_call *call, struct kv_member_status *ret)
	__attribute__((warn_unused_result));

struct json;
/* If raft-backup.timer is enabled on this host, prints the age of the newest backup: into `json`, or as text if `json` is NULL.
 * Returns false if the backup is too old. */
bool backups_report(const char *cluster, struct json *json);

#endif
