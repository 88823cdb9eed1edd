/*
 * Encodes and decodes the store's commands. Each log entry holds one command. The functions have no side effects.
 *
 * A command is a little-endian header of 48 bytes, followed by the key, the value and optionally the author (author.h):
 *
 *   offset size field
 *   0      1    version: 1, 2 if the command has a nonce, 3 for KV_TRANSACTION and KV_EXPIRE; from 4 on the feature level that it needs
 *               Versions 8 to 11 are the marks of kv_command_mark, which adds 128 for a stalled entry. A client's request has
 *               version 9 only if it is an atomic transaction.
 *   1      1    operation (enum kv_operation)
 *   2      2    key size
 *   4      4    value size
 *   8      8    session id (0: no session, for KV_REGISTER)
 *   16     8    sequence number in the session, from 1
 *   24     8    acknowledged: the client has the replies of all sequence numbers below this
 *   32     8    expected revision (KV_CAS; 0: the key must not exist); KV_LEASE: the lease; KV_REGISTER, version 1: any number
 *               KV_PUT, KV_DELETE: the fencing token, if the sender holds the key as a lock
 *   40     8    version 2: nonce of the session, never 0. From version 3 on: nonce of the session, or 0. Version 1: reserved, zero
 *
 * The entry itself is protected by the checksum of its log record.
 */
#ifndef RAFT_KV_KV_FORMAT_COMMAND_H
#define RAFT_KV_KV_FORMAT_COMMAND_H

#include "kv/format/author.h"
#include "kv/format/limits.h"

#include "common/base/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_COMMAND_VERSION 1u
#define KV_COMMAND_VERSION_NONCE 2u
#define KV_COMMAND_VERSION_TRANSACTION 3u
#define KV_COMMAND_VERSION_MAX 11u
#define KV_COMMAND_LEVEL_NONCE 3u      /* minimum feature level for commands with a nonce */
#define KV_COMMAND_LEVEL_LEASE 4u      /* minimum feature level for KV_LEASE and for steps that use leases */
#define KV_COMMAND_LEVEL_MESSAGE 5u    /* minimum feature level for KV_STEP_PUBLISH, KV_STEP_KEYS, KV_IF_ABOVE and KV_STEP_THEN */
#define KV_COMMAND_LEVEL_ATTRIBUTES 7u /* minimum feature level for client leases, attributes and KV_CONVERT_HTTP */
#define KV_COMMAND_LEVEL_AUTHOR 7u     /* minimum feature level for commands with an author */
#define KV_COMMAND_LEVEL_APPS 7u       /* minimum feature level for KV_SET_APPS */
#define KV_COMMAND_LEVEL_MARK 8u       /* minimum feature level for kv_command_mark */
#define KV_COMMAND_LEVEL_LOCK_TTL 9u   /* minimum feature level for the mark that sets kv_command.keeps_lock_ttl */
#define KV_COMMAND_LEVEL_STRICT 10u    /* minimum feature level for KV_EXPIRE_KEYS, and for the mark that sets kv_command.is_strict */
#define KV_COMMAND_LEVEL_DATABASES 10u /* minimum feature level for KV_SET_EXTENDED_APPS, KV_START_CLUSTER and KV_EVICT */
#define KV_COMMAND_LEVEL_LOCKS 11u     /* minimum feature level for the mark that sets kv_command.protects_locks */
#define KV_COMMAND_LEVEL_LAG 11u       /* minimum feature level for KV_RECORD_LAG */
#define KV_COMMAND_HEADER_SIZE 48u
#define KV_COMMAND_SIZE_MAX RAFT_ENTRY_SIZE_MAX

enum kv_operation {
	KV_REGISTER = 1, /* opens a session, whose id is this entry's log index */
	KV_PUT = 2,
	KV_DELETE = 3,
	KV_CAS = 4,
	KV_NOTHING = 5,	    /* uses up the sequence number of an abandoned request, and changes nothing else */
	KV_TRANSACTION = 6, /* the command's value holds the encoded steps (see transaction.h) */
	/*
	 * Removes the keys whose TTL has expired at the entry's timestamp, or whose lease has ended. Only the leader proposes this command.
	 */
	KV_EXPIRE = 7,
	/* Renews the lease whose id is in `expected`, or opens a new lease if that is 0. The value is the duration in ms (u32), and 0
	 * ends the lease. The reply's revision is the lease id. The reply is KV_NOT_FOUND if the lease has ended, or if too many leases
	 * exist. */
	KV_LEASE = 8,
	/*
	 * Adds a signed number of ms, given in `expected`, to every key's expiry time. The leader proposes this when it corrects the
	 * cluster's time by that amount.
	 */
	KV_MOVE_DEADLINES = 9,
	/* Converts the side keys of HTTP gateways (http_layout.h). The reply's revision is their number. The reply is KV_NOT_FOUND, and
	 * nothing changes, if they need more client leases than are free. Only the leader proposes this
	 * command. */
	KV_CONVERT_HTTP = 10,
	/* Replaces the table of applications (app_table.h) by the value. The reply is KV_CAS_MISMATCH unless `expected` is the version of
	 * the current table. Applications with an unchanged name and prefix keep their extensions. The leader accepts this command only
	 * from operators. */
	KV_SET_APPS = 11,
	/* Removes those keys of the list in the value (key_list.h) whose TTL has run out at the entry's timestamp. The leader proposes this
	 * command for the keys that reads are waiting for. */
	KV_EXPIRE_KEYS = 12,
	/* Works like KV_SET_APPS, but the value has the extensions too (extended_app_table.h), and `expected` is the extended version. */
	KV_SET_EXTENDED_APPS = 13,
	/* Works like KV_CONVERT_HTTP, and also sets kv_app_table.has_databases. Only the leader of a new cluster proposes this command. */
	KV_START_CLUSTER = 14,
	/* Deletes those keys of the list in the value (key_list.h) that are in a declared cache, have no lease, and have at most the
	 * revision `expected`. It stops at KV_REMOVED_KEYS_MAX keys or KV_REMOVED_SIZE_MAX bytes of values. The reply's revision is the
	 * number of deleted keys. Only the leader proposes this command. */
	KV_EVICT = 15,
	/* Records that the entry's timestamp lags behind the hosts' clocks by `expected` ms, which may be 0 (kv_store_lag_ms). Only the
	 * leader proposes this command. */
	KV_RECORD_LAG = 16,
};
const char *kv_operation_name(uint8_t operation); /* returns NULL for an unknown operation */
bool kv_clients_may_send(uint8_t operation);

