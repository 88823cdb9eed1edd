#include "bridge/agent/copy/copy.h"

#include <ctype.h>
#include <string.h>

/* A sorted array of pointers to structures that begin with their key. */
struct sorted_table {
	void **items;
	size_t count, capacity;
	int (*compare)(const char *a, const char *b);
};

struct catalog_copy {
	struct sorted_table instances, nodes;
	const struct catalog_node *local_node;
	bool is_known;
	bool awaits_replacement; /* Some overdue instance may have no replacement yet. Only then does replace_overdue search. */
	uint64_t n_changes;
	copy_observer observer;
	void *observer_arg;
};

static const char *key_at(const struct sorted_table *table, size_t index)
{
	return *(const char **)table->items[index];
}

static size_t lower_bound(const struct sorted_table *table, const char *key)
{
	size_t low = 0, high = table->count;
	while (low < high) {
		size_t middle = (low + high) / 2;
		if (table->compare(key_at(table, middle), key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void *table_find(const struct sorted_table *table, const char *key)
{
	size_t at = lower_bound(table, key);
	return at < table->count && table->compare(key_at(table, at), key) == 0 ? table->items[at] : NULL;
}

static void table_insert(struct sorted_table *table, const char *key, void *item)
{
	size_t at = lower_bound(table, key);
	if (table->count == table->capacity) {
		table->capacity *= 2;
		table->items = must_have(reallocarray(table->items, table->capacity, sizeof item));
	}
	memmove(table->items + at + 1, table->items + at, (table->count++ - at) * sizeof item);
	table->items[at] = item;
}

static void table_delete(struct sorted_table *table, const char *key)
{
	size_t at = lower_bound(table, key);
	raft_assert(at < table->count);
	free(table->items[at]);
	memmove(table->items + at, table->items + at + 1, (--table->count - at) * sizeof *table->items);
}

static void table_free(struct sorted_table *table)
{
	for (size_t k = 0; k < table->count; k++)
		free(table->items[k]);
	free(table->items);
}

/* Returns the node, and creates it if necessary. Names ignore case, and the node takes on the spelling that was given last. */
static struct catalog_node *use_node(struct catalog_copy *copy, const char *name)
{
	struct catalog_node *node = table_find(&copy->nodes, name);
	if (node == NULL) {
		node = must_have(calloc(1, sizeof *node + strlen(name) + 1));
		table_insert(&copy->nodes, name, node);
	}
	node->name = memcpy(node + 1, name, strlen(name) + 1);
	return node;
}

static void drop_node_if_unused(struct catalog_copy *copy, const struct catalog_node *node)
{
	if (node->n_instances == 0 && node->lease == 0 && !node->is_local)
		table_delete(&copy->nodes, node->name);
}

static const struct catalog_node *node_of_key(const struct catalog_copy *copy, const char *key)
{
	char name[NODE_SIZE_MAX + 2];
	const char *slash = strchr(key, '/');
	if (slash == NULL)
		return NULL;
	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(slash + 1, "/"), slash + 1);
	return copy_node(copy, name);
}

struct catalog_copy *copy_new(const char *node, const char *address)
{
	struct catalog_copy *copy = must_have(calloc(1, sizeof *copy));
	copy->instances = (struct sorted_table){.items = must_have(malloc(sizeof(void *))), .capacity = 1, .compare = strcmp};
	copy->nodes = (struct sorted_table){.items = must_have(malloc(sizeof(void *))), .capacity = 1, .compare = strcasecmp};
	struct catalog_node *local = use_node(copy, node);
	local->is_local = true;
	(void)snprintf(local->address, sizeof local->address, "%s", address);
	copy->local_node = local;
	return copy;
}

void copy_free(struct catalog_copy *copy)
{
	table_free(&copy->instances);
	table_free(&copy->nodes);
	free(copy);
}

/* Reading ---------------------------------------------------------------------------------------------- */

bool copy_is_known(const struct catalog_copy *copy)
{
	return copy->is_known;
}

struct instance_list copy_instances(const struct catalog_copy *copy)
{
	return (struct instance_list){(const struct instance *const *)copy->instances.items, copy->instances.count};
}

struct instance_list copy_service(const struct catalog_copy *copy, const char *name)
{
	char bound[DEFINITION_NAME_SIZE_MAX + 2] = "";
	size_t size = strlen(name);
	if (size > DEFINITION_NAME_SIZE_MAX || strchr(name, '/') != NULL)
		return (struct instance_list){copy_instances(copy).items, 0};
	for (size_t k = 0; k < size; k++)
		bound[k] = (char)tolower((uint8_t)name[k]);
	bound[size] = '/';
	size_t first = lower_bound(&copy->instances, bound);
	bound[size]++;
	return (struct instance_list){copy_instances(copy).items + first, lower_bound(&copy->instances, bound) - first};
}

const struct instance *copy_instance(const struct catalog_copy *copy, const char *key)
{
	return table_find(&copy->instances, key);
}

const struct catalog_node *copy_node(const struct catalog_copy *copy, const char *name)
{
	return table_find(&copy->nodes, name);
}

static bool is_absent(const struct instance *instance)
{
	return !instance->is_confirmed && !instance->is_local;
}

size_t copy_count_unconfirmed(const struct catalog_copy *copy)
{
	size_t count = 0;
	for (size_t k = 0; k < copy->instances.count; k++)
		count += is_absent(copy->instances.items[k]);
	return count;
}

uint64_t copy_count_changes(const struct catalog_copy *copy)
{
	return copy->n_changes;
}

bool copy_is_local_key(const struct catalog_copy *copy, const char *key)
{
	return node_of_key(copy, key) == copy->local_node;
}

/* Writing ---------------------------------------------------------------------------------------------- */

void copy_set_observer(struct catalog_copy *copy, copy_observer observer, void *arg)
{
	copy->observer = observer;
	copy->observer_arg = arg;
}

static void notify(struct catalog_copy *copy, const struct instance *before, const struct instance *after)
{
	copy->n_changes += before != after;
	if (copy->observer != NULL)
		copy->observer(copy->observer_arg, before, after);
}

/* Even a local instance must be confirmed before it can replace another. If a store lost its records and accepted no writes, each host
 * would otherwise drop all instances but its own. */
static bool can_replace(const struct instance *instance)
{
	return instance->is_confirmed && instance->status != CHECK_CRITICAL;
}

static bool is_overdue(const struct instance *instance)
{
	return instance->absent_ms > instance->grace_ms;
}

/* An instance that has only just lost its confirmation still counts, or each new listing would bring the replaced ones back. */
static bool is_alternative(const struct instance *instance)
{
	return instance->status != CHECK_CRITICAL && !is_overdue(instance);
}

static void set_replaced(struct catalog_copy *copy, const char *key, bool is_replaced)
{
	struct instance *instance = table_find(&copy->instances, key);
	struct catalog_node *node = table_find(&copy->nodes, instance->node);
	raft_assert(instance->is_replaced != is_replaced && is_overdue(instance));
	instance->is_replaced = is_replaced;
	node->n_replaced = is_replaced ? node->n_replaced + 1 : node->n_replaced - 1;
	copy->awaits_replacement |= !is_replaced;
	copy->n_changes++; /* The saved copy leaves replaced instances out. */
	notify(copy, instance, instance);
}

/* The replaced instances of a service return when clients have nowhere else to go. */
static void reinstate_if_needed(struct catalog_copy *copy, struct instance_list service)
{
	for (size_t k = 0; k < service.count; k++)
		if (is_alternative(service.items[k]))
			return;
	for (size_t k = 0; k < service.count; k++)
		if (service.items[k]->is_replaced)
			set_replaced(copy, service.items[k]->key, false);
}

/* A healthy instance hides the overdue ones of its service without waiting for copy_age, so that no answer names both an old and a new
 * primary. */
static void replace_overdue(struct catalog_copy *copy, const struct instance *replacement)
{
	if (!copy->awaits_replacement || !can_replace(replacement))
		return;
	struct instance_list service = copy_service(copy, replacement->name);
	for (size_t k = 0; k < service.count; k++)
		if (is_overdue(service.items[k]) && !service.items[k]->is_replaced)
			set_replaced(copy, service.items[k]->key, true);
}

static void set_confirmed(struct catalog_copy *copy, struct instance *instance, bool is_confirmed)
{
	if (instance->is_confirmed == is_confirmed)
		return;
	instance->is_confirmed = is_confirmed;
	notify(copy, instance, instance);
	replace_overdue(copy, instance);
}

static void put(struct catalog_copy *copy, struct instance *instance)
{
	struct instance *before = table_find(&copy->instances, instance->key);
	struct catalog_node *node = use_node(copy, instance->node);
	instance->grace_ms = COPY_SILENT_GRACE_MS;
	(void)snprintf(node->address, sizeof node->address, "%s", instance->node_address);
	if (before == NULL) {
		table_insert(&copy->instances, instance->key, instance);
		node->n_instances++;
	} else {
		copy->instances.items[lower_bound(&copy->instances, instance->key)] = instance;
		node->n_replaced -= before->is_replaced;
	}
	if (before == NULL || strcmp(before->record, instance->record) != 0)
		notify(copy, before, instance);
	else if (before->is_confirmed != instance->is_confirmed)
		notify(copy, instance, instance);
	if (before != NULL && is_alternative(before) && !is_alternative(instance))
		reinstate_if_needed(copy, copy_service(copy, instance->name));
	free(before);
	replace_overdue(copy, instance);
}

static void drop(struct catalog_copy *copy, const struct instance *instance)
{
	struct catalog_node *node = table_find(&copy->nodes, instance->node);
	raft_assert(node != NULL && node->n_instances > 0);
	struct instance_list service = copy_service(copy, instance->name);
	const bool was_alternative = is_alternative(instance);
	notify(copy, instance, NULL);
	node->n_replaced -= instance->is_replaced;
	table_delete(&copy->instances, instance->key);
	service.count--;
	node->n_instances--;
	drop_node_if_unused(copy, node);
	if (was_alternative)
		reinstate_if_needed(copy, service);
}

void copy_put_local(struct catalog_copy *copy, struct instance *instance)
{
	const struct instance *before = table_find(&copy->instances, instance->key);
	raft_assert(copy_is_local_key(copy, instance->key));
	instance->is_local = true;
	instance->is_confirmed = before != NULL && before->is_confirmed;
	put(copy, instance);
}

void copy_remove_local(struct catalog_copy *copy, const char *key)
{
	const struct instance *instance = table_find(&copy->instances, key);
	raft_assert(instance != NULL && instance->is_local);
	drop(copy, instance);
}

void copy_put_saved(struct catalog_copy *copy, struct instance *instance)
{
	if (copy_is_local_key(copy, instance->key))
		free(instance);
	else
		put(copy, instance);
}

void copy_set_known(struct catalog_copy *copy)
{
	copy->n_changes += !copy->is_known;
	copy->is_known = true;
}

void copy_mark_booted(struct catalog_copy *copy)
{
	for (size_t k = 0; k < copy->instances.count; k++) {
		struct instance *instance = copy->instances.items[k];
		instance->grace_ms = 0;
	}
}

void copy_begin_listing(struct catalog_copy *copy)
{
	for (size_t k = 0; k < copy->instances.count; k++) {
		struct instance *instance = copy->instances.items[k];
		if (instance->is_confirmed)
			instance->grace_ms = COPY_REPUBLISH_MS;
		set_confirmed(copy, instance, false);
	}
	for (size_t k = copy->nodes.count; k-- > 0;)
		copy_expire_anchor(copy, key_at(&copy->nodes, k));
}

void copy_end_listing(struct catalog_copy *copy)
{
	copy_set_known(copy);
	copy_age(copy, 1); /* The listing is itself a moment of contact, in which the instances without a grace become overdue. */
}

void copy_apply_anchor(struct catalog_copy *copy, const char *name, uint64_t lease)
{
	struct catalog_node *node = table_find(&copy->nodes, name);
	if (node == NULL)
		node = use_node(copy, name);
	node->lease = lease;
	drop_node_if_unused(copy, node);
}

void copy_expire_anchor(struct catalog_copy *copy, const char *name)
{
	copy_apply_anchor(copy, name, 0);
}

void copy_delete_anchor(struct catalog_copy *copy, const char *name)
{
	for (size_t k = 0; k < copy->instances.count; k++) {
		struct instance *instance = copy->instances.items[k];
		/* An instance that was already aging has not vanished with this anchor, and keeps its grace. */
		if (instance->absent_ms == 0 && strcasecmp(instance->node, name) == 0)
			instance->grace_ms = COPY_REPUBLISH_MS;
	}
	copy_apply_anchor(copy, name, 0);
}

void copy_delete_record(struct catalog_copy *copy, const char *key)
{
	struct instance *known = table_find(&copy->instances, key);
	if (known != NULL && known->is_confirmed)
		known->grace_ms = COPY_REPUBLISH_MS;
	copy_apply_record(copy, key, 0, "", 0);
}

void copy_apply_record(struct catalog_copy *copy, const char *key, uint64_t lease, const char *record, size_t size)
{
	const struct catalog_node *node = node_of_key(copy, key);
	struct instance *known = table_find(&copy->instances, key);
	/* A record counts only under its host's lease. A key without that lease is a leftover, for example from a tool that copies keys. */
	bool is_from_owner = node != NULL && lease != 0 && lease == node->lease;
	bool is_gone = size == strlen(RECORD_GONE) && memcmp(record, RECORD_GONE, size) == 0;
	if (known != NULL)
		set_confirmed(copy, known, known->is_local && is_from_owner && !is_gone);
	if (!is_from_owner || node->is_local)
		return;
	if (is_gone) {
		if (known != NULL)
			drop(copy, known);
		return;
	}
	struct instance *instance = instance_decode(record, size);
	if (instance == NULL || strcmp(instance->key, key) != 0) {
		free(instance);
		return;
	}
	instance->is_confirmed = true;
	put(copy, instance);
}

static bool has_tags(const struct instance *instance, const char *const *tags, unsigned n_tags)
{
	for (unsigned k = 0; k < n_tags; k++)
		if (!instance_has_tag(instance, tags[k]))
			return false;
	return true;
}

static bool has_healthy(struct instance_list service, const char *const *tags, unsigned n_tags)
{
	for (size_t k = 0; k < service.count; k++)
		if (!service.items[k]->is_replaced && service.items[k]->status != CHECK_CRITICAL &&
		    has_tags(service.items[k], tags, n_tags))
			return true;
	return false;
}

static bool is_withdrawn(const struct catalog_copy *copy, const struct instance *instance)
{
	return instance->absent_ms > COPY_REPUBLISH_MS && copy_node(copy, instance->node)->aged_lease_ms > COPY_REPUBLISH_MS;
}

static void age_leases(struct catalog_copy *copy, uint64_t contact_ms)
{
	for (size_t k = 0; k < copy->nodes.count; k++) {
		struct catalog_node *node = copy->nodes.items[k];
		if (node->lease != node->aged_lease)
			node->aged_lease_ms = 0;
		node->aged_lease = node->lease;
		if (node->lease != 0)
			node->aged_lease_ms += contact_ms;
	}
}

static void age_instance(struct catalog_copy *copy, struct instance *instance, struct instance_list replacements, uint64_t contact_ms)
{
	instance->absent_ms += contact_ms;
	bool is_superfluous = is_overdue(instance) && has_healthy(replacements, instance->tags, instance->n_tags);
	if (is_superfluous || is_withdrawn(copy, instance) || instance->absent_ms > COPY_ABANDONED_MS) {
		drop(copy, instance);
	} else if (is_overdue(instance) && !instance->is_replaced) {
		if (replacements.count > 0)
			set_replaced(copy, instance->key, true);
		else
			copy->awaits_replacement = true;
	}
}

/* The loop goes backwards, service by service, so that dropping an instance moves none that it has yet to visit. */
void copy_age(struct catalog_copy *copy, uint64_t contact_ms)
{
	const struct instance **replacements = must_have(malloc((copy->instances.count + 1) * sizeof(void *)));
	age_leases(copy, contact_ms);
	copy->awaits_replacement = false;
	for (size_t end = copy->instances.count; end > 0;) {
		struct instance_list service = copy_service(copy, copy_instances(copy).items[end - 1]->name);
		const size_t n_others = copy->instances.count - service.count;
		size_t count = 0;
		for (size_t k = 0; k < service.count; k++)
			if (can_replace(service.items[k]))
				replacements[count++] = service.items[k];
		for (size_t k = 0; k < service.count; k++) {
			struct instance *instance = copy->instances.items[--end];
			if (is_absent(instance))
				age_instance(copy, instance, (struct instance_list){replacements, count}, contact_ms);
		}
		service.count = copy->instances.count - n_others;
		reinstate_if_needed(copy, service);
	}
	free(replacements);
}

/* What clients see ------------------------------------------------------------------------------------- */

size_t copy_select(struct instance_list instances, const char *const *tags, unsigned n_tags, enum check_status worst,
		   const struct instance **ret_instances)
{
	bool needs_replaced = n_tags > 0 && !has_healthy(instances, tags, n_tags);
	size_t count = 0;
	for (size_t k = 0; k < instances.count; k++) {
		const struct instance *instance = instances.items[k];
		if (instance->status <= worst && (needs_replaced || !instance->is_replaced) && has_tags(instance, tags, n_tags))
			ret_instances[count++] = instance;
	}
	return count;
}

size_t copy_select_nodes(const struct catalog_copy *copy, const struct catalog_node **ret_nodes)
{
	size_t count = 0;
	for (size_t k = 0; k < copy->nodes.count; k++) {
		const struct catalog_node *node = copy->nodes.items[k];
		if (node->is_local || node->n_instances > node->n_replaced)
			ret_nodes[count++] = node;
	}
	return count;
}
