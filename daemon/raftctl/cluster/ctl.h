/*
 * The options and the commands of raftctl.
 *
 * cli/main.c calls a command of the table in cli/. ask.c sends the command's requests through the engine. raftctl has no event
 * loop: it asks, prints and exits.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_CTL_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_CTL_H

#include "common/host/fail.h"
#include "daemon/raftctl/cluster/links.h"
#include "common/config/config.h"
#include "kv/protocol/admin.h"

#include <stdio.h>

#define CTL_WORDS_MAX 64U

/* The values of an option that can be repeated. */
struct ctl_words {
	unsigned n;
	const char *words[CTL_WORDS_MAX];
};

struct ctl_options {
#define OPTION(type, member, ...) type member;
#include "daemon/raftctl/base/options.def"
#undef OPTION
	bool timeout_given;
	bool config_is_from_variable;
};

/* This environment variable stands for --config if that option is not given. */
#define CTL_CONFIG_VARIABLE "RAFT_CONFIG"

struct ctl {
	struct ctl_options options;
	struct client_credentials access; /* Connections use these credentials. */
	/* `config` is read from raft.conf. ctl_discover then replaces its members by the cluster's current members. */
	struct config config;
	struct config known;		 /* The members of `config`, plus those that appear only in raft.conf. */
	struct kv_membership membership; /* membership.count is 0 if no member has replied. */
	const char *command;		 /* This is the whole name, such as "member add". */
	bool asks_bridge;		 /* Requests go to the bridge instead of the members. */
	int n_arguments;		 /* The arguments exclude the command, the subcommand and all options. */
	char **arguments;
	char **program; /* The words of the program to run end with NULL. This is NULL if there are none. */
	struct links links;
	struct time_budget *budget; /* This is NULL unless the command has the flag COMMAND_HAS_TIME_BUDGET. */
	uint64_t deadline_us;	    /* Requests to the members fail at this time. */
	bool wrote;   /* An earlier request has already modified the cluster, so error messages must not say "Nothing was changed". */
	bool changed; /* init or join has changed a file, a unit or the membership. */
	/* The result of the last successful ctl_ask. answer.data is valid until the next request. */
	struct kv_answer_body answer;
	uint64_t answerer_id;
	bool repeated; /* The query was resent, and may have been executed twice. */
};

/* Asking the cluster (ask.c) ------------------------------------------------------------------------- */

/* Returns the current time of CLOCK_MONOTONIC plus --timeout. */
uint64_t ctl_deadline_us(const struct ctl *ctl);
/* Returns how long to wait for a disk or a program of this host. */
uint64_t ctl_local_wait_ms(const struct ctl *ctl);
/* Sleeps briefly before a condition is checked again. Returns false at once if the deadline has passed. */
bool ctl_pause(uint64_t deadline_us);

/* Reads raft.conf into ctl->config. Returns CTL_OK, or prints the errors and returns CTL_USAGE. */
int ctl_read_config(struct ctl *ctl) __attribute__((warn_unused_result));
/* Reads the credentials that the configuration requires, and closes ctl->links. Returns false if a key is missing; the error is printed
 * when a connection is opened. */
bool ctl_read_access(struct ctl *ctl);
/* Works like links_open, but --timeout sets how long connecting may take. */
int ctl_open(const struct ctl *ctl, const struct config *config, uint64_t only_id, struct links *ret) __attribute__((warn_unused_result));
/* Makes ctl->links lead to all members of the cluster, or only to member `only_id` of ctl->known if it is not 0. */
int ctl_connect(struct ctl *ctl, uint64_t only_id) __attribute__((warn_unused_result));

enum ctl_list {
	CTL_LIST_FIRST, /* Uses the first member list that arrives, which is enough to find the leader or one member. */
	/* Waits for the leader, or for all members if there is no leader. A member has an outdated list if it was down, or if its data is
	 * from before a recovery. */
	CTL_LIST_NEWEST,
};
/* Asks the members in raft.conf for the cluster's current members, and stores these in ctl->config. If no member replies, ctl->links stays
 * open. */
