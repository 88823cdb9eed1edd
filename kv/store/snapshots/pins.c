/*
 * Snapshots that are kept between the pages of a dump. See pins.h.
 */
#include "kv/store/snapshots/pins.h"

#include "common/base/assert.h"
#include "kv/store/state.h"

static void drop(struct kv_pins *pins, struct kv_pin *pin)
{
	kv_snapshot_stream_free(pin->stream);
	if (pins->garbage != NULL)
		kv_snapshot_discard(pin->snapshot, pins->garbage);
	else
		kv_snapshot_free(pin->snapshot);
	*pin = (struct kv_pin){.snapshot = NULL};
}

static bool is_too_old(const struct kv_pin *pin, uint64_t applied)
{
	return applied < pin->asked_at || applied - pin->asked_at > KV_PIN_IDLE_ENTRIES_MAX ||
	       applied - kv_snapshot_applied(pin->snapshot) > KV_PIN_ENTRIES_MAX;
}

void kv_pins_fini(struct kv_pins *pins)
{
	for (unsigned i = 0; i < KV_PINS_MAX; i++)
		drop(pins, &pins->pins[i]);
}

void kv_pins_expire(struct kv_pins *pins, const struct kv_store *store)
{
	for (unsigned i = 0; i < KV_PINS_MAX; i++)
		if (pins->pins[i].snapshot != NULL && is_too_old(&pins->pins[i], store->applied))
			drop(pins, &pins->pins[i]);
}

bool kv_pins_any(const struct kv_pins *pins)
{
	for (unsigned i = 0; i < KV_PINS_MAX; i++)
		if (pins->pins[i].snapshot != NULL)
			return true;
	return false;
}

void kv_pins_finish(struct kv_pins *pins, uint64_t applied)
{
	for (unsigned i = 0; i < KV_PINS_MAX; i++) {
		struct kv_pin *pin = &pins->pins[i];

		if (pin->readers > 0 && kv_snapshot_applied(pin->snapshot) == applied)
			pin->readers--;
	}
}

bool kv_pins_tend(struct kv_pins *pins, const struct kv_store *store, uint64_t now_ms)
{
	/* A store that was loaded counts from 0 again. Then the differences wrap around: the pin shares nothing with that store. */
	uint64_t replaced = store->replaced;
	bool time_counts = false;

	kv_pins_expire(pins, store);
	for (unsigned i = 0; i < KV_PINS_MAX; i++) {
		struct kv_pin *pin = &pins->pins[i];
		bool finished = pin->readers == 0;

		if (pin->snapshot == NULL)
			continue;
		if (pin->idle_since_ms == 0)
			pin->idle_since_ms = now_ms;
		if (!finished && replaced - pin->replaced_when_taken <= KV_PIN_CHEAP_BYTES)
			continue;
		if (now_ms - pin->idle_since_ms >= (finished ? KV_PIN_FINISHED_MS : KV_PIN_IDLE_MS) ||
		    (finished && replaced - pin->replaced_when_asked > KV_PIN_FINISHED_BYTES))
			drop(pins, pin);
		else
			time_counts = true;
	}
	return time_counts;
}

static struct kv_pin *find(struct kv_pins *pins, const struct kv_store *store, uint64_t applied)
{
	kv_pins_expire(pins, store);
	for (unsigned i = 0; i < KV_PINS_MAX; i++) {
		struct kv_pin *pin = &pins->pins[i];

		if (pin->snapshot == NULL || kv_snapshot_applied(pin->snapshot) != applied)
			continue;
		pin->asked_at = store->applied;
		pin->replaced_when_asked = store->replaced;
		pin->idle_since_ms = 0;
		pin->turn = ++pins->turns;
		return pin;
	}
	return NULL;
}

const struct kv_snapshot *kv_pins_find(struct kv_pins *pins, const struct kv_store *store, uint64_t applied)
{
	const struct kv_pin *pin = find(pins, store, applied);

	return pin == NULL ? NULL : pin->snapshot;
}

const struct kv_snapshot *kv_pins_take(struct kv_pins *pins, struct kv_store *store)
{
	uint64_t applied = store->applied;
	struct kv_pin *known = find(pins, store, applied);
	struct kv_snapshot *snapshot;
	struct kv_pin *oldest = &pins->pins[0]; /* a free one has turn 0 */

	if (known != NULL) {
		known->readers++;
		return known->snapshot;
	}
	snapshot = kv_store_snapshot(store);
	if (snapshot == NULL)
		return NULL;
	for (unsigned i = 1; i < KV_PINS_MAX; i++)
		if (pins->pins[i].turn < oldest->turn)
			oldest = &pins->pins[i];
	drop(pins, oldest);
	*oldest = (struct kv_pin){.snapshot = snapshot,
				  .asked_at = applied,
				  .turn = ++pins->turns,
				  .readers = 1,
				  .replaced_when_taken = store->replaced,
				  .replaced_when_asked = store->replaced};
	return snapshot;
}

/* Moves the stream to the offset, or nearer to it. */
static int seek(struct kv_pins *pins, struct kv_pin *pin, uint64_t offset, uint8_t *buf, size_t capacity)
{
	uint64_t skipped = 0;

	if (pin->stream == NULL || pin->offset > offset) {
		kv_snapshot_stream_free(pin->stream);
		pin->stream = kv_snapshot_stream_new(pin->snapshot);
		pin->offset = 0;
	}
	if (pin->stream == NULL)
		return KV_PINS_MEMORY;
	while (pin->offset < offset && skipped < KV_PIN_SKIP_MAX) {
		uint64_t left = offset - pin->offset;
		size_t size = kv_snapshot_stream_read(pin->stream, buf, left < capacity ? (size_t)left : capacity);

		raft_assert(size > 0); /* the stream is longer than the offset */
		pin->offset += size;
		skipped += size;
	}
	pins->streamed_bytes += skipped;
	return pin->offset == offset ? KV_PINS_OK : KV_PINS_AGAIN;
}

int kv_pins_read(struct kv_pins *pins, const struct kv_store *store, uint64_t applied, uint64_t offset, uint8_t *buf,
		 size_t capacity, size_t *ret_size)
{
	struct kv_pin *pin = find(pins, store, applied);

	raft_assert(capacity > 0);
	*ret_size = 0;
	if (pin == NULL || offset > kv_snapshot_stream_size(pin->snapshot))
		return KV_PINS_GONE;
	int r = seek(pins, pin, offset, buf, capacity);
	if (r != KV_PINS_OK)
		return r;
	*ret_size = kv_snapshot_stream_read(pin->stream, buf, capacity);
	pin->offset += *ret_size;
	pins->streamed_bytes += *ret_size;
	if (*ret_size > 0 && pin->offset == kv_snapshot_stream_size(pin->snapshot))
		kv_pins_finish(pins, applied);
	return KV_PINS_OK;
}
