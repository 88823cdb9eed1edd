/* The library's interface: configuration, descriptors, clocks and callers in a real process around a replica. */
#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/base/hash.h"
#include "daemon/replicator/members/access_keys.h"
#include "daemon/replicator/replica.h"
#include "daemon/transport/curve.h"
#include "daemon/transport/endpoint.h"
#include "daemon/transport/wire.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/timerfd.h>
#include <unistd.h>

/* A batch is small enough for one frame and one disk flush. The window of bytes in flight to a follower is large enough for 10 Gbit/s at
 * a round trip of 5 ms. The limit for uncommitted entries bounds a leader's memory when the quorum is slow. */
#define BATCH_BYTES_MAX (512u * 1024u)
#define WINDOW_BYTES_MAX (8u * 1024u * 1024u)
#define UNCOMMITTED_BYTES_MAX (64u * 1024u * 1024u)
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
_Static_assert(REPLICATOR_MESSAGE_MAX == CONFIG_MESSAGE_SIZE, "mistakes are collected in the message");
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
	uint64_t now_us;      /* when the present call began */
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
	static const char *const names[] = {
		[REPLICATOR_OK] = "ok",
		[REPLICATOR_E_NOT_LEADER] = "not the leader",
		[REPLICATOR_E_BUSY] = "busy",
		[REPLICATOR_E_NOT_READY] = "not ready",
		[REPLICATOR_E_DISK_FULL] = "disk full",
		[REPLICATOR_E_UNKNOWN] = "outcome unknown",
		[REPLICATOR_E_LOST] = "leadership lost",
		[REPLICATOR_E_TARGET] = "no such voter",
		[REPLICATOR_E_CONFIG] = "wrong configuration",
		[REPLICATOR_E_DAMAGED] = "damaged data",
		[REPLICATOR_E_CLUSTER] = "wrong cluster",
		[REPLICATOR_E_PENDING] = "another change is under way",
		[REPLICATOR_E_MEMBERSHIP] = "impossible change of the membership",
		[REPLICATOR_E_STALE] = "the membership has changed meanwhile",
		[REPLICATOR_E_REMOVED] = "removed from the cluster",
		[REPLICATOR_E_DIVERGED] = "diverged state",
		[REPLICATOR_E_LEVEL] = "a newer version is needed",
		[REPLICATOR_E_APPLIED] = "applied within a snapshot",
		[REPLICATOR_E_TIMEOUT] = "no leader served it in time",
	};

	if (result == -EDEADLK)
		return "called from a function of the state machine";
	if (result < 0)
		return strerror(-result);
	return (size_t)result < sizeof names / sizeof *names ? names[result] : "unknown result";
}

static int fail_with(int result, const char *mistake, char *message)
{
	(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "%s", mistake);
	return result;
}

/* The configuration ----------------------------------------------------------------------------------- */

/* Strips the file name and line number from an error, because the caller passed a struct and not a file. */
static void collect_without_place(void *message, const char *line)
{
	config_collect(message, line + strspn(line, ":0123456789 "));
}

static bool is_value(const char *text)
{
	return text != NULL && strpbrk(text, "\"\r\n") == NULL;
}

/* Returns an error message, or NULL. */
static const char *check_struct(const struct replicator_config *given)
{
	bool is_member = false;
	if (given->size != sizeof *given)
		return "size: set it to sizeof(struct replicator_config), and use a library that is not older than the "
		       "header";
	if (!is_value(given->cluster))
		return "cluster: wanted is a name of letters, digits, '-', '_' and '.'";
	if (given->directory == NULL || given->directory[0] == '\0' || strlen(given->directory) > CONFIG_PATH_MAX)
		return "directory: wanted is the path of this member's data directory";
	if (given->members == NULL || given->n_members == 0 || given->n_members > RAFT_MEMBERS_MAX)
		return "members: wanted are 1 to 15";
	for (unsigned k = 0; k < given->n_members; k++) {
		const struct replicator_address *member = &given->members[k];
		if (!is_value(member->peer) || (member->client != NULL && !is_value(member->client)))
			return "members: an endpoint is missing or has quotes or line ends; wanted is one like "
			       "tcp://host:7401";
		is_member |= member->id == given->id;
	}
	return is_member ? NULL : "id: none of the members has this id";
}

