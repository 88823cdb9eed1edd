/*
 * Encodes and decodes the store's commands, in the format described in command.h.
 *
 * This code knows nothing of the store. Decoding depends only on the input bytes, so that all members get identical results.
 */
#include "kv/format/command.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "kv/format/extended_app_table.h"
#include "kv/format/key_list.h"
#include "kv/format/transaction.h"

enum {
	OFFSET_VERSION = 0,
	OFFSET_OPERATION = 1,
	OFFSET_KEY_SIZE = 2,
	OFFSET_VALUE_SIZE = 4,
	OFFSET_SESSION = 8,
	OFFSET_SEQUENCE = 16,
	OFFSET_ACKNOWLEDGED = 24,
	OFFSET_EXPECTED = 32,
	OFFSET_NONCE = 40,
	NONCE_SIZE = 8,
	VERSION_STALLED = 128, /* This is added to the version of a mark. */
};
_Static_assert(OFFSET_NONCE + NONCE_SIZE == KV_COMMAND_HEADER_SIZE, "the header is as long as command.h says");
_Static_assert(KV_KEY_SIZE_MAX <= UINT16_MAX, "a key's size fits its field");

static const struct {
	const char *name;
	uint8_t level;
	bool from_clients; /* Without this, only the leader may create the command. */
} commands[UINT8_MAX + 1] = {
	[KV_REGISTER] = {"register", 1, true},
	[KV_PUT] = {"put", 1, true},
	[KV_DELETE] = {"delete", 1, true},
	[KV_CAS] = {"cas", 1, true},
	[KV_NOTHING] = {"nothing", 1, true},
	[KV_TRANSACTION] = {"txn", 3, true},
	[KV_EXPIRE] = {"expire", 3, false},
	[KV_LEASE] = {"lease", 4, true},
	[KV_MOVE_DEADLINES] = {"move-deadlines", 5, false},
	[KV_CONVERT_HTTP] = {"convert-http", 7, false},
	[KV_SET_APPS] = {"set-applications", KV_COMMAND_LEVEL_APPS, false},
	[KV_EXPIRE_KEYS] = {"expire-keys", KV_COMMAND_LEVEL_STRICT, false},
	[KV_SET_EXTENDED_APPS] = {"set-extended-applications", KV_COMMAND_LEVEL_DATABASES, false},
	[KV_START_CLUSTER] = {"start-cluster", KV_COMMAND_LEVEL_DATABASES, false},
	[KV_EVICT] = {"evict", KV_COMMAND_LEVEL_DATABASES, false},
	[KV_RECORD_LAG] = {"record-lag", KV_COMMAND_LEVEL_LAG, false},
};

const char *kv_operation_name(uint8_t operation)
{
	return commands[operation].name;
}

bool kv_clients_may_send(uint8_t operation)
{
	return commands[operation].from_clients;
}

unsigned kv_command_request_level(const struct kv_command *command)
{
	uint64_t level = max_u64(commands[command->operation].level, command->steps_level);

	return (unsigned)max_u64(level, command->nonce != 0 ? KV_COMMAND_LEVEL_NONCE : RAFT_LEVEL_MIN);
}

bool kv_command_has_leaders_mark(const struct kv_command *command)
{
	return command->is_stalled || command->is_strict || (command->is_marked && !command->is_atomic);
}

unsigned kv_command_level(const struct kv_command *command)
{
	if (command->protects_locks)
		return KV_COMMAND_LEVEL_LOCKS;
	if (command->operation == KV_RECORD_LAG)
		return KV_COMMAND_LEVEL_LAG;
	if (command->is_strict)
		return KV_COMMAND_LEVEL_STRICT;
	if (command->is_atomic)
		return RAFT_LEVEL_ATOMIC;
	if (command->keeps_lock_ttl)
		return KV_COMMAND_LEVEL_LOCK_TTL;
	if (command->is_marked || command->is_stalled)
		return KV_COMMAND_LEVEL_MARK;
	return (unsigned)max_u64(kv_command_request_level(command), command->author_size > 0 ? KV_COMMAND_LEVEL_AUTHOR : RAFT_LEVEL_MIN);
}

