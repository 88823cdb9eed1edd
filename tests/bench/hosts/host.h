/*
 * One played host: the bridge's engine and its connections to the members, with one client that holds a lock, one that watches a key, and
 * one that reads it once a second. A client whose lock or watch has ended asks for it again. All times are milliseconds of CLOCK_MONOTONIC.
 */
#ifndef RAFT_KV_TESTS_BENCH_HOSTS_HOST_H
#define RAFT_KV_TESTS_BENCH_HOSTS_HOST_H

#include "common/config/config.h"

#include <stdbool.h>
#include <stdint.h>

/* What the clients of all hosts have seen. The hosts only add to these figures, and their owner resets them. */
struct hosts_figures {
	uint64_t lost_locks, ended_watches;
	uint64_t reads, failed_reads;
	uint64_t changes, last_change_ms; /* the number of changes that the watches have delivered, and the time of the last one */
	uint64_t silence_ms;		  /* the longest time in which a watch has delivered nothing */
	uint64_t lease_age_ms;		  /* the greatest age of a lock's last confirmed renewal; at eight seconds the lock is lost */
};

/* What all hosts share. It must outlive them. */
struct hosts_shared {
	const char *config_path;
	struct config config;
	struct hosts_figures figures;
};

struct host;

/* Starts a host with the credential private/host-NUMBER.key. Returns 0, or a negative errno. A host lasts until the process ends. */
int host_new(struct hosts_shared *shared, unsigned number, struct host **ret_host) __attribute__((warn_unused_result));
int host_fd(const struct host *host);
/* Runs one event loop iteration of the host's bridge. Returns when the next one is due, unless host_fd becomes readable before. */
uint64_t host_run(struct host *host, bool is_readable, uint64_t now_ms);
/* Records the present silence of the watch and the present age of the lease in the shared figures. */
void host_record_waits(const struct host *host, uint64_t now_ms);
/* Returns true if the host is connected to all members, and both its lock and its watch were confirmed after `since_ms`. */
bool host_is_settled(const struct host *host, uint64_t since_ms, uint64_t now_ms);

#endif