/* Returns the configuration as raft.conf text, which the caller frees. Returns NULL without memory. */
static char *write_text(const struct replicator_config *given)
{
	char *text = NULL;
	size_t len = 0;
	FILE *file = open_memstream(&text, &len);
	if (file == NULL)
		return NULL;
	(void)fprintf(file, "[cluster]\nname = \"%s\"\nkeyed_ports = %s\n", given->cluster,
		      given->keys != NULL ? "all" : "none");
	for (unsigned k = 0; k < given->n_members; k++) {
		const struct replicator_address *member = &given->members[k];
		(void)fprintf(file, "[member %ju]\npeer = \"%s\"\n", member->id, member->peer);
		if (member->client != NULL && member->client[0] != '\0')
			(void)fprintf(file, "client = \"%s\"\n", member->client);
	}
	(void)fprintf(file, "[raft]\n%s\n", given->settings != NULL ? given->settings : "");
	bool failed = ferror(file) != 0;
	if (fclose(file) == 0 && !failed)
		return text;
	free(text);
	return NULL;
}

static bool is_on_this_host(const struct config *config)
{
	char host[ENDPOINT_TEXT_SIZE];
	for (unsigned k = 0; k < config->n_members; k++) {
		endpoint_get_host(config->members[k].peer, host);
		if (!endpoint_host_is_loopback(host))
			return false;
	}
	return true;
}

/* The struct is converted to raft.conf text, so that one parser serves both. */
static int read_struct(const struct replicator_config *given, struct config *ret_config, char *message)
{
	const char *mistake = check_struct(given);
	if (mistake != NULL)
		return fail_with(REPLICATOR_E_CONFIG, mistake, message);
	char *text = write_text(given);
	if (text == NULL)
		return fail_with(REPLICATOR_E_CONFIG, "not enough memory to read the configuration", message);
	int n_mistakes = config_read_text(text, ret_config, collect_without_place, message);
	free(text);
	if (n_mistakes != 0)
		return REPLICATOR_E_CONFIG;
	if (given->keys == NULL && !given->open_to_network && !is_on_this_host(ret_config))
		return fail_with(REPLICATOR_E_CONFIG,
				 "keys: members on other hosts need keys. To let everybody who reaches the "
				 "endpoints act as a member, set open_to_network",
				 message);
	for (unsigned k = 0; k < ret_config->n_members; k++)
		if (ret_config->members[k].id == given->id)
			memcpy(ret_config->members[k].data, given->directory, strlen(given->directory) + 1);
	return 0;
}

static int read_file(const char *path, uint64_t id, struct config *ret_config, char *message)
{
	if (config_read(path, ret_config, config_collect, message) != 0)
		return REPLICATOR_E_CONFIG;
	if (config_find_member(ret_config, id) != NULL)
		return 0;
	(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "%s: there is no section [member %ju]", path, id);
	return REPLICATOR_E_CONFIG;
}

static struct member_key_source key_source(const char *config_path, const struct replicator_keys *texts)
{
	if (texts == NULL)
		return (struct member_key_source){.config_path = config_path};
	return (struct member_key_source){NULL, texts->cluster_private, texts->member_private, texts->authorized};
}

static uint64_t random_u64(void)
{
	uint64_t value = 0;
	while (value == 0) {
		ssize_t n = getrandom(&value, sizeof value, 0);
		raft_assert(n == (ssize_t)sizeof value || (n < 0 && errno == EINTR));
	}
	return value;
}

static void make_founders(const struct config *config, struct raft_config *ret)
{
	*ret = (struct raft_config){0};
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct config_member *from = &config->members[k];
		struct raft_config_member *to = &ret->members[ret->n_members++];
		*to = (struct raft_config_member){.id = from->id, .role = RAFT_MEMBER_JOINING};
		memcpy(to->peer_endpoint, from->peer, strlen(from->peer) + 1);
		memcpy(to->client_endpoint, from->client, strlen(from->client) + 1);
	}
}