static uint8_t version_of(const struct kv_command *command)
{
	unsigned level = kv_command_level(command);

	if (command->is_stalled)
		return (uint8_t)(level + VERSION_STALLED);
	if (level >= KV_COMMAND_LEVEL_LEASE)
		return (uint8_t)level;
	if (commands[command->operation].level == KV_COMMAND_VERSION_TRANSACTION)
		return KV_COMMAND_VERSION_TRANSACTION;
	return command->nonce != 0 ? KV_COMMAND_VERSION_NONCE : KV_COMMAND_VERSION;
}

static uint32_t value_size_max(uint8_t operation)
{
	bool has_list = operation == KV_TRANSACTION || operation == KV_EXPIRE_KEYS || operation == KV_EVICT;

	return has_list ? KV_STEPS_SIZE_MAX : KV_VALUE_SIZE_MAX;
}

static size_t author_offset(const struct kv_command *command)
{
	return (size_t)KV_COMMAND_HEADER_SIZE + command->key_size + command->value_size;
}

size_t kv_command_size(const struct kv_command *command)
{
	return author_offset(command) + command->author_size;
}

static bool is_write(uint8_t operation)
{
	return operation == KV_PUT || operation == KV_DELETE || operation == KV_CAS || operation == KV_TRANSACTION;
}

bool kv_command_takes_author(const struct kv_command *command, size_t author_size)
{
	return is_write(command->operation) && author_offset(command) + author_size <= KV_COMMAND_SIZE_MAX;
}

size_t kv_command_make_entry(const struct kv_command *command, const uint8_t *request, const uint8_t fingerprint[KV_FINGERPRINT_SIZE],
			     uint8_t *entry)
{
	struct kv_command logged = *command;
	uint8_t *author = entry + author_offset(command);

	memcpy(entry, request, kv_command_size(command));
	if (logged.author_size == 0 && kv_command_takes_author(command, KV_AUTHOR_HEADER_SIZE))
		logged.author_size = kv_author_encode(&(struct kv_user){.has_uid = false}, author);
	if (logged.author_size > 0)
		memcpy(author, fingerprint, KV_FINGERPRINT_SIZE);
	if (logged.author_size != command->author_size)
		entry[OFFSET_VERSION] = version_of(&logged);
	return kv_command_size(&logged);
}

void kv_command_mark(uint8_t *entry, unsigned level, bool is_stalled)
{
	bool is_transaction = entry[OFFSET_OPERATION] == KV_TRANSACTION;
	unsigned mark = is_transaction && level >= KV_COMMAND_LEVEL_LOCK_TTL ? KV_COMMAND_LEVEL_LOCK_TTL : KV_COMMAND_LEVEL_MARK;

	if (level < KV_COMMAND_LEVEL_MARK)
		return;
	if (level >= KV_COMMAND_LEVEL_STRICT)
		mark = KV_COMMAND_LEVEL_STRICT;
	if (level >= KV_COMMAND_LEVEL_LOCKS && is_write(entry[OFFSET_OPERATION]))
		mark = KV_COMMAND_LEVEL_LOCKS;
	if (is_stalled)
		entry[OFFSET_VERSION] = (uint8_t)(mark + VERSION_STALLED);
	else if (level >= KV_COMMAND_LEVEL_STRICT ? is_write(entry[OFFSET_OPERATION]) : is_transaction)
		entry[OFFSET_VERSION] = (uint8_t)mark;
}