struct kv_command {
	uint8_t operation;
	uint64_t session;
	uint64_t sequence;
	uint64_t acknowledged;
	uint64_t expected; /* the expected revision for KV_CAS, the lease id for KV_LEASE, or the fencing token of a holder's own write */
	/* A random number that the client chose for its session, or 0. It tells clients apart when a session id is reused after the
	 * cluster was re-created or restored. */
	uint64_t nonce;
	const uint8_t *key; /* not owned */
	uint16_t key_size;
	const uint8_t *value;  /* not owned */
	const uint8_t *author; /* not owned */
	uint32_t value_size;
	uint8_t author_size;	    /* 0: the command has no author */
	bool is_marked, is_stalled; /* Only the leader may set these (kv_command_mark). A stalled entry is also marked. */
	bool keeps_lock_ttl;	    /* The mark is that of level 9, so an unchanged SET keeps the TTL of a held key. */
	/* The mark is that of level 10. The entry first expires the overdue keys that it names, and a transaction that would exceed a size
	 * limit writes nothing. */
	bool is_strict;
	bool protects_locks; /* The mark is that of level 11, so the entry is rejected if it would end a lock that it does not name. */
	/* The decoder sets these fields for a transaction, and the encoder ignores them. */
	uint8_t steps_level;  /* the feature level that the steps need */
	uint8_t http_layouts; /* the union of kv_http_layout_of() over all keys */
	bool steps_write;
	bool is_atomic; /* the first step has KV_STEP_ATOMIC, which `steps_level` does not count */
	/* A step builds a value or a list of keys, which can be larger than the command and than every stored value. */
	bool steps_build_data;
	uint16_t n_steps, n_grants;
	uint16_t n_returning; /* the number of steps that return stored values or keys */
};

/* Reasons why a command cannot be decoded. Every member replies to such an entry with KV_BAD_COMMAND. */
enum kv_decode_result {
	KV_DECODE_OK = 0,
	KV_DECODE_SHORT = 1,   /* the size fields do not match the length of the input */
	KV_DECODE_VERSION = 2, /* the format version is unknown to this program */
	KV_DECODE_FORMAT = 3,  /* unknown operation, size over the limit, empty key, nonzero reserved byte, or invalid step */
};

/* Returns the minimum feature level at which the command may be written to the log. Older members cannot decode it. */
unsigned kv_command_level(const struct kv_command *command);
/* The same without the author, the mark and KV_STEP_ATOMIC. From this level on, a leader accepts the command from a client. */
unsigned kv_command_request_level(const struct kv_command *command);
/* Returns true if the command has a mark that a client must not send. The version of an atomic transaction is no such mark. */
bool kv_command_has_leaders_mark(const struct kv_command *command);
/* The value of a KV_LEASE command is the lease's duration in ms, as a u32. */
#define KV_LEASE_VALUE_SIZE 4u
uint32_t kv_command_lease_ms(const struct kv_command *command);
size_t kv_command_size(const struct kv_command *command);
void kv_command_encode(const struct kv_command *command, uint8_t *buf); /* `buf` must hold kv_command_size() bytes */
/* Writes only the header, for a caller that has built the rest of the command in place. */
void kv_command_encode_header(const struct kv_command *command, uint8_t *buf);
int kv_command_decode(const uint8_t *buf, size_t len, struct kv_command *ret_command) /* the key and value point into `buf` */
	__attribute__((warn_unused_result));
/* Decodes a command without validating it against its operation, so the cost does not grow with the steps of a transaction. */
int kv_command_decode_fields(const uint8_t *buf, size_t len, struct kv_command *ret_command) __attribute__((warn_unused_result));

/* Returns true if the command's operation can have an author, and an entry has space for one of this size. */
bool kv_command_takes_author(const struct kv_command *command, size_t author_size);
/* Turns a client's request, which was decoded into `command`, into an entry whose author has this fingerprint. Returns the size,
 * which exceeds the request's by at most KV_AUTHOR_HEADER_SIZE. */
size_t kv_command_make_entry(const struct kv_command *command, const uint8_t *request, const uint8_t fingerprint[KV_FINGERPRINT_SIZE],
			     uint8_t *entry);

/*
 * Marks a valid entry for a log of this feature level, because the store does not know the level. A marked transaction follows the rules
 * of level 8 or 9 for leases (kv/README.md), and an unmarked one keeps those of level 7 for ever. A stalled entry does not advance lease
 * time. From level 10 on, every write gets the mark of a strict entry, and from level 11 on the mark that also protects locks.
 */
void kv_command_mark(uint8_t *entry, unsigned level, bool is_stalled);

/* Finds the key of an encoded command, or of a transaction's first step, without validating the rest. Returns false if there is no key. */
bool kv_command_peek_key(const uint8_t *buf, size_t len, const uint8_t **ret_key, uint16_t *ret_size);

#endif