static void make_options(const struct config *config, uint64_t id, struct replica_options *ret)
{
	uint64_t cluster = hash_bytes(config->cluster_name, strlen(config->cluster_name));
	*ret = (struct replica_options){
		.cluster = cluster != 0 ? cluster : 1,
		.seed = random_u64(),
		.snapshot_log_bytes = config->snapshot_log_size,
		.snapshot_log_percent = config->snapshot_log_percent,
		.level_limit = config->feature_level_max,
		.heal = true,
	};
	make_founders(config, &ret->founders);
	ret->raft = (struct raft_options){
		.id = id,
		.heartbeat_us = (uint64_t)config->heartbeat_ms * 1000u,
		.election_timeout_min_us = (uint64_t)config->election_timeout_min_ms * 1000u,
		.election_timeout_max_us = (uint64_t)config->election_timeout_max_ms * 1000u,
		.batch_bytes_max = BATCH_BYTES_MAX,
		.window_bytes_max = WINDOW_BYTES_MAX,
		.spare_pause_us = (uint64_t)config->heartbeat_ms * 1000u / RAFT_SPARE_PAUSES_PER_HEARTBEAT,
		.uncommitted_bytes_max = UNCOMMITTED_BYTES_MAX,
		.lease = config->read_mode == CONFIG_READ_LEASE,
		.clock_drift_ppm = config->clock_drift_percent * 10000u,
	};
	ret->raft.promise_us = ret->raft.lease ? ret->raft.election_timeout_min_us : 0;
	ret->storage = (struct storage_options){
		.cluster_id = ret->cluster,
		.member_id = id,
		.incarnation = random_u64(),
		.segment_size = config->segment_size,
		.cache_bytes_max = config->log_cache_size,
	};
}

/* Opening and closing --------------------------------------------------------------------------------- */

static int open_disk(const struct config_member *member, struct disk **ret_disk, char *message)
{
	int r = disk_posix_open(member->data, ret_disk);
	if (r == -EWOULDBLOCK)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "%s is in use by another process: is member %ju running already?", member->data,
			       member->id);
	else if (r == -ENOENT)
		(void)snprintf(
			message, REPLICATOR_MESSAGE_MAX,
			"the data directory %s does not exist: create it, owned by the user that runs this member",
			member->data);
	else if (r < 0)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot open the data directory %s: %s", member->data,
			       strerror(-r));
	return r;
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

static int open_descriptors(struct replicator *replicator)
{
	replicator->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (replicator->epoll_fd < 0)
		return -errno;
	replicator->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
	if (replicator->timer_fd < 0)
		return -errno;
	const int fds[] = {replicator->timer_fd, replicator->transport->ops->fd(replicator->transport),
			   storage_fd(replica_storage(replicator->replica))};
	for (size_t k = 0; k < sizeof fds / sizeof *fds; k++) {
		struct epoll_event event = {.events = EPOLLIN, .data = {.fd = fds[k]}};
		if (epoll_ctl(replicator->epoll_fd, EPOLL_CTL_ADD, fds[k], &event) < 0)
			return -errno;
	}
	return 0;
}

/* Makes the descriptor readable at deadline_us at the latest; 0: at once.
 *
 * Setting a timer is expensive, above all on a virtual machine. A timer that fires too early only costs a turn, so it is moved only if
 * that would be soon. A timer that has fired stays readable while each turn leaves work for the next. */
static void arm_timer(struct replicator *replicator, uint64_t deadline_us)
{
	uint64_t now_us = replicator->now_us;
	bool fired = replicator->armed_us <= now_us;
	bool fires_too_early = !fired && replicator->armed_us - now_us < (deadline_us - now_us) / 4;
	if (fired ? deadline_us <= now_us : deadline_us >= replicator->armed_us && !fires_too_early)
		return;
	if (deadline_us == 0)
		deadline_us = 1; /* in the past: fires at once; zero would disarm */
	struct itimerspec when = {
		.it_value = {(time_t)(deadline_us / 1000000u), (long)(deadline_us % 1000000u) * 1000}};
	int r = timerfd_settime(replicator->timer_fd, TFD_TIMER_ABSTIME, &when, NULL);
	raft_assert(r == 0);		    /* it fails only for a bad descriptor */
	replicator->armed_us = deadline_us; /* setting the timer has cleared its earlier expiry */
}

/* Copies the table. Returns what is wrong with it, or NULL.
 *
 * A program that was compiled with an older header has a smaller table. A larger table is refused, because the program would expect its
 * unknown functions to be called. A machine may load snapshots without writing any. */
