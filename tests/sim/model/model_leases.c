/* The leases of the reference model. Replies show the ids of leases, so the model numbers them as kv/store/lease.h describes. */
#include "tests/sim/model/model_internal.h"

#include "common/base/assert.h"

#include <string.h>

#define FIRST_CLIENT_ID (UINT64_C(1) << 62)
#define IDS_PER_GRANT 4U

void model_pass(struct model *model, uint64_t time_ms, bool is_stalled)
{
	if (time_ms > model->last_ms && !is_stalled)
		model->lease_now += time_ms - model->last_ms < 1000 ? time_ms - model->last_ms : 1000;
	model->last_ms = time_ms;
}

bool model_is_bridge_lease(uint64_t id)
{
	return id < FIRST_CLIENT_ID;
}

struct model_lease *model_live_lease(struct model *model, uint64_t id)
{
	for (unsigned k = 0; k < model->n_leases; k++)
		if (model->leases[k].id == id && !model->leases[k].ended)
			return &model->leases[k];
	return NULL;
}

static void add_lease(struct model *model, uint64_t id, uint64_t ends)
{
	unsigned k = model->n_leases++;
	raft_assert(k < MODEL_LEASES_MAX);
	for (; k > 0 && model->leases[k - 1].id > id; k--)
		model->leases[k] = model->leases[k - 1];
	model->leases[k] = (struct model_lease){.id = id, .ends = ends};
}

static unsigned count_bridge_leases(const struct model *model)
{
	unsigned n = 0;
	while (n < model->n_leases && model_is_bridge_lease(model->leases[n].id))
		n++;
	return n;
}

bool model_counts_leases(const struct model *model, const struct kv_stats *stats)
{
	unsigned n_client_leases = 0;
	for (unsigned k = count_bridge_leases(model); k < model->n_leases; k++)
		n_client_leases += model->leases[k].id % IDS_PER_GRANT == 0;
	return stats->leases == count_bridge_leases(model) && stats->client_leases == n_client_leases;
}

void model_lease(struct model *model, uint64_t index, const struct kv_command *command, struct model_effect *effect)
{
	uint64_t lasts_ms = kv_command_lease_ms(command);
	if (command->expected == 0 && count_bridge_leases(model) < KV_LEASES_MAX)
		add_lease(model, index, 0);
	struct model_lease *lease = model_live_lease(model, command->expected != 0 ? command->expected : index);
	effect->reply = (struct kv_reply){.status = KV_NOT_FOUND};
	if (lease == NULL || !model_is_bridge_lease(lease->id))
		return;
	lease->ends = model->lease_now + lasts_ms;
	lease->ended = lasts_ms == 0;
	effect->reply = (struct kv_reply){.status = KV_OK, .revision = lease->id};
}

/* Client leases ---------------------------------------------------------------------------------------- */

uint64_t model_grant(struct model *model, const struct kv_attributes *anchor)
{
	uint64_t id = FIRST_CLIENT_ID + (IDS_PER_GRANT * ++model->n_granted);
	add_lease(model, id, anchor->ttl_ms > 0 ? model->lease_now + anchor->ttl_ms : KV_LEASE_ENDLESS);
	if (anchor->delay_ms > 0)
		add_lease(model, id + 1, KV_LEASE_ENDLESS);
	return id;
}

struct model_lease *model_delay_of(struct model *model, uint64_t id)
{
	return model_live_lease(model, id + 1);
}

uint64_t model_named_lease(struct model *model, const uint8_t *name, uint16_t size)
{
	for (size_t k = 0; k < model->n_keys; k++) {
		const struct model_key *key = &model->keys[k];
		if (key->revision > 0 && key->attributes.attachment == KV_ATTACH_ANCHOR && key->size == size &&
		    memcmp(key->name, name, size) == 0)
			return model_live_lease(model, key->lease) != NULL ? key->lease : 0;
	}
	return 0;
}

/* The end of a lease ----------------------------------------------------------------------------------- */

/* Returns the lease's anchor, or else its smallest key, or else NULL. */
static struct model_key *first_key(struct model *model, uint64_t id)
{
	struct model_key *first = NULL;
	for (size_t k = 0; k < model->n_keys; k++) {
		struct model_key *key = &model->keys[k];
		if (key->revision == 0 || key->lease != id)
			continue;
		if (key->attributes.attachment == KV_ATTACH_ANCHOR)
			return key;
		if (first == NULL || model_compare_names(key, first) < 0)
			first = key;
	}
	return first;
}

void model_lose_anchor(struct model *model, const struct model_key *anchor)
{
	struct model_lease *lease = model_live_lease(model, anchor->lease), *delay = model_delay_of(model, anchor->lease);
	if (lease != NULL)
		lease->ended = true;
	if (delay == NULL)
		return;
	delay->ends = model->lease_now + anchor->attributes.delay_ms;
	delay->ended = first_key(model, delay->id) == NULL;
}

bool model_release_keys(struct model *model, uint64_t id, uint64_t *removed)
{
	struct model_key *key;
	for (; (key = first_key(model, id)) != NULL && *removed < KV_REMOVED_KEYS_MAX; ++*removed) {
		const struct kv_details kept = {.attributes = {.flags = key->attributes.flags, .lock_index = key->attributes.lock_index}};
		if (key->attributes.attachment == KV_ATTACH_DETACH)
			model_set(model, key, model->index, key->bytes, key->value_size, key->deadline, kept);
		else
			model_remove(model, key, KV_EVENT_EXPIRE);
	}
	return key == NULL;
}

uint64_t model_end_leases(struct model *model)
{
	uint64_t removed = 0;
	for (unsigned k = 0; k < model->n_leases; k++)
		model->leases[k].ended |= model->leases[k].ends <= model->lease_now;
	for (unsigned k = 0; k < model->n_leases;) {
		if (!model->leases[k].ended) {
			k++;
			continue;
		}
		if (!model_release_keys(model, model->leases[k].id, &removed) || removed == KV_REMOVED_KEYS_MAX)
			break;
		removed++;
		model->n_leases--;
		memmove(&model->leases[k], &model->leases[k + 1], (model->n_leases - k) * sizeof model->leases[0]);
	}
	return removed;
}
