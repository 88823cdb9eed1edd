/*
 * The options and the commands of raftctl.
 *
 * raftctl.c reads the command line, with a table of all commands. links.c talks to the members. call.c asks one of them, the leader or
 * all, until a deadline. Each command has a file of its own. raftctl has no event loop: it asks, prints and ends.
 */
#ifndef RAFTCTL_H
#define RAFTCTL_H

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
	struct access access;		 /* the keys for connections */
	struct config config;		 /* its members are the cluster's, if one could be asked */
	struct config known;		 /* after ctl_discover: the same, then the members that only the file names */
	struct kv_membership membership; /* count 0: no member has answered */
	const char *command;
	bool asks_bridge; /* for keys, in place of the members */
	int n_arguments;  /* the words after the command and its options */
	char **arguments;
};

/* ctl_links_open for the members of ctl->config, or for the one with this id, which may also be in ctl->known. --timeout decides how long
 * they may take to be connected, up to the five
 * seconds after which ZeroMQ gives a connection up. */
int ctl_open(const struct ctl *ctl, uint64_t id, struct ctl_links *ret_links) __attribute__((warn_unused_result));
/* The same for all of ctl->known. */
int ctl_open_known(const struct ctl *ctl, struct ctl_links *ret_links) __attribute__((warn_unused_result));
/* Reads raft.conf into ctl->config. Returns CTL_OK, or prints the mistakes and returns CTL_USAGE. */
int ctl_read_config(struct ctl *ctl) __attribute__((warn_unused_result));
/* Reads the keys that the configuration asks for. False: something is missing; opening a connection reports it. */
bool ctl_read_access(struct ctl *ctl);
/* The end of --timeout when it begins now. */
uint64_t ctl_deadline_us(const struct ctl *ctl);

/* The commands. Each prints its result on stdout, what went wrong on stderr, and returns an exit code. */
int ctl_status(struct ctl *ctl);
int ctl_health(struct ctl *ctl);
int ctl_watch(struct ctl *ctl);
int ctl_kv(struct ctl *ctl); /* get, put, and the other commands for keys */
int ctl_lock(struct ctl *ctl);
int ctl_changes(struct ctl *ctl); /* watch */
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
int ctl_init_keys(struct ctl *ctl); /* init --keys */
int ctl_init_add(struct ctl *ctl);  /* init --add */
int ctl_key(struct ctl *ctl);

/* The members want an access key, and this user cannot read those of this host. */
bool ctl_needs_bridge(struct ctl *ctl);

/* CTL_OK, or reports that it is too long, or empty. */
int ctl_check_key(const char *key);

/* Another member that runs and has data, before member `id` becomes the first of a new cluster. */
struct ctl_neighbour {
	uint64_t id;	 /* 0: none answered, or --force was given */
	uint64_t last;	 /* its last entry; no other neighbour has a newer one */
	bool has_leader; /* a neighbour knows a leader */
};
int ctl_find_neighbour(const struct ctl *ctl, uint64_t id, struct ctl_neighbour *ret)
	__attribute__((warn_unused_result));
/* Reports it, then what to do: `advice`. Returns CTL_FAILED. */
int ctl_refuse_neighbour(const struct ctl *ctl, const struct ctl_neighbour *neighbour, const char *advice);

/* Asks the members of the file for the members of the cluster, and puts them into ctl->config. Waits for the leader, or without one for
 * all members, and takes the newest list: a member that was away, or has the data from before a recovery, has an old one. */
void ctl_discover(struct ctl *ctl);
/* The same with the first list that comes. It is good enough to find the leader, or one member. */
void ctl_discover_any(struct ctl *ctl);
/* The same. False: no member answered, and one that refuses the keys of this host was reported. */
bool ctl_discover_or_report(struct ctl *ctl);

/* The members of the cluster as the leader has them. */
struct ctl_call;
int ctl_call_membership(struct ctl_call *call, struct kv_membership *ret) __attribute__((warn_unused_result));

/* Sends a request without a body to all links, and waits at most wait_us. `take` gets each successful answer, and returns true to stop waiting.
 * Returns 0 or a negative errno. */
int ctl_ask_all(struct ctl_links *links, uint8_t type, uint64_t wait_us,
		bool (*take)(void *arg, unsigned link, const struct kv_answer_body *answer), void *arg);
/* Asks one member for its status, with a new deadline from --timeout. */
int ctl_ask_status(const struct ctl *ctl, struct ctl_call *call, struct kv_member_status *ret)
	__attribute__((warn_unused_result));

/* If raft-backup.timer is enabled on this host, prints the age of the newest backup: into `json`, or as text if `json` is NULL.
 * Returns false if the backup is too old. */
struct json;
bool backups_report(const char *cluster, struct json *json);

#endif
