/* Writes the files that the hosts of a cluster need: raft.conf, authorized_keys, and the private keys in private/. The files of this host
 * are written in place. The files of another host go to hosts/HOST/, and the operator copies them. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_HOSTFILES_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_HOSTFILES_H

#include "common/host/files.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"

struct host_files {
	const char *config_path;
	const char *cluster_name;
	struct file_text conf; /* Every host gets this text as its raft.conf, but only this host gets app_listen. */
	bool replace;	       /* If true, existing key files and other host files are overwritten. */
	struct config config;  /* host_files_install fills `config` and `host_list` from `conf`. */
	struct host_list host_list;
};

/* Makes all keys of a cluster and writes the files of all hosts in files->host_list, except for this host's raft.conf. If this host has no
 * member, it gets only an operator key and a bridge key. */
int host_files_write_cluster(const struct host_files *files) __attribute__((warn_unused_result));
/* Works like host_files_write_cluster, and then also writes this host's raft.conf. An existing raft.conf is replaced only if replace_config
 * is set. */
int host_files_install(struct host_files *files, bool replace_config) __attribute__((warn_unused_result));
/* Writes the files of an additional host, and adds the host's public keys to the list. */
int host_files_write_host(const struct host_files *files, struct key_list *list, const struct host_entry *host_entry)
	__attribute__((warn_unused_result));
/* Prints the step that copies the files to the other hosts and then deletes them here. With in_use, the step first saves each host's old
 * raft.conf. Prints nothing if there is no other host. Returns the number of the next step. */
unsigned host_files_print_copy(const struct host_files *files, bool in_use, unsigned step);
/* A check for file_write: reads the file into the struct config at `arg`, and fails if raftd would reject the file. */
int host_files_check_config(void *arg, const char *path);

#endif