static const char *copy_machine(struct replicator_machine *machine, const struct replicator_machine *given)
{
	if (given->size < MACHINE_SIZE_0_1 || given->size > sizeof *machine)
		return "the state machine's size is none of this library: set it to sizeof(struct "
		       "replicator_machine), and use a library that is not older than the header";
	memcpy(machine, given, given->size);
	int n_writing = !!machine->snapshot_take + !!machine->snapshot_read + !!machine->snapshot_free;
	int n_loading = !!machine->restore_begin + !!machine->restore_feed + !!machine->restore_end;
	if (!machine->apply || !machine->dropped || !machine->readable || !machine->unreadable || !machine->log)
		return "the state machine lacks one of the functions that every machine has: apply, dropped, readable, "
		       "unreadable, log";
	if (n_writing % 3 != 0)
		return "the state machine has only some of snapshot_take, snapshot_read and snapshot_free: it needs "
		       "all or none";
	if (n_loading % 3 != 0 || n_loading < n_writing)
		return "the state machine lacks restore_begin, restore_feed or restore_end: it could not start from a "
		       "snapshot";
	return NULL;
}

static void follow_keys(struct replicator *replicator)
{
	const struct replica_keys *keys = replica_get_keys(replicator->replica);
	if (replicator->keys != NULL && member_keys_follow(replicator->keys, keys->accepted, keys->generation))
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

	make_options(config, id, &options);
	if (replicator->machine.size == MACHINE_SIZE_0_1)
		memcpy((void *)&options.log_0_1, (const void *)&replicator->machine.log, sizeof options.log_0_1);
	replicator->patience_us = options.raft.election_timeout_max_us;
	int r = open_disk(config_find_member(config, id), &disk, message);
	if (r < 0)
		return r;
	r = open_transport(replicator, config, id, message);
	if (r < 0) {
		disk->ops->close(disk);
		return r;
	}
	disk_posix_watch_reads(disk, replicator->machine.starting, arg);
	r = replica_open(&options, disk, replicator->transport, &replicator->machine, arg, clock_us(CLOCK_BOOTTIME),
			 &replicator->replica, message);
	if (r != 0)
		return r;
	disk_posix_watch_reads(disk, NULL, NULL);
	r = open_descriptors(replicator);
	if (r == 0 && replicator->keys != NULL)
		r = set_keys(replicator, keyring_copy(key_guard_ring(replicator->keys->guard)));
	if (r == 0)
		arm_timer(replicator, 0);
	else
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot set up descriptors: %s", strerror(-r));
	return r;
}

/* The configuration is `given`, or if that is NULL in the file. */
static int create(uint64_t id, const char *config_path, const struct replicator_config *given,
		  const struct replicator_machine *machine, void *arg, struct replicator **ret_replicator,
		  char *message)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct replicator *replicator = malloc(sizeof *replicator);
	struct config *config = calloc(1, sizeof *config);

	if (config == NULL || replicator == NULL) {
		free(config);
		free(replicator);
		return fail_with(-ENOMEM, strerror(ENOMEM), message);
	}
	(void)pthread_once(&once, watch_forks);
	*replicator = (struct replicator){.forks = n_forks, .epoll_fd = -1, .timer_fd = -1, .armed_us = UINT64_MAX};
	message[0] = '\0';
	const char *mistake = copy_machine(&replicator->machine, machine);
	int r = mistake != NULL ? fail_with(-EINVAL, mistake, message) : 0;
	if (r == 0)
		r = given != NULL ? read_struct(given, config, message) : read_file(config_path, id, config, message);
	if (r == 0) {
		struct member_key_source source = key_source(config_path, given != NULL ? given->keys : NULL);
		r = member_keys_new(&source, config, id, 1u << KEY_MEMBER, &replicator->keys, message);
		r = r == -ENOKEY ? REPLICATOR_E_CONFIG : r;
	}
	if (r == 0)
		r = open_replica(replicator, config, id, arg, message);
	if (r == -EACCES || r == -EPERM)
		(void)disk_posix_explain_owner(config_find_member(config, id)->data, message, REPLICATOR_MESSAGE_MAX);
	free(config);
	if (r == 0)
		*ret_replicator = replicator;
	else
		replicator_free(replicator);
	return r != 0 && message[0] == '\0' ? fail_with(r, replicator_result_name(r), message) : r;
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
		member_keys_free(replicator->keys);
	}
	free(replicator);
	return NULL;
}

