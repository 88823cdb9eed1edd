/*
 * Writes the files that the hosts of a cluster need: raft.conf, authorized_keys, and the private keys in private/. The files of this host
 * are written in place. The files of another host go to hosts/HOST/, and the operator copies them from there.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_HOSTFILES_H
#define RAFT_KV_BRIDGE_RAFTCTL_HOSTFILES_H

#include "bridge/raftctl/places.h"
#include "daemon/config/config.h"
#include "daemon/keys/keys.h"

#include <stdbool.h>
#include <stddef.h>

struct host_files {
	const char *config_path;
	const char *cluster_name;
	const char *text; /* Every host gets this text as its raft.conf. */
	size_t len;
	bool replace; /* If true, existing key files and other host files are overwritten. */
};

/* Makes all keys of a cluster and writes the files of all hosts, except for this host's raft.conf. If this host has no member, it gets only
 * an operator key and a bridge key. */
int host_files_write_cluster(const struct host_files *files, const struct places *places)
	__attribute__((warn_unused_result));

/* Works like host_files_write_cluster, and then also writes this host's raft.conf. An existing raft.conf is replaced only if replace_config
 * is set. Fills *ret_config and *ret_places from files->text. */
int host_files_install(const struct host_files *files, bool replace_config, struct config *ret_config,
		       struct places *ret_places) __attribute__((warn_unused_result));

struct key_list;
/* Writes the files of an additional host, and adds the host's public keys to the list. If `member` is 0, the host only runs client
 * programs. */
int host_files_write_host(const struct host_files *files, struct key_list *list, const char *host, uint64_t member)
	__attribute__((warn_unused_result));

/* Prints the step that copies the files to the other hosts and then deletes them here. With in_use, the step first saves each host's old
 * raft.conf. Returns false and prints nothing if there is no other host. */
bool host_files_print_copy(const char *config_path, const struct places *places, bool in_use, unsigned step);

#endif
