/* A replica in a real process: its configuration, keys and descriptors. The other functions of replicator.h are beside their subjects. */
#include "common/base/assert.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "daemon/replicator/for_raftd.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/recovery/recovery.h"
#include "daemon/replicator/turn.h"
#include "common/transport/curve.h"
#include "common/transport/endpoint.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/timerfd.h>
#include <syslog.h>
#include <unistd.h>

/* A batch is small enough for one frame and one disk flush. The window of bytes in flight to a follower is large enough for 10 Gbit/s at
 * a round trip of 5 ms. The limit for uncommitted entries bounds a leader's memory when the quorum is slow. */
#define BATCH_BYTES_MAX (512u * 1024u)
#define BULK_BYTES (16u * 1024u) /* takes 66 ms at 2 Mbit/s */
#define BACKOFF_MAX_US 16000000u /* the first write to a new segment waits for five syncs, which may take 3 s each */
#define NEAR_US 5000u		 /* more than the noise of a LAN, and less than the distance between most sites */
#define WINDOW_BYTES_MAX (8u * 1024u * 1024u)
#define UNCOMMITTED_BYTES_MAX (64u * 1024u * 1024u)

_Static_assert(CONFIG_ENDPOINT_MAX <= RAFT_ENDPOINT_MAX && RAFT_ENDPOINT_MAX <= REPLICATOR_ENDPOINT_MAX &&
		       RAFT_ENDPOINT_MAX <= TRANSPORT_ENDPOINT_MAX,
	       "an endpoint of the file fits everywhere");

_Static_assert(REPLICATOR_COMMANDS_MAX == WIRE_ENTRIES_MAX, "commands of one call go into one frame");
_Static_assert(REPLICATOR_MESSAGE_MAX == CONFIG_MESSAGE_SIZE, "errors are collected in the message");
_Static_assert(REPLICATOR_KEY_SIZE == KEY_TEXT_SIZE, "a key is the same text as in files");

static void count_fork(void)
{
	replica_n_forks++;
}

__attribute__((constructor)) static void watch_forks(void)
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
		[REPLICATOR_E_TARGET] = "no such voter or member",
		[REPLICATOR_E_CONFIG] = "invalid configuration",
		[REPLICATOR_E_DAMAGED] = "corrupt data",
		[REPLICATOR_E_CLUSTER] = "wrong cluster",
		[REPLICATOR_E_PENDING] = "another change is in progress",
		[REPLICATOR_E_MEMBERSHIP] = "invalid membership change",
		[REPLICATOR_E_STALE] = "the membership has changed meanwhile",
		[REPLICATOR_E_REMOVED] = "removed from the cluster",
		[REPLICATOR_E_DIVERGED] = "diverged state",
		[REPLICATOR_E_LEVEL] = "a newer version is needed",
		[REPLICATOR_E_APPLIED] = "applied within a snapshot",
		[REPLICATOR_E_TIMEOUT] = "no leader served the request in time",
	};

	if (result == -EDEADLK)
		return "called from a function of the state machine";
	if (result == -ECANCELED)
		return "the state machine has failed";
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
		return "cluster: expected a name of letters, digits, '-', '_' and '.'";
	if (given->directory == NULL || given->directory[0] == '\0' || strlen(given->directory) > CONFIG_PATH_MAX)
		return "directory: expected the path of this member's data directory";
	if (given->members == NULL || given->n_members == 0 || given->n_members > RAFT_MEMBERS_MAX)
		return "members: expected 1 to 15 members";
	for (unsigned k = 0; k < given->n_members; k++) {
		const struct replicator_address *member = &given->members[k];
		if (!is_value(member->peer) || (member->client != NULL && !is_value(member->client)))
			return "members: an endpoint is missing or contains quotes or line breaks; expected one like tcp://host:7401";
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
	int n_mistakes = config_read_for_library("", text, ret_config, collect_without_place, message);
	free(text);
	if (n_mistakes != 0)
		return REPLICATOR_E_CONFIG;
	if (given->keys == NULL && !given->open_to_network && !is_on_this_host(ret_config))
		return fail_with(REPLICATOR_E_CONFIG,
				 "keys: members on other hosts need keys. To let anyone who can reach the endpoints act as a member, set "
				 "open_to_network",
				 message);
	for (unsigned k = 0; k < ret_config->n_members; k++)
		if (ret_config->members[k].id == given->id)
			memcpy(ret_config->members[k].data, given->directory, strlen(given->directory) + 1);
	return 0;
}

