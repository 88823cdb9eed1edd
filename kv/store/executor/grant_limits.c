#include "kv/store/executor/grant_limits.h"

#include "kv/format/operation_numbers.h"

/* The counts as they would be after the grants so far. */
struct lease_counts {
	uint32_t leases, delays, owned, owned_ending;
	struct kv_app_anchors anchors;
};

uint32_t kv_grant_owner(const struct kv_command *command)
{
	if (!command->is_marked || command->author_size == 0)
		return 0;
	const struct kv_user user = kv_author_user(command->author);
	return kv_lease_owner_id(user.application, user.application_size);
}

static enum kv_lease_limit count_grant(const struct kv_store *store, struct lease_counts *counts, const struct kv_step *step,
				       bool needs_delay)
{
	if (++counts->owned > KV_APP_LEASES_MAX || !kv_apps_reserve_lease(store, &counts->anchors, step->key, step->key_size))
		return KV_LIMIT_APP_LEASES;
	if (counts->owned_ending >= KV_APP_LEASES_MAX)
		return KV_LIMIT_APP_ENDING;
	if (++counts->leases > KV_CLIENT_LEASES_MAX)
		return KV_LIMIT_LEASES;
	if (needs_delay && ++counts->delays > KV_LEASE_DELAYS_MAX)
		return KV_LIMIT_DELAYS;
	return KV_LIMIT_NONE;
}
_Static_assert(KV_STEPS_MAX <= KV_APP_LEASES_MAX, "a transaction without an owner cannot reach an owner's limit");

bool kv_grants_fit(struct kv_store *store, const struct kv_command *command, struct kv_result *ret_result)
{
	const struct kv_leases *leases = &store->leases;
	uint32_t owner = kv_grant_owner(command);
	struct lease_counts counts = {.leases = leases->of_kind[KV_LEASE_OF_CLIENT],
				      .delays = leases->of_kind[KV_LEASE_OF_DELAY],
				      .owned = kv_lease_owners_count(&leases->owners, owner, KV_OWNED_LIVE),
				      .owned_ending = kv_lease_owners_count(&leases->owners, owner, KV_OWNED_ENDING),
				      .anchors = kv_apps_anchors(store)};
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;

	for (int64_t number = 0; kv_steps_next(&steps, &step); number++) {
		if (step.operation != KV_STEP_GRANT)
			continue;
		store->effort += kv_store_apps(store)->n / KV_APPS_PER_EFFORT;
		/* In an unmarked entry, every grant needs space for a delay, and the result names no limit. */
		enum kv_lease_limit limit = count_grant(store, &counts, &step, step.attributes.delay_ms > 0 || !command->is_marked);
		if (limit == KV_LIMIT_NONE)
			continue;
		*ret_result = (struct kv_result){
			.status = KV_STEP_TOO_MANY_LEASES, .number = number, .revision = command->is_marked ? limit : KV_LIMIT_NONE};
		return false;
	}
	return true;
}
