#include "kv/client/links/membership.h"

#include "common/base/assert.h"

#include <string.h>

_Static_assert(CONFIG_ENDPOINT_MAX == KV_ENDPOINT_MAX, "replies and raft.conf have the same limit for endpoints");
_Static_assert(RAFT_MEMBERS_MAX == KV_MEMBERS_MAX, "a reply can list all members");

bool membership_from_answer(const struct kv_answer_body *answer, struct kv_membership *ret)
{
	struct kv_membership reported;
	if (answer->answer != KV_ANSWER_OK || !kv_membership_decode(answer->data, answer->size, &reported) || reported.count == 0)
		return false;
	*ret = reported;
	return true;
}

void membership_from_config(const struct config *config, struct kv_membership *ret)
{
	raft_assert(config->n_members >= 1 && config->n_members <= RAFT_MEMBERS_MAX);
	*ret = (struct kv_membership){0};
	for (unsigned k = 0; k < config->n_members; k++) {
		struct kv_member *member = &ret->members[ret->count++];
		member->id = config->members[k].id;
		memcpy(member->peer, config->members[k].peer, strlen(config->members[k].peer) + 1);
		memcpy(member->client, config->members[k].client, strlen(config->members[k].client) + 1);
	}
}

void membership_to_config(const struct kv_membership *membership, struct config *config)
{
	struct config before = *config;
	config->n_members = 0;
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *from = &membership->members[k];
		const struct config_member *known = config_find_member(&before, from->id);
		struct config_member *to = &config->members[config->n_members++];
		*to = (struct config_member){.id = from->id};
		if (known != NULL)
			*to = *known;
		if (from->peer[0] != '\0')
			memcpy(to->peer, from->peer, sizeof from->peer);
		if (from->client[0] != '\0')
			memcpy(to->client, from->client, sizeof from->client);
	}
}
