/*
 * Prints keys with their values: a line of words as the line protocol writes them, or an element of a JSON document.
 */
#ifndef RAFTCTL_ITEMS_H
#define RAFTCTL_ITEMS_H

#include "daemon/metrics/json.h"
#include "bridge/raftctl/raftctl.h"
#include "bridge/raftctl/words.h"

#include "kv/store/store.h"

struct ctl_items {
	struct ctl_words words;
	struct json json;
	bool as_json;
	bool revisions; /* in front of each line */
	bool keys_only;
	bool has_lines; /* ctl_items_print has printed one */
	uint8_t *text;	/* a key or a value, and a NUL byte */
};

int ctl_items_init(struct ctl_items *items, const struct ctl *ctl)
	__attribute__((warn_unused_result)); /* 0, or -ENOMEM after saying so */
void ctl_items_fini(struct ctl_items *items);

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
