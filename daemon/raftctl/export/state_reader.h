/*
 * Reads keys, with their TTLs and leases, from a state that a member keeps at one revision while clients go on writing.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_EXPORT_STATE_READER_H
#define RAFT_KV_DAEMON_RAFTCTL_EXPORT_STATE_READER_H

#include "daemon/raftctl/raftctl.h"
#include "kv/client/base/line.h"

struct state_reader {
	struct ctl *ctl;
	uint64_t member;
	uint64_t revision, hash; /* These identify the state. */
	struct kv_dump_page page;
	struct kv_item item; /* The reader stands at this key; item.key is NULL after the last key. The next request invalidates it. */
	bool state_dropped;
};

/* Finds the leader, and a revision that includes every write that was acknowledged before the call. */
int state_find_leader(struct ctl *ctl, uint64_t *ret_leader, uint64_t *ret_revision) __attribute__((warn_unused_result));

/* Calls `attempt` with a reader that stands at the first key from `from` on. The state is the leader's, or that of member --id. If the
 * member drops the state in the meantime, the reader fails silently, and `attempt` is called again and must start over. */
int state_read(struct ctl *ctl, struct line_word from, int (*attempt)(void *arg, struct state_reader *reader), void *arg)
	__attribute__((warn_unused_result));

int state_reader_next(struct state_reader *reader) __attribute__((warn_unused_result));
/* Moves forward to the first key that is not less than `key`, without fetching the pages in between. */
int state_reader_seek(struct state_reader *reader, struct line_word key) __attribute__((warn_unused_result));

static inline struct line_word word_of_text(const char *text)
{
	return (struct line_word){(const uint8_t *)text, strlen(text)};
}

static inline bool key_has_prefix(const uint8_t *key, size_t key_size, struct line_word prefix)
{
	return key != NULL && key_size >= prefix.size && memcmp(key, prefix.data, prefix.size) == 0;
}

#endif
