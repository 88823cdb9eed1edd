/*
 * The event log is a list of a cluster's recent events: elections, alarms and membership changes. Each member keeps the events that it has
 * logged. Bridges and raftctl merge the lists of all members, and remove duplicates. The caller passes in times as monotonic milliseconds.
 *
 * This code must not depend on what the events mean. systemd/raft.catalog explains them.
 */
#ifndef RAFT_KV_KV_PROTOCOL_EVENT_LOG_H
#define RAFT_KV_KV_PROTOCOL_EVENT_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_EVENT_LOG_MAX 48u /* An event list holds this many events. When it is full, the oldest event is dropped. */
#define KV_EVENT_NAME_MAX 31u
#define KV_EVENT_TEXT_MAX 319u

struct kv_logged_event {
	uint64_t number; /* per-member sequence number, which keeps increasing across restarts */
	uint64_t at_ms;	 /* time of the event, on the clock of the process that holds this list */
	uint64_t member; /* id of the member that logged the event; 0 for a bridge */
	uint64_t term;	 /* `term`, `leader` and `peer` are each 0 if the event does not involve one */
	uint64_t leader;
	uint64_t peer;
	uint8_t level; /* syslog priority */
	bool told;     /* set by raftctl once it has printed the event */
	char name[KV_EVENT_NAME_MAX + 1];
	char text[KV_EVENT_TEXT_MAX + 1]; /* the journal message; empty if the event is known only from another member's report */
};

struct kv_event_log {
	uint64_t newest; /* the sequence number that kv_event_log_add assigned last */
	uint32_t count;
	struct kv_logged_event events[KV_EVENT_LOG_MAX]; /* the oldest first */
};

/* Returns true if journal events with this name (common/service/messages.c) are kept in the event list. */
bool kv_event_log_wants(const char *name);
/* Adds an event of this process, and gives it the next sequence number. */
void kv_event_log_add(struct kv_event_log *log, const struct kv_logged_event *event);
/* Adds a journal line of this process as an event, if kv_event_log_wants(name). A long text is truncated. `about` supplies the other
 * fields. */
void kv_event_log_add_line(struct kv_event_log *log, const char *name, const char *text, const struct kv_logged_event *about);

/* The body of KV_REQUEST_STORY is a u64: the number of the newest event that the client knows, or 0.
 * The reply is KV_ANSWER_OK with newest u64, count u32 and 4 zero bytes. Each newer event follows as number u64, age_ms u64, term u64,
 * leader u64, peer u64, level u8, name size u8, text size u16, 4 zero bytes, name, text (unpadded). */
#define KV_EVENT_LOG_BODY_SIZE 8u
void kv_event_log_request_encode(uint8_t *body, uint64_t after);
bool kv_event_log_request_decode(const uint8_t *body, size_t size, uint64_t *ret_after);
size_t kv_event_log_size(const struct kv_event_log *log, uint64_t after);
void kv_event_log_encode(uint8_t *data, const struct kv_event_log *log, uint64_t after,
			 uint64_t now_ms); /* Writes kv_event_log_size() bytes. */

/*
 * Merges a member's reply into `log`. *ret_newest is the event number to send in the next request. Returns false and adds nothing if the
 * reply is malformed.
 */
bool kv_event_log_merge(struct kv_event_log *log, uint64_t member, const uint8_t *data, size_t size, uint64_t now_ms, uint64_t *ret_newest);

#endif
