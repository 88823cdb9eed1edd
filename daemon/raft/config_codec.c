/*
 * Configurations as values and as bytes; see config_codec.h.
 */
#include "daemon/raft/config_codec.h"
#include "common/base/assert.h"
#include "common/base/bytes.h"

#include <string.h>

/* A configuration is written in the oldest version that can hold it, so that older programs read it until the level rises. */
#define CONFIG_VERSION_1 1u
#define CONFIG_VERSION_LEVEL 2u
#define CONFIG_VERSION_IDENTITY 3u
#define CONFIG_VERSION_ORIGIN 4u /* the origin precedes the members */

/* This number cannot change, because a recovery recognises the founder of stored data by deriving the identity again. */
#define IDENTITY_ZERO_BITS 24u

/* The header. Version and level keep their places in every version to come. */
enum { AT_VERSION = 0, AT_N_MEMBERS = 1, AT_LEVEL = 2, AT_FLAGS = 3 };
#define FLAG_KEYS 1u /* the size of a list of access keys follows the identity, and the list follows the members */
#define AT_KEYS_SIZE (RAFT_CONFIG_HEADER_SIZE + RAFT_CONFIG_IDENTITY_SIZE)

static bool is_role(unsigned role)
{
	return role == RAFT_MEMBER_VOTER || role == RAFT_MEMBER_LEARNER || role == RAFT_MEMBER_JOINING;
}

static const char *member_problem(const struct raft_config_member *member)
{
	if (member->id == 0)
		return "a member has id 0";
	if (!is_role((unsigned)member->role))
		return "a member has no known role";
	if (!memchr(member->peer_endpoint, 0, sizeof(member->peer_endpoint)) ||
	    !memchr(member->client_endpoint, 0, sizeof(member->client_endpoint)))
		return "an endpoint is too long";
	return NULL;
}

static bool has_origin(const struct raft_config *config)
{
	return (config->origin.recovered_incarnation | config->origin.recovered_identity | config->origin.voters_needed) != 0;
}

const char *raft_config_problem(const struct raft_config *config)
{
	unsigned n_voters = 0;

	if (config->n_members == 0)
		return "there are no members";
	if (config->n_members > RAFT_MEMBERS_MAX)
		return "there are too many members";
	if (config->level < RAFT_LEVEL_MIN || config->level > RAFT_LEVEL_LIMIT)
		return "there is no such feature level";
	if (config->identity != 0 && config->level < RAFT_LEVEL_IDENTITY)
		return "the feature level is too low for a cluster ID";
	if (config->keys_size > 0 && config->identity == 0)
		return "the feature level is too low for a list of credentials";
	if (has_origin(config) && (config->level < RAFT_LEVEL_ORIGIN || config->identity == 0))
		return "the feature level is too low for an origin";
	if (config->origin.voters_needed > RAFT_MEMBERS_MAX)
		return "the cluster needs more voters than it can have";
	if (config->keys_size > RAFT_CONFIG_KEYS_MAX)
		return "there are too many credentials";
	for (unsigned i = 0; i < config->n_members; i++) {
		const char *problem = member_problem(&config->members[i]);

		if (problem)
			return problem;
		if (i > 0 && config->members[i].id <= config->members[i - 1].id)
			return "the members are not in ascending order, or one is listed twice";
		n_voters += config->members[i].role == RAFT_MEMBER_VOTER;
	}
	return n_voters == 0 ? "there is no voter" : NULL;
}

/* The highest bit keeps the identity from being 0. */
void raft_config_identify(struct raft_config *config, uint64_t own_incarnation)
{
	if (config->level >= RAFT_LEVEL_IDENTITY && config->identity == 0)
		config->identity = UINT64_C(1) << 63 | own_incarnation << IDENTITY_ZERO_BITS;
}

void raft_config_begin(struct raft_config *config, uint64_t own_incarnation, unsigned n_listed)
{
	raft_config_identify(config, own_incarnation);
	config->origin.voters_needed = n_listed / 2 + 1;
	raft_config_complete(config);
	if (config->level < RAFT_LEVEL_ORIGIN)
		config->origin = (struct raft_origin){0};
}

void raft_config_complete(struct raft_config *config)
{
	unsigned n_voters = 0;

	for (unsigned i = 0; i < config->n_members; i++)
		n_voters += config->members[i].role == RAFT_MEMBER_VOTER;
	if (n_voters >= config->origin.voters_needed)
		config->origin.voters_needed = 0;
}

const struct raft_config_member *raft_config_find(const struct raft_config *config, uint64_t id)
{
	for (unsigned i = 0; i < config->n_members; i++)
		if (config->members[i].id == id)
			return &config->members[i];
	return NULL;
}

static bool votes(const struct raft_config_member *member)
{
	return member && member->role == RAFT_MEMBER_VOTER;
}

/* An incarnation that was not known becomes known: that is no other data directory. */
static bool same_incarnation(const struct raft_config_member *before, const struct raft_config_member *after)
{
	return before->incarnation == 0 || before->incarnation == after->incarnation;
}

