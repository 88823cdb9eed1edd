#include "kv/protocol/event_log.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <string.h>

#define HEADER_SIZE 16u
#define EVENT_HEADER_SIZE 48u
#define SAME_MS 10000u /* Matching reports from different members count as one event if they are within this time of each other. */

/* An OWN event concerns the member that logs it. A SHARED event concerns the cluster or another member, so several members may log it. */
enum scope { OWN, SHARED };
static const struct {
	const char *name;
	enum scope scope;
} kinds[] = {
	/* Elections */
	{"leader", OWN},
	{"follower", OWN}, /* When the members' event lists are merged, a "follower" event becomes a "leader" event. */
	{"step-down", OWN},
	{"transfer", OWN},
	{"transfer-aborted", OWN},
	{"leader-unreachable", OWN},
	{"no-leader", SHARED},
	{"leader-missing", OWN},
	{"replication-stalled", OWN},
	/* Events about the disk and memory */
	{"data-deleted", OWN},
	{"disk-full", OWN},
	{"disk-has-room", OWN},
	{"disk-stalled", OWN},
	{"watchdog-withheld", OWN},
	{"damaged", OWN},
	{"store-full", SHARED},
	{"store-has-room", SHARED},
	{"log-outgrown", OWN},
	{"snapshot-no-room", OWN},
	{"snapshot-installed", OWN},
	/* Members */
	{"ready", OWN},
	{"blank", OWN},
	{"peer-down", SHARED},
	{"follower-missing", OWN},
	{"follower-back", OWN},
	{"founded", OWN},
	{"promoted", OWN},
	{"membership-change", OWN},
	{"removed", OWN},
	{"incarnation-changed", SHARED},
	{"duplicate-member", SHARED},
	{"other-founding", SHARED},
	{"former-data", SHARED},
	{"member-far", SHARED},
	{"member-too-old", SHARED},
	{"level-held", OWN},
	{"far-term", SHARED},
	{"lost-entries", SHARED},
	{"log-conflict", OWN},
	{"diverged", SHARED},
	{"connections-refused", OWN},
	{"open-to-network", OWN},
	{"feature-level", SHARED},
	{"reload-failed", OWN},
	{"restart-needed", OWN},
};
#define N_KINDS (sizeof kinds / sizeof kinds[0])

static bool is_same(const char *a, const char *b)
{
	size_t size = strlen(a);
	return size == strlen(b) && memcmp(a, b, size) == 0;
}

/* Returns the index of the named event in kinds[], or N_KINDS for an unknown name. */
static size_t find_kind(const char *name)
{
	size_t k = 0;
	while (k < N_KINDS && !is_same(kinds[k].name, name))
		k++;
	return k;
}

bool kv_event_log_wants(const char *name)
{
	return find_kind(name) < N_KINDS;
}

/* The list --------------------------------------------------------------------------------------------- */

static void copy_text(char *to, size_t size_max, const char *text, size_t size)
{
	size = size < size_max ? size : size_max;
	memcpy(to, text, size);
	to[size] = '\0';
}

/* Inserts the event in time order. A full list drops its oldest event. */
static void insert(struct kv_event_log *log, const struct kv_logged_event *event)
{
	uint32_t at = log->count;
	while (at > 0 && log->events[at - 1].at_ms > event->at_ms)
		at--;
	if (log->count == KV_EVENT_LOG_MAX) {
		if (at == 0)
			return;
		at--;
		memmove(log->events, log->events + 1, at * sizeof *event);
	} else {
		memmove(log->events + at + 1, log->events + at, (log->count - at) * sizeof *event);
		log->count++;
	}
	log->events[at] = *event;
}

void kv_event_log_add(struct kv_event_log *log, const struct kv_logged_event *event)
{
	struct kv_logged_event numbered = *event;
	numbered.number = ++log->newest;
	insert(log, &numbered);
}

void kv_event_log_add_line(struct kv_event_log *log, const char *name, const char *text, const struct kv_logged_event *about)
{
	struct kv_logged_event event = *about;
	if (!kv_event_log_wants(name))
		return;
	copy_text(event.name, KV_EVENT_NAME_MAX, name, strlen(name));
	copy_text(event.text, KV_EVENT_TEXT_MAX, text, strlen(text));
	kv_event_log_add(log, &event);
}

/* Converts a follower's report of a new leader into a "leader" event, because the leader's own report is lost if its process has ended. */
static void convert_to_leader_event(struct kv_logged_event *event)
{
	if (!is_same(event->name, "follower") || event->peer == 0)
		return;
	copy_text(event->name, KV_EVENT_NAME_MAX, "leader", strlen("leader"));
	event->member = event->peer;
	event->leader = event->peer;
	event->peer = 0;
	event->text[0] = '\0';
}

static bool is_near(uint64_t a_ms, uint64_t b_ms)
{
	return a_ms < b_ms ? b_ms - a_ms <= SAME_MS : a_ms - b_ms <= SAME_MS;
}

static bool is_same_event(const struct kv_logged_event *a, const struct kv_logged_event *b)
{
	size_t kind = find_kind(a->name);
	if (!is_same(a->name, b->name))
		return false;
	if (is_same(a->name, "leader"))
		return a->member == b->member && a->term == b->term;
	if (kind < N_KINDS && kinds[kind].scope == SHARED)
		return a->peer == b->peer && is_near(a->at_ms, b->at_ms);
	return a->member == b->member && a->number == b->number;
}

