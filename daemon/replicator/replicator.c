/*
 * The library's interface: descriptors, clocks and callers in a real process around a replica. What a member does is in replica.c.
 */
#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/replicator/replica.h"
#include "daemon/replicator/replicator.h"
#include "daemon/replicator/setup.h"
#include "daemon/transport/curve.h"
#include "daemon/transport/wire.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define REMINDER_US 50000u

/* The table as it was in release 0.1. Its log has other parameters. Its restore_begin lacks the last one, which does no harm in a call. */
#define MACHINE_SIZE_0_1 (offsetof(struct replicator_machine, state_hash) + sizeof(void *))

/* In all releases the fields before `blank` are the same. */
#define COMMON_SIZE offsetof(struct replicator_status, blank)

/* Release 0.2 has leased_reads, its last field, where late_vote_us is today. */
#define LEASED_READS_0_2 offsetof(struct replicator_status, late_vote_us)

_Static_assert(CONFIG_ENDPOINT_MAX <= RAFT_ENDPOINT_MAX && RAFT_ENDPOINT_MAX <= REPLICATOR_ENDPOINT_MAX &&
		       RAFT_ENDPOINT_MAX <= TRANSPORT_ENDPOINT_MAX,
	       "an endpoint of the file fits everywhere");

_Static_assert(REPLICATOR_COMMANDS_MAX == WIRE_ENTRIES_MAX, "commands of one call go into one frame");
_Static_assert(REPLICATOR_KEY_SIZE == KEY_TEXT_SIZE, "a key is the same text as in files");

struct replicator {
	struct replica *replica;
	struct transport *transport;	   /* the replica's */
	struct member_keys *keys;	   /* NULL: no port uses keys */
	struct replicator_machine machine; /* the functions that the program knows; the others are NULL */
	unsigned forks;			   /* n_forks when this replicator was made */
	int epoll_fd;
	int timer_fd;
	uint64_t armed_us;    /* when the timer fires or has fired; UINT64_MAX: it is not armed */
	uint64_t patience_us; /* the longest election timeout */
	uint64_t reminder_us; /* the timer fires then at the latest, if that is in the future: see end_request */
	bool is_in_call;      /* a call that finds this set comes from a function of the machine */
};

/* Neither the threads of a replicator nor its ZeroMQ sockets are there after a fork, and libzmq would wait for ever. */
static unsigned n_forks;

static void count_fork(void)
{
	n_forks++;
}

static void watch_forks(void)
{
	raft_assert(pthread_atfork(NULL, NULL, count_fork) == 0); /* there is memory for the first handlers */
}

const char *replicator_result_name(int result)
{
	switch ((enum replicator_result)result) {
	case REPLICATOR_OK:
		return "ok";
	case REPLICATOR_E_NOT_LEADER:
		return "not the leader";
	case REPLICATOR_E_BUSY:
		return "busy";
	case REPLICATOR_E_NOT_READY:
		return "not ready";
	case REPLICATOR_E_DISK_FULL:
		return "disk full";
	case REPLICATOR_E_UNKNOWN:
		return "outcome unknown";
	case REPLICATOR_E_LOST:
		return "leadership lost";
	case REPLICATOR_E_TARGET:
		return "no such voter";
	case REPLICATOR_E_CONFIG:
		return "wrong configuration";
	case REPLICATOR_E_DAMAGED:
		return "damaged data";
	case REPLICATOR_E_CLUSTER:
		return "wrong cluster";
	case REPLICATOR_E_PENDING:
		return "another change is under way";
	case REPLICATOR_E_MEMBERSHIP:
		return "impossible change of the membership";
	case REPLICATOR_E_STALE:
		return "the membership has changed meanwhile";
	case REPLICATOR_E_REMOVED:
		return "removed from the cluster";
	case REPLICATOR_E_DIVERGED:
		return "diverged state";
	case REPLICATOR_E_LEVEL:
		return "a newer version is needed";
	case REPLICATOR_E_APPLIED:
		return "applied within a snapshot";
	case REPLICATOR_E_TIMEOUT:
		return "no leader served it in time";
	}
	if (result == -EDEADLK)
		return "called from a function of the state machine";
	return result < 0 ? strerror(-result) : "unknown result";
}

