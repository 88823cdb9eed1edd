/*
 * Reads and writes the key files beside raft.conf. A change of authorized_keys leaves all other lines as they are. All functions print
 * their errors.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEYFILES_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_KEYFILES_H

#include "common/host/files.h"
#include "common/keys/keys.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct key_pair {
	struct key private_key, public_key;
};

/* Returns the name of the private key's file for a role, for example "member-1.key". */
struct fixed_string keyfiles_name(enum key_role role, uint64_t member);

int keyfiles_make_pair(struct key_pair *ret) __attribute__((warn_unused_result));

/* Reads the key in private/NAME and derives its public key. A missing key is no error: *ret_found is false then. keyfiles_read_public
 * returns only the public key. */
int keyfiles_read_pair(const char *config_path, const char *name, struct key_pair *ret, bool *ret_found)
	__attribute__((warn_unused_result));
int keyfiles_read_public(const char *config_path, const char *name, struct key *ret, bool *ret_found) __attribute__((warn_unused_result));

/* Writes private/NAME in the folder, and creates private/ if it is missing. `about` names the key's owner in a comment in the file.
 * If `pair` is NULL, the file is a placeholder, and readers treat the key as missing. */
int keyfiles_write_private(const char *folder, const char *name, const char *about, const struct key_pair *pair, bool replace)
	__attribute__((warn_unused_result));

/* Deletes the private keys of all members in the folder, because the members of a new cluster may have other ids. */
void keyfiles_remove_members(const char *folder);

/* Renames private/cluster.key to cluster.key.old and prints a note. The key of a former cluster is not deleted, because this may be its
 * last copy. */
int keyfiles_put_cluster_key_aside(const char *folder) __attribute__((warn_unused_result));

int keyfiles_read_ring(const char *path, struct keyring **ret) __attribute__((warn_unused_result));

/* Formats the list as the text of authorized_keys. Unless `whole` is set, the text has only the cluster keys, as a host without a member
 * needs. */
void keyfiles_format(const struct keyring *ring, bool whole, struct file_text *ret);
/* Writes the list to the file as keyfiles_format does, unless the file already has that text. */
int keyfiles_save(const char *path, const struct keyring *ring, bool whole, bool *ret_changed) __attribute__((warn_unused_result));

/* Prints the key in the format of authorized_keys. */
void keyfiles_print_line(FILE *file, const struct key_line *line);

/* Returns true if the list has a member's key. The list on a host without a member has only cluster keys. */
bool keyfiles_has_members(const struct keyring *ring);

/* Validates the text and writes it as authorized_keys. */
int keyfiles_write_authorized(const char *path, const struct file_text *text, bool replace) __attribute__((warn_unused_result));

/* Inserts `line` into the authorized_keys file at `path`, after the last line with the same role. */
int keyfiles_add_line(const char *path, const struct keyring *ring, const struct key_line *line) __attribute__((warn_unused_result));
/* Removes a line that was read from this file, together with its "#:added" note. */
int keyfiles_remove_line(const char *path, const struct key_line *line) __attribute__((warn_unused_result));

#endif
