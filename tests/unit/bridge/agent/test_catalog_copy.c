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
	copy_expire_anchor(copy, hosts[1]);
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

static void a_new_instance_replaces_an_overdue_one_at_once(void **state)
{
	struct catalog_copy *copy = copy_new(hosts[0], "::1");
	struct modelled_instance dead = {.host = 1, .tags = 1}, successor = {.host = 2, .tags = 1};
	(void)state;
	publish(copy, &dead, record_of(&dead));
	copy_expire_anchor(copy, hosts[1]);
	put(copy, &dead, 0, "");
	copy_age(copy, 5001);
	publish(copy, &successor, record_of(&successor));
	assert_int_equal(count_healthy(copy, NULL), 1);
	assert_int_equal(count_healthy(copy, "a"), 1);
	copy_free(copy);
}

static void a_replaced_instance_returns_while_it_is_the_last(void **state)
{
	struct catalog_copy *copy = copy_new(hosts[0], "::1");
	struct modelled_instance silent = {.host = 1, .tags = 1}, other = {.host = 2, .tags = 2}, failed = other;
	(void)state;
	failed.status = CHECK_CRITICAL;
	publish(copy, &silent, record_of(&silent));
	publish(copy, &other, record_of(&other));
	copy_expire_anchor(copy, hosts[1]);
	put(copy, &silent, 0, "");
	copy_age(copy, 5001);
	for (unsigned k = 0; k < 2; k++) {
		publish(copy, &other, k == 0 ? record_of(&failed) : RECORD_GONE);
		assert_int_equal(count_healthy(copy, NULL), 1);
		publish(copy, &other, record_of(&other));
		assert_int_equal(count_healthy(copy, NULL), 1);
	}
	/* When the other host falls silent too, either may be the one whose service still runs. */
	copy_expire_anchor(copy, hosts[2]);
	put(copy, &other, 0, "");
	copy_age(copy, 5000);
	assert_int_equal(count_healthy(copy, NULL), 1);
	copy_age(copy, 1);
	assert_int_equal(count_healthy(copy, NULL), 2);
	copy_free(copy);
}

static void a_host_that_holds_its_lease_without_an_instance_has_withdrawn_it(void **state)
{
	struct catalog_copy *copy = copy_new(hosts[0], "::1");
	struct modelled_instance canary = {.host = 1};
	(void)state;
	copy_put_saved(copy, instance_decode(record_of(&canary), strlen(record_of(&canary))));
	copy_apply_anchor(copy, hosts[1], 7);
	copy_age(copy, 15000);
	/* A new lease restarts the 20 seconds, because the host needs time to publish its instances under that lease. */
	copy_apply_anchor(copy, hosts[1], 8);
	copy_age(copy, 20000);
	assert_int_equal(count_healthy(copy, NULL), 1);
	copy_age(copy, 1);
	assert_int_equal(count_healthy(copy, NULL), 0);
	copy_free(copy);
}

/* jansson skips a zero byte after a number. The instance's record would end there, and would corrupt the saved copy. */
static void a_record_with_a_zero_byte_is_rejected(void **state)
{
	static const char record[] = "{\"name\":\"web\",\"node\":\"h1\",\"node_address\":\"::1\",\"port\":80\0}";
	(void)state;
	assert_null(instance_decode(record, sizeof record - 1));
}

struct modelled_world {
	struct catalog_copy *copy;
	struct modelled_instance instances[HOSTS * SERVICES];
	uint64_t leases[HOSTS], lease_since_ms[HOSTS], last_lease;
	uint64_t contact_ms;
	unsigned random, n_replaced, n_withdrawn, n_abandoned;
	int n_observed;
};

/* The host writes a record, and first takes a new lease if it has none. */
static void write_record(struct modelled_world *world, const struct modelled_instance *model, const char *record)
{
	if (world->leases[model->host] == 0) {
		world->leases[model->host] = ++world->last_lease;
		world->lease_since_ms[model->host] = world->contact_ms;
	}
	copy_apply_anchor(world->copy, hosts[model->host], world->leases[model->host]);
	put(world->copy, model, world->leases[model->host], record);
}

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
		write_record(world, model, record);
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
		put(world->copy, model, draw(world, 2) * UINT64_MAX, record);
	} else {
		other.service ^= 1;
		write_record(world, model, draw(world, 2) == 0 ? "{\"name\":1}" : record_of(&other));
	}
	lose(world, model, 5000);
}

/* The lease expires, or somebody deletes its anchor. The watch may report the anchor before or after the records. */
static void end_lease(struct modelled_world *world, unsigned host, bool is_deleted)
{
	bool is_anchor_first = draw(world, 2) == 0;
	void (*report_anchor)(struct catalog_copy *, const char *) = is_deleted ? copy_delete_anchor : copy_expire_anchor;
	if (is_anchor_first)
		report_anchor(world->copy, hosts[host]);
	for (struct modelled_instance *model = world->instances + host; model < world->instances + HOSTS * SERVICES; model += HOSTS) {
		put(world->copy, model, 0, "");
		lose(world, model, 5000);
		if (is_deleted && model->absent_since_ms == world->contact_ms)
			model->grace_ms = 20000;
	}
	if (!is_anchor_first)
		report_anchor(world->copy, hosts[host]);
	world->leases[host] = 0;
}

