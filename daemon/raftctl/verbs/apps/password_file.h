/* Reads and creates the file with an application's password. The functions print their errors without the file's content, and return an
 * exit status. Callers see only the hash of the password. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_PASSWORD_FILE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_PASSWORD_FILE_H

#include "kv/format/app_password.h"

/* Reads the file, or standard input if the path is "-". A missing file is no error. A path that looks like a password is one. */
int password_file_read(const char *path, bool *ret_exists, struct kv_password_hash *ret_hash) __attribute__((warn_unused_result));

/* Creates the file with a random password, and makes it durable. It neither replaces a file nor follows a symbolic link. */
int password_file_create(const char *path, struct kv_password_hash *ret_hash) __attribute__((warn_unused_result));

#endif