static int read_file(const char *path, uint64_t id, bool is_embedded, struct config *ret_config, char *message)
{
	if ((is_embedded ? config_read_for_library(path, NULL, ret_config, config_collect, message)
			 : config_read(path, ret_config, config_collect, message)) != 0)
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
	uint64_t value;
	int r = getentropy(&value, sizeof value);
	raft_assert(r == 0);
	return value != 0 ? value : 1;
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
		.snapshot_log_bytes = config->snapshot_log_size,
		.snapshot_log_percent = config->snapshot_log_percent,
		.level_limit = config->feature_level_max,
		.no_bootstrap = config->bootstrap == 0,
		.heal = true,
	};
	make_founders(config, &ret->file_config);
	(void)snprintf(ret->also_peer, sizeof ret->also_peer, "%s", config_find_member(config, id)->also_peer);
	ret->raft = (struct raft_options){
		.id = id,
		.seed = random_u64(),
		.heartbeat_us = (uint64_t)config->heartbeat_ms * 1000u,
		.election_timeout_min_us = (uint64_t)config->election_timeout_min_ms * 1000u,
		.election_timeout_max_us = (uint64_t)config->election_timeout_max_ms * 1000u,
		.backoff_max_us = BACKOFF_MAX_US,
		.near_us = NEAR_US,
		.stall_us = (uint64_t)TRANSPORT_BLOCKED_MS * 1000u / 2,
		.batch_bytes_max = BATCH_BYTES_MAX,
		.window_bytes_max = WINDOW_BYTES_MAX,
		.bulk_bytes = BULK_BYTES,
		.uncommitted_bytes_max = UNCOMMITTED_BYTES_MAX,
		.lease = config->read_mode == CONFIG_READ_LEASE,
		.clock_drift_ppm = config->clock_drift_percent * 10000u,
	};
	ret->raft.promise_us = ret->raft.lease ? (uint64_t)config->read_lease_ms * 1000u : 0;
	ret->storage = (struct storage_options){
		.cluster_id = cluster != 0 ? cluster : 1,
		.member_id = id,
		.incarnation = random_u64(),
		.segment_size = config->segment_size,
		.cache_bytes_max = config->log_cache_size,
	};
}

/* Opening and closing --------------------------------------------------------------------------------- */

/* The sandbox of a unit hides some directories, so that neither their existence nor their owner explains the error. */
static const char *sandbox_advice(const char *directory, int error)
{
	static const char *const homes[] = {"/home/", "/root/", "/run/user/"}, *const temporaries[] = {"/tmp/", "/var/tmp/"};
	for (size_t k = 0; k < sizeof homes / sizeof *homes; k++)
		if (strncmp(directory, homes[k], strlen(homes[k])) == 0 && (error == -EACCES || error == -ENOENT))
			return ". Under systemd, ProtectHome=yes hides this directory: choose another one, or set ProtectHome=read-only";
	for (size_t k = 0; k < sizeof temporaries / sizeof *temporaries; k++)
		if (strncmp(directory, temporaries[k], strlen(temporaries[k])) == 0 && error == -ENOENT)
			return ". With PrivateTmp=yes, the unit cannot see this directory: choose another one";
	return error == -EROFS ? ". Under systemd, it must be in ReadWritePaths=" : "";
}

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
			"the data directory %s does not exist: create it, owned by the user that runs this member. Under systemd, "
			"also add it to ReadWritePaths=%s",
			member->data, sandbox_advice(member->data, r));
	else if (r < 0)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot open the data directory %s: %s%s", member->data,
			       strerror(-r), sandbox_advice(member->data, r));
	return r;
}

static int open_descriptors(struct replicator *replica)
{
	replica->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (replica->epoll_fd < 0)
		return -errno;
	replica->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
	if (replica->timer_fd < 0)
		return -errno;
	const int fds[] = {replica->timer_fd, replica->transport->ops->fd(replica->transport),
			   storage_fd(replica->storage)};
	for (size_t k = 0; k < sizeof fds / sizeof *fds; k++) {
		struct epoll_event event = {.events = EPOLLIN, .data = {.fd = fds[k]}};
		if (epoll_ctl(replica->epoll_fd, EPOLL_CTL_ADD, fds[k], &event) < 0)
			return -errno;
	}
	return 0;
}

/* Every table has the functions up to `ahead`. Programs with a smaller one expect another layout of struct replicator_status. */
#define MACHINE_SIZE_MIN offsetof(struct replicator_machine, leader_changed)

