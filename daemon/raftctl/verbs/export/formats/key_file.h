/*
 * The files of export, import and edit. key_file.c reads and checks a file, and each key_file_*.c has one family of formats.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_FORMATS_KEY_FILE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_FORMATS_KEY_FILE_H

#include "common/base/byte_slice.h"
#include "kv/client/base/line.h"

#include <stdio.h>

struct file_key {
	struct bytes key, value;
	uint64_t flags;
	uint64_t revision; /* Only a key from the store or from `scan --json` has a revision. */
	uint64_t time;	   /* The time and the kind of the TTL, as in struct kv_step. */
	uint32_t line;	   /* 0: the line is not known. */
	uint32_t entry;	   /* The position in a JSON array, from 1, because JSON often is a single line. 0: the file has no entries. */
	uint8_t deadline;
	bool has_flags;	 /* Without this, an import keeps the flags that the key has in the store. */
	bool is_lock;	 /* The key has a lock index, so `hold` and `lease lock` can take it while it has no holder. */
	bool is_skipped; /* An import neither writes nor deletes the key. */
};

/* Says which state an export shows. */
struct export_origin {
	struct bytes prefix; /* The data are NULL if the prefix is not known. */
	uint64_t revision;
	uint64_t cluster; /* The cluster ID is 0 if it is not known. */
	bool reverts;	  /* The export shows a past state, so its import is meant to revert later changes. */
};

enum key_file_format { KEY_FILE_DETECT, KEY_FILE_CONSUL, KEY_FILE_ENV, KEY_FILE_NESTED_JSON, KEY_FILE_DIRECTORY };

#define KEY_FILE_SIZE_MAX (UINT64_C(1) << 30)

struct key_file {
	/* The caller may set these two fields before key_file_read. */
	enum key_file_format format;
	struct bytes added_prefix;

	const char *name; /* The name is for messages. */
	uint8_t *text;	  /* The text is UTF-8, and is followed by a NUL. A directory has none. */
	size_t size;
	struct file_key *keys; /* The keys are sorted and unique after key_file_read. */
	size_t n_keys, capacity;
	struct key_file_block *blocks; /* The blocks hold the keys and values that do not point into the text. */
	struct key_file *arrays;       /* Its keys are the paths of nested JSON's outermost arrays and plain values. It may be NULL. */
	bool is_blank;		       /* The file has only white space, or the directory has no files. */
	bool has_ttls;		       /* The format can express a TTL. */
	bool is_export;		       /* The file names its origin. */
	struct export_origin origin;   /* Of `scan --json`, only the revision is known, which is that of its newest key. */
};

/* Reads and checks the whole file, or standard input for "-". Prints the first error with its line. The caller frees *file in any case. */
int key_file_read(struct key_file *file, const char *path) __attribute__((warn_unused_result));
void key_file_free(struct key_file *file);
struct file_key *key_file_find(const struct key_file *file, struct bytes key); /* Returns NULL if the file lacks the key. */
/* Returns true if the key would be an element of one of the file's arrays, or a part of an element. */
bool key_file_is_in_array(const struct key_file *file, struct bytes key);

/* Prints an error about the key's position in the file, and returns CTL_USAGE. `where` is NULL for an error about the whole file. */
int key_file_reject(const struct key_file *file, const struct file_key *where, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* These two functions return memory that lasts until key_file_free. They end the program if memory is short. */
uint8_t *key_file_allocate(struct key_file *file, size_t size);
struct bytes key_file_copy(struct key_file *file, struct bytes word);

/* Removes a byte order mark from file->text, turns all line ends into LF, and appends a NUL. Rejects a file that is not text. */
int key_file_normalize(struct key_file *file) __attribute__((warn_unused_result));

/* The parsers may decode file->text in place, and call key_file_add for each key. */
int key_file_add(struct key_file *file, const struct file_key *key) __attribute__((warn_unused_result));
int key_file_check_sizes(const struct key_file *file, const struct file_key *key) __attribute__((warn_unused_result));
int key_file_too_large(const struct key_file *file);
/* Makes a later "out of memory" name the file and the limit of this process. `extent` follows the name, such as "is too large". */
void key_file_explain_memory(const struct key_file *file, const char *extent);
int key_file_read_directory(struct key_file *file, const char *path) __attribute__((warn_unused_result));
int key_file_parse_text(struct key_file *file) __attribute__((warn_unused_result));
int key_file_parse_json(struct key_file *file) __attribute__((warn_unused_result));
int key_file_parse_nested_json(struct key_file *file) __attribute__((warn_unused_result));
int key_file_parse_env(struct key_file *file) __attribute__((warn_unused_result));

/* An export in the text format is a header, a line for each key, and a closing line. The first and the last begin with this text. */
#define KEY_FILE_HEADER "# raftctl export of"
void key_file_write_header(FILE *out, const struct export_origin *origin);
void key_file_write_line(FILE *out, const struct file_key *key);
void key_file_write_end(FILE *out, const struct export_origin *origin);
/* Writes one element of the array "keys" of an export in JSON. */
void key_file_write_json_entry(FILE *out, const struct file_key *key);

/* Returns true for the formats in which people keep settings, as opposed to the exports of a store. */
static inline bool key_file_has_settings(const struct key_file *file)
{
	return file->format == KEY_FILE_ENV || file->format == KEY_FILE_NESTED_JSON || file->format == KEY_FILE_DIRECTORY;
}

static inline bool file_key_same_data(const struct file_key *a, const struct file_key *b)
{
	return line_compare(&a->value, &b->value) == 0 && a->flags == b->flags;
}

static inline bool file_key_same_ttl(const struct file_key *a, const struct file_key *b)
{
	return a->deadline == b->deadline && a->time == b->time;
}

static inline bool key_has_prefix(const uint8_t *key, size_t key_size, struct bytes prefix)
{
	return key != NULL && key_size >= prefix.size && memcmp(key, prefix.data, prefix.size) == 0;
}

#endif
