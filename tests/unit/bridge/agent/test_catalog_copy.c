/* The rules of an agent's copy: examples, and random histories against a model. */
#include "bridge/agent/copy/copy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define HOSTS 5u /* Host 0 is the local one. */
#define SERVICES 2u
#define SEEDS 200u
#define STEPS 300u

static const char *const hosts[HOSTS] = {"h", "h1", "h-1", "h1.example", "i"}, *const services[SERVICES] = {"web", "web-2"};
static const char *const tag_lists[] = {"", "\"a\"", "\"b\"", "\"B\",\"a\""}; /* The index is the set of tags as bits. */

struct modelled_instance {
	unsigned host, service, tags;
	enum check_status status;
	bool exists, is_stored;
	uint64_t absent_since_ms, grace_ms;
};

static const char *key_of(const struct modelled_instance *model)
{
	static char key[64];
	(void)snprintf(key, sizeof key, "%s/%s/Id/1", services[model->service], hosts[model->host]);
	return key;
}

static const char *record_of(const struct modelled_instance *model)
{
	static char record[256];
	(void)snprintf(record, sizeof record,
		       "{\"name\":\"%s\",\"node\":\"%s\",\"id\":\"Id/1\",\"node_address\":\"::1\",\"tags\":[%s],\"later\":1,"
		       "\"checks\":[{\"status\":\"%s\"}]}  ",
		       services[model->service], hosts[model->host], tag_lists[model->tags], check_status_name(model->status));
	return record;
}

static void put(struct catalog_copy *copy, const struct modelled_instance *model, uint64_t lease, const char *record)
{
	copy_apply_record(copy, key_of(model), lease, record, strlen(record));
}

static void publish(struct catalog_copy *copy, const struct modelled_instance *model, const char *record)
{
	copy_apply_anchor(copy, hosts[model->host], model->host + 1);
	put(copy, model, model->host + 1, record);
}

static size_t count_healthy(const struct catalog_copy *copy, const char *tag)
{
	const struct instance *healthy[HOSTS];
	return copy_select(copy_service(copy, "WEB"), &tag, tag != NULL, CHECK_WARNING, healthy);
}

static void a_vanished_instance_stays_only_where_it_is_the_last(void **state)
{
	struct catalog_copy *copy = copy_new(hosts[0], "::1");
	struct modelled_instance primary = {.host = 1, .tags = 1}, replica = {.host = 2, .tags = 2};
	(void)state;
	publish(copy, &primary, record_of(&primary));
	publish(copy, &replica, record_of(&replica));
	put(copy, &primary, 0, "");
	copy_age(copy, 5000);
	assert_int_equal(count_healthy(copy, NULL), 2);
	copy_age(copy, 1);
	assert_int_equal(count_healthy(copy, NULL), 1);
	copy_age(copy, 594999);
	assert_int_equal(count_healthy(copy, "a"), 1);
	copy_age(copy, 1);
	assert_int_equal(count_healthy(copy, "a"), 0);
	copy_free(copy);
}

struct modelled_world {
	struct catalog_copy *copy;
	struct modelled_instance instances[HOSTS * SERVICES];
	uint64_t contact_ms;
	unsigned random, n_dropped;
	int n_observed;
};

static unsigned draw(struct modelled_world *world, unsigned count)
{
	return (unsigned)rand_r(&world->random) % count;
}

static void observe(void *arg, const struct instance *before, const struct instance *after)
{
	((struct modelled_world *)arg)->n_observed += (after != NULL) - (before != NULL);
	if (before != NULL && after != NULL && before != after)
		assert_string_not_equal(before->record, after->record);
}

static void lose(const struct modelled_world *world, struct modelled_instance *model, uint64_t grace_ms)
{
	if (model->is_stored) {
		model->absent_since_ms = world->contact_ms;
		model->grace_ms = grace_ms;
	}
	model->is_stored = false;
}

static void change(struct modelled_world *world, struct modelled_instance *model)
{
	model->tags = draw(world, 4);
	model->status = (enum check_status)draw(world, 3);
	model->exists = true;
	const char *record = record_of(model);
	if (model->host == 0)
		copy_put_local(world->copy, instance_decode(record, strlen(record)));
	if (model->host != 0 || draw(world, 2) == 0) {
		publish(world->copy, model, record);
		model->is_stored = true;
	}
}