static int open_transport(struct replicator *replicator, const struct config *config, uint64_t id, char *message)
{
	struct transport_peer peers[RAFT_MEMBERS_MAX];
	const struct config_member *member = config_find_member(config, id);
	struct transport_options options = {.listen = member->peer};
	unsigned n = 0;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != id)
			peers[n++] = (struct transport_peer){config->members[k].id, config->members[k].peer};
	if (member->also_peer[0] != '\0')
		options.also_listen = member->also_peer;
	if (replicator->keys != NULL)
		member_keys_fill(replicator->keys, &options);
	return transport_open(&options, peers, n, &replicator->transport, message);
}

static int watch(int epoll_fd, int fd)
{
	struct epoll_event event = {.events = EPOLLIN, .data = {.fd = fd}};
	return epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno : 0;
}

static int open_descriptors(struct replicator *replicator, int transport_fd)
{
	replicator->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (replicator->epoll_fd < 0)
		return -errno;
	replicator->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
	if (replicator->timer_fd < 0)
		return -errno;
	int r = watch(replicator->epoll_fd, replicator->timer_fd);
	if (r == 0)
		r = watch(replicator->epoll_fd, transport_fd);
	if (r == 0)
		r = watch(replicator->epoll_fd, storage_fd(replica_storage(replicator->replica)));
	return r;
}

/* Setting a timer is expensive, above all on a virtual machine. A timer that fires too early only costs a turn, so it is moved only if
 * that would be soon. A timer that has fired stays readable while each turn leaves work for the next. */
static int arm_timer(struct replicator *replicator, uint64_t deadline_us, uint64_t now_us)
{
	bool fired = replicator->armed_us <= now_us;
	bool fires_too_early = !fired && replicator->armed_us - now_us < (deadline_us - now_us) / 4;
	if (fired ? deadline_us <= now_us : deadline_us >= replicator->armed_us && !fires_too_early)
		return 0;
	struct itimerspec when = {0};
	if (deadline_us == 0)
		deadline_us = 1; /* in the past: fires at once; zero would disarm */
	when.it_value.tv_sec = (time_t)(deadline_us / 1000000u);
	when.it_value.tv_nsec = (long)(deadline_us % 1000000u) * 1000;
	if (timerfd_settime(replicator->timer_fd, TFD_TIMER_ABSTIME, &when, NULL) < 0)
		return -errno;
	replicator->armed_us = deadline_us; /* setting the timer has cleared its earlier expiry */
	return 0;
}

/* What is wrong with a table of a known size; NULL: nothing. A machine may load snapshots without writing any. */
static const char *find_mistake(const struct replicator_machine *machine)
{
	int n_writing = !!machine->snapshot_take + !!machine->snapshot_read + !!machine->snapshot_free;
	int n_loading = !!machine->restore_begin + !!machine->restore_feed + !!machine->restore_end;
	if (!machine->apply || !machine->dropped || !machine->readable || !machine->unreadable || !machine->log)
		return "the state machine lacks one of the functions that every machine has: apply, dropped, readable, "
		       "unreadable, log";
	if (n_writing % 3 != 0)
		return "the state machine has only some of snapshot_take, snapshot_read and snapshot_free: it needs "
		       "all "
		       "or none";
	if (n_loading % 3 != 0 || n_loading < n_writing)
		return "the state machine lacks restore_begin, restore_feed or restore_end: it could not start from a "
		       "snapshot";
	return NULL;
}

/* A program that was compiled with an older header has a smaller table. One compiled with a newer header may have
 * functions that this library does not know: it must not be used, since they would be expected to be called. */
static int copy_machine(struct replicator *replicator, const struct replicator_machine *machine, char *message)
{
	const char *mistake = "the state machine's size is none of this library: set it to sizeof(struct "
			      "replicator_machine), and use a library that is not older than the header";
	if (machine->size >= MACHINE_SIZE_0_1 && machine->size <= sizeof replicator->machine) {
		memcpy(&replicator->machine, machine, machine->size);
		mistake = find_mistake(&replicator->machine);
	}
	if (mistake == NULL)
		return 0;
	(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "%s", mistake);
	return -EINVAL;
}

