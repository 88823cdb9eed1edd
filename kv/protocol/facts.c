#include "kv/protocol/facts.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <string.h>

_Static_assert(sizeof(struct kv_member_status) == (KV_FACTS + 1) * sizeof(uint64_t), "a list of u64 and nothing else");

const struct kv_fact_info kv_fact_infos[KV_FACTS] = {
#define FACT(name, shown, metric, meaning, value) {#name, KV_SHOWN_##shown},
#include "kv/protocol/facts.def"
};

uint64_t kv_status_fact(const struct kv_member_status *status, enum kv_fact fact)
{
	uint64_t value;

	raft_assert(fact < KV_FACTS);
	memcpy(&value, (const uint8_t *)status + fact * sizeof value, sizeof value);
	return value;
}

bool kv_status_has(const struct kv_member_status *status, enum kv_fact fact)
{
	return (uint64_t)fact < status->n_fields;
}

void kv_status_encode(uint8_t *data, const struct kv_member_status *status)
{
	for (unsigned i = 0; i < KV_FACTS; i++)
		put_le64(data + i * sizeof(uint64_t), kv_status_fact(status, (enum kv_fact)i));
}

bool kv_status_decode(const uint8_t *data, size_t size, struct kv_member_status *ret_status)
{
	uint64_t numbers[KV_FACTS + 1] = {0};
	size_t n = size / sizeof(uint64_t);

	if (size == 0 || size % sizeof(uint64_t) != 0)
		return false;
	if (n > KV_FACTS)
		n = KV_FACTS;
	for (size_t i = 0; i < n; i++)
		numbers[i] = get_le64(data + i * sizeof(uint64_t));
	numbers[KV_FACTS] = n;
	memcpy(ret_status, numbers, sizeof(*ret_status));
	return true;
}

uint64_t kv_version_number(const char *text)
{
	uint64_t version = 0;
	for (unsigned part = 0; part < 3; part++) {
		uint64_t number = 0;
		unsigned digits = 0;
		for (; *text >= '0' && *text <= '9' && digits < 5; text++, digits++)
			number = 10 * number + (uint64_t)(*text - '0');
		if (digits == 0 || number > UINT16_MAX || (part < 2 && *text++ != '.'))
			return 0;
		version = version << 16 | number;
	}
	return version;
}

const char *kv_check_text(uint64_t check, bool failed)
{
#define CHECK_TEXT(name, succeeds, fails)                                                                                                  \
	case KV_CHECK_##name:                                                                                                              \
		return failed ? fails : succeeds;
	switch ((enum kv_check)check) {
		KV_CHECKS(CHECK_TEXT)
	}
	return "unknown check";
}

/* Members of version 0.1 run no health checks, so the check for a leader is derived from the leader id that they report. */
uint64_t kv_status_failed_checks(const struct kv_member_status *status)
{
	if (kv_status_has(status, KV_FACT_failed_checks))
		return status->failed_checks;
	return status->leader == 0 ? KV_CHECK_LEADER : 0;
}

/* Returns the checks that the member's version lacks. A check counts as missing if the member does not send the status fields that were
 * added in the same release. */
uint64_t kv_status_unknown_checks(const struct kv_member_status *status)
{
	if (!kv_status_has(status, KV_FACT_failed_checks))
		return KV_CHECKS_READY & ~(uint64_t)KV_CHECK_LEADER;
	return (kv_status_has(status, KV_FACT_leader_changes) ? 0u : KV_CHECK_FOUNDING | KV_CHECK_ROOM) |
	       (kv_status_has(status, KV_FACT_missing_followers) ? 0u : KV_CHECK_HEARD) |
	       (kv_status_has(status, KV_FACT_conflict_index) ? 0u : KV_CHECK_LOG);
}

const char *kv_alarm_name(uint64_t alarm)
{
#define ALARM_NAME(name, word, text)                                                                                                       \
	case KV_ALARM_##name:                                                                                                              \
		return word;
	switch ((enum kv_alarm)alarm) {
		KV_ALARMS(ALARM_NAME)
	}
	return "unknown";
}

const char *kv_alarm_text(uint64_t alarm)
{
#define ALARM_TEXT(name, word, text)                                                                                                       \
	case KV_ALARM_##name:                                                                                                              \
		return text;
	switch ((enum kv_alarm)alarm) {
		KV_ALARMS(ALARM_TEXT)
	}
	return "an alarm that this version of raftctl does not know";
}