static bool is_replaced(const struct modelled_world *world, const struct modelled_instance *model)
{
	for (const struct modelled_instance *other = world->instances; other < world->instances + HOSTS * SERVICES; other++)
		if (other->is_stored && other->service == model->service && other->status != CHECK_CRITICAL &&
		    (model->tags & ~other->tags) == 0)
			return true;
	return false;
}

static void age_model(struct modelled_world *world, uint64_t ms)
{
	world->contact_ms += ms;
	for (struct modelled_instance *model = world->instances; model < world->instances + HOSTS * SERVICES; model++) {
		if (!model->exists || model->is_stored || model->host == 0)
			continue;
		uint64_t absent_ms = world->contact_ms - model->absent_since_ms;
		uint64_t lease_ms = world->leases[model->host] != 0 ? world->contact_ms - world->lease_since_ms[model->host] : 0;
		if (absent_ms > model->grace_ms && is_replaced(world, model))
			world->n_replaced++;
		else if (absent_ms > 20000 && lease_ms > 20000)
			world->n_withdrawn++;
		else if (absent_ms > 600000)
			world->n_abandoned++;
		else
			continue;
		model->exists = false;
	}
}

static void pass_time(struct modelled_world *world)
{
	static const uint64_t times_ms[] = {0, 500, 2500, 2500, 5000, 15000, 300000};
	uint64_t ms = times_ms[draw(world, sizeof times_ms / sizeof *times_ms)];
	copy_age(world->copy, ms);
	age_model(world, ms);
}

/* A new watch lists the store. While no watch ran, hosts have withdrawn instances, or have lost their leases. */
static void list_store(struct modelled_world *world, uint64_t grace_ms)
{
	copy_begin_listing(world->copy);
	put(world->copy, &world->instances[1], 2, RECORD_GONE); /* The listing has not shown its anchor. */
	for (unsigned host = 0; host < HOSTS; host++) {
		if (draw(world, 4) == 0)
			world->leases[host] = 0;
		if (world->leases[host] != 0)
			copy_apply_anchor(world->copy, hosts[host], world->leases[host]);
	}
	for (struct modelled_instance *model = world->instances; model < world->instances + HOSTS * SERVICES; model++) {
		if (model->is_stored && world->leases[model->host] != 0 && draw(world, 4) > 0)
			write_record(world, model, record_of(model));
		else
			lose(world, model, grace_ms);
	}
	copy_end_listing(world->copy);
	age_model(world, 1);
}

/* The agent stops, and starts again from its saved copy. */
static void restart(struct modelled_world *world, bool is_boot)
{
	uint64_t grace_ms = is_boot ? 0 : 5000;
	copy_free(world->copy);
	world->copy = copy_new(hosts[0], "::1");
	world->n_observed = 0;
	copy_set_observer(world->copy, observe, world);
	for (struct modelled_instance *model = world->instances; model < world->instances + HOSTS * SERVICES; model++) {
		if (model->exists)
			(model->host == 0 ? copy_put_local : copy_put_saved)(world->copy,
									     instance_decode(record_of(model), strlen(record_of(model))));
		model->absent_since_ms = world->contact_ms;
		model->grace_ms = grace_ms;
	}
	if (is_boot)
		copy_mark_booted(world->copy);
	list_store(world, grace_ms);
}

static void step(struct modelled_world *world)
{
	struct modelled_instance *model = &world->instances[draw(world, HOSTS * SERVICES)];
	unsigned choice = draw(world, 20);
	if (choice < 7) {
		change(world, model);
	} else if (choice < 9) {
		damage(world, model);
	} else if (choice == 9) {
		write_record(world, model, RECORD_GONE);
		if (model->host == 0 && model->exists)
			copy_remove_local(world->copy, key_of(model));
		model->exists = model->is_stored = false;
	} else if (choice == 10) {
		list_store(world, 20000);
	} else if (choice == 11) {
		restart(world, draw(world, 2) == 0);
	} else if (choice < 14) {
		end_lease(world, model->host, draw(world, 2) == 0);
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
	unsigned n_replaced = 0, n_withdrawn = 0, n_abandoned = 0;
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
		n_replaced += world.n_replaced;
		n_withdrawn += world.n_withdrawn;
		n_abandoned += world.n_abandoned;
		copy_free(world.copy);
	}
	assert_true(n_replaced > SEEDS && n_withdrawn > SEEDS && n_abandoned > SEEDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_vanished_instance_stays_only_where_it_is_the_last),
		cmocka_unit_test(a_new_instance_replaces_an_overdue_one_at_once),
		cmocka_unit_test(a_replaced_instance_returns_while_it_is_the_last),
		cmocka_unit_test(a_host_that_holds_its_lease_without_an_instance_has_withdrawn_it),
		cmocka_unit_test(a_record_with_a_zero_byte_is_rejected),
		cmocka_unit_test(random_histories_follow_the_rules),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
