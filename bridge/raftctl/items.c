/* See items.h. */
#include "bridge/raftctl/items.h"

#include "bridge/common/line.h"
#include "daemon/base/assert.h"

#include <string.h>

void ctl_print_word(FILE *file, const uint8_t *data, size_t size)
{
	static uint8_t word[LINE_QUOTED_SIZE_MAX(KV_VALUE_SIZE_MAX)];
	raft_assert(size <= KV_VALUE_SIZE_MAX);
	(void)fwrite(word, 1, line_write_word(word, data, size), file);
}

struct ctl_items ctl_items_for(const struct ctl *ctl)
{
	return (struct ctl_items){.json.file = stdout,
				  .as_json = ctl->options.json,
				  .with_revisions = ctl->options.revisions,
				  .keys_only = ctl->options.keys};
}

void ctl_items_json(struct ctl_items *items, const char *name, const uint8_t *data, size_t size)
{
	static uint8_t text[KV_VALUE_SIZE_MAX + 1];
	raft_assert(size <= KV_VALUE_SIZE_MAX);
	if (size > 0)
		memcpy(text, data, size);
	text[size] = '\0';
	json_bytes(&items->json, name, text, size);
	if (!json_is_exact(text, size)) {
		char exact_name[32];
		(void)snprintf(exact_name, sizeof exact_name, "%s_base64", name);
		json_base64(&items->json, exact_name, text, size);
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
		return code != CTL_OK && items->has_printed ? ctl_mark_incomplete(code) : code;
	if (code == CTL_OK)
		json_end_array(&items->json);
	(void)putchar('\n');
	return code;
}

static void begin_item(struct ctl_items *items, const char *name, const struct kv_item *item)
{
	json_begin_object(&items->json, name);
	ctl_items_json(items, "key", item->key, item->key_size);
	json_u64(&items->json, "revision", item->revision);
}

static void print_words(const struct kv_item *item, bool with_value)
{
	ctl_print_word(stdout, item->key, item->key_size);
	if (with_value) {
		(void)putchar(' ');
		ctl_print_word(stdout, item->value, item->value_size);
	}
	(void)putchar('\n');
}

void ctl_items_print(struct ctl_items *items, const struct kv_item *item)
{
	if (items->as_json) {
		begin_item(items, NULL, item);
		if (!items->keys_only)
			ctl_items_json(items, "value", item->value, item->value_size);
		json_end_object(&items->json);
		return;
	}
	items->has_printed = true;
	if (items->with_revisions)
		printf("%llu ", (unsigned long long)item->revision);
	print_words(item, !items->keys_only);
}

void ctl_items_print_read(struct ctl_items *items, const struct kv_item *item, bool exists)
{
	if (items->as_json) {
		begin_item(items, NULL, item);
		if (exists)
			ctl_items_json(items, "value", item->value, item->value_size);
		else
			json_null(&items->json, "value");
		json_end_object(&items->json);
		return;
	}
	printf("KEY %llu ", (unsigned long long)item->revision);
	print_words(item, exists);
}

void ctl_items_print_mismatch(struct ctl_items *items, const struct kv_item *item)
{
	if (items->as_json) {
		begin_item(items, "mismatch", item);
		json_end_object(&items->json);
		return;
	}
	printf("MISMATCH %llu ", (unsigned long long)item->revision);
	print_words(item, false);
}