const char *raft_config_step_problem(const struct raft_config *before, const struct raft_config *after)
{
	unsigned n_changed = 0;

	if (after->level < before->level)
		return "the feature level cannot be lowered";
	if (before->identity != 0 && after->identity != before->identity)
		return "the cluster ID cannot be changed";
	for (unsigned i = 0; i < before->n_members; i++)
		n_changed += votes(&before->members[i]) && !votes(raft_config_find(after, before->members[i].id));
	for (unsigned i = 0; i < after->n_members; i++) {
		const struct raft_config_member *member = &after->members[i];
		const struct raft_config_member *old = raft_config_find(before, member->id);

		if (!votes(member))
			continue;
		if (!old)
			return "a new voter must be a learner first";
		if (!same_incarnation(old, member))
			return "a voter that lost its data directory must be a learner first";
		n_changed += !votes(old);
	}
	return n_changed > 1 ? "only one voter may be added or removed at a time" : NULL;
}

bool raft_config_set(struct raft_config *config, const struct raft_config_member *member)
{
	unsigned at = 0;

	while (at < config->n_members && config->members[at].id < member->id)
		at++;
	if (at == config->n_members || config->members[at].id != member->id) {
		if (config->n_members >= RAFT_MEMBERS_MAX)
			return false;
		memmove(config->members + at + 1, config->members + at,
			(config->n_members - at) * sizeof(*config->members));
		config->n_members++;
	}
	config->members[at] = *member;
	return true;
}

bool raft_config_remove(struct raft_config *config, uint64_t id)
{
	const struct raft_config_member *member = raft_config_find(config, id);
	size_t at;

	if (!member)
		return false;
	at = (size_t)(member - config->members);
	config->n_members--;
	memmove(config->members + at, config->members + at + 1, (config->n_members - at) * sizeof(*config->members));
	memset(config->members + config->n_members, 0, sizeof(*config->members));
	return true;
}

/* Bytes ------------------------------------------------------------------------------------------------ */

size_t raft_config_size_max(size_t keys_size)
{
	return RAFT_CONFIG_SIZE_MAX + (keys_size > 0 ? RAFT_CONFIG_KEYS_HEADER_SIZE + keys_size : 0);
}

size_t raft_config_keys_size(const uint8_t *bytes, size_t len)
{
	if (len < AT_KEYS_SIZE + RAFT_CONFIG_KEYS_HEADER_SIZE || bytes[AT_FLAGS] != FLAG_KEYS)
		return 0;
	size_t size = get_le32(bytes + AT_KEYS_SIZE);

	return size <= len - AT_KEYS_SIZE - RAFT_CONFIG_KEYS_HEADER_SIZE ? size : 0;
}

size_t raft_config_encode(const struct raft_config *config, uint8_t *buf)
{
	uint8_t *at = buf + RAFT_CONFIG_HEADER_SIZE;

	raft_assert(!raft_config_problem(config));
	bool first = config->level == RAFT_LEVEL_MIN;
	buf[AT_VERSION] = first ? CONFIG_VERSION_1 : CONFIG_VERSION_LEVEL;
	buf[AT_N_MEMBERS] = (uint8_t)config->n_members;
	buf[AT_LEVEL] = first ? 0 : (uint8_t)config->level;
	buf[AT_FLAGS] = config->keys_size > 0 ? FLAG_KEYS : 0;
	if (config->identity != 0) {
		buf[AT_VERSION] = CONFIG_VERSION_IDENTITY;
		put_le64(at, config->identity);
		at += RAFT_CONFIG_IDENTITY_SIZE;
	}
	for (unsigned i = 0; config->keys_size > 0 && i < RAFT_CONFIG_KEYS_HEADER_SIZE; i++)
		*at++ = (uint8_t)(config->keys_size >> (8 * i));
	if (has_origin(config)) {
		buf[AT_VERSION] = CONFIG_VERSION_ORIGIN;
		put_le64(at, config->origin.recovered_incarnation);
		put_le64(at + 8, config->origin.recovered_identity);
		at[16] = (uint8_t)config->origin.voters_needed;
		at += RAFT_CONFIG_ORIGIN_SIZE;
	}
	for (unsigned i = 0; i < config->n_members; i++) {
		const struct raft_config_member *member = &config->members[i];
		size_t peer_len = strlen(member->peer_endpoint);
		size_t client_len = strlen(member->client_endpoint);

		put_le64(at, member->id);
		put_le64(at + 8, member->incarnation);
		at[16] = (uint8_t)member->role;
		at[17] = (uint8_t)peer_len;
		at[18] = (uint8_t)client_len;
		at[19] = 0;
		at += RAFT_CONFIG_MEMBER_SIZE;
		memcpy(at, member->peer_endpoint, peer_len);
		memcpy(at + peer_len, member->client_endpoint, client_len);
		at += peer_len + client_len;
	}
	if (config->keys_size > 0)
		memcpy(at, config->keys, config->keys_size);
	at += config->keys_size;
	raft_assert((size_t)(at - buf) <= raft_config_size_max(config->keys_size));
	return (size_t)(at - buf);
}

