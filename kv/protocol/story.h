/*
 * What happened to a cluster lately: elections, alarms and changes of its members, as a list of events. A member keeps what its own
 * journal says about them. A bridge and raftctl put the lists of all members together, where an event that several members have seen
 * stands once. Pure: times come from the caller, as milliseconds of a clock that never goes back.
 *
 * What this must not know: what the events mean; systemd/raft.catalog explains them.
 */
#ifndef KV_STORY_H
#define KV_STORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_STORY_EVENTS_MAX 48u /* older ones are forgotten */
#define KV_EVENT_NAME_MAX 31u
#define KV_EVENT_TEXT_MAX 319u

struct kv_story_event {
	uint64_t number; /* in the list of its member: it grows, also over a restart */
	uint64_t at_ms;	 /* by the clock of the process that holds the list */
	uint64_t member; /* that wrote the line; 0: a bridge */
	uint64_t term;	 /* 0: none, as in the next two */
	uint64_t leader;
	uint64_t peer;
	uint8_t level; /* syslog number */
	bool told;     /* the reader's: it has shown this event */
	char name[KV_EVENT_NAME_MAX + 1];
	char text[KV_EVENT_TEXT_MAX + 1]; /* the line of the journal; empty: another member has seen it */
};

struct kv_story {
	uint64_t newest; /* number of the event that was added last by kv_story_note */
	uint32_t count;
	struct kv_story_event events[KV_STORY_EVENTS_MAX]; /* the oldest first */
};

/* Whether lines with this event (daemon/service/messages.c) belong to the story. */
bool kv_story_wants(const char *name);
/* Adds an event of this process. Its number follows the last one. */
void kv_story_note(struct kv_story *story, const struct kv_story_event *event);
/* The same for a line of this process's journal, if its event belongs to the story. A long text is cut. about: the rest of the event. */
void kv_story_note_line(struct kv_story *story, const char *name, const char *text, const struct kv_story_event *about);

/* Body of KV_REQUEST_STORY: number u64 of the newest event known, 0: none.
 * Reply: KV_ANSWER_OK with newest u64, count u32, 4 zero; then for each newer event: number u64, age_ms u64, term u64, leader u64, peer u64,
 * level u8, name size u8, text size u16, 4 zero, name, text (unpadded). */
#define KV_STORY_BODY_SIZE 8u
void kv_story_request_encode(uint8_t *body, uint64_t after);
bool kv_story_request_decode(const uint8_t *body, size_t size, uint64_t *ret_after);
size_t kv_story_size(const struct kv_story *story, uint64_t after);
void kv_story_encode(uint8_t *data, const struct kv_story *story, uint64_t after,
		     uint64_t now_ms); /* kv_story_size bytes */

/* Adds what a member has answered, and returns true with the number to ask after next. False: the bytes are malformed, and nothing was
 * added. */
bool kv_story_merge(struct kv_story *story, uint64_t member, const uint8_t *data, size_t size, uint64_t now_ms,
		    uint64_t *ret_newest);

#endif
