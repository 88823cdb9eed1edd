/*
 * Credentials of members, bridges and operators: their text form, the file authorized_keys, and private key files.
 *
 * A key is 32 bytes of Curve25519, written in base64. A keyring lists public keys with their roles. It is stored in authorized_keys or
 * in the cluster's log. README.md describes the formats.
 *
 * This code must not depend on ZeroMQ, event loops, or the permissions of roles.
 */
#ifndef RAFT_KV_COMMON_KEYS_KEYS_H
#define RAFT_KV_COMMON_KEYS_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KEY_SIZE 32u
#define KEY_TEXT_SIZE 45u    /* a key in base64 has 44 characters, plus a NUL */
#define KEY_COMMENT_MAX 100u /* A key's comment in authorized_keys is truncated to this length. */
#define KEY_PREFIX_LEN 8u    /* A "#:added" line in authorized_keys identifies its key by this many leading characters. */
#define KEY_WHY_SIZE 1400u   /* buffer size for an error message that includes a path */
#define KEY_PATH_SIZE 4096u

struct key {
	uint8_t bytes[KEY_SIZE];
};

/* Parses a base64 key. The final '=' is optional, because a double click does not select it. Returns false and leaves *ret unchanged
 * unless the whole text is a key. */
bool key_parse(const char *text, size_t len, struct key *ret);
char *key_format(const struct key *key, char ret[KEY_TEXT_SIZE]); /* returns ret */
bool key_equal(const struct key *a, const struct key *b);

/* authorized_keys ---------------------------------------------------------------------------------------- */

enum key_role {
	KEY_CLUSTER, /* the public key that all members use as CURVE servers; every client needs it in order to connect */
	KEY_MEMBER,
	KEY_CLIENT,
	KEY_OPERATOR,
	/* One-time keys that admit a new host (invitation.h). They exist only in the log, never in authorized_keys. */
	KEY_MEMBER_INVITATION,
	KEY_CLIENT_INVITATION,
};
const char *key_role_name(enum key_role role);

static inline bool key_role_is_invitation(enum key_role role)
{
	return role == KEY_MEMBER_INVITATION || role == KEY_CLIENT_INVITATION;
}

static inline bool key_role_has_member(enum key_role role)
{
	return role == KEY_MEMBER || role == KEY_MEMBER_INVITATION;
}

struct key_line {
	enum key_role role;
	uint64_t member; /* the member's id if key_role_has_member(), otherwise 0 */
	struct key key;
	char comment[KEY_COMMENT_MAX + 1]; /* the key's comment in authorized_keys, which serves as the key's name */
	char host[KEY_COMMENT_MAX + 1];	   /* the host that holds the private key; if empty, `comment` names the host */
	union {
		uint64_t added_s;   /* when the key was added, in seconds since 1970; 0: not known */
		uint64_t expires_s; /* when an invitation expires, in seconds since 1970 */
	};
	uint32_t extra_uses; /* how many hosts a client invitation admits after the next one */
	unsigned line;	     /* line number in authorized_keys; 0: not read from a file */
};

#define KEYRING_CLUSTER_KEYS_MAX 2u			/* Two cluster keys are valid during a key rotation. */
#define KEYRING_FILE_SIZE_MAX ((size_t)4 * 1024 * 1024) /* about 50,000 keys */

/* Returns the name of the host that holds the private key. */
const char *key_host(const struct key_line *line);

/* Identifies a version of the key list in a cluster's log. A file copied from that list has the same stamp. */
struct key_stamp {
	uint64_t identity; /* the cluster's random id */
	uint64_t version;  /* starts at 1, and grows with each change of the key list; 0: the key list is not stored in a log */
};

struct keyring; /* a list of keys, from a file or from the log */

/* Reads and validates an authorized_keys file. Returns 0 and fills *ret, or returns the number of errors and leaves *ret unchanged. Each
 * error is passed to `report` as "file:line: message". An unreadable file counts as one error. */
int keyring_read(const char *path, struct keyring **ret, void (*report)(void *arg, const char *line), void *arg)
	__attribute__((warn_unused_result));
/* Parses a list of credentials from a text in memory. Error messages use `name` as the file name. Results are as for keyring_read. */
int keyring_parse(const char *name, const char *text, struct keyring **ret, void (*report)(void *arg, const char *line), void *arg)
	__attribute__((warn_unused_result));
