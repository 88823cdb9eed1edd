/*
 * No command applied twice, and every answer is the right one: each index is
 * applied once to the model as well, and what a member's store answers and
 * holds afterwards must be what the model says.
 */
#include "tests/sim/checks/check.h"
#include "tests/sim/clients/hosts.h"
#include "tests/sim/faults/rogue.h"
#include "tests/sim/model/status_name.h"

#include "common/base/assert.h"

#include "kv/format/command.h"
#include "kv/format/limits.h"

#include <inttypes.h>

static void check_reply(struct sim *sim, unsigned number, uint64_t index, const struct model_effect *effect,
			const struct kv_reply *reply)
{
	uint64_t results = reply->results != NULL ? model_hash(reply->results, reply->results_size) : 0;
	if (reply->status == effect->reply.status && reply->revision == effect->reply.revision) {
		if (results != effect->results)
			sim_fail(sim, "member %u: the results of the transaction of entry %" PRIu64 " are wrong",
				 number + 1, index);
		return;
	}
	sim_fail(sim,
		 "member %u answers entry %" PRIu64 " (session %" PRIu64 ", request %" PRIu64 ") with %s %" PRIu64
		 ", it should be %s %" PRIu64,
		 number + 1, index, effect->session, effect->sequence, status_name(reply->status), reply->revision,
		 status_name(effect->reply.status), effect->reply.revision);
}

static void check_key(struct sim *sim, unsigned number, uint64_t index, const struct model_effect *effect,
		      const struct kv_command *command)
{
	struct kv_value value = {0};
	bool found = kv_store_get(sim->members[number].store, command->key, command->key_size, &value);
	if (found != (effect->revision > 0) ||
	    (found && (value.revision != effect->revision || model_hash(value.data, value.size) != effect->value)))
		sim_fail(sim, "member %u: after entry %" PRIu64 " the key is at revision %" PRIu64 ", not %" PRIu64,
			 number + 1, index, value.revision, effect->revision);
}

/* After a transaction, or when keys were removed because they are due, by the member that applies the entry first. The others are compared
 * with that one by the hash of their states. */
static void check_keys(struct sim *sim, unsigned number, uint64_t index)
{
	if (!model_agrees(sim->checks->model, sim->members[number].store))
		sim_fail(sim, "member %u: after entry %" PRIu64 " a key has another value, or another deadline",
			 number + 1, index);
}

/* What no command names is there as well: keys that were removed because they are due, and no others. */
static void check_rest(struct sim *sim, unsigned number, uint64_t index, enum kv_operation operation)
{
	const struct kv_store *store = sim->members[number].store;
	struct kv_stats stats;
	kv_store_stats(store, &stats);
	if (stats.keys != model_keys(sim->checks->model))
		sim_fail(sim, "member %u has %" PRIu64 " keys after entry %" PRIu64 ", it should have %" PRIu64,
			 number + 1, stats.keys, index, model_keys(sim->checks->model));
	if (operation != KV_TRANSACTION && operation != KV_EXPIRE && operation != KV_EXPIRE_KEYS && operation != KV_MOVE_DEADLINES &&
	    operation != KV_EVICT)
		return;
	sim->counts.expired += operation == KV_EXPIRE;
	check_keys(sim, number, index);
}

/* A member that knows less would read it as something else. */
static void check_level(struct sim *sim, uint64_t index, const struct kv_command *command)
{
	const struct sim_config *config = sim_config_of(sim->checks, sim_check_committed_at(sim->checks, index));
	if (config != NULL && config->config.level < kv_command_level(command))
		sim_fail(sim, "entry %" PRIu64 " needs level %u, and the cluster is at %u", index,
			 kv_command_level(command), config->config.level);
}

void sim_sessions_applied(struct sim *sim, unsigned number, uint64_t index, uint64_t time_ms, const uint8_t *data,
			  size_t size, struct kv_reply reply)
{
	struct sim_checks *checks = sim->checks;
	if (checks->members[number].retired)
		return;
	struct sim_committed *slot = sim_check_committed(sim, index);
	struct kv_command command = {0};
	bool decoded = kv_command_decode(data, size, &command) == KV_DECODE_OK;
	if (index > checks->modelled) {
		checks->modelled = index;
		model_apply(checks->model, index, time_ms, data, size, &slot->effect);
		check_rest(sim, number, index, (enum kv_operation)command.operation);
		if (decoded)
			check_level(sim, index, &command);
		sim_clients_modelled(sim, index, (enum kv_operation)command.operation, &slot->effect);
		sim_rogue_modelled(sim, index, &command, &slot->effect.reply);
		sim_hosts_modelled(sim, index, &command, &slot->effect);
	}
	check_reply(sim, number, index, &slot->effect, &reply);
	if (decoded && command.key_size > 0)
		check_key(sim, number, index, &slot->effect, &command);
}

void sim_sessions_acknowledged(struct sim *sim, uint64_t session, uint64_t sequence, uint64_t revision)
{
	struct sim_checks *checks = sim->checks;
	const struct sim_committed *slot = revision <= checks->committed_last ? sim_committed(checks, revision) : NULL;
	if (slot == NULL || !slot->effect.changed || slot->effect.session != session ||
	    slot->effect.sequence != sequence)
		sim_fail(sim,
			 "request %" PRIu64 " of session %" PRIu64 " is acknowledged with revision %" PRIu64
			 ", which is another request's",
			 sequence, session, revision);
	sim_check_survives(sim, revision);
}

void sim_sessions_transacted(struct sim *sim, uint64_t session, uint64_t sequence, const struct sim_answer *answer)
{
	const struct sim_checks *checks = sim->checks;
	uint64_t index = answer->revision;
	const struct model_effect *effect = NULL;
	if (index > checks->floor && index <= checks->committed_last)
		effect = &sim_committed(checks, index)->effect;
	if (effect == NULL || effect->session != session || effect->sequence != sequence ||
	    effect->reply.status != answer->status || effect->results != answer->value)
		sim_fail(sim,
			 "transaction %" PRIu64 " of session %" PRIu64
			 " is answered with %s and results that entry %" PRIu64 " did not have",
			 sequence, session, status_name(answer->status), index);
	sim->counts.transactions++;
	sim_check_survives(sim, index);
}

bool sim_sessions_full(const struct sim *sim)
{
	return model_sessions(sim->checks->model) == KV_SESSIONS_MAX;
}