void ctl_discover(struct ctl *ctl, enum ctl_list which);
/* Updates the members and the credentials for a command that runs for long. It closes ctl->links only if they are outdated or dead. */
void ctl_follow_members(struct ctl *ctl);

/* Submits a request on ctl->links with ctl->deadline_us. Returns CTL_OK once `take` has got the engine's reply or error. Prints an error if
 * no member can be reached. */
int ctl_submit(struct ctl *ctl, struct request_call *request, void (*take)(void *arg, const struct answer *answer), void *arg)
	__attribute__((warn_unused_result));

struct ctl_query {
	uint64_t member;	/* 0: the leader. Each query to a single member has the whole --timeout. */
	uint64_t former_leader; /* If set, the query waits for another leader than this member. */
	uint8_t type;		/* enum kv_request_type */
	const uint8_t *body;
	uint32_t size;
	bool write; /* The query modifies the cluster. After a timeout, the error message then says whether it may have taken effect. */
	bool handles_rejection; /* KV_ANSWER_NOT_FOUND, _REFUSED and _BAD_REQUEST are not errors, and the caller handles them. */
};
/* Sends an operator's query, and sets ctl->answer. On failure, prints the error and returns its exit status. */
int ctl_ask(struct ctl *ctl, const struct ctl_query *query) __attribute__((warn_unused_result));
/* Prints that the member rejected the query, with its explanation if ctl->answer has one. Returns CTL_FAILED. */
int ctl_rejected(const struct ctl *ctl);
/* ctl_ask_status asks the member of --id, and ctl_ask_membership asks the leader. */
int ctl_ask_status(struct ctl *ctl, struct kv_member_status *ret) __attribute__((warn_unused_result));
int ctl_ask_membership(struct ctl *ctl, struct kv_membership *ret) __attribute__((warn_unused_result));

/* Error messages end with this advice when raftctl cannot connect to any member. */
#define CTL_ARE_THEY_RUNNING "Are they running, and does their firewall allow this host?"

/* Printing (print.c). The caller checks ferror ------------------------------------------------------- */

struct json;
/* Writes the bytes as one word of the line protocol, so that the output can be sent to the bridge.
 * `size` is at most KV_VALUE_SIZE_MAX. */
void ctl_print_word(FILE *file, const uint8_t *data, size_t size);
void ctl_add_word(FILE *file, const void *data, size_t size); /* writes a space, and then the word */
#define CTL_BYTES_TEXT_SIZE 16U
void ctl_format_bytes(char text[CTL_BYTES_TEXT_SIZE], uint64_t bytes); /* writes a size such as "1.5 MiB" */
/* These two functions enclose a JSON object that is one line on stdout. */
struct json ctl_json_begin(void);
void ctl_json_end(struct json *json);
/* Prints compact JSON from jansson, and escapes the control characters that jansson leaves in its strings. */
void ctl_print_json_text(const char *document);
/* Runs init or join. With --json their text goes to stderr, and after a success stdout gets ctl->changed. */
int ctl_run_reporting_change(struct ctl *ctl, int (*run)(struct ctl *ctl));

/* The commands --------------------------------------------------------------------------------------- */