/* Copies the table. Returns what is wrong with it, or NULL.
 *
 * A program that was compiled with an older header has a smaller table. A larger table is refused, because the program would expect its
 * unknown functions to be called. A machine may load snapshots without writing any. */
static const char *copy_machine(struct replicator_machine *machine, const struct replicator_machine *given)
{
	if (given->size < MACHINE_SIZE_MIN || given->size > sizeof *machine)
		return "the state machine's size is unknown to this library: set it to sizeof(struct replicator_machine), and use a "
		       "library that is not older than the header";
	memcpy(machine, given, given->size);
	int n_writing = !!machine->snapshot_take + !!machine->snapshot_read + !!machine->snapshot_free;
	int n_loading = !!machine->restore_begin + !!machine->restore_feed + !!machine->restore_end;
	if (!machine->apply || !machine->dropped || !machine->readable || !machine->unreadable || !machine->log)
		return "the state machine lacks one of the required functions: apply, dropped, readable, unreadable, log";
	if (n_writing % 3 != 0)
		return "the state machine has only some of snapshot_take, snapshot_read and snapshot_free: it needs "
		       "all or none";
	if (n_loading % 3 != 0 || n_loading < n_writing)
		return "the state machine lacks restore_begin, restore_feed or restore_end: it could not start from a "
		       "snapshot";
	return NULL;
}

static void follow_keys(struct replicator *replica)
{
	struct member_keys *port_keys = replica->port_keys;
	if (port_keys != NULL && member_keys_follow(port_keys, replica->keys.accepted, replica->keys.generation))
		transport_set_keys(replica->transport, &port_keys->zmq);
}

/* `file` is the list of keys from authorized_keys; NULL: there was no memory for that list. */
static int set_keys(struct replicator *replica, struct keyring *file)
{
	int r = file != NULL ? replica_set_keys(replica, file, &replica->port_keys->own) : -ENOMEM;
	if (r == 0)
		follow_keys(replica);
	return r;
}

/* If *ret_replica is set, it owns `keys`, and must be freed whatever the result. */
static int open_replica(const struct config *config, uint64_t id, bool is_embedded, struct member_keys *keys,
			const struct replicator_machine *machine, void *arg, struct replicator **ret_replica,
			char *message)
{
	const struct config_member *member = config_find_member(config, id);
	char bound[CONFIG_ENDPOINT_MAX + 1], also_bound[CONFIG_ENDPOINT_MAX + 1];
	struct transport_options port = {.listen = config_bound_endpoint(member, member->peer, bound), .control = true};
	struct replica_options options;
	struct transport *transport;
	struct disk *disk = NULL;

	make_options(config, id, &options);
	options.is_embedded = is_embedded;
	if (member->also_peer[0] != '\0')
		port.also_listen = config_bound_endpoint(member, member->also_peer, also_bound);
	if (keys != NULL)
		member_keys_fill(keys, &port);
	int r = open_disk(member, &disk, message);
	if (r < 0)
		return r;
	r = transport_open(&port, &transport, message); /* the replica adds the peers */
	if (r < 0) {
		disk->ops->close(disk);
		return r;
	}
	disk_posix_watch_reads(disk, machine->starting, arg);
	r = replica_open(&options, disk, transport, machine, arg, ret_replica, message);
	if (r != 0)
		return r;
	disk_posix_watch_reads(disk, NULL, NULL);
	(*ret_replica)->port_keys = keys;
	r = open_descriptors(*ret_replica);
	if (r == 0 && keys != NULL)
		r = set_keys(*ret_replica, keyring_copy(key_guard_ring(keys->guard)));
	if (r == 0)
		replica_arm_timer(*ret_replica, 0);
	else
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot set up descriptors: %s", strerror(-r));
	return r;
}

