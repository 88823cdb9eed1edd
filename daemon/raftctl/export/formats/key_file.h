/*
 * The files that `raftctl import` reads. key_file.c reads and checks a file, and key_file_text.c and key_file_json.c parse its formats.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_EXPORT_FORMATS_KEY_FILE_H
#define RAFT_KV_DAEMON_RAFTCTL_EXPORT_FORMATS_KEY_FILE_H

#include "kv/client/base/line.h"

#include <stdio.h>

struct file_key {
	struct line_word key, value; /* Both point into key_file.text. */
	uint64_t time;		     /* The time and the kind of the TTL, as in struct kv_step. */
	uint8_t deadline;
	uint32_t line;
	uint32_t entry; /* The position in a JSON array, from 1, because JSON often is a single line. 0: the file is text. */
};

struct key_file {
	const char *name; /* The name is for messages. */
	uint8_t *text;
	size_t size;
	struct file_key *keys; /* The keys are sorted and unique after key_file_read. */
	size_t n_keys, capacity;
};

/* Reads and checks the whole file, or standard input for "-". Keys that have expired by now_ms are left out. Prints the first error with
 * its line. The caller frees *ret in any case. */
int key_file_read(const char *path, uint64_t now_ms, struct key_file *ret) __attribute__((warn_unused_result));
void key_file_free(struct key_file *file);

/* Prints an error about the key's position in the file, and returns CTL_USAGE. */
int key_file_reject(const struct key_file *file, const struct file_key *where, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* The parsers decode file->text in place, and call key_file_add for each key. */
int key_file_add(struct key_file *file, const struct file_key *key) __attribute__((warn_unused_result));
int key_file_parse_text(struct key_file *file) __attribute__((warn_unused_result));
int key_file_parse_json(struct key_file *file) __attribute__((warn_unused_result));

/* Writes a key as a line of the text format. Its TTL is written as in struct kv_step. */
void key_file_write_line(FILE *out, const struct file_key *key);

#endif
