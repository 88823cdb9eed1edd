/* Finds and removes the overdue keys that one command names. A key is overdue from the end of its TTL until an entry removes it. */
#include "kv/store/state.h"

#include "kv/format/key_list.h"
#include "kv/format/operations.h"

struct overdue_search {
	struct kv_store *store;
	uint64_t time_ms;
	void (*visit)(void *arg, const uint8_t *key, size_t key_size);
	void *arg;
	bool has_found;
};

static void check_key(struct overdue_search *search, const uint8_t *key, size_t key_size)
{
	struct kv_store *store = search->store;
	struct kv_path path;

	kv_store_count_effort(store, KV_EFFORT_KEY_WEIGHT * key_size);
	kv_tree_seek_guessed(store->tree.root, &store->guesses, key, key_size, &path);
	if (!kv_store_is_overdue(store, &path, search->time_ms))
		return;
	search->has_found = true;
	search->visit(search->arg, key, key_size);
}

/* The anchor of a step is not checked, because a key that has a TTL never counts as the anchor of a lease. */
static void check_steps(struct overdue_search *search, struct kv_steps steps)
{
	struct kv_step step;

	while (kv_steps_next(&steps, &step)) {
		const struct kv_step_type *type = kv_step_type(step.operation);

		if (type->target == KV_TARGET_KEY && !kv_condition_type(step.condition)->on_prefix)
			check_key(search, step.key, step.key_size);
		if (type->argument == KV_ARGUMENT_SOURCE)
			check_key(search, step.argument, step.argument_size);
	}
}

static void check_list(struct overdue_search *search, struct kv_key_list list)
{
	const uint8_t *key;
	size_t key_size;

	while (kv_key_list_next(&list, &key, &key_size))
		check_key(search, key, key_size);
}

bool kv_store_visit_overdue(struct kv_store *store, uint64_t time_ms, const struct kv_command *command,
			    void (*visit)(void *arg, const uint8_t *key, size_t key_size), void *arg)
{
	struct overdue_search search = {.store = store, .time_ms = time_ms, .visit = visit, .arg = arg};

	if (kv_store_next_deadline(store) > time_ms)
		return false;
	if (command->operation == KV_TRANSACTION)
		check_steps(&search, (struct kv_steps){.cursor = command->value, .size = command->value_size});
	else if (command->operation == KV_EXPIRE_KEYS)
		check_list(&search, (struct kv_key_list){.cursor = command->value, .size = command->value_size});
	else
		check_key(&search, command->key, command->key_size);
	return search.has_found;
}

struct named_removal {
	struct kv_store *store;
	uint64_t value_bytes;
	bool is_complete;
};

static void remove_key(void *arg, const uint8_t *key, size_t key_size)
{
	struct named_removal *removal = arg;
	struct kv_path path;

	if (removal->value_bytes >= (uint64_t)KV_TOUCHED_SIZE_MAX) {
		removal->is_complete = false;
		return;
	}
	kv_store_count_effort(removal->store, KV_EFFORT_KEY_WEIGHT * key_size);
	kv_tree_seek(removal->store->tree.root, key, key_size, &path);
	removal->value_bytes += kv_record_value_size(kv_path_record(&path));
	kv_store_expire_key(removal->store, &path, key, key_size);
}

bool kv_store_expire_named(struct kv_store *store, uint64_t time_ms, const struct kv_command *command)
{
	struct named_removal removal = {.store = store, .is_complete = true};

	(void)kv_store_visit_overdue(store, time_ms, command, remove_key, &removal);
	return removal.is_complete;
}
