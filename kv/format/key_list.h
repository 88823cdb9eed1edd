/* The value of KV_EXPIRE_KEYS and KV_EVICT is a list of 1 to KV_STEPS_MAX keys. Each key is encoded as its size (u16) and its bytes. */
#ifndef RAFT_KV_KV_FORMAT_KEY_LIST_H
#define RAFT_KV_KV_FORMAT_KEY_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_KEY_LIST_ITEM_SIZE(key_size) (sizeof(uint16_t) + (key_size))

struct kv_key_list {
	const uint8_t *cursor;
	size_t size; /* the bytes that remain at `cursor` */
};

/* `buf` must hold KV_KEY_LIST_ITEM_SIZE(key_size) bytes. */
void kv_key_list_encode(const uint8_t *key, size_t key_size, uint8_t *buf);
/* Returns false at the end of the list, and at a malformed key. */
bool kv_key_list_next(struct kv_key_list *list, const uint8_t **ret_key, size_t *ret_key_size);
bool kv_key_list_is_valid(struct kv_key_list list);

#endif
