/*
 * Parses a JSON object of settings. The path of each string, number, Boolean or null becomes a key: {"db": {"hosts": ["a"]}} is db/hosts/0.
 */
#include "common/host/fail.h"
#include "daemon/raftctl/verbs/export/formats/json_document.h"
#include "kv/client/blocking/quoting.h"

#include <stdlib.h>

struct nested_parser {
	struct key_file *file;
	uint8_t path[KV_KEY_SIZE_MAX + 1];
	unsigned n_open_arrays;
};

static int add_members(struct nested_parser *parser, size_t path_size, json_t *container);

/* Records the path, so that an import can find the elements that a longer array has left in the store. */
static int remember_array(struct key_file *file, struct bytes path)
{
	if (file->added_prefix.size + path.size >= KV_KEY_SIZE_MAX)
		return CTL_OK; /* No key is long enough to be an element. */
	if (file->arrays == NULL)
		file->arrays = calloc(1, sizeof *file->arrays);
	if (file->arrays == NULL)
		return ctl_out_of_memory();
	file->arrays->added_prefix = file->added_prefix;
	return key_file_add(file->arrays, &(struct file_key){.key = key_file_copy(file, path)});
}

static int add_array(struct nested_parser *parser, size_t path_size, json_t *array)
{
	parser->n_open_arrays++;
	int code = add_members(parser, path_size, array);
	parser->n_open_arrays--;
	return code;
}

static int add_value(struct nested_parser *parser, size_t path_size, struct bytes name, json_t *value)
{
	struct key_file *file = parser->file;
	if (path_size + name.size > KV_KEY_SIZE_MAX)
		return key_file_reject(file, NULL, "the path to %s has more than %u bytes, the limit of a key",
				       key_quote_short(name, 80).text, KV_KEY_SIZE_MAX);
	memcpy(parser->path + path_size, name.data, name.size);
	path_size += name.size;
	parser->path[path_size] = '/';
	/* A plain value may have replaced an array. The path of an outer array covers everything in it. */
	bool may_leave_elements = !json_is_object(value) && parser->n_open_arrays == 0;
	if (may_leave_elements && remember_array(file, (struct bytes){parser->path, path_size + 1}) != CTL_OK)
		return CTL_FAILED;
	if (!json_is_object(value) && !json_is_array(value))
		return key_file_add(file, &(struct file_key){.key = key_file_copy(file, (struct bytes){parser->path, path_size}),
							     .value = key_file_copy(file, json_document_text(file, value))});
	return json_is_array(value) ? add_array(parser, path_size + 1, value) : add_members(parser, path_size + 1, value);
}

static int add_members(struct nested_parser *parser, size_t path_size, json_t *container)
{
	uint8_t digits[LINE_U64_SIZE_MAX];
	for (size_t k = 0; k < json_array_size(container); k++)
		CTL_TRY(add_value(parser, path_size, (struct bytes){digits, line_write_u64(digits, k)}, json_array_get(container, k)));
	for (void *at = json_object_iter(container); at != NULL; at = json_object_iter_next(container, at))
		CTL_TRY(add_value(parser, path_size, bytes_of(json_object_iter_key(at)), json_object_iter_value(at)));
	return CTL_OK;
}

static bool is_list_of_keys(const json_t *root)
{
	return json_is_array(root) || (json_is_array(json_object_get(root, "keys")) && json_object_get(root, "revision") != NULL) ||
	       (json_is_array(json_object_get(root, "kvs")) && json_object_get(root, "header") != NULL);
}

int key_file_parse_nested_json(struct key_file *file)
{
	json_t *root = json_document_blank_comments(file) == CTL_OK ? json_document_load(file) : NULL;
	if (root == NULL)
		return CTL_USAGE;
	int code =
		is_list_of_keys(root)
			? key_file_reject(file, NULL, "--format json reads an object of settings. For a list of keys, leave out --format")
			: add_members(&(struct nested_parser){.file = file}, 0, root);
	json_decref(root);
	return code;
}
