/* Edits the text of a valid raft.conf. Unrelated lines and comments stay as they are. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_EDIT_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_EDIT_H

#include "common/config/config.h"
#include "common/host/files.h"
#include "kv/protocol/admin.h"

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

#endif
