#include "common/keys/view.h"

#include "common/base/hash.h"
#include "common/keys/keys_internal.h"

#include <stdlib.h>
#include <string.h>

enum { AT_CLUSTER_KEY = 32, AT_STARTED = 64, AT_FILE_TIME = 72, AT_FLAGS = 80, AT_LIST_SIZE = 88, HEADER_SIZE = 96 };
#define FLAG_CAN_USE_LOG 1u
#define FLAG_CURRENT 2u

uint64_t key_source_of(const char *address)
{
	return hash_bytes(address, strlen(address));
}

struct key_use key_view_find_use(const struct key_view *view, const struct key *key)
{
	const struct key_line *line = keyring_find(view->list, key);
	return line != NULL ? view->uses[line - keyring_at(view->list, 0)] : (struct key_use){0};
}

size_t key_view_size(const struct keyring *list)
{
	return HEADER_SIZE + keyring_encoded_size(list) + 2 * keyring_size(list) * sizeof(uint64_t);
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
	for (size_t k = 0, n = keyring_size(view->list); k < n; k++) {
		put_le64(buf + HEADER_SIZE + list_size + k * sizeof(uint64_t), view->uses[k].time_s);
		put_le64(buf + HEADER_SIZE + list_size + (n + k) * sizeof(uint64_t), view->uses[k].source);
	}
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
	const uint8_t *numbers = bytes + HEADER_SIZE + list_size;
	size_t n = keyring_size(view.list), n_numbers = (len - HEADER_SIZE - list_size) / sizeof(uint64_t);
	if (n_numbers >= n) /* Earlier versions send no address hashes, and later versions may append more fields. */
		view.uses = calloc(n, sizeof(*view.uses));
	if (view.uses == NULL) {
		key_view_fini(&view);
		return false;
	}
	for (size_t k = 0; k < n; k++) {
		view.uses[k].time_s = get_le64(numbers + k * sizeof(uint64_t));
		view.uses[k].source = n_numbers >= 2 * n ? get_le64(numbers + (n + k) * sizeof(uint64_t)) : 0;
	}
	*ret = view;
	return true;
}

void key_view_fini(struct key_view *view)
{
	(void)keyring_free(view->list);
	free(view->uses);
	*view = (struct key_view){0};
}