/* The key is deleted, or overwritten by something that is not its host's statement about it. */
static void damage(struct modelled_world *world, struct modelled_instance *model)
{
	struct modelled_instance other = *model;
	other.tags ^= 1;
	if (model->host == 0 || draw(world, 2) == 0) {
		const char *record = draw(world, 2) == 0 ? RECORD_GONE : record_of(&other);
		put(world->copy, model, draw(world, 2) * 99, record);
	} else {
		other.service ^= 1;
		publish(world->copy, model, draw(world, 2) == 0 ? "{\"name\":1}" : record_of(&other));
	}
	lose(world, model, 5000);
}

static void list_again(struct modelled_world *world)
{
	copy_begin_listing(world->copy);
	put(world->copy, &world->instances[1], 2, RECORD_GONE); /* The listing has not shown its anchor. */
	for (struct modelled_instance *model = world->instances; model < world->instances + HOSTS * SERVICES; model++) {
		if (model->is_stored && draw(world, 3) > 0)
			publish(world->copy, model, record_of(model));
		else
			lose(world, model, 20000);
	}
}

static void pass_time(struct modelled_world *world)
{
	static const uint64_t times_ms[] = {0, 500, 2500, 2500, 5000, 300000};
	uint64_t ms = times_ms[draw(world, sizeof times_ms / sizeof *times_ms)];
	struct modelled_instance *end = world->instances + HOSTS * SERVICES;
	copy_age(world->copy, ms);
	world->contact_ms += ms;
	for (struct modelled_instance *model = world->instances; model < end; model++) {
		uint64_t grace_ms = COPY_ABANDONED_MS;
		for (const struct modelled_instance *other = world->instances; other < end; other++)
			if (other->is_stored && other->service == model->service && other->status != CHECK_CRITICAL &&
			    (model->tags & ~other->tags) == 0)
				grace_ms = model->grace_ms;
		if (model->exists && !model->is_stored && model->host != 0 && world->contact_ms - model->absent_since_ms > grace_ms) {
			model->exists = false;
			world->n_dropped++;
		}
	}
}

static void step(struct modelled_world *world)
{
	struct modelled_instance *model = &world->instances[draw(world, HOSTS * SERVICES)];
	unsigned choice = draw(world, 12);
	if (choice < 4) {
		change(world, model);
	} else if (choice < 6) {
		damage(world, model);
	} else if (choice == 6) {
		publish(world->copy, model, RECORD_GONE);
		if (model->host == 0 && model->exists)
			copy_remove_local(world->copy, key_of(model));
		model->exists = model->is_stored = false;
	} else if (choice == 7) {
		list_again(world);
	} else {
		pass_time(world);
	}
}

static bool matches_model(const struct modelled_world *world)
{
	size_t count = 0;
	for (const struct modelled_instance *model = world->instances; model < world->instances + HOSTS * SERVICES; model++) {
		struct instance_list service = copy_service(world->copy, services[model->service]);
		const struct instance *found = NULL;
		for (size_t k = 0; k < service.count; k++)
			if (strcmp(service.items[k]->node, hosts[model->host]) == 0)
				found = service.items[k];
		if (model->exists != (found != NULL))
			return false;
		if (found == NULL)
			continue;
		unsigned tags = instance_has_tag(found, "a") + 2u * instance_has_tag(found, "b");
		if (found->status != model->status || found->is_confirmed != model->is_stored || tags != model->tags)
			return false;
		count++;
	}
	return count == copy_instances(world->copy).count && (int)count == world->n_observed;
}

static void random_histories_follow_the_rules(void **state)
{
	unsigned n_dropped = 0;
	(void)state;
	for (unsigned seed = 1; seed <= SEEDS; seed++) {
		struct modelled_world world = {.copy = copy_new(hosts[0], "::1"), .random = seed};
		copy_set_observer(world.copy, observe, &world);
		for (unsigned k = 0; k < HOSTS * SERVICES; k++)
			world.instances[k] = (struct modelled_instance){.host = k % HOSTS, .service = k / HOSTS};
		for (unsigned k = 0; k < STEPS; k++) {
			step(&world);
			if (!matches_model(&world))
				fail_msg("seed %u: the copy differs from the model after step %u", seed, k);
		}
		n_dropped += world.n_dropped;
		copy_free(world.copy);
	}
	assert_true(n_dropped > SEEDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_vanished_instance_stays_only_where_it_is_the_last),
		cmocka_unit_test(random_histories_follow_the_rules),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