/* Tells the owner the progress of a long start. */
struct start {
	const struct replicator_machine *machine;
	void *arg;
	uint64_t read_bytes, bytes_max;
};

static void count_bytes(void *arg, const char *name, uint64_t size)
{
	struct start *start = arg;
	(void)name;
	if (size != DISK_NO_FILE)
		start->bytes_max += 2 * size; /* each file is read once to verify it, and once to load it */
}

static void on_read(void *arg, size_t bytes)
{
	struct start *start = arg;
	start->read_bytes += bytes;
	start->machine->starting(start->arg, start->read_bytes, start->bytes_max);
}

static void watch_start(struct disk *disk, struct start *start)
{
	if (start->machine->starting != NULL && disk->ops->list(disk, count_bytes, start) == 0)
		disk_posix_watch_reads(disk, on_read, start);
}

static void follow_keys(struct replicator *replicator)
{
	if (replicator->keys != NULL && member_keys_follow(replicator->keys, replica_get_keys(replicator->replica)))
		transport_set_keys(replicator->transport, &replicator->keys->zmq);
}

/* `file` is the list of keys from authorized_keys; NULL: there was no memory for that list. */
static int set_keys(struct replicator *replicator, struct keyring *file)
{
	int r = file != NULL ? replica_set_keys(replicator->replica, file, &replicator->keys->own) : -ENOMEM;
	if (r == 0)
		follow_keys(replicator);
	return r;
}

static int open_replica(struct replicator *replicator, const struct config *config, uint64_t id, void *arg,
			char *message)
{
	struct replica_options options;
	struct disk *disk = NULL;

	setup_options(config, id, &options);
	if (replicator->machine.size == MACHINE_SIZE_0_1)
		memcpy((void *)&options.log_0_1, (const void *)&replicator->machine.log, sizeof options.log_0_1);
	replicator->patience_us = options.raft.election_timeout_max_us;
	int r = setup_disk(config_find_member(config, id), &disk, message);
	if (r < 0)
		return r;
	r = open_transport(replicator, config, id, message);
	if (r < 0) {
		disk->ops->close(disk);
		return r;
	}
	int transport_fd = replicator->transport->ops->fd(replicator->transport);
	struct start start = {.machine = &replicator->machine, .arg = arg};
	watch_start(disk, &start);
	r = replica_open(&options, disk, replicator->transport, &replicator->machine, arg, clock_us(CLOCK_BOOTTIME),
			 &replicator->replica, message);
	if (r != 0)
		return r;
	disk_posix_watch_reads(disk, NULL, NULL);
	r = open_descriptors(replicator, transport_fd);
	if (r == 0 && replicator->keys != NULL)
		r = set_keys(replicator, keyring_copy(key_guard_ring(replicator->keys->guard)));
	if (r == 0)
		r = arm_timer(replicator, 0, 0);
	if (r < 0)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot set up descriptors: %s", strerror(-r));
	return r;
}

static int read_file(struct replicator *replicator, const char *path, uint64_t id, struct config *ret_config,
		     char *message)
{
	struct mistakes mistakes = {message, 0};
	if (config_read(path, ret_config, mistakes_add, &mistakes) != 0)
		return REPLICATOR_E_CONFIG;
	if (config_find_member(ret_config, id) == NULL) {
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "%s: there is no section [member %llu]", path,
			       (unsigned long long)id);
		return REPLICATOR_E_CONFIG;
	}
	return member_keys_new(path, ret_config, id, 1u << KEY_MEMBER, &replicator->keys, message);
}

static int read_struct(struct replicator *replicator, const struct replicator_config *given, struct config *ret_config,
		       char *message)
{
	struct mistakes mistakes = {message, 0};
	if (code_config_read(given, ret_config, mistakes_add, &mistakes) != 0)
		return REPLICATOR_E_CONFIG;
	if (given->keys == NULL)
		return 0;
	return member_keys_from_texts(given->keys, ret_config, given->id, &replicator->keys, message);
}