int replicator_fd(const struct replicator *replicator)
{
	return replicator->epoll_fd;
}

struct replica *replicator_replica(const struct replicator *replicator)
{
	return replicator->replica;
}

/* Calls ----------------------------------------------------------------------------------------------- */

/* Begins a call that asks the member for something. If this returns 0, one of the end_ functions must follow. */
static int begin_call(struct replicator *replicator)
{
	if (replicator->forks != n_forks)
		return -ECHILD;
	if (replicator->is_in_call)
		return -EDEADLK;
	replicator->is_in_call = true;
	replicator->now_us = clock_us(CLOCK_BOOTTIME);
	return 0;
}

static int end_call(struct replicator *replicator, int result)
{
	replicator->is_in_call = false;
	return result;
}

/* Ends a call whose work is done in the next turn. */
static int end_and_wake(struct replicator *replicator, int result)
{
	if (result == 0)
		arm_timer(replicator, 0);
	return end_call(replicator, result);
}

/* The program may forget to call replicator_process after a request. With other members the next heartbeat wakes it. A member that is
 * alone gets a reminder. Later turns leave that in place, so a busy program does not pay for a timer with each request. */
static int end_request(struct replicator *replicator, int result)
{
	if (result == 0 && replicator->armed_us > replicator->now_us + replicator->patience_us) {
		replicator->reminder_us = replicator->now_us + REMINDER_US;
		arm_timer(replicator, replicator->reminder_us);
	}
	return end_call(replicator, result);
}

static int take_turn(struct replicator *replicator)
{
	struct key_refused refused;
	uint64_t now = replicator->now_us;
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
	arm_timer(replicator, deadline);
	return 0;
}

int replicator_process(struct replicator *replicator)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_call(replicator, take_turn(replicator));
}

/* Ticket 0 stands for "none" in apply. */
static bool has_tickets(uint32_t n, uint64_t first_ticket)
{
	return n == 0 || (first_ticket != 0 && first_ticket <= UINT64_MAX - (n - 1));
}

int replicator_submit(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		      uint64_t first_ticket)
{
	int r = has_tickets(n, first_ticket) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	r = n > 0 ? replica_submit(replicator->replica, commands, n, first_ticket, replicator->now_us) : 0;
	return end_and_wake(replicator, r);
}

int replicator_submit_read(struct replicator *replicator, uint64_t ticket)
{
	int r = begin_call(replicator);
	return r != 0 ? r
		      : end_and_wake(replicator, replica_submit_read(replicator->replica, ticket, replicator->now_us));
}

void replicator_set_submit_timeout(struct replicator *replicator, uint32_t timeout_ms)
{
	replica_set_submit_timeout(replicator->replica, (uint64_t)timeout_ms * 1000u);
	arm_timer(replicator, 0);
}

int replicator_compare_every_entry(struct replicator *replicator)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_call(replicator, replica_compare_every_entry(replicator->replica));
}

int replicator_propose(struct replicator *replicator, const struct replicator_command *commands, uint32_t n,
		       uint64_t first_ticket)
{
	if (n == 0)
		return 0;
	int r = has_tickets(n, first_ticket) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	r = replica_propose(replicator->replica, commands, n, first_ticket, replicator->now_us,
			    clock_ms(CLOCK_REALTIME));
	return end_request(replicator, r);
}

int replicator_step_time(struct replicator *replicator, int64_t step_ms, const struct replicator_command *command,
			 uint64_t ticket)
{
	int r = has_tickets(1, ticket) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	r = replica_step_time(replicator->replica, step_ms, command, ticket, replicator->now_us,
			      clock_ms(CLOCK_REALTIME));
	return end_request(replicator, r);
}

uint64_t replicator_time_ms(struct replicator *replicator)
{
	return replica_time_ms(replicator->replica, clock_us(CLOCK_BOOTTIME), clock_ms(CLOCK_REALTIME));
}

int replicator_read(struct replicator *replicator, uint64_t ticket)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_request(replicator, replica_read(replicator->replica, ticket, replicator->now_us));
}

int replicator_transfer(struct replicator *replicator, uint64_t target)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_request(replicator, replica_transfer(replicator->replica, target, replicator->now_us));
}

