/*
 * What travels in a log entry: one command of the store, encoded. Pure functions over bytes.
 *
 * Little-endian, fixed header of 48 bytes, then the key, then the value:
 *
 *   offset size field
 *   0      1    version: 1, 2 if the command has a nonce, 3 for KV_TRANSACTION and KV_EXPIRE; from 4 on the feature level that it needs
 *   1      1    operation (enum kv_operation)
 *   2      2    key size
 *   4      4    value size
 *   8      8    session id (0: no session, for KV_REGISTER)
 *   16     8    sequence number in the session, from 1
 *   24     8    acknowledged: the client has the replies of all sequence numbers below this
 *   32     8    expected revision (KV_CAS; 0: the key must not exist); KV_LEASE: the lease; KV_REGISTER, version 1: any number
 *   40     8    version 2: nonce of the session, never 0. From version 3 on: nonce of the session, or 0. Version 1: reserved, zero
 *
 * The entry itself is protected by the checksum of its log record.
 */
#ifndef KV_COMMAND_H
#define KV_COMMAND_H

#include "kv/store/limits.h"

#include "daemon/base/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_COMMAND_VERSION 1u
#define KV_COMMAND_VERSION_NONCE 2u
#define KV_COMMAND_VERSION_TRANSACTION 3u
#define KV_COMMAND_VERSION_MAX 5u
#define KV_COMMAND_LEVEL_NONCE 3u /* feature level from which a command with a nonce may be in the log */
#define KV_COMMAND_LEVEL_LEASE 4u /* the same for KV_LEASE, and for steps with leases */
#define KV_COMMAND_LEVEL_MESSAGE                                                                                       \
	5u /* the same for steps that publish, list keys, compare numbers or depend on the step before */
#define KV_COMMAND_HEADER_SIZE 48u
#define KV_COMMAND_SIZE_MAX RAFT_ENTRY_SIZE_MAX

enum kv_operation {
	KV_REGISTER = 1, /* opens a session; its id is the index of the entry */
	KV_PUT = 2,
	KV_DELETE = 3,
	KV_CAS = 4,
	KV_NOTHING = 5,	    /* takes a sequence number and changes nothing: fills the place of an abandoned request */
	KV_TRANSACTION = 6, /* the value is a sequence of steps: transaction.h */
	/* Removes keys whose deadline is not after the time of the entry, and keys whose lease has ended. Only a leader proposes it. */
	KV_EXPIRE = 7,
	/* Value: a number of ms, u32. The lease `expected` ends so long after this entry, by lease time (lease.h); `expected` 0: opens one.
	 * 0 ms end it at once. revision of the reply: the lease. KV_NOT_FOUND: there is no such lease any more, or too many exist. */
	KV_LEASE = 8,
	/* Adds `expected`, a signed number of ms, to every deadline. A leader proposes it in the entry that steps the time by as much. */
	KV_MOVE_DEADLINES = 9,
};
const char *kv_operation_name(uint8_t operation); /* "put" …, or NULL */

struct kv_command {
	uint8_t operation;
	uint64_t session;
	uint64_t sequence;
	uint64_t acknowledged;
	uint64_t expected; /* KV_CAS: revision; KV_LEASE: the lease */
	/* Random number that the client chose when it registered the session; 0: none. A session number may be given out
	 * again after a cluster was founded anew or restored, to another client with another nonce. */
	uint64_t nonce;
	const uint8_t *key; /* not owned */
	uint16_t key_size;
	const uint8_t *value; /* not owned */
	uint32_t value_size;
	uint8_t steps_level; /* KV_TRANSACTION: as kv_steps_check says. Set by the decoder; kv_command_encode finds out by itself */
};

/* Why a command cannot be decoded. The store answers such an entry with KV_BAD_COMMAND on every member alike. */
enum kv_decode_result {
	KV_DECODE_OK = 0,
	KV_DECODE_SHORT = 1,   /* lengths do not match the bytes */
	KV_DECODE_VERSION = 2, /* newer than this program knows */
	KV_DECODE_FORMAT =
		3, /* unknown operation, a size over the limit, an empty key, a set reserved byte, a wrong step */
};

/* The feature level from which the command may be in the log: members of a lower level cannot decode it. */
unsigned kv_command_level(const struct kv_command *command);
/* KV_LEASE: what the value says. */
#define KV_LEASE_VALUE_SIZE 4u
uint32_t kv_command_lease_ms(const struct kv_command *command);
size_t kv_command_size(const struct kv_command *command);
void kv_command_encode(const struct kv_command *command, uint8_t *buf);		      /* kv_command_size bytes */
int kv_command_decode(const uint8_t *buf, size_t len, struct kv_command *ret_command) /* points into buf */
	__attribute__((warn_unused_result));

/* The key of an encoded command, or of a transaction's first step, without a look at the rest. False: it has none, or is too short. */
bool kv_command_peek_key(const uint8_t *buf, size_t len, const uint8_t **ret_key, uint16_t *ret_size);

#endif
