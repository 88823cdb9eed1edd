/*
 * Keys of members, bridges and operators: their text, the file authorized_keys, and the files of private keys.
 *
 * A key is 32 bytes of Curve25519, written in base64. A list holds public keys and says what each may do. It stands in authorized_keys
 * or in the cluster's log. README.md has its bytes, and the grammar of both kinds of file.
 *
 * What this must not know: ZeroMQ, event loops, what a role may do.
 */
#ifndef RAFT_KV_KEYS_H
#define RAFT_KV_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KEY_SIZE 32u
#define KEY_TEXT_SIZE 45u    /* 44 characters and a NUL */
#define KEY_COMMENT_MAX 100u /* bytes that are kept of a comment */
#define KEY_PREFIX_LEN 8u    /* characters of a key by which a note in authorized_keys names it */
#define KEY_WHY_SIZE 1400u   /* room for a path and a sentence */
#define KEY_PATH_SIZE 4096u

struct key {
	uint8_t bytes[KEY_SIZE];
};

/* Base64. The '=' at the end may be missing: a double click on a key leaves it out. False, and *ret untouched, if the whole
 * text is not one key. */
bool key_parse(const char *text, size_t len, struct key *ret);
char *key_format(const struct key *key, char ret[KEY_TEXT_SIZE]); /* returns ret */
bool key_equal(const struct key *a, const struct key *b);

/* authorized_keys ---------------------------------------------------------------------------------------- */

enum key_role {
	KEY_CLUSTER, /* the members' server key: whoever connects to them must know it */
	KEY_MEMBER,
	KEY_CLIENT,
	KEY_OPERATOR,
};
const char *key_role_name(enum key_role role); /* as in the file */

struct key_line {
	enum key_role role;
	uint64_t member; /* KEY_MEMBER: its id; else 0 */
	struct key key;
	char comment[KEY_COMMENT_MAX + 1]; /* its name */
	char host[KEY_COMMENT_MAX + 1];	   /* that has the private key; "": the name says it */
	uint64_t added_s;		   /* seconds since 1970; 0: not known */
	unsigned line;			   /* in the file; 0: it comes from none */
};

#define KEYRING_CLUSTER_KEYS_MAX 2u			/* the second one is for a rotation */
#define KEYRING_FILE_SIZE_MAX ((size_t)4 * 1024 * 1024) /* some 50,000 keys */

/* The host that has the private key. */
const char *key_host(const struct key_line *line);

/* Which list of a cluster's log this is, or a file is a copy of. */
struct key_stamp {
	uint64_t identity; /* of the cluster */
	uint64_t version;  /* counts the changes, from 1; 0: the list is in no log */
};

struct keyring; /* a list of keys, from a file or from the log */

/* Reads and checks the file. Returns 0 and fills *ret, or the number of mistakes (> 0), each handed to `report` as one
 * line in the form `file:line: what is wrong`. *ret is then untouched. A file that cannot be read is one mistake. */
int keyring_read(const char *path, struct keyring **ret, void (*report)(void *arg, const char *line), void *arg)
	__attribute__((warn_unused_result));
/* The same for a text in memory. name: stands for the file in mistakes. */
int keyring_parse(const char *name, const char *text, struct keyring **ret, void (*report)(void *arg, const char *line),
		  void *arg) __attribute__((warn_unused_result));
struct keyring *keyring_free(struct keyring *ring); /* returns NULL; NULL is fine */

/* An empty list; NULL: no memory. */
struct keyring *keyring_new(struct key_stamp stamp);
struct keyring *keyring_copy(const struct keyring *ring); /* NULL: no memory */
/* Appends a line; lines that were found before are invalid afterwards. 0; -EEXIST: the list has the key; -E2BIG: it has two cluster
 * keys already; -ENOMEM. */
int keyring_add(struct keyring *ring, const struct key_line *line) __attribute__((warn_unused_result));

struct key_stamp keyring_stamp(const struct keyring *ring);
void keyring_set_stamp(struct keyring *ring, struct key_stamp stamp);
/* When the file was last changed, in seconds since 1970; 0: the list comes from no file. */
uint64_t keyring_file_time_s(const struct keyring *ring);

/* True: the list has this key in this role. member: the id with KEY_MEMBER, otherwise 0. */
bool keyring_has(const struct keyring *ring, const struct key *key, enum key_role role, uint64_t member);
size_t keyring_count(const struct keyring *ring, enum key_role role, uint64_t member);

/* The line that has this key, or NULL. Takes the same time for a file of any length. */
const struct key_line *keyring_find(const struct keyring *ring, const struct key *key);

/* All lines, in the order of the file. */
size_t keyring_size(const struct keyring *ring);
const struct key_line *keyring_at(const struct keyring *ring, size_t k);

/* The cluster's public keys: 1 or 2. */
unsigned keyring_cluster_keys(const struct keyring *ring, struct key ret[KEYRING_CLUSTER_KEYS_MAX]);

/* The bytes of a list in the log: list.c ----------------------------------------------------------------------- */

#define KEYRING_BYTES_MAX ((size_t)128 * 1024)

/* Equal for lists that allow the same, whatever their order and their names. Never 0. */
uint64_t keyring_digest(const struct keyring *ring);
size_t keyring_encoded_size(const struct keyring *ring);
void keyring_encode(const struct keyring *ring, uint8_t *buf); /* keyring_encoded_size bytes */
/* 0, -EBADMSG or -ENOMEM. */
int keyring_decode(const uint8_t *bytes, size_t len, struct keyring **ret) __attribute__((warn_unused_result));
/* The stamp alone; zeros if the bytes are too few. */
struct key_stamp keyring_decode_stamp(const uint8_t *bytes, size_t len);

/* Files ----------------------------------------------------------------------------------------------------- */

/* The path of a file beside the configuration file, such as "authorized_keys". Returns ret, or NULL when it is too long. */
char *key_path(const char *config_path, const char *name, char ret[KEY_PATH_SIZE]);

/* Reads a private key. name is "cluster.key", "member-1.key", "bridge.key" or "operator.key"; with a '/' in it, it is the path of
 * the file. A file of this name in
 * $CREDENTIALS_DIRECTORY decides, and if it is empty there is no key; otherwise the file in the folder private/ beside the
 * configuration file does, which only its owner may read. 0; -ENOENT: there is no key; other negative errno: *ret_why names
 * the file, the reason and what to do. */
int key_read_private(const char *config_path, const char *name, struct key *ret, char ret_why[KEY_WHY_SIZE])
	__attribute__((warn_unused_result));

#endif