struct keyring *keyring_free(struct keyring *ring); /* Accepts NULL. Always returns NULL. */

/* Returns an empty keyring, or NULL if out of memory. */
struct keyring *keyring_new(struct key_stamp stamp);
struct keyring *keyring_copy(const struct keyring *ring); /* Returns NULL if out of memory. */
/* Appends a key to the keyring, which invalidates earlier pointers to the keyring's lines. Returns 0, -EEXIST for a duplicate key,
 * -E2BIG for a third cluster key, or -ENOMEM. */
int keyring_add(struct keyring *ring, const struct key_line *line) __attribute__((warn_unused_result));

struct key_stamp keyring_stamp(const struct keyring *ring);
void keyring_set_stamp(struct keyring *ring, struct key_stamp stamp);
/* Returns the file's modification time in seconds since 1970, or 0 if the keyring was not read from a file. */
uint64_t keyring_file_time_s(const struct keyring *ring);

/* Returns true if the keyring has this key in this role. `member` is the member's id for KEY_MEMBER, otherwise 0. */
bool keyring_has(const struct keyring *ring, const struct key *key, enum key_role role, uint64_t member);
size_t keyring_count(const struct keyring *ring, enum key_role role, uint64_t member);

/* Returns the line that has this key, or NULL. The lookup takes constant time. */
const struct key_line *keyring_find(const struct keyring *ring, const struct key *key);

/* Returns the number of keys. keyring_at() indexes them in the order of their lines in authorized_keys. */
size_t keyring_size(const struct keyring *ring);
const struct key_line *keyring_at(const struct keyring *ring, size_t k);

/* Stores the cluster's public keys in `ret` and returns their number, 1 or 2. */
unsigned keyring_cluster_keys(const struct keyring *ring, struct key ret[KEYRING_CLUSTER_KEYS_MAX]);

/* Binary encoding of a keyring in the log (list.c) ------------------------------------------------------------- */

#define KEYRING_BYTES_MAX ((size_t)128 * 1024)

/* Returns a nonzero hash of the keys, roles and member ids. Invitations, and the order and the names of the keys, do not affect it. */
uint64_t keyring_digest(const struct keyring *ring);
size_t keyring_encoded_size(const struct keyring *ring);
void keyring_encode(const struct keyring *ring, uint8_t *buf); /* Writes keyring_encoded_size() bytes. */
/* Decodes a keyring that keyring_encode() wrote. Returns 0, -EBADMSG or -ENOMEM. */
int keyring_decode(const uint8_t *bytes, size_t len, struct keyring **ret) __attribute__((warn_unused_result));
/* Decodes only the stamp (cluster id and version) of an encoded keyring. Returns zeros if the input is too short. */
struct key_stamp keyring_decode_stamp(const uint8_t *bytes, size_t len);

/* Files ----------------------------------------------------------------------------------------------------- */

/* Builds the path of the file `name` in the directory of the configuration file. Returns ret, or NULL if the path is too long. */
char *key_path(const char *config_path, const char *name, char ret[KEY_PATH_SIZE]);

/* A message about a missing systemd credential ends with this sentence, because the sandbox hides whether its file exists. */
#define KEY_LOAD_CREDENTIAL_ADVICE                                                                                                         \
	". If the file exists and a restart does not help, 'systemctl cat' shows whether a drop-in resets LoadCredential=, as in LXC "     \
	"and Incus. Repeat the unit's lines in a later drop-in; see \"Credentials in a container\" in raft-kv-troubleshooting(7)"

/* Reads a private key. `name` is "cluster.key", "member-1.key", "bridge.key", "operator.key", or a path that contains '/'.
 *
 * A file of this name in $CREDENTIALS_DIRECTORY takes precedence, even if it is empty. Otherwise private/NAME next to the configuration
 * file is read, which must be readable only by its owner.
 *
 * Returns 0, or -ENOENT if there is no key. For any other negative errno, ret_why names the file, the reason and the remedy. */
int key_read_private(const char *config_path, const char *name, struct key *ret, char ret_why[KEY_WHY_SIZE])
	__attribute__((warn_unused_result));

#endif
