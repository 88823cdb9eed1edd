/* See items.h. */
#include "bridge/raftctl/items.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

int ctl_items_init(struct ctl_items *items, const struct ctl *ctl)
{
	*items = (struct ctl_items){.json.file = stdout,
				    .as_json = ctl->options.json,
				    .revisions = ctl->options.revisions,
				    .keys_only = ctl->options.keys};
	if (ctl_words_init(&items->words, stdout) < 0)
		return -ENOMEM;
	items->text = malloc(KV_VALUE_SIZE_MAX + 1u);
	if (items->text != NULL)
		return 0;
	(void)ctl_fail(CTL_FAILED, "out of memory");
	ctl_words_fini(&items->words);
	return -ENOMEM;
}

void ctl_items_fini(struct ctl_items *items)
{
	ctl_words_fini(&items->words);
	free(items->text);
	items->text = NULL;
}

void ctl_items_json(struct ctl_items *items, const char *name, const uint8_t *data, size_t size)
{
	raft_assert(size <= KV_VALUE_SIZE_MAX);
	if (size > 0)
		memcpy(items->text, data, size);
	items->text[size] = '\0';
	json_bytes(&items->json, name, items->text, size);
	if (!json_is_exact(items->text, size)) {
		char exact_name[32];
		(void)snprintf(exact_name, sizeof exact_name, "%s_base64", name);
		json_base64(&items->json, exact_name, items->text, size);
	}
}

void ctl_items_begin(struct ctl_items *items)
{
	if (items->as_json)
		json_begin_array(&items->json, NULL);
}

int ctl_items_end(struct ctl_items *items, int code)
{
	if (!items->as_json)
		return code != CTL_OK && items->has_lines ? ctl_mark_incomplete(code) : code;
	if (code == CTL_OK)
		json_end_array(&items->json);
	(void)putchar('\n');
	return code;
}

void ctl_items_print(struct ctl_items *items, const struct kv_item *item)
{
	if (items->as_json) {
		json_begin_object(&items->json, NULL);
		ctl_items_json(items, "key", item->key, item->key_size);
		json_u64(&items->json, "revision", item->revision);
		if (!items->keys_only)
			ctl_items_json(items, "value", item->value, item->value_size);
		json_end_object(&items->json);
		return;
	}
	items->has_lines = true;
	if (items->revisions)
		printf("%llu ", (unsigned long long)item->revision);
	ctl_words_write(&items->words, item->key, item->key_size);
	if (!items->keys_only) {
		(void)putchar(' ');
		ctl_words_write(&items->words, item->value, item->value_size);
	}
	(void)putchar('\n');
}

void ctl_items_print_read(struct ctl_items *items, const struct kv_item *item, bool exists)
{
	if (items->as_json) {
		json_begin_object(&items->json, NULL);
		ctl_items_json(items, "key", item->key, item->key_size);
		json_u64(&items->json, "revision", item->revision);
		if (exists)
			ctl_items_json(items, "value", item->value, item->value_size);
		else
			json_null(&items->json, "value");
		json_end_object(&items->json);
		return;
	}
	printf("KEY %llu ", (unsigned long long)item->revision);
	ctl_words_write(&items->words, item->key, item->key_size);
	if (exists) {
		(void)putchar(' ');
		ctl_words_write(&items->words, item->value, item->value_size);
	}
	(void)putchar('\n');
}

void ctl_items_print_mismatch(struct ctl_items *items, const struct kv_item *item)
{
	if (items->as_json) {
		json_begin_object(&items->json, "mismatch");
		ctl_items_json(items, "key", item->key, item->key_size);
		json_u64(&items->json, "revision", item->revision);
		json_end_object(&items->json);
		return;
	}
	printf("MISMATCH %llu ", (unsigned long long)item->revision);
	ctl_words_write(&items->words, item->key, item->key_size);
	(void)putchar('\n');
}
