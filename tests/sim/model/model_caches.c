/* Implements the table of applications and KV_EVICT in the reference model. Of the table, the model keeps only the folders of the caches.
 */
#include "tests/sim/model/model_internal.h"

#include "common/base/assert.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"

#include <stdio.h>
#include <string.h>

void model_set_apps(struct model *model, uint64_t index, const struct kv_command *command, struct model_effect *effect)
{
	struct kv_app_table table = {0};
	bool is_valid = kv_extended_apps_decode(command->value, command->value_size, &table);
	raft_assert(is_valid && table.n <= MODEL_CACHES_MAX);
	effect->reply = (struct kv_reply){.status = KV_CAS_MISMATCH};
	if (command->expected != model->apps_version)
		return;
	model->apps_version = table.extended_version;
	model->n_caches = 0;
	for (unsigned k = 0; k < table.n; k++)
		if (table.rows[k].cache != 0)
			(void)snprintf(model->caches[model->n_caches++], sizeof model->caches[0], ".raft-http/db/%s@1/",
				       table.rows[k].prefix);
	effect->reply = (struct kv_reply){.status = KV_OK, .revision = index};
}

static bool is_in_cache(const struct model *model, const struct model_key *key)
{
	for (unsigned k = 0; k < model->n_caches; k++)
		if (key->size >= strlen(model->caches[k]) && memcmp(key->name, model->caches[k], strlen(model->caches[k])) == 0)
			return true;
	return false;
}

/* The limits of one command are not modelled, because no simulated command is that large. */
void model_evict(struct model *model, const struct kv_command *command, struct model_effect *effect)
{
	struct kv_key_list list = {.cursor = command->value, .size = command->value_size};
	const uint8_t *name;
	size_t size;
	effect->reply = (struct kv_reply){.status = KV_OK};
	while (kv_key_list_next(&list, &name, &size)) {
		struct model_key *key = model_find(model, name, (uint16_t)size);
		if (key->revision == 0 || key->revision > command->expected || key->lease != 0 || !is_in_cache(model, key))
			continue;
		model_remove(model, key, KV_EVENT_DELETE);
		effect->reply.revision++;
	}
}
