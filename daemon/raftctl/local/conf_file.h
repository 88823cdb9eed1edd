/* Makes, checks and writes the raft.conf of this host. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_FILE_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_FILE_H

#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/local/conf_edit.h"

/* Locks raft.conf, applies the edit, and writes the result if that changes the file. *ret gets the parsed text if the file was written.
 * *ret_changes gets one line for each changed member. */
int conf_update(const struct ctl *ctl, const struct conf_edit *edit, struct config *ret, struct file_text *ret_changes)
	__attribute__((warn_unused_result));

/* Returns true if the file has exactly the settings of the package's sample. Comments may differ. */
bool conf_has_sample_settings(const char *path);

struct previous_setup;
/* Makes the text for a host that gets a new cluster, which edit.new_name names. The text is based on the previous raft.conf if that is
 * valid, so that sockets, settings and comments are kept, and otherwise on the sample. */
int conf_make(const struct previous_setup *previous, struct conf_edit edit, struct file_text *ret) __attribute__((warn_unused_result));

/* Checks that raftd would accept the text and that the file can be replaced, without changing it. *ret gets the parsed text. */
int conf_check(const char *path, const struct file_text *text, struct config *ret) __attribute__((warn_unused_result));
/* Works like conf_check, and then replaces the file. The caller holds the lock. The file's owner, its mode and a symbolic link to it are
 * kept. */
int conf_write(const char *path, const struct file_text *text, struct config *ret) __attribute__((warn_unused_result));

#endif