/* The configuration is `given`, or if that is NULL in the file. */
static int create(uint64_t id, const char *config_path, const struct replicator_config *given,
		  const struct replicator_machine *machine, void *arg, struct replicator **ret_replicator,
		  char *message)
{
	message[0] = '\0';
	struct config *config = calloc(1, sizeof *config);
	struct replicator *replicator = calloc(1, sizeof *replicator);
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	int r = -ENOMEM;

	if (config == NULL || replicator == NULL)
		goto out;
	(void)pthread_once(&once, watch_forks);
	replicator->forks = n_forks;
	replicator->epoll_fd = replicator->timer_fd = -1;
	replicator->armed_us = UINT64_MAX;
	r = copy_machine(replicator, machine, message);
	if (r != 0)
		goto out;
	r = given != NULL ? read_struct(replicator, given, config, message)
			  : read_file(replicator, config_path, id, config, message);
	if (r == 0)
		r = open_replica(replicator, config, id, arg, message);
	if (r == -EACCES || r == -EPERM)
		(void)owner_explain(config_find_member(config, id)->data, message, REPLICATOR_MESSAGE_MAX);
out:
	free(config);
	if (r != 0) {
		replicator_free(replicator);
		if (message[0] == '\0')
			(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "%s", replicator_result_name(r));
		return r;
	}
	*ret_replicator = replicator;
	return 0;
}

int replicator_new(uint64_t id, const char *config_path, const struct replicator_machine *machine, void *arg,
		   struct replicator **ret_replicator, char *message)
{
	return create(id, config_path, NULL, machine, arg, ret_replicator, message);
}

int replicator_open(const struct replicator_config *config, const struct replicator_machine *machine, void *arg,
		    struct replicator **ret_replicator, char *message)
{
	return create(config->id, NULL, config, machine, arg, ret_replicator, message);
}

struct replicator *replicator_free(struct replicator *replicator)
{
	if (replicator == NULL || replicator->is_in_call)
		return replicator;
	replicator->is_in_call = true; /* snapshot_free may be called */
	if (replicator->epoll_fd >= 0)
		(void)close(replicator->epoll_fd); /* nothing was written to it */
	if (replicator->timer_fd >= 0)
		(void)close(replicator->timer_fd);
	if (replicator->forks == n_forks) { /* after a fork the replica belongs to the parent process */
		if (replicator->replica != NULL)
			replica_end_promises(replicator->replica, clock_us(CLOCK_BOOTTIME));
		replica_free(replicator->replica);
		(void)member_keys_free(replicator->keys); /* always NULL */
	}
	free(replicator);
	return NULL;
}

int replicator_fd(const struct replicator *replicator)
{
	return replicator->epoll_fd;
}

/* Calls ------------------------------------------------------------------------------------------------ */

/* 0: the member may be asked for something now. */
static int check_caller(const struct replicator *replicator)
{
	if (replicator->forks != n_forks)
		return -ECHILD;
	return replicator->is_in_call ? -EDEADLK : 0;
}

/* Begins a call in which functions of the machine may run. If it returns 0, end_request or end_call must follow. */
static int begin_call(struct replicator *replicator)
{
	int r = check_caller(replicator);
	if (r == 0)
		replicator->is_in_call = true;
	return r;
}

static int end_call(struct replicator *replicator, int result)
{
	replicator->is_in_call = false;
	return result;
}

/* Makes the descriptor readable at that time at the latest; 0: at once. */
static void wake_at(struct replicator *replicator, uint64_t time_us, uint64_t now_us)
{
	int r = arm_timer(replicator, time_us, now_us);
	raft_assert(r == 0); /* it fails only for a bad descriptor */
}

/* The program may forget to call replicator_process after a request. With other members the next heartbeat wakes it. A member that is
 * alone gets a reminder. Later turns leave that in place, so a busy program does not pay for a timer with each request. */
static int end_request(struct replicator *replicator, int result, uint64_t now_us)
{
	if (result == 0 && replicator->armed_us > now_us + replicator->patience_us) {
		replicator->reminder_us = now_us + REMINDER_US;
		wake_at(replicator, replicator->reminder_us, now_us);
	}
	return end_call(replicator, result);
}