/* One member; returns the bytes it took, 0 when these are no member's. *ret is zeroed. */
static size_t decode_member(const uint8_t *at, size_t left, struct raft_config_member *ret)
{
	size_t peer_len, client_len;

	if (left < RAFT_CONFIG_MEMBER_SIZE || at[19] != 0)
		return 0;
	ret->id = get_le64(at);
	ret->incarnation = get_le64(at + 8);
	if (!is_role(at[16]))
		return 0;
	ret->role = (enum raft_member_role)at[16];
	peer_len = at[17];
	client_len = at[18];
	if (peer_len > RAFT_ENDPOINT_MAX || client_len > RAFT_ENDPOINT_MAX)
		return 0;
	at += RAFT_CONFIG_MEMBER_SIZE;
	left -= RAFT_CONFIG_MEMBER_SIZE;
	if (left < peer_len + client_len)
		return 0;
	if ((peer_len > 0 && memchr(at, 0, peer_len)) || (client_len > 0 && memchr(at + peer_len, 0, client_len)))
		return 0; /* it would be encoded in another way */
	memcpy(ret->peer_endpoint, at, peer_len);
	memcpy(ret->client_endpoint, at + peer_len, client_len);
	return RAFT_CONFIG_MEMBER_SIZE + peer_len + client_len;
}

/* Version 1 has a zero where the level is. */
static bool header_is_known(const uint8_t *bytes)
{
	bool first = bytes[AT_VERSION] == CONFIG_VERSION_1;
	unsigned flags_max = bytes[AT_VERSION] >= CONFIG_VERSION_IDENTITY ? FLAG_KEYS : 0;

	return bytes[AT_VERSION] > 0 && bytes[AT_N_MEMBERS] <= RAFT_MEMBERS_MAX && bytes[AT_FLAGS] <= flags_max &&
	       (first ? bytes[AT_LEVEL] == 0 : bytes[AT_LEVEL] > RAFT_LEVEL_MIN);
}

unsigned raft_config_level(const uint8_t *bytes, size_t len)
{
	if (len < RAFT_CONFIG_HEADER_SIZE || bytes[AT_VERSION] == 0)
		return 0;
	return bytes[AT_VERSION] == CONFIG_VERSION_1 ? RAFT_LEVEL_MIN : bytes[AT_LEVEL];
}

int raft_config_decode(const uint8_t *bytes, size_t len, struct raft_config *ret_config)
{
	struct raft_config config;
	size_t at = RAFT_CONFIG_HEADER_SIZE;

	memset(&config, 0, sizeof(config));
	if (len < RAFT_CONFIG_HEADER_SIZE)
		return RAFT_CONFIG_E_FORMAT;
	if (bytes[AT_VERSION] > CONFIG_VERSION_ORIGIN)
		return RAFT_CONFIG_E_VERSION;
	if (!header_is_known(bytes))
		return RAFT_CONFIG_E_FORMAT;
	if (bytes[AT_VERSION] >= CONFIG_VERSION_IDENTITY) {
		if (len - at < RAFT_CONFIG_IDENTITY_SIZE || get_le64(bytes + at) == 0)
			return RAFT_CONFIG_E_FORMAT;
		config.identity = get_le64(bytes + at);
		at += RAFT_CONFIG_IDENTITY_SIZE;
	}
	if (bytes[AT_FLAGS] == FLAG_KEYS) {
		config.keys_size = raft_config_keys_size(bytes, len);
		if (config.keys_size == 0)
			return RAFT_CONFIG_E_FORMAT;
		at += RAFT_CONFIG_KEYS_HEADER_SIZE;
		len -= config.keys_size;
		config.keys = bytes + len;
	}
	if (bytes[AT_VERSION] == CONFIG_VERSION_ORIGIN) {
		if (len - at < RAFT_CONFIG_ORIGIN_SIZE || all_zero(bytes + at, RAFT_CONFIG_ORIGIN_SIZE))
			return RAFT_CONFIG_E_FORMAT;
		config.origin.recovered_incarnation = get_le64(bytes + at);
		config.origin.recovered_identity = get_le64(bytes + at + 8);
		config.origin.voters_needed = bytes[at + 16];
		at += RAFT_CONFIG_ORIGIN_SIZE;
	}
	for (unsigned i = 0; i < bytes[AT_N_MEMBERS]; i++) {
		size_t n = decode_member(bytes + at, len - at, &config.members[i]);

		if (n == 0)
			return RAFT_CONFIG_E_FORMAT;
		at += n;
	}
	if (at != len)
		return RAFT_CONFIG_E_FORMAT;
	config.n_members = bytes[AT_N_MEMBERS];
	config.level = raft_config_level(bytes, len);
	if (raft_config_problem(&config))
		return RAFT_CONFIG_E_INVALID;
	/* The whole struct, padding included, so that equal bytes give equal memory. */
	memcpy(ret_config, &config, sizeof(config));
	return RAFT_CONFIG_OK;
}
