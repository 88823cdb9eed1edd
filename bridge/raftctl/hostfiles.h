/*
 * The files of the hosts of a cluster: raft.conf, authorized_keys, and the private keys in private/. Those of this host are written where
 * they are used. Those of other hosts go to hosts/HOST/ beside them, from where the operator copies them.
 */
#ifndef RAFTCTL_HOSTFILES_H
#define RAFTCTL_HOSTFILES_H

#include "bridge/raftctl/places.h"
#include "daemon/config/config.h"
#include "daemon/keys/keys.h"

#include <stdbool.h>
#include <stddef.h>

struct host_files {
	const char *config_path; /* of this host */
	const char *cluster;	 /* its name */
	const char *text;	 /* raft.conf, the same on each host */
	size_t len;
	bool replace; /* keys that exist are replaced */
};

/* Makes all keys of a cluster, and writes the files of its hosts, but for raft.conf of this host. If no member is on this host, it gets
 * the keys of an operator and of a bridge. */
int host_files_write_cluster(const struct host_files *files, const struct places *places)
	__attribute__((warn_unused_result));

/* The same, and raft.conf of this host: it gets its name when the keys are written. replace_config: an existing one is replaced. Fills
 * *ret_config and *ret_places from the text. */
int host_files_install(const struct host_files *files, bool replace_config, struct config *ret_config,
		       struct places *ret_places) __attribute__((warn_unused_result));

/* Makes the files of one more host: with a member, or only for programs when member is 0. Its public keys are added to
 * the list. */
struct key_list;
int host_files_write_host(const struct host_files *files, struct key_list *list, const char *host, uint64_t member)
	__attribute__((warn_unused_result));

/* The step that copies the files, and the one that deletes them here. in_use: the hosts have a raft.conf with settings already. False: there
 * is no other host. */
bool host_files_print_copy(const char *config_path, const struct places *places, bool in_use, unsigned step);

#endif
