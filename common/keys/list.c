/* The binary encoding of a keyring, used in the log and in network frames. README.md has the layout. */
#include "common/keys/keys_internal.h"

#include "common/base/hash.h"
#include "common/keys/invitation.h"

#include <errno.h>
#include <string.h>

#define HEADER_SIZE 16u
enum { AT_ROLE = 0, AT_NAME_LEN = 1, AT_HOST_LEN = 2, AT_KEY = 3, AT_MEMBER = 35, AT_ADDED = 43, LINE_SIZE = 51 };

static const uint8_t role_bytes[] = {
	[KEY_CLUSTER] = 0,
	[KEY_MEMBER] = 1,
	[KEY_CLIENT] = 2,
	[KEY_OPERATOR] = 3,
	[KEY_MEMBER_INVITATION] = 129,
	[KEY_CLIENT_INVITATION] = 130,
};

uint64_t keyring_digest(const struct keyring *ring)
{
	uint64_t sum = 0;

	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (key_role_is_invitation(line->role))
			continue;
		uint8_t bytes[AT_ADDED] = {role_bytes[line->role]};
		memcpy(bytes + AT_KEY, line->key.bytes, KEY_SIZE);
		put_le64(bytes + AT_MEMBER, line->member);
		sum += hash_bytes(bytes, sizeof(bytes));
	}
	return sum != 0 ? sum : 1;
}

size_t keyring_encoded_size(const struct keyring *ring)
{
	size_t size = HEADER_SIZE;

	for (size_t k = 0; k < keyring_size(ring); k++)
		size += LINE_SIZE + strlen(keyring_at(ring, k)->comment) + strlen(keyring_at(ring, k)->host);
	return size;
}

void keyring_encode(const struct keyring *ring, uint8_t *buf)
{
	put_le64(buf, keyring_stamp(ring).identity);
	put_le64(buf + 8, keyring_stamp(ring).version);
	buf += HEADER_SIZE;
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		size_t name_len = strlen(line->comment), host_len = strlen(line->host);
		buf[AT_ROLE] = role_bytes[line->role];
		buf[AT_NAME_LEN] = (uint8_t)name_len;
		buf[AT_HOST_LEN] = (uint8_t)host_len;
		memcpy(buf + AT_KEY, line->key.bytes, KEY_SIZE);
		put_le64(buf + AT_MEMBER, line->role == KEY_CLIENT_INVITATION ? line->extra_uses : line->member);
		put_le64(buf + AT_ADDED, line->added_s);
		memcpy(buf + LINE_SIZE, line->comment, name_len);
		memcpy(buf + LINE_SIZE + name_len, line->host, host_len);
		buf += LINE_SIZE + name_len + host_len;
	}
}

struct key_stamp keyring_decode_stamp(const uint8_t *bytes, size_t len)
{
	return len >= HEADER_SIZE ? (struct key_stamp){get_le64(bytes), get_le64(bytes + 8)} : (struct key_stamp){0};
}

/* Rejects control characters, because names are written to terminals, journals and files. */
static bool decode_text(const uint8_t *bytes, size_t len, char ret[KEY_COMMENT_MAX + 1])
{
	if (len > KEY_COMMENT_MAX)
		return false;
	for (size_t k = 0; k < len; k++)
		if (bytes[k] < 0x20 || bytes[k] == 0x7f)
			return false;
	memcpy(ret, bytes, len);
	ret[len] = '\0';
	return true;
}

/* Decodes one credential with its attributes. Returns the number of bytes consumed, or 0 if the bytes are malformed. */
static size_t decode_line(const uint8_t *bytes, size_t len, struct key_line *ret)
{
	static const struct key zero;

	const uint8_t *role = len >= LINE_SIZE ? memchr(role_bytes, bytes[AT_ROLE], sizeof(role_bytes)) : NULL;
	if (role == NULL)
		return 0;
	size_t name_len = bytes[AT_NAME_LEN], host_len = bytes[AT_HOST_LEN];
	*ret = (struct key_line){
		.role = (enum key_role)(role - role_bytes), .member = get_le64(bytes + AT_MEMBER), .added_s = get_le64(bytes + AT_ADDED)};
	memcpy(ret->key.bytes, bytes + AT_KEY, KEY_SIZE);
	if (ret->role == KEY_CLIENT_INVITATION && ret->member < INVITATION_USES_MAX) {
		ret->extra_uses = (uint32_t)ret->member;
		ret->member = 0;
	}
	bool valid = len - LINE_SIZE >= name_len + host_len && key_role_has_member(ret->role) == (ret->member != 0) &&
		     ret->member <= INT64_MAX && !key_equal(&ret->key, &zero) && decode_text(bytes + LINE_SIZE, name_len, ret->comment) &&
		     decode_text(bytes + LINE_SIZE + name_len, host_len, ret->host);
	return valid ? LINE_SIZE + name_len + host_len : 0;
}

int keyring_decode(const uint8_t *bytes, size_t len, struct keyring **ret)
{
	struct keyring *ring = keyring_new(keyring_decode_stamp(bytes, len));
	int r = ring != NULL ? 0 : -ENOMEM;

	for (size_t at = HEADER_SIZE; r == 0 && at < len;) {
		struct key_line line;
		size_t size = decode_line(bytes + at, len - at, &line);
		r = size > 0 ? keyring_add(ring, &line) : -EBADMSG;
		at += size;
	}
	if (r == 0 && keyring_count(ring, KEY_CLUSTER, 0) > 0) {
		*ret = ring;
		return 0;
	}
	(void)keyring_free(ring);
	return r == -ENOMEM ? r : -EBADMSG;
}
