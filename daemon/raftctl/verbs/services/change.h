/* What the subcommands that change this host share. Functions that return an int print their errors, and return an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_CHANGE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_CHANGE_H

#include "daemon/raftctl/verbs/services/agent_client.h"

/* Returns the path of a file in the folder of definitions, which is beside raft.conf. */
struct fixed_string services_path(const struct ctl *ctl, const char *file);
/* Names become file names, so they are stricter than those that a client may register. */
bool services_is_name(const char *name);
int services_check_name(const char *name);
/* A missing file reads as "". */
int services_read_file(const char *path, struct file_text *ret);
/* Gives the file the text, or deletes it if the text is "". Sets ctl->changed if that changes it. */
int services_set_file(struct ctl *ctl, const char *path, const char *text);
/* This variant hides the file from users outside the group raft-client, because the URL of a check may contain a secret. */
int services_set_definition(struct ctl *ctl, const char *path, const char *text);
/* Prints the text, or with --json the fields and ctl->changed. Releases `fields`. */
int services_report(const struct ctl *ctl, json_t *fields, const char *format, ...) __attribute__((format(printf, 3, 4)));
void services_print_json(const json_t *document);

#endif
