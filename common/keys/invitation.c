/* See invitation.h. */
#include "common/keys/invitation.h"

#include "common/base/assert.h"

#include <errno.h>
#include <nettle/base16.h>
#include <stdio.h>
#include <string.h>

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_"

struct invitation_id invitation_id(const struct key *public_key)
{
	struct invitation_id id = {""};

	base16_encode_update(id.text, sizeof id.text / 2, public_key->bytes);
	return id;
}

/* Adds either the invitations of `source` or its other keys. Frees `ring` and returns NULL if out of memory. */
static struct keyring *add_lines(struct keyring *ring, const struct keyring *source, bool invitations)
{
	for (size_t k = 0; ring != NULL && source != NULL && k < keyring_size(source); k++) {
		const struct key_line *line = keyring_at(source, k);
		if (key_role_is_invitation(line->role) == invitations && keyring_add(ring, line) == -ENOMEM)
			ring = keyring_free(ring);
	}
	return ring;
}

struct keyring *keyring_with_invitations_of(const struct keyring *ring, const struct keyring *source)
{
	return add_lines(add_lines(keyring_new(keyring_stamp(ring)), ring, false), source, true);
}

bool keyring_has_invitations(const struct keyring *ring)
{
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (key_role_is_invitation(keyring_at(ring, k)->role))
			return true;
	return false;
}

unsigned keyring_invitation_level(const struct keyring *ring)
{
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (keyring_at(ring, k)->extra_uses > 0)
			return INVITATION_USES_LEVEL;
	return INVITATION_LEVEL;
}

/* The trade ------------------------------------------------------------------------------------------------ */

enum key_role key_trade_role(unsigned index)
{
	static const enum key_role roles[TRADE_KEYS] = {
		[TRADE_CLIENT_KEY] = KEY_CLIENT, [TRADE_MEMBER_KEY] = KEY_MEMBER, [TRADE_OPERATOR_KEY] = KEY_OPERATOR};

	raft_assert(index < TRADE_KEYS);
	return roles[index];
}

unsigned key_trade_count(enum key_role invitation)
{
	return invitation == KEY_MEMBER_INVITATION ? TRADE_KEYS : 1;
}

bool key_trade_is_host(const char *text)
{
	size_t len = strlen(text);

	return len > 0 && len <= KEY_COMMENT_MAX && strspn(text, HOST_CHARACTERS) == len;
}

size_t key_trade_encode(const struct key_trade *trade, uint8_t buf[KEY_TRADE_SIZE_MAX])
{
	size_t host_len = strlen(trade->host);

	memcpy(buf, trade->keys, sizeof(trade->keys));
	memcpy(buf + sizeof(trade->keys), trade->host, host_len);
	return sizeof(trade->keys) + host_len;
}

bool key_trade_decode(const uint8_t *bytes, size_t len, struct key_trade *ret)
{
	struct key_trade trade = {0};

	if (len < sizeof(trade.keys) || len > KEY_TRADE_SIZE_MAX)
		return false;
	size_t host_len = len - sizeof(trade.keys);
	memcpy(trade.keys, bytes, sizeof(trade.keys));
	memcpy(trade.host, bytes + sizeof(trade.keys), host_len);
	if (strlen(trade.host) != host_len || !key_trade_is_host(trade.host))
		return false;
	*ret = trade;
	return true;
}

static struct key_line new_line(const struct key_line *invitation, const struct key_trade *trade, unsigned index, uint64_t now_s)
{
	struct key_line line = {.role = key_trade_role(index), .key = trade->keys[index], .added_s = now_s};

	line.member = line.role == KEY_MEMBER ? invitation->member : 0;
	memcpy(line.comment, trade->host, sizeof(line.comment));
	return line;
}

static bool has_all_keys(const struct keyring *list, const struct key_line *invitation, const struct key_trade *trade)
{
	for (unsigned k = 0; k < key_trade_count(invitation->role); k++) {
		const struct key_line line = new_line(invitation, trade, k, 0);
		if (!keyring_has(list, &line.key, line.role, line.member))
			return false;
	}
	return true;
}

/* An invitation with several uses stays open, so a host's repetition is recognised by its key and its name. It must not cost a second use.
 */
static bool has_admitted_client(const struct keyring *list, const struct key_trade *trade)
{
	const struct key_line *line = keyring_find(list, &trade->keys[TRADE_CLIENT_KEY]);

	return line != NULL && line->role == KEY_CLIENT && strcmp(line->comment, trade->host) == 0;
}

/* Fills the empty `next`. Returns as keyring_add does. A key of zeros is rejected, because no member could decode a list with it. */
static int add_traded(struct keyring *next, const struct keyring *list, const struct key_line *invitation, const struct key_trade *trade,
		      uint64_t now_s)
{
	static const struct key zero;
	struct key_line used = *invitation;
	int r = 0;

	if (used.extra_uses > 0) {
		used.extra_uses--;
	} else {
		memcpy(used.host, trade->host, sizeof(used.host));
		used.expires_s = now_s + INVITATION_USED_S;
	}
	for (size_t k = 0; r == 0 && k < keyring_size(list); k++)
		r = keyring_add(next, keyring_at(list, k) == invitation ? &used : keyring_at(list, k));
	for (unsigned k = 0; r == 0 && k < key_trade_count(invitation->role); k++) {
		const struct key_line line = new_line(invitation, trade, k, now_s);
		r = key_equal(&line.key, &zero) ? -EEXIST : keyring_add(next, &line);
	}
	return r;
}

enum key_trade_result key_trade_apply(const struct keyring *list, const struct key_line *invitation, const struct key_trade *trade,
				      uint64_t now_s, struct keyring **ret_next)
{
	raft_assert(key_role_is_invitation(invitation->role) && keyring_find(list, &invitation->key) == invitation);
	if (invitation_is_used(invitation))
		return has_all_keys(list, invitation, trade) ? KEY_TRADE_E_REPEATED : KEY_TRADE_E_USED;
	if (invitation->role == KEY_CLIENT_INVITATION && has_admitted_client(list, trade))
		return KEY_TRADE_E_REPEATED;
	if (now_s >= invitation->expires_s)
		return KEY_TRADE_E_EXPIRED;
	if (invitation->member != 0 && keyring_count(list, KEY_MEMBER, invitation->member) > 0)
		return KEY_TRADE_E_TAKEN;
	struct keyring *next = keyring_new(keyring_stamp(list));
	int r = next != NULL ? add_traded(next, list, invitation, trade, now_s) : -ENOMEM;
	if (r != 0) {
		(void)keyring_free(next);
		return r == -ENOMEM ? KEY_TRADE_E_MEMORY : KEY_TRADE_E_TAKEN;
	}
	*ret_next = next;
	return KEY_TRADE_OK;
}
