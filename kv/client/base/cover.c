#include "kv/client/base/cover.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"

#include <string.h>

struct kv_watch_prefix cover_get(const struct cover *cover, unsigned number)
{
	raft_assert(number < cover->n);
	const struct cover_prefix *prefix = &cover->prefixes[number];
	return (struct kv_watch_prefix){.bytes = prefix->bytes, .size = prefix->size, .kind = prefix->kind};
}

static void store(struct cover *cover, unsigned number, struct kv_watch_prefix prefix)
{
	struct cover_prefix *to = &cover->prefixes[number];
	to->size = prefix.size;
	to->kind = prefix.kind;
	put_bytes(to->bytes, prefix.bytes, prefix.size);
}

static int compare(struct kv_watch_prefix a, struct kv_watch_prefix b)
{
	if (a.kind != b.kind)
		return a.kind - b.kind;
	size_t size = min_u64(a.size, b.size);
	int order = size > 0 ? memcmp(a.bytes, b.bytes, size) : 0;
	return order != 0 ? order : a.size - b.size;
}

static bool includes(struct kv_watch_prefix broad, struct kv_watch_prefix narrow)
{
	return broad.kind == narrow.kind && broad.size <= narrow.size &&
	       (broad.size == 0 || memcmp(broad.bytes, narrow.bytes, broad.size) == 0);
}

/* Returns the number of the first prefix that is sorted after `prefix`. Only the one before it can include `prefix`. */
static unsigned find_next(const struct cover *cover, struct kv_watch_prefix prefix)
{
	unsigned low = 0, high = cover->n;
	while (low < high) {
		unsigned middle = (low + high) / 2;
		if (compare(cover_get(cover, middle), prefix) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

bool cover_has(const struct cover *cover, struct kv_watch_prefix prefix)
{
	unsigned next = find_next(cover, prefix);
	return next > 0 && includes(cover_get(cover, next - 1), prefix);
}

/* Removes the prefixes that the one with this number includes. They follow it directly. */
static void remove_included(struct cover *cover, unsigned number)
{
	unsigned kept = number + 1, next = kept;
	while (next < cover->n && includes(cover_get(cover, number), cover_get(cover, next)))
		next++;
	if (next == kept)
		return;
	for (; next < cover->n; next++)
		store(cover, kept++, cover_get(cover, next));
	cover->n = kept;
}

/* Returns the size of the common beginning, or -1 if the kinds differ. */
static int common_size(const struct cover_prefix *a, const struct cover_prefix *b)
{
	int size = 0, size_max = (int)min_u64(a->size, b->size);
	while (size < size_max && a->bytes[size] == b->bytes[size])
		size++;
	return a->kind == b->kind ? size : -1;
}

static void merge_closest(struct cover *cover)
{
	unsigned best = 0;
	int best_size = -1;
	for (unsigned k = 0; k + 1 < cover->n; k++) {
		int size = common_size(&cover->prefixes[k], &cover->prefixes[k + 1]);
		if (size > best_size) {
			best = k;
			best_size = size;
		}
	}
	raft_assert(best_size >= 0); /* There are more prefixes than kinds. */
	/* The loop chose the first of the closest pairs, so the shortened prefix includes none before it. */
	cover->prefixes[best].size = (uint16_t)best_size;
	remove_included(cover, best);
}

bool cover_add(struct cover *cover, struct kv_watch_prefix prefix)
{
	raft_assert(prefix.size <= KV_KEY_SIZE_MAX && cover->n <= KV_WATCH_PREFIXES_MAX);
	if (cover_has(cover, prefix))
		return false;
	unsigned number = find_next(cover, prefix);
	for (unsigned k = cover->n++; k > number; k--)
		store(cover, k, cover_get(cover, k - 1));
	store(cover, number, prefix);
	remove_included(cover, number);
	if (cover->n > KV_WATCH_PREFIXES_MAX)
		merge_closest(cover);
	return true;
}

void cover_add_all(struct cover *cover, const struct cover *from)
{
	for (unsigned k = 0; k < from->n; k++)
		(void)cover_add(cover, cover_get(from, k));
}

void cover_copy(struct cover *cover, const struct cover *from)
{
	cover->n = from->n;
	for (unsigned k = 0; k < from->n; k++)
		store(cover, k, cover_get(from, k));
}

bool cover_equals(const struct cover *a, const struct cover *b)
{
	bool same = a->n == b->n;
	for (unsigned k = 0; same && k < a->n; k++)
		same = compare(cover_get(a, k), cover_get(b, k)) == 0;
	return same;
}
