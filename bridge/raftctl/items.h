/*
 * Prints keys with their values, either as words of the line protocol or as JSON.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_ITEMS_H
#define RAFT_KV_BRIDGE_RAFTCTL_ITEMS_H

#include "bridge/raftctl/raftctl.h"
#include "daemon/metrics/json.h"
#include "kv/store/store.h"

/* Writes the bytes as one word of the line protocol, so that the output can be sent to the bridge. The caller checks ferror(file). */
void ctl_print_word(FILE *file, const uint8_t *data, size_t size);

struct ctl_items {
	struct json json;
	bool as_json;
	bool with_revisions;
	bool keys_only;
	bool has_printed;
};

struct ctl_items ctl_items_for(const struct ctl *ctl);

/* ctl_items_begin and ctl_items_end enclose a list of items. If `code` is a failure, the list ends visibly incomplete. ctl_items_end
 * returns `code`. */
void ctl_items_begin(struct ctl_items *items);
int ctl_items_end(struct ctl_items *items, int code);
void ctl_items_print(struct ctl_items *items, const struct kv_item *item);
/* These two functions print the results of txn: a key that a `get` step has read, and the key of a failed check. */
void ctl_items_print_read(struct ctl_items *items, const struct kv_item *item, bool exists);
void ctl_items_print_mismatch(struct ctl_items *items, const struct kv_item *item);
/* Adds the bytes as a string to the open JSON object. If the bytes are not valid UTF-8, a second field NAME_base64 holds them exactly. */
void ctl_items_json(struct ctl_items *items, const char *name, const uint8_t *data, size_t size);

#endif
