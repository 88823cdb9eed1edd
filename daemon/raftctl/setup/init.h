/*
 * The parts of raftctl init. It writes the files that the hosts of a cluster need: raft.conf, authorized_keys, and the private keys in
 * private/. The files of this host are written in place. The files of another host go to hosts/HOST/, and the operator copies them.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SETUP_INIT_H
#define RAFT_KV_DAEMON_RAFTCTL_SETUP_INIT_H

#include "daemon/raftctl/setup/key_list.h"
#include "daemon/raftctl/setup/hosts.h"

struct host_files;
int ctl_init_keys(struct ctl *ctl, struct host_files *files);
int ctl_init_add(struct ctl *ctl, struct host_files *files);

/* The files of the hosts (hostfiles.c) --------------------------------------------------------------- */

struct host_files {
	const char *config_path;
	const char *cluster_name;
	struct file_text conf; /* Every host gets this text as its raft.conf. */
	bool replace;	       /* If true, existing key files and other host files are overwritten. */
	struct config config;  /* host_files_install fills `config` and `places` from `conf`. */
	struct places places;
};

/* Makes all keys of a cluster and writes the files of all hosts in files->places, except for this host's raft.conf. If this host has no
 * member, it gets only an operator key and a bridge key. */
int host_files_write_cluster(const struct host_files *files) __attribute__((warn_unused_result));
/* Works like host_files_write_cluster, and then also writes this host's raft.conf. An existing raft.conf is replaced only if replace_config
 * is set. */
int host_files_install(struct host_files *files, bool replace_config) __attribute__((warn_unused_result));
/* Writes the files of an additional host, and adds the host's public keys to the list. */
int host_files_write_host(const struct host_files *files, struct key_list *list, const struct place *place)
	__attribute__((warn_unused_result));
/* Prints the step that copies the files to the other hosts and then deletes them here. With in_use, the step first saves each host's old
 * raft.conf. Prints nothing if there is no other host. Returns the number of the next step. */
unsigned host_files_print_copy(const struct host_files *files, bool in_use, unsigned step);
/* A check for file_write: reads the file into the struct config at `arg`, and fails if raftd would refuse the file. */
int host_files_check_config(void *arg, const char *path);

/* Editing a valid raft.conf (conf_edit.c). Unrelated lines and comments stay as they are ------------- */

/* Reads the raft.conf at `path`, and returns its text edited to list the members in `membership`. Prints each edit on stdout. An
 * also_peer or also_client line gives a member a second address, and is dropped if that address has become the member's main address. */
int conf_edit_members(const char *path, const struct kv_membership *membership, bool drop_keyed_ports, struct file_text *ret,
		      bool *ret_changed) __attribute__((warn_unused_result));

/* Gives each member a second peer port and client port, `shift` above its present ports, by adding the settings keyed_ports, also_peer
 * and also_client. A running cluster needs both pairs of ports while it switches to authentication by access keys. */
int conf_edit_second_ports(const struct file_text *old, const struct config *config, unsigned shift, struct file_text *ret)
	__attribute__((warn_unused_result));

/* Returns the smallest multiple of ten that can be added to every member's ports so that all resulting ports are unused. Returns 0 if
 * there is no such number. */
unsigned conf_edit_find_shift(const struct config *config);

/* Copies the endpoint with its port raised by `shift`. Returns false if the endpoint has no port. */
bool conf_edit_shift(const char *endpoint, unsigned shift, char ret[CONFIG_ENDPOINT_MAX + 1]);

#endif
