#include "daemon/raftd/limits/admission.h"

#include "common/base/assert.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "kv/store/ring.h"

/* A store counts as full at a margin below store_max. The margin is store_max / 20, but at most the size of two maximum-size values. */
#define MARGIN_PARTS 20U
#define MARGIN_MAX (2 * (uint64_t)KV_VALUE_SIZE_MAX)

static bool is_nothing(const struct kv_growth *growth)
{
	return growth->bytes == 0 && !growth->moves;
}

static struct kv_growth reserved_in(const struct admission *admission)
{
	return (struct kv_growth){.bytes = admission->older.bytes + admission->newer.bytes,
				  .moves = admission->older.moves || admission->newer.moves,
				  .largest = max_u64(admission->older.largest, admission->newer.largest)};
}

/* Returns true if `bytes` fit beside `reserved` under the limit that applies to a write of this kind. A write that adds nothing fits even
 * into a store that is above its limit. */
static bool fits(const struct admission_limit *limit, bool enlarges, uint64_t reserved, uint64_t bytes)
{
	if (bytes == 0)
		return true;
	if (!enlarges)
		return limit->used + reserved + bytes <= limit->max + limit->counters_margin;
	return !limit->full && limit->used + reserved + bytes <= limit->max;
}

void admission_update(struct admission *admission, uint64_t term, uint64_t last_index, uint64_t applied)
{
	if (term != admission->term)
		*admission = (struct admission){.term = term, .inherited = last_index};
	if (applied >= admission->inherited)
		admission->inherited = 0;
	admission->unapplied = last_index - applied;
	if (applied < admission->older_until)
		return;
	admission->older = applied < last_index ? admission->newer : (struct kv_growth){.moves = false};
	admission->older_until = last_index;
	admission->newer = (struct kv_growth){.moves = false};
}

static enum admission_verdict postpone(struct admission *admission, const struct kv_command *command, uint64_t now_us)
{
	const uint64_t request[] = {command->session, command->sequence};
	uint64_t hash = hash_bytes(request, sizeof request);
	uint64_t *slot = &admission->waited[hash % ADMISSION_WAITED_SLOTS];

	if (*slot == hash) {
		admission->priority_session = command->session;
		admission->priority_until_us = now_us + ADMISSION_PRIORITY_US;
	}
	*slot = hash;
	return ADMISSION_WAIT;
}

bool admission_is_too_large(const struct admission_limit *limit, const struct kv_store *store, const struct kv_command *command)
{
	struct kv_growth now = kv_command_growth(store, command, limit->scope);

	return !fits(limit, now.enlarges, 0, now.bytes) && !kv_store_has_applied(store, command);
}

/* Decides whether a write is accepted, must wait, or is rejected because it does not fit. `any` is the memory to reserve for the write,
 * which is the most that it can add to the store, whatever the earlier writes in flight do. */
static enum admission_verdict decide(const struct admission *admission, const struct admission *earlier,
				     const struct admission_limit *limit, const struct kv_store *store, const struct kv_command *command,
				     const struct kv_growth *any)
{
	const struct kv_growth reserved = reserved_in(admission), in_flight = reserved_in(earlier);

	if (fits(limit, true, reserved.bytes, any->bytes) || kv_store_has_applied(store, command))
		return ADMISSION_ACCEPT;
	struct kv_growth now = kv_command_growth(store, command, limit->scope);
	if (!fits(limit, now.enlarges, 0, now.bytes))
		return ADMISSION_FULL;
	if (fits(limit, now.enlarges, reserved.bytes, any->bytes) || is_nothing(&in_flight))
		return ADMISSION_ACCEPT;
	/* A write that does not grow the current store is safe to accept. If an earlier write in flight shrinks the same key, the later
	 * write only uses the freed memory again, and has reserved it. The write must still wait while a KV_STEP_MOVE is in flight, because
	 * a move removes its source key without freeing memory. */
	return now.bytes == 0 && !reserved.moves ? ADMISSION_ACCEPT : ADMISSION_WAIT;
}

static bool must_yield(const struct admission *admission, const struct kv_command *command, uint64_t now_us)
{
	return admission->inherited != 0 || (now_us < admission->priority_until_us && command->session != admission->priority_session);
}

enum admission_verdict admission_check(struct admission *admission, const struct admission_limit *limit, const struct kv_store *store,
				       const struct kv_command *command, uint64_t now_us)
{
	struct kv_growth any = kv_command_growth_after(store, reserved_in(admission).largest, command, limit->scope);
	struct admission *earlier = any.imports ? limit->whole : admission; /* The command depends on these writes in flight. */

	raft_assert(earlier != NULL);
	if (any.imports)
		any = kv_command_growth_after(store, reserved_in(earlier).largest, command, limit->scope);
	if (limit->kept_replies + admission->unapplied++ >= KV_KEPT_REPLIES_MAX &&
	    command->sequence >= command->acknowledged + KV_RING_CAPACITY_MIN)
		return ADMISSION_WAIT; /* the write must wait until its client has acknowledged earlier replies */
	if (is_nothing(&any))
		return ADMISSION_ACCEPT;
	if (must_yield(admission, command, now_us) || must_yield(earlier, command, now_us))
		return ADMISSION_WAIT;
	enum admission_verdict verdict = decide(admission, earlier, limit, store, command, &any);
	if (verdict == ADMISSION_WAIT)
		return postpone(earlier, command, now_us);
	admission->priority_until_us = earlier->priority_until_us = 0;
	if (verdict == ADMISSION_ACCEPT) {
		admission->newer.bytes += any.bytes;
		admission->newer.moves |= any.moves;
		admission->newer.largest = max_u64(admission->newer.largest, any.largest);
	}
	return verdict;
}

uint64_t admission_full_from(uint64_t store_max)
{
	return store_max - (store_max / MARGIN_PARTS < MARGIN_MAX ? store_max / MARGIN_PARTS : MARGIN_MAX);
}

struct admission_limit admission_store_limit(const struct kv_store *store, uint64_t store_max)
{
	uint64_t memory = kv_store_memory(store);

	return (struct admission_limit){
		.used = memory,
		.max = store_max,
		.kept_replies = kv_store_kept_replies(store),
		.full = memory >= admission_full_from(store_max),
	};
}
