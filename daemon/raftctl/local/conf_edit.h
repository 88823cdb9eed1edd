/*
 * The parts of raftctl init. It writes the files that the hosts of a cluster need: raft.conf, authorized_keys, and the private keys in
 * private/. The files of this host are written in place. The files of another host go to hosts/HOST/, and the operator copies them.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_EDIT_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_EDIT_H

#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/hosts.h"

struct host_files;
int ctl_init_keys(struct ctl *ctl, struct host_files *files);
int ctl_init_add(struct ctl *ctl, struct host_files *files);

/* The files of the hosts (hostfiles.c) --------------------------------------------------------------- */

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

/* Editing a valid raft.conf (conf_edit.c). Unrelated lines and comments stay as they are ------------- */

struct conf_edit {
	/* The result lists exactly these members. An also_peer or also_client line gives a member a second address, and is dropped if that
	 * address has become the member's main address. */
	const struct kv_membership *membership;
	bool drop_keyed_ports;
	/* If this is set, the text is for another cluster, with this name. The other settings in [cluster] and the members' additional
	 * addresses belong to the previous cluster, and are dropped. */
	const char *new_name;
	const char *cluster_lines; /* Optional lines that follow the name in [cluster]. Each ends with a line feed. */
	bool drop_data;		   /* The members' `data` settings are dropped, so that data_root applies. */
	/* If this is set, each new member with a host name gets it as its setting `listen`. With new_name, all members are new. */
	const char *listen;
	uint64_t listen_member; /* If this is not 0, only this member gets the setting, even without a host name. */
};

/* Applies the edit to the text. If ret_changes is not NULL, it gets one line for each change, which the caller prints once the file is
 * written. */
int conf_edit_text(const struct file_text *old, const struct conf_edit *edit, struct file_text *ret, struct file_text *ret_changes)
	__attribute__((warn_unused_result));
/* Works like conf_edit_text on the text of the file at `path`. */
int conf_edit_file(const char *path, const struct conf_edit *edit, struct file_text *ret, struct file_text *ret_changes)
	__attribute__((warn_unused_result));

/* Gives the setting app_listen the value, or removes it if the value is NULL. The text need not be valid. */
int conf_edit_app_listen(const struct file_text *old, const char *value, struct file_text *ret) __attribute__((warn_unused_result));

/* Gives each member a second peer port and client port, `shift` above its present ports, by adding the settings keyed_ports, also_peer
 * and also_client. A running cluster needs both pairs of ports while it switches to authentication by credentials. */
int conf_edit_second_ports(const struct file_text *old, const struct config *config, unsigned shift, struct file_text *ret)
	__attribute__((warn_unused_result));

/* Returns the smallest multiple of ten that can be added to every member's ports so that all resulting ports are unused. Returns 0 if
 * there is no such number. */
unsigned conf_edit_find_shift(const struct config *config);

/* Copies the endpoint with its port raised by `shift`. Returns false if the endpoint has no port. */
bool conf_edit_shift(const char *endpoint, unsigned shift, char ret[CONFIG_ENDPOINT_MAX + 1]);

/* The raft.conf of this host (conf_file.c) ------------------------------------------------------------ */

/* Returns true if the file has exactly the settings of the package's sample. Comments may differ. */
bool conf_has_sample_settings(const char *path);

struct previous_setup;
/* Makes the text for a host that gets a new cluster, which edit.new_name names. The text is based on the previous raft.conf if that is
 * valid, so that sockets, settings and comments are kept, and otherwise on the sample. */
int conf_make(const struct previous_setup *previous, struct conf_edit edit, struct file_text *ret) __attribute__((warn_unused_result));

/* Checks that raftd would accept the text and that the file can be replaced, without changing it. *ret gets the parsed text. */
int conf_check(const char *path, const struct file_text *text, struct config *ret) __attribute__((warn_unused_result));
/* Works like conf_check, and then replaces the file. Its owner, its mode and a symbolic link to it are kept. */
int conf_write(const char *path, const struct file_text *text, struct config *ret) __attribute__((warn_unused_result));

#endif