static int take_turn(struct replicator *replicator)
{
	struct key_refused refused;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	if (replicator->keys != NULL && key_guard_take_refused(replicator->keys->guard, now, &refused))
		replica_note_stranger(replicator->replica, &refused);
	int r = replica_process(replicator->replica, now, clock_ms(CLOCK_REALTIME));
	if (r != 0)
		return r;
	follow_keys(replicator);
	uint64_t end = clock_us(CLOCK_BOOTTIME);
	replica_settle(replicator->replica, end);
	if (end - now > replicator->patience_us)
		replica_note_slow_turn(replicator->replica, end - now);
	uint64_t deadline = replica_deadline_us(replicator->replica);
	if (replicator->reminder_us > now && replicator->reminder_us < deadline)
		deadline = replicator->reminder_us;
	return arm_timer(replicator, deadline, now);
}

int replicator_process(struct replicator *replicator)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_call(replicator, take_turn(replicator));
}

/* Ticket 0 stands for "none" in apply. */
static bool has_tickets(uint32_t n, uint64_t first_ticket)
{
	return first_ticket != 0 && first_ticket <= UINT64_MAX - (n - 1);
}

int replicator_submit(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		      uint64_t first_ticket)
{
	int r = check_caller(replicator);
	if (r != 0 || n == 0)
		return r;
	if (!has_tickets(n, first_ticket))
		return -EINVAL;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	wake_at(replicator, 0, now);
	return replica_submit(replicator->replica, commands, n, first_ticket, now);
}

int replicator_submit_read(struct replicator *replicator, uint64_t ticket)
{
	int r = check_caller(replicator);
	if (r != 0)
		return r;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	wake_at(replicator, 0, now);
	return replica_submit_read(replicator->replica, ticket, now);
}

void replicator_set_submit_timeout(struct replicator *replicator, uint32_t timeout_ms)
{
	replica_set_submit_timeout(replicator->replica, (uint64_t)timeout_ms * 1000u);
	wake_at(replicator, 0, clock_us(CLOCK_BOOTTIME));
}

int replicator_compare_every_entry(struct replicator *replicator)
{
	int r = check_caller(replicator);
	return r != 0 ? r : replica_compare_every_entry(replicator->replica);
}

int replicator_propose(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		       uint64_t first_ticket)
{
	if (n == 0)
		return 0;
	int r = has_tickets(n, first_ticket) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	r = replica_propose(replicator->replica, commands, n, first_ticket, now, clock_ms(CLOCK_REALTIME));
	return end_request(replicator, r, now);
}

int replicator_step_time(struct replicator *replicator, int64_t step_ms, const struct replicator_command *command,
			 uint64_t ticket)
{
	int r = has_tickets(1, ticket) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	r = replica_step_time(replicator->replica, step_ms, command, ticket, now, clock_ms(CLOCK_REALTIME));
	return end_request(replicator, r, now);
}

uint64_t replicator_time_ms(struct replicator *replicator)
{
	return replica_time_ms(replicator->replica, clock_us(CLOCK_BOOTTIME), clock_ms(CLOCK_REALTIME));
}

int replicator_read(struct replicator *replicator, uint64_t ticket)
{
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	int r = begin_call(replicator);
	return r != 0 ? r : end_request(replicator, replica_read(replicator->replica, ticket, now), now);
}

int replicator_transfer(struct replicator *replicator, uint64_t target)
{
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	int r = begin_call(replicator);
	return r != 0 ? r : end_request(replicator, replica_transfer(replicator->replica, target, now), now);
}

/* Ids and endpoints follow the rules of raft.conf. The endpoint for clients may be empty. */
static bool is_possible(const struct replicator_change *change)
{
	const char *why;
	switch (change->type) {
	case REPLICATOR_REMOVE:
	case REPLICATOR_PROMOTE:
		return true;
	case REPLICATOR_ADD:
	case REPLICATOR_MOVE:
		return change->id <= INT64_MAX && change->peer != NULL && change->client != NULL &&
		       config_parse_endpoint(change->peer, &why) &&
		       (change->client[0] == '\0' || config_parse_endpoint(change->client, &why));
	}
	return false;
}

