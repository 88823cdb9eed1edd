/*
 * Prints keys with their values: a line of words as the line protocol writes them, or an element of a JSON document.
 */
#ifndef RAFTCTL_ITEMS_H
#define RAFTCTL_ITEMS_H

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

/* Around a list of items. After a failure (`code`, which is returned) the list does not end like a complete one. */
void ctl_items_begin(struct ctl_items *items);
int ctl_items_end(struct ctl_items *items, int code);
void ctl_items_print(struct ctl_items *items, const struct kv_item *item);
/* For txn: a key that was read, which may not exist; the key of a check that failed. */
void ctl_items_print_read(struct ctl_items *items, const struct kv_item *item, bool exists);
void ctl_items_print_mismatch(struct ctl_items *items, const struct kv_item *item);
/* A member of the JSON object that was begun. If the bytes are no UTF-8, NAME_base64 has them exactly. */
void ctl_items_json(struct ctl_items *items, const char *name, const uint8_t *data, size_t size);

#endif
