#include "kv/format/key_list.h"

#include "common/base/bytes.h"
#include "kv/format/limits.h"

void kv_key_list_encode(const uint8_t *key, size_t key_size, uint8_t *buf)
{
	put_le16(buf, (uint16_t)key_size);
	put_bytes(buf + sizeof(uint16_t), key, key_size);
}

bool kv_key_list_next(struct kv_key_list *list, const uint8_t **ret_key, size_t *ret_key_size)
{
	size_t key_size = list->size >= sizeof(uint16_t) ? get_le16(list->cursor) : 0;

	if (key_size == 0 || key_size > KV_KEY_SIZE_MAX || KV_KEY_LIST_ITEM_SIZE(key_size) > list->size)
		return false;
	*ret_key = list->cursor + sizeof(uint16_t);
	*ret_key_size = key_size;
	list->cursor += KV_KEY_LIST_ITEM_SIZE(key_size);
	list->size -= KV_KEY_LIST_ITEM_SIZE(key_size);
	return true;
}

bool kv_key_list_is_valid(struct kv_key_list list)
{
	const uint8_t *key;
	size_t key_size;
	unsigned n = 0;

	while (n < KV_STEPS_MAX && kv_key_list_next(&list, &key, &key_size))
		n++;
	return n > 0 && list.size == 0;
}