void kv_command_encode_header(const struct kv_command *command, uint8_t *buf)
{
	struct kv_command copy = *command;

	raft_assert(command->key_size <= KV_KEY_SIZE_MAX);
	raft_assert(command->value_size <= value_size_max(command->operation));
	if (command->operation == KV_TRANSACTION)
		(void)kv_steps_check(command->value, command->value_size, &copy.steps_level);
	copy.is_atomic = command->operation == KV_TRANSACTION && kv_steps_are_atomic(command->value, command->value_size);

	buf[OFFSET_VERSION] = version_of(&copy);
	buf[OFFSET_OPERATION] = command->operation;
	put_le16(buf + OFFSET_KEY_SIZE, command->key_size);
	put_le32(buf + OFFSET_VALUE_SIZE, command->value_size);
	put_le64(buf + OFFSET_SESSION, command->session);
	put_le64(buf + OFFSET_SEQUENCE, command->sequence);
	put_le64(buf + OFFSET_ACKNOWLEDGED, command->acknowledged);
	put_le64(buf + OFFSET_EXPECTED, command->expected);
	put_le64(buf + OFFSET_NONCE, command->nonce);
}

void kv_command_encode(const struct kv_command *command, uint8_t *buf)
{
	kv_command_encode_header(command, buf);
	put_bytes(buf + KV_COMMAND_HEADER_SIZE, command->key, command->key_size);
	put_bytes(buf + KV_COMMAND_HEADER_SIZE + command->key_size, command->value, command->value_size);
	put_bytes(buf + author_offset(command), command->author, command->author_size);
}

static bool has_no_session(const struct kv_command *command)
{
	return command->session == 0 && command->sequence == 0 && command->acknowledged == 0 && command->nonce == 0;
}

/* Returns true if the command has exactly the fields that its operation uses. A command with an unused field set is malformed. */
static bool parts_fit_operation(const struct kv_command *command)
{
	switch ((enum kv_operation)command->operation) {
	case KV_REGISTER:
		return command->key_size == 0 && command->value_size == 0 && command->session == 0;
	case KV_PUT:
	case KV_CAS:
		return command->key_size > 0;
	case KV_DELETE:
		return command->key_size > 0 && command->value_size == 0;
	case KV_NOTHING:
		return command->key_size == 0 && command->value_size == 0;
	case KV_TRANSACTION:
		return command->key_size == 0 && command->expected == 0;
	case KV_EXPIRE:
	case KV_CONVERT_HTTP:
	case KV_MOVE_DEADLINES:
		return command->key_size == 0 && command->value_size == 0 &&
		       (command->expected != 0) == (command->operation == KV_MOVE_DEADLINES) && has_no_session(command);
	case KV_START_CLUSTER:
		return command->is_strict && command->key_size == 0 && command->value_size == 0 && command->expected == 0 &&
		       has_no_session(command);
	case KV_RECORD_LAG:
		return command->key_size == 0 && command->value_size == 0 && command->expected <= INT64_MAX && has_no_session(command);
	case KV_SET_APPS:
		return command->key_size == 0 && has_no_session(command) && kv_app_table_is_valid(command->value, command->value_size);
	case KV_SET_EXTENDED_APPS:
		return command->is_strict && command->key_size == 0 && has_no_session(command) &&
		       kv_extended_apps_are_valid(command->value, command->value_size);
	case KV_EXPIRE_KEYS:
	case KV_EVICT:
		return command->is_strict && command->key_size == 0 && (command->expected != 0) == (command->operation == KV_EVICT) &&
		       has_no_session(command) &&
		       kv_key_list_is_valid((struct kv_key_list){.cursor = command->value, .size = command->value_size});
	case KV_LEASE:
		return command->key_size == 0 && command->value_size == KV_LEASE_VALUE_SIZE;
	}
	return false;
}

uint32_t kv_command_lease_ms(const struct kv_command *command)
{
	raft_assert(command->operation == KV_LEASE && command->value_size == KV_LEASE_VALUE_SIZE);
	return get_le32(command->value);
}

static bool value_fits_operation(struct kv_command *command)
{
	if (command->operation == KV_TRANSACTION)
		return kv_steps_summarize(command);
	if (command->operation == KV_LEASE)
		return kv_command_lease_ms(command) <= KV_LEASE_MAX_MS && (kv_command_lease_ms(command) > 0 || command->expected != 0);
	return true;
}

