/*
 * Key files beside raft.conf: makes keys, and changes lines of authorized_keys. All other lines stay as they are. Errors are reported.
 *
 * Knows nothing of hosts and of what the operator does next.
 */
#ifndef RAFTCTL_KEYFILES_H
#define RAFTCTL_KEYFILES_H

#include "daemon/keys/keys.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct key_pair {
	struct key private_key, public_key;
};

/* `name` is relative to the folder of raft.conf. */
bool keyfiles_exists(const char *config_path, const char *name);

int keyfiles_make_pair(struct key_pair *ret) __attribute__((warn_unused_result));

/* The private key in private/NAME with its public half, or only the latter. CTL_OK: *ret_found tells whether there is one. */
int keyfiles_read_pair(const char *config_path, const char *name, struct key_pair *ret, bool *ret_found)
	__attribute__((warn_unused_result));
int keyfiles_read_public(const char *config_path, const char *name, struct key *ret, bool *ret_found)
	__attribute__((warn_unused_result));

/* Writes private/NAME in this folder, and makes the folder private/ if it is missing. `about` says whose key it is. */
int keyfiles_write_private(const char *folder, const char *name, const char *about, const struct key_pair *pair,
			   bool replace) __attribute__((warn_unused_result));

/* The same without a key: a file that counts as missing, and that takes the place of another one when it is copied. */
int keyfiles_write_no_key(const char *folder, const char *name, bool replace) __attribute__((warn_unused_result));

/* Deletes the private keys of all members in this folder: the new ones may have other ids. */
void keyfiles_remove_members(const char *folder);

/* Renames private/cluster.key to cluster.key.old and says so: it belongs to a former cluster, whose other hosts may have lost it. */
int keyfiles_put_cluster_key_aside(const char *folder) __attribute__((warn_unused_result));

int keyfiles_read_ring(const char *path, struct keyring **ret) __attribute__((warn_unused_result));

/* The text of an authorized_keys with this list. whole: otherwise only the cluster's keys, for a host without a member. CTL_OK: *ret_text
 * is to be freed. */
int keyfiles_format(const struct keyring *ring, bool whole, char **ret_text, size_t *ret_len)
	__attribute__((warn_unused_result));
/* Replaces the file by that text, unless it has it. */
int keyfiles_save(const char *path, const struct keyring *ring, bool whole, bool *ret_changed)
	__attribute__((warn_unused_result));

/* A line as it stands in authorized_keys. */
void keyfiles_print_line(FILE *file, const struct key_line *line);

/* The file is one of members: that of a host with programs only has just the cluster's key. */
bool keyfiles_has_members(const struct keyring *ring);

/* Writes a whole authorized_keys. */
int keyfiles_write_authorized(const char *path, const char *text, size_t len, bool replace)
	__attribute__((warn_unused_result));

/* Adds the line after the last one of its role. */
int keyfiles_add_line(const char *path, const struct keyring *ring, const struct key_line *line)
	__attribute__((warn_unused_result));
/* Takes out a line that was read from this file, with its note. */
int keyfiles_remove_line(const char *path, const struct key_line *line) __attribute__((warn_unused_result));

#endif
