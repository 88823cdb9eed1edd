/* The constants of the library's backup files. README.md has the tables. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_BACKUP_FORMAT_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_BACKUP_FORMAT_H

#define BACKUP_MAGIC "RAFTKVLB"
#define BACKUP_VERSION 1U

enum { BACKUP_AT_VERSION = 8, BACKUP_HEADER_SIZE = 12 };
enum { BACKUP_PART_AT_TYPE = 8, BACKUP_PART_AT_SIZE = 12, BACKUP_PART_AT_TIME = 16, BACKUP_PART_HEADER_SIZE = 24 };
enum {
	BACKUP_SUMMARY_AT_CLUSTER = 0,
	BACKUP_SUMMARY_AT_TERM = 8,
	BACKUP_SUMMARY_AT_SNAPSHOT = 16,
	BACKUP_SUMMARY_AT_LAST = 24,
	BACKUP_SUMMARY_AT_CONFIG = 32,
};

/* The part of a log entry has the entry's type (enum raft_entry_type). These are the other types. */
enum backup_part_type {
	BACKUP_PART_SUMMARY = 128,
	BACKUP_PART_SNAPSHOT = 129,
	BACKUP_PART_END = 130,
};

#endif
