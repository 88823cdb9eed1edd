/*
 * Reads keys, with their TTLs, leases and attributes, from a state that a member keeps at one revision while clients go on writing, or from
 * a store in this process.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_STATE_READER_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_STATE_READER_H

#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/verbs/export/selection.h"
#include "kv/format/app_table.h"

struct state_source {
	uint64_t member;
	uint64_t revision;
	uint64_t cluster;   /* The cluster ID is 0 if it is not known. */
	uint64_t level;	    /* The feature level is known only for a member. */
	bool has_side_keys; /* No leader has converted the side keys of this state yet (side_keys.h). */
};

struct state_reader {
	struct ctl *ctl;
	const struct kv_snapshot *snapshot; /* NULL: the state is a member's. */
	const struct selection *selection;  /* If this is not NULL, the member may leave out other keys. */
	struct state_source source;
	struct kv_app_table apps; /* The table says which databases are caches. It is empty for a member below feature level 10. */
	uint64_t hash;
	struct kv_dump_page page;
	struct kv_item item; /* The reader stands at this key; item.key is NULL after the last key. The next request invalidates it. */
	bool state_dropped;
};

/* Calls `attempt` with a reader that stands at the first key from `from` on. The state is the leader's, or that of member --id. If the
 * member drops the state in the meantime, the reader fails silently, and `attempt` is called again and must start over. */
int state_read(struct ctl *ctl, struct bytes from, int (*attempt)(void *arg, struct state_reader *reader), void *arg)
	__attribute__((warn_unused_result));
/* Works like state_read, but the reader may skip any key that is not selected. */
int state_read_selected(struct ctl *ctl, const struct selection *selection, struct bytes from,
			int (*attempt)(void *arg, struct state_reader *reader), void *arg) __attribute__((warn_unused_result));

/* Works like state_read on a store in this process. The caller sets the revision and the cluster of `source`. */
int state_read_store(struct kv_store *store, struct state_source source, struct bytes from,
		     int (*attempt)(void *arg, struct state_reader *reader), void *arg) __attribute__((warn_unused_result));

int state_reader_next(struct state_reader *reader) __attribute__((warn_unused_result));
/* Moves forward to the first key that is not less than `key`, without fetching the pages in between. */
int state_reader_seek(struct state_reader *reader, struct bytes key) __attribute__((warn_unused_result));
/* Moves to the first key that is not less than `key`, even if that key is before the present one. */
int state_reader_rewind(struct state_reader *reader, struct bytes key) __attribute__((warn_unused_result));

#endif