/* Merges a second report of an event into events[k], and keeps the earlier time. */
static void combine(struct kv_event_log *log, uint32_t k, const struct kv_logged_event *event)
{
	struct kv_logged_event known = log->events[k];
	if (known.text[0] == '\0')
		memcpy(known.text, event->text, sizeof known.text);
	if (event->at_ms >= known.at_ms) {
		log->events[k] = known;
		return;
	}
	known.at_ms = event->at_ms;
	log->count--;
	memmove(log->events + k, log->events + k + 1, (log->count - k) * sizeof known);
	insert(log, &known);
}

static void add(struct kv_event_log *log, struct kv_logged_event *event)
{
	convert_to_leader_event(event);
	for (uint32_t k = 0; k < log->count; k++) {
		if (is_same_event(&log->events[k], event)) {
			combine(log, k, event);
			return;
		}
	}
	insert(log, event);
}

/* Encoding --------------------------------------------------------------------------------------------- */

void kv_event_log_request_encode(uint8_t *body, uint64_t after)
{
	put_le64(body, after);
}

bool kv_event_log_request_decode(const uint8_t *body, size_t size, uint64_t *ret_after)
{
	if (size != KV_EVENT_LOG_BODY_SIZE)
		return false;
	*ret_after = get_le64(body);
	return true;
}

size_t kv_event_log_size(const struct kv_event_log *log, uint64_t after)
{
	size_t size = HEADER_SIZE;
	for (uint32_t k = 0; k < log->count; k++)
		if (log->events[k].number > after)
			size += EVENT_HEADER_SIZE + strlen(log->events[k].name) + strlen(log->events[k].text);
	return size;
}

static uint8_t *encode_event(uint8_t *at, const struct kv_logged_event *event, uint64_t now_ms)
{
	size_t name_size = strlen(event->name);
	size_t text_size = strlen(event->text);
	raft_assert(name_size <= KV_EVENT_NAME_MAX && text_size <= KV_EVENT_TEXT_MAX);
	memset(at, 0, EVENT_HEADER_SIZE);
	put_le64(at, event->number);
	put_le64(at + 8, now_ms > event->at_ms ? now_ms - event->at_ms : 0);
	put_le64(at + 16, event->term);
	put_le64(at + 24, event->leader);
	put_le64(at + 32, event->peer);
	at[40] = event->level;
	at[41] = (uint8_t)name_size;
	put_le16(at + 42, (uint16_t)text_size);
	at += EVENT_HEADER_SIZE;
	memcpy(at, event->name, name_size);
	memcpy(at + name_size, event->text, text_size);
	return at + name_size + text_size;
}

void kv_event_log_encode(uint8_t *data, const struct kv_event_log *log, uint64_t after, uint64_t now_ms)
{
	uint8_t *at = data + HEADER_SIZE;
	uint32_t n = 0;
	for (uint32_t k = 0; k < log->count; k++) {
		if (log->events[k].number <= after)
			continue;
		at = encode_event(at, &log->events[k], now_ms);
		n++;
	}
	memset(data, 0, HEADER_SIZE);
	put_le64(data, log->newest);
	put_le32(data + 8, n);
}

/* Rejects control characters other than newline, because the text is printed on terminals. */
static bool decode_text(char *to, size_t size_max, const uint8_t *from, size_t size)
{
	if (size > size_max)
		return false;
	for (size_t k = 0; k < size; k++)
		if ((from[k] < ' ' && from[k] != '\n') || from[k] == 0x7f)
			return false;
	memcpy(to, from, size);
	to[size] = '\0';
	return true;
}

/* Returns the encoded size of the event, or 0 if it is malformed. */
static size_t decode_event(const uint8_t *at, size_t left, uint64_t now_ms, struct kv_logged_event *ret_event)
{
	if (left < EVENT_HEADER_SIZE || !all_zero(at + 44, 4))
		return 0;
	size_t name_size = at[41], text_size = get_le16(at + 42);
	uint64_t age_ms = get_le64(at + 8);
	if (left - EVENT_HEADER_SIZE < name_size + text_size)
		return 0;
	*ret_event = (struct kv_logged_event){.number = get_le64(at),
					      .at_ms = now_ms > age_ms ? now_ms - age_ms : 0,
					      .term = get_le64(at + 16),
					      .leader = get_le64(at + 24),
					      .peer = get_le64(at + 32),
					      .level = at[40]};
	at += EVENT_HEADER_SIZE;
	if (!decode_text(ret_event->name, KV_EVENT_NAME_MAX, at, name_size) ||
	    !decode_text(ret_event->text, KV_EVENT_TEXT_MAX, at + name_size, text_size))
		return 0;
	return EVENT_HEADER_SIZE + name_size + text_size;
}

/* Decodes the events and adds them to `log`. If `log` is NULL, only validates them. */
static bool walk(struct kv_event_log *log, uint64_t member, const uint8_t *data, size_t size, uint64_t now_ms)
{
	uint32_t n = get_le32(data + 8);
	size_t at = HEADER_SIZE;
	for (uint32_t k = 0; k < n; k++) {
		struct kv_logged_event event;
		size_t event_size = decode_event(data + at, size - at, now_ms, &event);
		if (event_size == 0)
			return false;
		event.member = member;
		if (log != NULL)
			add(log, &event);
		at += event_size;
	}
	return at == size;
}

bool kv_event_log_merge(struct kv_event_log *log, uint64_t member, const uint8_t *data, size_t size, uint64_t now_ms, uint64_t *ret_newest)
{
	if (size < HEADER_SIZE || !all_zero(data + 12, 4) || !walk(NULL, member, data, size, now_ms))
		return false;
	(void)walk(log, member, data, size, now_ms);
	*ret_newest = get_le64(data);
	return true;
}