/* Each command prints its result on stdout and its errors on stderr, and returns an exit status. */
int ctl_status(struct ctl *ctl);
int ctl_health(struct ctl *ctl);
int ctl_watch_cluster(struct ctl *ctl);
int ctl_monitor(struct ctl *ctl);
int ctl_serve_metrics(struct ctl *ctl);
int ctl_kv(struct ctl *ctl); /* This function runs get, put and the other commands for keys. */
int ctl_lock(struct ctl *ctl);
int ctl_locks(struct ctl *ctl);
int ctl_lease_change(struct ctl *ctl);
int ctl_lease_keep_alive(struct ctl *ctl);
int ctl_lease_show(struct ctl *ctl);
int ctl_lease_list(struct ctl *ctl);
int ctl_watch_keys(struct ctl *ctl);
int ctl_transfer(struct ctl *ctl);
int ctl_time_show(struct ctl *ctl);
int ctl_time_passed(struct ctl *ctl);
int ctl_time_was_wrong(struct ctl *ctl);
int ctl_upgrade_redis(struct ctl *ctl);
int ctl_dump(struct ctl *ctl);
int ctl_log(struct ctl *ctl);
void ctl_export_begin(const struct ctl *ctl); /* Call this before anything that can take time, and then ctl_export. */
int ctl_export(struct ctl *ctl);
int ctl_import(struct ctl *ctl);
int ctl_edit(struct ctl *ctl);
int ctl_history(struct ctl *ctl);
int ctl_sync(struct ctl *ctl);
int ctl_connect_service(struct ctl *ctl);
int ctl_disconnect_service(struct ctl *ctl);
int ctl_app_add(struct ctl *ctl);
int ctl_app_set(struct ctl *ctl);
int ctl_app_remove(struct ctl *ctl);
int ctl_app_password(struct ctl *ctl);
int ctl_app_list(struct ctl *ctl);
int ctl_app_grant(struct ctl *ctl);
int ctl_app_revoke(struct ctl *ctl);
int ctl_app_http(struct ctl *ctl);
int ctl_app_token(struct ctl *ctl);
int ctl_app_listen(struct ctl *ctl);
int ctl_member_list(struct ctl *ctl);
int ctl_member_add(struct ctl *ctl);
int ctl_member_remove(struct ctl *ctl);
int ctl_member_promote(struct ctl *ctl);
int ctl_member_replace(struct ctl *ctl);
int ctl_member_move(struct ctl *ctl);
int ctl_bootstrap(struct ctl *ctl);
int ctl_snapshot(struct ctl *ctl);
int ctl_reload(struct ctl *ctl);
int ctl_backup(struct ctl *ctl);
int ctl_restore(struct ctl *ctl);
int ctl_verify(struct ctl *ctl);
int ctl_check(struct ctl *ctl);
int ctl_recover(struct ctl *ctl);
int ctl_rejoin(struct ctl *ctl);
int ctl_restart(struct ctl *ctl);
int ctl_init(struct ctl *ctl);
int ctl_key_new(struct ctl *ctl);
int ctl_key_show(struct ctl *ctl);
int ctl_key_add(struct ctl *ctl);
int ctl_key_remove(struct ctl *ctl);
int ctl_key_adopt(struct ctl *ctl);
int ctl_key_save(struct ctl *ctl);
int ctl_invite(struct ctl *ctl);
int ctl_join(struct ctl *ctl);

/* Returns how many of the words form the operations of a transaction. Options follow them. */
int ctl_txn_count_arguments(char **words, int n_words);

/* Waits until the leader hears from the member, or has not heard from it for ten seconds. */
int ctl_member_is_gone(struct ctl *ctl, const struct kv_member *member, bool *ret_gone) __attribute__((warn_unused_result));

/* Returns true if --socket is given, or if the members require a credential and this user may not read the key files of this host. */
bool ctl_needs_bridge(struct ctl *ctl);

/* Prints an error and returns CTL_USAGE if the key is empty or too long. */
int ctl_check_key(const char *key);
/* Prints an error and returns CTL_USAGE if the prefix is too long. */
int ctl_check_prefix(const char *prefix);

/* If raft-backup.timer is enabled on this host, prints the age of the newest backup: into `json`, or as text if `json` is NULL.
 * Returns false if the backup is too old, or if its directory does not respond. */
bool backups_report(const struct ctl *ctl, struct json *json);

/* Could a member on this host start again? (next_start.c) -------------------------------------------- */

/* Returns false if the member would not start, would start without its data, or would be rejected by the other members. `why` gets the
 * reason. */
bool ctl_check_next_start(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE]);

/* Checks those of the survey's members whose address and data directory are on this host, if this user may read their files. ret_why[k]
 * gets the reason why member k could not start again, or the empty text. */
struct survey;
void ctl_check_local_members(struct ctl *ctl, const struct survey *survey, char ret_why[RAFT_MEMBERS_MAX][KEY_WHY_SIZE]);

#endif