int replicator_change(struct replicator *replicator, const struct replicator_change *change, uint64_t *ret_index)
{
	int r = is_possible(change) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	r = replica_change(replicator->replica, change, now, clock_ms(CLOCK_REALTIME), ret_index);
	return end_request(replicator, r, now);
}

int replicator_bootstrap(struct replicator *replicator)
{
	int r = begin_call(replicator);
	if (r != 0)
		return r;
	uint64_t now = clock_us(CLOCK_BOOTTIME);
	r = replica_bootstrap(replicator->replica, now, clock_ms(CLOCK_REALTIME));
	return end_request(replicator, r, now);
}

int replicator_snapshot(struct replicator *replicator)
{
	int r = check_caller(replicator);
	if (r == 0)
		r = replica_snapshot(replicator->replica);
	return r == 0 ? arm_timer(replicator, 0, 0) : r;
}

static void ignore_line(void *arg, const char *line)
{
	(void)arg;
	(void)line;
}

static int reload_members(struct replicator *replicator, const char *config_path)
{
	struct raft_config founders;
	struct config *config = calloc(1, sizeof *config);
	if (config == NULL)
		return -ENOMEM;
	int r = config_read(config_path, config, ignore_line, NULL) == 0 ? 0 : REPLICATOR_E_CONFIG;
	if (r == 0) {
		setup_founders(config, &founders);
		r = replica_set_founders(replicator->replica, &founders, clock_us(CLOCK_BOOTTIME));
	}
	free(config);
	return r == 0 ? arm_timer(replicator, 0, 0) : r;
}

int replicator_reload_members(struct replicator *replicator, const char *config_path)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_call(replicator, reload_members(replicator, config_path));
}

int replicator_reload_keys(struct replicator *replicator, char *message)
{
	message[0] = '\0';
	int r = check_caller(replicator);
	if (r != 0 || replicator->keys == NULL || replicator->keys->config_path == NULL)
		return r;
	struct keyring *file = NULL;
	r = member_keys_reload(replicator->keys, &file, message);
	if (r == 0)
		r = set_keys(replicator, file);
	return r == 0 ? arm_timer(replicator, 0, 0) : r;
}

void replicator_keep_keys_in_log(struct replicator *replicator)
{
	replica_keep_keys_in_log(replicator->replica);
}

const struct replica_keys *replicator_get_keys(const struct replicator *replicator)
{
	return replica_get_keys(replicator->replica);
}

bool replicator_keys_are_current(const struct replicator *replicator)
{
	return replica_keys_are_current(replicator->replica);
}

int replicator_change_keys(struct replicator *replicator, const struct keyring *next, char why[KEY_WHY_SIZE])
{
	return replica_change_keys(replicator->replica, next, clock_us(CLOCK_BOOTTIME), clock_ms(CLOCK_REALTIME), why);
}

int replicator_set_keys(struct replicator *replicator, const struct replicator_keys *keys, char *message)
{
	message[0] = '\0';
	int r = check_caller(replicator);
	if (r != 0)
		return r;
	if (replicator->keys == NULL || replicator->keys->config_path != NULL) {
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "this member did not get its keys from replicator_open");
		return -EINVAL;
	}
	struct keyring *ring = NULL;
	r = member_keys_set_texts(replicator->keys, keys, &ring, message);
	return r == 0 ? set_keys(replicator, ring) : r;
}

int replicator_make_key(char ret_private[REPLICATOR_KEY_SIZE], char ret_public[REPLICATOR_KEY_SIZE])
{
	struct key private_key, public_key;
	int r = curve_new(&private_key, &public_key);
	if (r == 0) {
		(void)key_format(&private_key, ret_private);
		(void)key_format(&public_key, ret_public);
	}
	explicit_bzero(&private_key, sizeof private_key);
	return r;
}

void replicator_set_snapshot_limits(struct replicator *replicator, uint64_t log_bytes, uint32_t log_percent)
{
	replica_set_snapshot_limits(replicator->replica, log_bytes, log_percent);
}

