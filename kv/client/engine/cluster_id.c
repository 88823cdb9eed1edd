/* See cluster_id.h. */
#include "kv/client/engine/cluster_id.h"

#include "common/base/bytes.h"

#include <string.h>

struct cluster_claim cluster_claim_decode(const struct kv_answer_body *answer)
{
	bool leads = answer->answer == KV_ANSWER_OK;
	struct cluster_claim claim = {.has_id =
					      answer->size >= KV_LEADER_DATA_SIZE_MIN && (leads || answer->answer == KV_ANSWER_NOT_LEADER)};

	claim.id = claim.has_id ? get_le64(answer->data) : 0;
	/* A follower without an id may be an empty member of any cluster. */
	claim.serves = (leads || (claim.id != 0 && answer->number != 0)) && !(claim.has_id && answer->data[KV_LEADER_AT_YIELDS] != 0);
	return claim;
}

bool cluster_ids_have_left(const struct cluster_ids *ids, uint64_t id)
{
	for (unsigned k = 0; k < CLUSTER_IDS_LEFT_MAX && id != 0; k++)
		if (ids->left[k] == id)
			return true;
	return false;
}

bool cluster_ids_exclude(const struct cluster_ids *ids, const struct cluster_claim *claim)
{
	return claim->has_id && claim->id != ids->own && (ids->own != 0 || cluster_ids_have_left(ids, claim->id));
}

bool cluster_ids_follow(struct cluster_ids *ids, const struct cluster_claim *claim, uint64_t leaderless_ms)
{
	if (!claim->has_id || !claim->serves || claim->id == ids->own || cluster_ids_have_left(ids, claim->id))
		return false;
	if (ids->own != 0 && leaderless_ms < CLUSTER_ID_MOVE_MS)
		return false;
	/* A leader without an id may belong to the same cluster, and not know yet that the id is committed. */
	if (ids->own != 0 && claim->id != 0) {
		memmove(ids->left + 1, ids->left, sizeof ids->left - sizeof ids->left[0]);
		ids->left[0] = ids->own;
	}
	ids->own = claim->id;
	return true;
}

bool cluster_shares_member(const struct kv_membership *before, const struct kv_membership *now)
{
	for (uint32_t k = 0; k < now->count; k++) {
		const struct kv_member *member = kv_membership_find(before, now->members[k].id);
		if (member != NULL && member->incarnation == now->members[k].incarnation)
			return true;
	}
	return before->index == 0;
}
