/*
 * The changes that import and edit make. difference.c compares a file with the store, and difference_write.c writes the result.
 *
 * Every write is conditional, so it cannot hit a lock that a client takes after the comparison.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_DIFFERENCE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_DIFFERENCE_H

#include "daemon/raftctl/verbs/export/stored_key.h"

enum change_kind {
	CHANGE_WRITE,
	CHANGE_REVERT, /* The change is written, although the key has changed after the file's revision. */
	/* The remaining kinds are reported, but not written. */
	CHANGE_OUTSIDE,	       /* The key matches --delete, but probably by accident, as website/ matches web. */
	CHANGE_OF_APPLICATION, /* --delete covers the key, but an application may have written it. */
	CHANGE_HELD,
	CHANGE_MAY_BE_LOCK,
	CHANGE_EDITS_LOCK, /* The key may be a lock, and the user has written its line. */
	CHANGE_CONFLICT,
	CHANGE_SURPLUS,	 /* The key belongs to an array of the file, which no longer has it. */
	CHANGE_EXPIRING, /* The key has the value of the file's setting, but also a TTL. */
	CHANGE_CACHE,	 /* The file's key belongs to a cache that the import leaves alone. */
};

struct change {
	struct file_key wanted; /* For a deletion, only the key is set. */
	struct file_key old;	/* The revision is 0 for a new key. The value has data only with keeps_old_values. */
	enum change_kind kind;
};

struct difference {
	/* The caller sets this first group of fields. */
	struct ctl *ctl;
	const struct key_file *file;
	struct bytes prefix;	    /* Keys with this prefix are compared even if the file lacks them. The data may be NULL. */
	struct bytes second_prefix; /* These keys are compared in the same way, and so are the elements of the file's JSON arrays. */
	/* Is called for each key in order, and may call difference_add. `wanted` is NULL if the file lacks the key, and `old` if the store
	 * does. */
	int (*compare)(struct difference *difference, const struct file_key *wanted, const struct stored_key *old);
	/* Is called after all keys were compared, and can prevent the writing with an error. */
	int (*review)(struct difference *difference);
	/* Returns true if the change is wanted whatever others have written, unless the key has become a lock. If this is NULL, no
	 * write of another client is overwritten. `review` may change this field. */
	bool (*overrides_writes)(const struct difference *difference, const struct change *change);
	void *arg;
	bool keeps_old_values;

	struct change *changes;
	size_t n_changes, capacity;
	size_t n_added, n_changed, n_deleted;
	struct selection selection; /* The selection is valid only during difference_read. */
	struct bytes range;	    /* All compared keys have this prefix. */
	struct state_source source;
	const struct kv_app_table *apps; /* The table is valid only during `compare`. */
	struct key_file memory;		 /* This file only holds the old keys and values. */
};

static inline bool change_is_written(const struct change *change)
{
	return change->kind == CHANGE_WRITE || change->kind == CHANGE_REVERT;
}

static inline bool change_deletes(const struct change *change)
{
	return change->wanted.value.data == NULL;
}

/* Compares the file with the leader's present state. It waits until the leader has converted any side keys, because a write would leave the
 * side keys of its key outdated. */
int difference_read(struct difference *difference) __attribute__((warn_unused_result));
int difference_add(struct difference *difference, enum change_kind kind, const struct file_key *wanted, const struct stored_key *old)
	__attribute__((warn_unused_result));
void difference_free(struct difference *difference);

/* Prints the old and the new lines on standard output. */
void difference_print(const struct difference *difference);
/* Names the keys of one kind on standard error, after the title. Returns their number. */
size_t difference_name_keys(const struct difference *difference, enum change_kind kind, const char *title);
/* Fails if the changes need several transactions, unless they only add keys or the user allows parts. Those two cases get a note. */
int difference_check_size(const struct difference *difference) __attribute__((warn_unused_result));

/* Compares and writes, and begins again if a key changed in between. Afterwards source.revision is the revision of the last write. */
int difference_apply(struct difference *difference) __attribute__((warn_unused_result));

#endif