void replicator_set_feature_level_max(struct replicator *replicator, unsigned level)
{
	replica_set_level_limit(replicator->replica, level);
}

void replicator_set_clients(struct replicator *replicator, unsigned n_reaching, unsigned n_lost)
{
	replica_set_clients(replicator->replica, n_reaching, n_lost, clock_us(CLOCK_BOOTTIME));
}

void replicator_get_membership(const struct replicator *replicator, struct replicator_membership *ret_membership)
{
	replica_get_membership(replicator->replica, ret_membership);
}

/* Copies a struct into the caller's, which may be older and smaller, or newer and larger. */
static void copy_known(void *to, size_t to_size, const void *from, size_t from_size)
{
	size_t known = to_size < from_size ? to_size : from_size;
	memcpy(to, from, known);
	memset((char *)to + known, 0, to_size - known);
}

/* Fields were inserted twice where they should have been appended, and programs of releases 0.1 and 0.2 still run with this library. */
struct status_0_1 {
	uint64_t common[COMMON_SIZE / sizeof(uint64_t)];
	bool blank;
	unsigned n_peers;
	struct {
		uint64_t id;
		bool voter, connected;
		uint64_t match, dropped_frames;
	} peers[RAFT_MEMBERS_MAX];
};

static void fill_0_1(const struct replicator_status *status, void *ret_old)
{
	struct status_0_1 old;
	memset(&old, 0, sizeof old);
	memcpy(&old, status, COMMON_SIZE);
	old.blank = status->blank;
	old.n_peers = status->n_peers;
	for (unsigned k = 0; k < status->n_peers; k++) {
		old.peers[k].id = status->peers[k].id;
		old.peers[k].voter = status->peers[k].voter;
		old.peers[k].connected = status->peers[k].connected;
		old.peers[k].match = status->peers[k].match;
		old.peers[k].dropped_frames = status->peers[k].dropped_frames;
	}
	memcpy(ret_old, &old, sizeof old);
}

/* If size is that of one of these layouts, fills ret_old in it and returns true. */
static bool old_status_fill(const struct replicator_status *status, void *ret_old, size_t size)
{
	if (size == sizeof(struct status_0_1)) {
		fill_0_1(status, ret_old);
		return true;
	}
	if (size != LEASED_READS_0_2 + sizeof status->leased_reads)
		return false;
	memcpy(ret_old, status, LEASED_READS_0_2);
	memcpy((char *)ret_old + LEASED_READS_0_2, &status->leased_reads, sizeof status->leased_reads);
	return true;
}

void replicator_get_status(const struct replicator *replicator, struct replicator_status *ret_status, size_t size)
{
	struct replicator_status status;
	replica_get_status(replicator->replica, &status);
	if (!old_status_fill(&status, ret_status, size))
		copy_known(ret_status, size, &status, sizeof status);
}

unsigned replicator_get_beats(const struct replicator *replicator, uint64_t after, struct replicator_beat *ret_beats,
			      unsigned max)
{
	return replica_get_beats(replicator->replica, clock_us(CLOCK_BOOTTIME), after, ret_beats, max);
}

void replicator_get_metrics(const struct replicator *replicator, struct replicator_metrics *ret_metrics, size_t size)
{
	struct replicator_metrics metrics;
	replica_get_metrics(replicator->replica, clock_us(CLOCK_BOOTTIME), &metrics);
	copy_known(ret_metrics, size, &metrics, sizeof metrics);
}

int replicator_read_log(struct replicator *replicator, uint64_t first_index, struct raft_entry *ret_entries,
			uint32_t max_entries, uint64_t bytes_max, uint32_t *ret_n)
{
	int r = check_caller(replicator); /* the entries that are being applied may lie in the same buffer */
	return r != 0 ? r
		      : replica_read_log(replicator->replica, first_index, ret_entries, max_entries, bytes_max, ret_n);
}

uint64_t replicator_failed_checks(const struct replicator *replicator)
{
	return replica_failed_checks(replicator->replica);
}

uint64_t replicator_oldest_write_age_us(const struct replicator *replicator)
{
	return storage_oldest_write_age_us(replica_storage(replicator->replica));
}
