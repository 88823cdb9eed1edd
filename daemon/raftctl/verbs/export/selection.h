/* The keys that an import or an edit concerns: those of its file, and all keys with certain prefixes. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_SELECTION_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_SELECTION_H

#include "daemon/raftctl/verbs/export/formats/key_file.h"
#include "kv/protocol/request.h"

struct selection {
	const struct key_file *file;
	struct bytes *prefixes; /* The prefixes are sorted, and none begins with another. The owner frees the array. */
	size_t n_prefixes;
};

/* Selects the file's keys, the elements that its arrays may have, and the given prefixes, except for those whose data are NULL. */
int selection_init(struct selection *selection, const struct key_file *file, const struct bytes *prefixes, size_t n_prefixes)
	__attribute__((warn_unused_result));

/* Finds the first key or prefix that selects `key` or a greater key. Returns false if there is none. */
bool selection_find(const struct selection *selection, struct bytes key, struct kv_selector *ret);
/* Encodes that selector and the following ones, as far as one dump request can hold them. Returns their size. */
size_t selection_encode(const struct selection *selection, struct bytes key, uint8_t selectors[KV_SELECTORS_SIZE_MAX]);

#endif