/* Ids and endpoints follow the rules of raft.conf. The endpoint for clients may be empty. */
static bool is_possible(const struct replicator_change *change)
{
	const char *why;
	if (change->type != REPLICATOR_ADD && change->type != REPLICATOR_MOVE)
		return change->type == REPLICATOR_REMOVE || change->type == REPLICATOR_PROMOTE;
	return change->id <= INT64_MAX && change->peer != NULL && change->client != NULL &&
	       config_parse_endpoint(change->peer, &why) &&
	       (change->client[0] == '\0' || config_parse_endpoint(change->client, &why));
}

int replicator_change(struct replicator *replicator, const struct replicator_change *change, uint64_t *ret_index)
{
	int r = is_possible(change) ? begin_call(replicator) : -EINVAL;
	if (r != 0)
		return r;
	r = replica_change(replicator->replica, change, replicator->now_us, clock_ms(CLOCK_REALTIME), ret_index);
	return end_request(replicator, r);
}

int replicator_bootstrap(struct replicator *replicator)
{
	int r = begin_call(replicator);
	if (r != 0)
		return r;
	r = replica_bootstrap(replicator->replica, replicator->now_us, clock_ms(CLOCK_REALTIME));
	return end_request(replicator, r);
}

int replicator_snapshot(struct replicator *replicator)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_and_wake(replicator, replica_snapshot(replicator->replica));
}

static int reload_members(struct replicator *replicator, const char *config_path)
{
	char ignored[CONFIG_MESSAGE_SIZE] = "";
	struct raft_config founders;
	struct config *config = calloc(1, sizeof *config);
	if (config == NULL)
		return -ENOMEM;
	int r = config_read(config_path, config, config_collect, ignored) == 0 ? 0 : REPLICATOR_E_CONFIG;
	make_founders(config, &founders);
	free(config);
	return r != 0 ? r : replica_set_founders(replicator->replica, &founders, replicator->now_us);
}

int replicator_reload_members(struct replicator *replicator, const char *config_path)
{
	int r = begin_call(replicator);
	return r != 0 ? r : end_and_wake(replicator, reload_members(replicator, config_path));
}

/* `texts` is NULL for keys in files. */
static int replace_keys(struct replicator *replicator, const struct replicator_keys *texts, char *message)
{
	struct member_keys *keys = replicator->keys;
	struct keyring *ring;

	if (texts != NULL && (keys == NULL || keys->config_path != NULL))
		return fail_with(-EINVAL, "this member did not get its keys from replicator_open", message);
	if (texts == NULL && (keys == NULL || keys->config_path == NULL))
		return 0;
	struct member_key_source source = key_source(keys->config_path, texts);
	int r = member_keys_read(keys, &source, &ring, message);
	if (r != 0)
		return r == -ENOKEY ? REPLICATOR_E_CONFIG : r;
	return set_keys(replicator, ring);
}

int replicator_set_keys(struct replicator *replicator, const struct replicator_keys *keys, char *message)
{
	message[0] = '\0';
	int r = begin_call(replicator);
	return r != 0 ? r : end_and_wake(replicator, replace_keys(replicator, keys, message));
}

int replicator_reload_keys(struct replicator *replicator, char *message)
{
	return replicator_set_keys(replicator, NULL, message);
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

/* Status ---------------------------------------------------------------------------------------------- */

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

void replicator_get_status(const struct replicator *replicator, struct replicator_status *ret_status, size_t size)
{
	struct replicator_status status;
	replica_get_status(replicator->replica, &status);
	if (size == LEASED_READS_0_2 + sizeof status.leased_reads)
		status.late_vote_us = status.leased_reads;
	if (size == sizeof(struct status_0_1))
		fill_0_1(&status, ret_status);
	else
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
	int r = begin_call(replicator); /* the entries that are being applied may lie in the same buffer */
	if (r != 0)
		return r;
	r = replica_read_log(replicator->replica, first_index, ret_entries, max_entries, bytes_max, ret_n);
	return end_call(replicator, r);
}

uint64_t replicator_failed_checks(const struct replicator *replicator)
{
	return replica_failed_checks(replicator->replica);
}

uint64_t replicator_oldest_write_age_us(const struct replicator *replicator)
{
	return storage_oldest_write_age_us(replica_storage(replicator->replica));
}
