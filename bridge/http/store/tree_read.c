/* Reads the keys under the prefixes of get-tree and delete-tree. The pages need not be of one revision, because the commit checks them. */
#include "bridge/http/store/tree_read.h"

#define KEY_OVERHEAD_MAX 128u /* The store counts at most this much for a key, beside its name and value. */

struct tree_read {
	store_step done;
	unsigned operation; /* This is the index of the operation whose prefix is being read. */
	unsigned n_keys;
	size_t size;
	bool is_only_tree, lacks_values;
};

const struct http_problem tree_size_problem = {
	413, "the trees of this transaction are too large: the limit is 1000 keys and 16 MiB; use GET or DELETE with ?recurse"};

static void request_page(struct store_call *call, struct tree_read *tree, struct bytes after);

static void add_key(struct store_call *call, struct tree_read *tree, const struct reply_line *line)
{
	tree->size += line->key.size + line->value.size + KEY_OVERHEAD_MAX;
	if (++tree->n_keys > TREE_KEYS_MAX || tree->size > TREE_SIZE_MAX) {
		call->problem = tree_size_problem;
		return;
	}
	struct http_entry *entry =
		(tree->is_only_tree ? plan_add_entry : plan_reset_entry)(&call->plan, arena_copy(&call->scratch, line->key));
	entry->lacks_value = tree->lacks_values;
	entry_read_details(&call->scratch, entry, line);
	entry->value = call_keep(call, line->value);
}

static void on_page_line(struct store_call *call, void *context, const struct reply_line *line)
{
	struct tree_read *tree = context;
	if (line->kind == REPLY_KEY) {
		add_key(call, tree, line);
		return;
	}
	call_record_read(call, line);
	tree->operation += line->kind != REPLY_MORE;
	request_page(call, tree, line->kind == REPLY_MORE ? line->key : (struct bytes){0});
}

static bool overlaps_get_tree(const struct http_plan *plan, struct bytes prefix)
{
	for (const struct http_operation *other = plan->operations; other < plan->operations + plan->n_operations; other++)
		if (other->verb == VERB_GET_TREE && (bytes_begin_with(prefix, other->key) || bytes_begin_with(other->key, prefix)))
			return true;
	return false;
}

static void request_page(struct store_call *call, struct tree_read *tree, struct bytes after)
{
	const struct http_plan *plan = &call->plan;
	while (tree->operation < plan->n_operations && !verb_has_prefix(plan->operations[tree->operation].verb))
		tree->operation++;
	if (tree->operation == plan->n_operations || call->problem.status != 0) {
		tree->done(call);
		return;
	}
	struct evbuffer *out = call_read(call, LANE_LISTS, "scan", on_page_line, tree);
	tree->lacks_values = !call->reads_values && !overlaps_get_tree(plan, plan->operations[tree->operation].key);
	append_text(out, tree->lacks_values ? " -k -x" : " -x");
	if (after.size > 0) {
		append_text(out, " -a");
		write_word(out, after);
	}
	append_text(out, " --");
	write_word(out, plan->operations[tree->operation].key);
	write_number(out, TREE_KEYS_MAX + 1 - tree->n_keys);
	append_text(out, "\n");
}

void tree_read_run(struct store_call *call, store_step done)
{
	struct tree_read *tree = arena_get(&call->scratch, sizeof *tree);
	tree->done = done;
	tree->is_only_tree = plan_count_trees(&call->plan) == 1;
	request_page(call, tree, (struct bytes){0});
}
