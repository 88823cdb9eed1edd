/* Prepares a member in a real process: reads its configuration from a file or a struct, and opens its data directory. */
#include "daemon/base/assert.h"
#include "daemon/base/hash.h"
#include "daemon/replicator/setup.h"
#include "daemon/transport/endpoint.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

static uint64_t random_u64(void)
{
	uint64_t value = 0;
	while (value == 0) {
		ssize_t n = getrandom(&value, sizeof value, 0);
		raft_assert(n == (ssize_t)sizeof value || (n < 0 && errno == EINTR));
	}
	return value;
}

void setup_founders(const struct config *config, struct raft_config *ret)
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

/* A batch is small enough for one frame and one disk flush. The window of bytes in flight to a follower is large enough for 10 Gbit/s at
 * a round trip of 5 ms. The limit for uncommitted entries bounds a leader's memory when the quorum is slow. */
#define BATCH_BYTES_MAX (512u * 1024u)
#define WINDOW_BYTES_MAX (8u * 1024u * 1024u)
#define UNCOMMITTED_BYTES_MAX (64u * 1024u * 1024u)

void setup_options(const struct config *config, uint64_t id, struct replica_options *ret)
{
	uint64_t cluster = hash_bytes(config->cluster_name, strlen(config->cluster_name));
	memset(ret, 0, sizeof *ret);
	ret->cluster = cluster != 0 ? cluster : 1;
	ret->seed = random_u64();
	setup_founders(config, &ret->founders);
	ret->snapshot_log_bytes = config->snapshot_log_size;
	ret->snapshot_log_percent = config->snapshot_log_percent;
	ret->level_limit = config->feature_level_max;
	ret->heal = true;
	ret->raft = (struct raft_options){
		.id = id,
		.heartbeat_us = (uint64_t)config->heartbeat_ms * 1000u,
		.election_timeout_min_us = (uint64_t)config->election_timeout_min_ms * 1000u,
		.election_timeout_max_us = (uint64_t)config->election_timeout_max_ms * 1000u,
		.batch_bytes_max = BATCH_BYTES_MAX,
		.window_bytes_max = WINDOW_BYTES_MAX,
		.uncommitted_bytes_max = UNCOMMITTED_BYTES_MAX,
	};
	if (config->read_mode == CONFIG_READ_LEASE) {
		ret->raft.lease = true;
		ret->raft.promise_us = ret->raft.election_timeout_min_us;
	}
	ret->raft.clock_drift_ppm = config->clock_drift_percent * 10000u;
	ret->storage = (struct storage_options){
		.cluster_id = ret->cluster,
		.member_id = id,
		.incarnation = random_u64(),
		.segment_size = config->segment_size,
		.cache_bytes_max = config->log_cache_size,
	};
}

int setup_disk(const struct config_member *member, struct disk **ret_disk, char *message)
{
	int r = disk_posix_open(member->data, ret_disk);
	if (r == -EWOULDBLOCK)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "%s is in use by another process: is member %llu running already?", member->data,
			       (unsigned long long)member->id);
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

/* A configuration as a struct. It is converted to raft.conf text, so that one parser serves both ------- */

struct reporter {
	void (*report)(void *arg, const char *line);
	void *arg;
};

/* Strips the file name and line number from an error, because the caller passed a struct and not a file. */
static void report_without_place(void *arg, const char *line)
{
	const struct reporter *reporter = arg;
	reporter->report(reporter->arg, line + strspn(line, ":0123456789 "));
}

static bool is_value(const char *text)
{
	return text != NULL && strpbrk(text, "\"\r\n") == NULL;
}

/* Validates a struct replicator_config before it is converted to raft.conf text. Returns an error message, or NULL. */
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
		(void)fprintf(file, "[member %" PRIu64 "]\npeer = \"%s\"\n", member->id, member->peer);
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

static int report_mistake(const struct reporter *reporter, const char *mistake)
{
	reporter->report(reporter->arg, mistake);
	return 1;
}

int code_config_read(const struct replicator_config *given, struct config *ret_config,
		     void (*report)(void *arg, const char *line), void *arg)
{
	struct reporter reporter = {report, arg};
	const char *mistake = check_struct(given);
	if (mistake != NULL)
		return report_mistake(&reporter, mistake);
	char *text = write_text(given);
	if (text == NULL)
		return report_mistake(&reporter, "not enough memory to read the configuration");
	int n_mistakes = config_read_text(text, ret_config, report_without_place, &reporter);
	free(text);
	if (n_mistakes != 0)
		return n_mistakes;
	if (given->keys == NULL && !given->open_to_network && !is_on_this_host(ret_config))
		return report_mistake(&reporter,
				      "keys: members on other hosts need keys. To let everybody who reaches the "
				      "endpoints act as a member, set open_to_network");
	for (unsigned k = 0; k < ret_config->n_members; k++)
		if (ret_config->members[k].id == given->id)
			memcpy(ret_config->members[k].data, given->directory, strlen(given->directory) + 1);
	return 0;
}

/* Files with the wrong owner, left by a member that was started by hand as root ----------------------- */

struct user {
	char name[64]; /* the user's name, or the uid in decimal if the user has no name */
};

static struct user find_user(uid_t uid)
{
	struct user user;
	struct passwd entry, *found = NULL;
	char buf[4096];

	if (getpwuid_r(uid, &entry, buf, sizeof buf, &found) == 0 && found != NULL)
		(void)snprintf(user.name, sizeof user.name, "%s", entry.pw_name);
	else
		(void)snprintf(user.name, sizeof user.name, "%lu", (unsigned long)uid);
	return user;
}

static bool is_foreign(int directory, const char *name, struct stat *ret_stat)
{
	return fstatat(directory, name, ret_stat, AT_SYMLINK_NOFOLLOW) == 0 && ret_stat->st_uid != geteuid();
}

static void describe_owner(const char *directory, const char *name, const struct stat *found, char *ret_text,
			   size_t size)
{
	struct user owner = find_user(found->st_uid), self = find_user(geteuid());

	(void)snprintf(ret_text, size,
		       "%s%s%s belongs to user %s, and this member runs as user %s. Was it started by hand? Hand the "
		       "directory over: chown -R %s: %s",
		       directory, name[0] != '\0' ? "/" : "", name, owner.name, self.name, self.name, directory);
}

bool owner_explain(const char *directory, char *ret_text, size_t size)
{
	struct stat found;
	bool foreign = false;

	if (is_foreign(AT_FDCWD, directory, &found)) {
		describe_owner(directory, "", &found, ret_text, size);
		return true;
	}
	DIR *entries = opendir(directory);
	for (const struct dirent *entry; !foreign && entries != NULL && (entry = readdir(entries)) != NULL;) {
		if (strcmp(entry->d_name, "..") == 0 || strcmp(entry->d_name, "lost+found") == 0)
			continue; /* ".." and lost+found are skipped, because they usually belong to root */
		foreign = is_foreign(dirfd(entries), entry->d_name, &found);
		if (foreign)
			describe_owner(directory, entry->d_name, &found, ret_text, size);
	}
	if (entries != NULL)
		(void)closedir(entries); /* nothing was written, so errors do not matter */
	return foreign;
}