/* The configuration is `given`, or if that is NULL in the file. */
static int create(uint64_t id, const char *config_path, const struct replicator_config *given, bool is_embedded,
		  const struct replicator_machine *given_machine, void *arg, struct replicator **ret_replicator,
		  char *message)
{
	struct replicator_machine machine = {0};
	struct replicator *replica = NULL;
	struct member_keys *keys = NULL;
	struct config *config = calloc(1, sizeof *config);

	message[0] = '\0';
	const char *mistake = copy_machine(&machine, given_machine);
	int r = mistake != NULL ? fail_with(-EINVAL, mistake, message) : config == NULL ? -ENOMEM : 0;
	if (r == 0)
		r = given != NULL ? read_struct(given, config, message) : read_file(config_path, id, is_embedded, config, message);
	if (r == 0) {
		struct member_key_source source = key_source(config_path, given != NULL ? given->keys : NULL);
		r = member_keys_new(&source, config, id, 1u << KEY_MEMBER, &keys, message);
		r = r == -ENOKEY ? REPLICATOR_E_CONFIG : r;
	}
	if (r == 0 && !member_keys_check_ports(config, id, is_embedded, message))
		r = REPLICATOR_E_CONFIG;
	if (r == 0)
		r = open_replica(config, id, is_embedded, keys, &machine, arg, &replica, message);
	if (r == -EACCES || r == -EPERM)
		(void)disk_posix_explain_owner(config_find_member(config, id)->data, message, REPLICATOR_MESSAGE_MAX);
	free(config);
	if (r == 0)
		*ret_replicator = replica;
	else if (replica != NULL)
		replicator_free(replica);
	else
		member_keys_free(keys);
	return r != 0 && message[0] == '\0' ? fail_with(r, replicator_result_name(r), message) : r;
}

int replicator_new(uint64_t id, const char *config_path, const struct replicator_machine *machine, void *arg,
		   struct replicator **ret_replicator, char *message)
{
	return create(id, config_path, NULL, true, machine, arg, ret_replicator, message);
}

int replica_new_for_raftd(uint64_t id, const char *config_path, const struct replicator_machine *machine, void *arg,
			  struct replicator **ret_replicator, char *message)
{
	return create(id, config_path, NULL, false, machine, arg, ret_replicator, message);
}

int replicator_open(const struct replicator_config *config, const struct replicator_machine *machine, void *arg,
		    struct replicator **ret_replicator, char *message)
{
	return create(config->id, NULL, config, true, machine, arg, ret_replicator, message);
}

struct replicator *replicator_free(struct replicator *replica)
{
	if (replica == NULL || replica->is_in_call)
		return replica;
	struct member_keys *keys = replica->port_keys;
	replica->is_in_call = true; /* snapshot_free may be called */
	if (replica->epoll_fd >= 0)
		(void)close(replica->epoll_fd); /* nothing was written to it */
	if (replica->timer_fd >= 0)
		(void)close(replica->timer_fd);
	if (replica->forks != replica_n_forks)
		return NULL; /* after a fork the replica belongs to the parent process */
	replica_backup_fini(replica);
	replica_end_promises(replica, clock_us(CLOCK_BOOTTIME));
	replica_free(replica);
	member_keys_free(keys);
	return NULL;
}

int replicator_fd(const struct replicator *replica)
{
	return replica->epoll_fd;
}

/* Restoring and recovering ---------------------------------------------------------------------------- */

/* The configuration is `given`, or if that is NULL in the file. backup_path is NULL for a recovery. */
static int repair(uint64_t id, const char *config_path, const struct replicator_config *given, const char *backup_path, char *message)
{
	struct replica_options options;
	struct config *config = calloc(1, sizeof *config);
	int r = -ENOMEM;

	message[0] = '\0';
	if (config != NULL)
		r = given != NULL ? read_struct(given, config, message) : read_file(config_path, id, true, config, message);
	if (r == 0) {
		make_options(config, id, &options);
		r = replica_repair(&options, config_find_member(config, id)->data, backup_path, message);
	}
	free(config);
	return message[0] == '\0' ? fail_with(r, replicator_result_name(r), message) : r;
}

static int restore(uint64_t id, const char *config_path, const struct replicator_config *given, const char *backup_path, char *message)
{
	if (backup_path == NULL)
		return fail_with(-EINVAL, "the path of the backup is missing", message);
	return repair(id, config_path, given, backup_path, message);
}

int replicator_restore(const struct replicator_config *config, const char *backup_path, char *message)
{
	return restore(config->id, NULL, config, backup_path, message);
}

int replicator_restore_member(uint64_t id, const char *config_path, const char *backup_path, char *message)
{
	return restore(id, config_path, NULL, backup_path, message);
}

int replicator_recover(const struct replicator_config *config, char *message)
{
	return repair(config->id, NULL, config, NULL, message);
}

int replicator_recover_member(uint64_t id, const char *config_path, char *message)
{
	return repair(id, config_path, NULL, NULL, message);
}

/* A turn ---------------------------------------------------------------------------------------------- */

