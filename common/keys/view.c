#include "common/keys/view.h"

#include "common/keys/keys_internal.h"

#include <stdlib.h>
#include <string.h>

enum { AT_CLUSTER_KEY = 32, AT_STARTED = 64, AT_FILE_TIME = 72, AT_FLAGS = 80, AT_LIST_SIZE = 88, HEADER_SIZE = 96 };
#define FLAG_CAN_USE_LOG 1u
#define FLAG_CURRENT 2u

size_t key_view_size(const struct keyring *list)
{
	return HEADER_SIZE + keyring_encoded_size(list) + keyring_size(list) * sizeof(uint64_t);
}

void key_view_encode(const struct key_view *view, uint8_t *buf)
{
	size_t list_size = keyring_encoded_size(view->list);

	memcpy(buf, view->member_key.bytes, KEY_SIZE);
	memcpy(buf + AT_CLUSTER_KEY, view->cluster_key.bytes, KEY_SIZE);
	put_le64(buf + AT_STARTED, view->started_s);
	put_le64(buf + AT_FILE_TIME, view->file_time_s);
	put_le64(buf + AT_FLAGS, (view->can_use_log ? FLAG_CAN_USE_LOG : 0) | (view->is_current ? FLAG_CURRENT : 0));
	put_le64(buf + AT_LIST_SIZE, list_size);
	keyring_encode(view->list, buf + HEADER_SIZE);
	for (size_t k = 0; k < keyring_size(view->list); k++)
		put_le64(buf + HEADER_SIZE + list_size + k * sizeof(uint64_t), view->used_s[k]);
}

bool key_view_decode(const uint8_t *bytes, size_t len, struct key_view *ret)
{
	if (len < HEADER_SIZE || get_le64(bytes + AT_LIST_SIZE) > len - HEADER_SIZE)
		return false;
	size_t list_size = get_le64(bytes + AT_LIST_SIZE);
	struct key_view view = {.started_s = get_le64(bytes + AT_STARTED),
				.file_time_s = get_le64(bytes + AT_FILE_TIME),
				.can_use_log = (get_le64(bytes + AT_FLAGS) & FLAG_CAN_USE_LOG) != 0,
				.is_current = (get_le64(bytes + AT_FLAGS) & FLAG_CURRENT) != 0};
	memcpy(view.member_key.bytes, bytes, KEY_SIZE);
	memcpy(view.cluster_key.bytes, bytes + AT_CLUSTER_KEY, KEY_SIZE);
	if (keyring_decode(bytes + HEADER_SIZE, list_size, &view.list) != 0)
		return false;
	if (len >= key_view_size(view.list)) /* Later versions may append more fields. */
		view.used_s = calloc(keyring_size(view.list), sizeof(*view.used_s));
	if (view.used_s == NULL) {
		key_view_fini(&view);
		return false;
	}
	for (size_t k = 0; k < keyring_size(view.list); k++)
		view.used_s[k] = get_le64(bytes + HEADER_SIZE + list_size + k * sizeof(uint64_t));
	*ret = view;
	return true;
}

void key_view_fini(struct key_view *view)
{
	(void)keyring_free(view->list);
	free(view->used_s);
	*view = (struct key_view){0};
}
