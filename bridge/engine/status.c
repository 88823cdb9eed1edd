#include "bridge/engine/status.h"

#include "bridge/engine/request.h"
#include "daemon/base/assert.h"
#include "daemon/base/role.h"

#include <stdio.h>
#include <string.h>

#define STATUS_WAIT_MS 500u

void status_ask(struct status *status, struct members *members, uint64_t now_ms)
{
	status->round++;
	status->deadline_ms = now_ms + STATUS_WAIT_MS;
	memset(status->answered, 0, sizeof status->answered);
	for (unsigned k = 0; k < members_count(members); k++)
		/* A failure of members_ask is ignored, because the status then shows that member as unreachable or silent. */
		if (members_id(members, k) != 0)
			(void)members_ask(members, k, request_id(ID_STATUS, status->round), KV_REQUEST_STATUS, NULL, 0,
					  now_ms);
}

void status_note_answer(struct status *status, unsigned member, uint64_t id, const struct kv_answer_body *answer)
{
	if ((id & ID_REST_MASK) == status->round && answer->answer == KV_ANSWER_OK)
		status->answered[member] |= kv_status_decode(answer->data, answer->size, &status->members[member]);
}

bool status_is_complete(const struct status *status, const struct members *members, uint64_t now_ms)
{
	for (unsigned k = 0; k < members_count(members); k++)
		if (members_is_up(members, k) && !status->answered[k] && now_ms < status->deadline_ms)
			return false;
	return true;
}

static int write_member(const struct kv_member_status *s, char *text, size_t size)
{
	return snprintf(text, size,
			"member %llu %s term %llu leader %llu commit %llu applied %llu last %llu keys %llu "
			"state_hash %016llx store_bytes %llu rss_bytes %llu pid %llu uptime_ms %llu\n",
			(unsigned long long)s->id, raft_role_name(s->role), (unsigned long long)s->term,
			(unsigned long long)s->leader, (unsigned long long)s->commit, (unsigned long long)s->applied,
			(unsigned long long)s->last, (unsigned long long)s->keys, (unsigned long long)s->state_hash,
			(unsigned long long)s->store_bytes, (unsigned long long)s->rss_bytes,
			(unsigned long long)s->pid, (unsigned long long)s->uptime_ms);
}

size_t status_write(const struct status *status, const struct members *members, char text[STATUS_TEXT_MAX])
{
	size_t len = 0;
	for (unsigned k = 0; k < members_count(members); k++) {
		if (members_id(members, k) == 0)
			continue;
		int n = status->answered[k] ? write_member(&status->members[k], text + len, STATUS_TEXT_MAX - len)
					    : snprintf(text + len, STATUS_TEXT_MAX - len, "member %llu %s\n",
						       (unsigned long long)members_id(members, k),
						       members_is_up(members, k) ? "silent" : "unreachable");
		raft_assert(n > 0 && (size_t)n < STATUS_TEXT_MAX - len);
		len += (size_t)n;
	}
	raft_assert(STATUS_TEXT_MAX - len > 3);
	memcpy(text + len, "OK\n", sizeof "OK\n");
	return len + 3;
}

const struct kv_member_status *status_newest(const struct status *status)
{
	const struct kv_member_status *newest = NULL;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		const struct kv_member_status *member = &status->members[k];
		if (!status->answered[k])
			continue;
		if (member->role == RAFT_LEADER && member->leader == member->id)
			return member;
		if (newest == NULL || member->applied > newest->applied)
			newest = member;
	}
	return newest;
}