static void report_slow_turn(struct replicator *replica, uint64_t took_us)
{
	static const char advice[] = "The other members get no messages during that time, and may elect another leader";
	uint64_t tenths = (took_us + 50000) / 100000, last = replica->applied;
	if (replica->requests.n_applied_in_turn > 0)
		replica_log_lasting(replica, ABOUT_ENTRY(last), LOG_WARNING, "slow-turn",
				    "apply took %ju.%ju s for entries %ju to %ju, together with the rest of one call "
				    "of replicator_process. %s",
				    tenths / 10, tenths % 10, last - replica->requests.n_applied_in_turn + 1, last,
				    advice);
	else
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_WARNING, "slow-turn",
				    "one call of replicator_process took %ju.%ju s, and applied nothing. %s",
				    tenths / 10, tenths % 10, advice);
}

int replicator_process(struct replicator *replica)
{
	struct key_refused refused;
	char text[KEY_TEXT_SIZE];
	int r = replica_enter(replica, true);
	if (r != 0)
		return r;
	uint64_t now = replica->now_us;
	if (replica->port_keys != NULL && key_guard_take_refused(replica->port_keys->guard, now, &refused)) {
		replica->membership.has_rejected_key = true;
		replica_log(replica, LOG_WARNING, "refused-key", "rejected a connection from %s to the peer port: key %s %s",
			    refused.address, key_format(&refused.key, text),
			    refused.has_line ? "does not belong to a member" : "is not an authorized credential");
	}
	r = replica_process(replica, now, replica->wall_ms);
	if (r != 0)
		return r;
	follow_keys(replica);
	uint64_t backup_us = replica_tick_backup(replica);
	uint64_t end = clock_us(CLOCK_BOOTTIME);
	raft_settle_promise(replica->core, end);
	if (end - now > replica->options.raft.election_timeout_max_us)
		report_slow_turn(replica, end - now);
	uint64_t deadline = min_u64(replica_deadline_us(replica), backup_us);
	if (replica->reminder_us > now && replica->reminder_us < deadline)
		deadline = replica->reminder_us;
	replica_arm_timer(replica, deadline);
	return 0;
}

/* Calls that need raft.conf's rules, or keys ---------------------------------------------------------- */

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

int replicator_change(struct replicator *replica, const struct replicator_change *change, uint64_t *ret_index)
{
	return is_possible(change) ? replica_change(replica, change, ret_index) : -EINVAL;
}

int replicator_reload_members(struct replicator *replica, const char *config_path)
{
	char ignored[CONFIG_MESSAGE_SIZE] = "";
	struct raft_config founders;
	uint64_t id = replica->options.raft.id;
	int r = replica_enter(replica, false);
	if (r != 0)
		return r;
	struct config *config = calloc(1, sizeof *config);
	if (config == NULL)
		return -ENOMEM;
	r = replica_is_blank(replica) ? read_file(config_path, id, replica->options.is_embedded, config, ignored)
				      : REPLICATOR_E_MEMBERSHIP;
	make_founders(config, &founders);
	free(config);
	if (r != 0)
		return r;
	/* Keep this member's present endpoints, because it listens there until it is restarted. */
	bool set = raft_config_set(&founders, raft_config_find(&replica->options.file_config, id));
	raft_assert(set);
	replica->options.file_config = founders;
	replica_connect_members(replica, &founders, ENDPOINT_FILE);
	replica->membership.hello_us = 0;
	replica_wake(replica);
	return 0;
}

/* `keys` is NULL for keys in files. */
int replicator_set_keys(struct replicator *replica, const struct replicator_keys *keys, char *message)
{
	struct member_keys *port_keys = replica->port_keys;
	struct keyring *ring;

	message[0] = '\0';
	int r = replica_check_caller(replica);
	if (r != 0 || (keys == NULL && (port_keys == NULL || port_keys->config_path == NULL)))
		return r;
	if (keys != NULL && (port_keys == NULL || port_keys->config_path != NULL))
		return fail_with(-EINVAL, "this member did not get its keys from replicator_open", message);
	struct member_key_source source = key_source(port_keys->config_path, keys);
	r = member_keys_read(port_keys, &source, &ring, message);
	if (r != 0)
		return r == -ENOKEY ? REPLICATOR_E_CONFIG : r;
	replica->membership.has_rejected_key = false;
	replica->membership.n_listened = 0; /* The new keys may let a cluster reach this member. */
	replica_wake(replica);
	return set_keys(replica, ring);
}

int replicator_reload_keys(struct replicator *replica, char *message)
{
	return replicator_set_keys(replica, NULL, message);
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
