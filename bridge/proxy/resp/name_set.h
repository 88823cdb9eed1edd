/*
 * The key names that a long KEYS has found. They arrive in ascending order, and are then changed in any order. Time and memory are linear
 * in the number of names, except that the names which a change has added must be sorted once.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_NAME_SET_H
#define RAFT_KV_BRIDGE_PROXY_RESP_NAME_SET_H

#include "kv/client/base/line.h"
#include "common/base/allocator.h"

/* Zero-initialise this struct, and set `pool`. */
struct name_set {
	struct pool *pool;
	struct buffer bytes;   /* This buffer has the bytes of all names. */
	struct buffer entries; /* The appended names come first, and then the changes to other names. */
	uint32_t n_appended;
	bool has_failed; /* An allocation has failed, so the set is incomplete. */
};

/* `name` must be greater than all names in the set, and no change may have been made yet. */
void name_set_append(struct name_set *set, struct bytes name);
void name_set_change(struct name_set *set, struct bytes name, bool exists);
/* Returns the number of appended names, plus the number of changes to other names. */
uint32_t name_set_entries(const struct name_set *set);
size_t name_set_memory(const struct name_set *set);
void name_set_fini(struct name_set *set);

/* A cursor returns the names that exist, in ascending order. A copy of a cursor is independent of the original. */
struct name_cursor {
	const struct name_set *set;
	uint32_t appended, changed;
};
struct name_cursor name_set_sort(struct name_set *set); /* The set must not be changed afterwards. */
bool name_cursor_next(struct name_cursor *cursor, struct bytes *ret_name);

#endif