/* Returns false if the bytes after the value are neither empty nor an author that the command may have. */
static bool decode_author(const uint8_t *rest, size_t size, struct kv_command *command)
{
	if (size == 0)
		return true;
	command->author = rest;
	command->author_size = (uint8_t)size;
	return kv_author_is_valid(rest, size) && kv_command_takes_author(command, size);
}

int kv_command_decode_fields(const uint8_t *buf, size_t len, struct kv_command *ret_command)
{
	struct kv_command command;

	if (len < 1)
		return KV_DECODE_SHORT;
	uint8_t version = buf[OFFSET_VERSION];
	bool is_stalled = version >= VERSION_STALLED + KV_COMMAND_LEVEL_MARK;
	unsigned level = is_stalled ? (unsigned)(version - VERSION_STALLED) : version;
	if (level < KV_COMMAND_VERSION || level > KV_COMMAND_VERSION_MAX)
		return KV_DECODE_VERSION;
	if (len < KV_COMMAND_HEADER_SIZE)
		return KV_DECODE_SHORT;
	command = (struct kv_command){
		.operation = buf[OFFSET_OPERATION],
		.session = get_le64(buf + OFFSET_SESSION),
		.sequence = get_le64(buf + OFFSET_SEQUENCE),
		.acknowledged = get_le64(buf + OFFSET_ACKNOWLEDGED),
		.expected = get_le64(buf + OFFSET_EXPECTED),
		.nonce = get_le64(buf + OFFSET_NONCE),
		.key_size = get_le16(buf + OFFSET_KEY_SIZE),
		.value_size = get_le32(buf + OFFSET_VALUE_SIZE),
		.is_marked = level >= KV_COMMAND_LEVEL_MARK,
		.is_stalled = is_stalled,
		.keeps_lock_ttl = level >= KV_COMMAND_LEVEL_LOCK_TTL,
		.is_strict = level >= KV_COMMAND_LEVEL_STRICT,
		.protects_locks = level >= KV_COMMAND_LEVEL_LOCKS,
	};
	if (kv_operation_name(command.operation) == NULL || command.key_size > KV_KEY_SIZE_MAX ||
	    command.value_size > value_size_max(command.operation))
		return KV_DECODE_FORMAT;
	if (len < author_offset(&command) || !decode_author(buf + author_offset(&command), len - author_offset(&command), &command))
		return KV_DECODE_SHORT;
	command.key = buf + KV_COMMAND_HEADER_SIZE;
	command.value = command.key + command.key_size;
	raft_assert(command.value + command.value_size + command.author_size == buf + len);
	*ret_command = command;
	return KV_DECODE_OK;
}

int kv_command_decode(const uint8_t *buf, size_t len, struct kv_command *ret_command)
{
	struct kv_command command;
	int r = kv_command_decode_fields(buf, len, &command);

	if (r != KV_DECODE_OK)
		return r;
	if (command.protects_locks && !is_write(command.operation) && command.operation != KV_RECORD_LAG)
		return KV_DECODE_FORMAT;
	if (!parts_fit_operation(&command) || !value_fits_operation(&command) || version_of(&command) != buf[OFFSET_VERSION])
		return KV_DECODE_FORMAT;
	*ret_command = command;
	return KV_DECODE_OK;
}

bool kv_command_peek_key(const uint8_t *buf, size_t len, const uint8_t **ret_key, uint16_t *ret_size)
{
	if (len < KV_COMMAND_HEADER_SIZE)
		return false;
	if (buf[OFFSET_OPERATION] == KV_TRANSACTION)
		return kv_steps_peek_key(buf + KV_COMMAND_HEADER_SIZE, len - KV_COMMAND_HEADER_SIZE, ret_key, ret_size);
	uint16_t size = get_le16(buf + OFFSET_KEY_SIZE);
	if (size == 0 || size > len - KV_COMMAND_HEADER_SIZE)
		return false;
	*ret_key = buf + KV_COMMAND_HEADER_SIZE;
	*ret_size = size;
	return true;
}
