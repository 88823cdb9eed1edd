/*
 * Whether this member could start again with its files as they are now. They are read only when somebody asks and one has changed.
 * Under systemd the private keys are copies from the start: raftctl checks the real ones on the member's host.
 */
#include "daemon/server.h"

#include "daemon/replicator/member_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

/* A number that changes with the file. */
static uint64_t stamp_file(const char *path)
{
	struct stat file;
	if (path == NULL || stat(path, &file) != 0)
		return 1;
	return (uint64_t)file.st_ctim.tv_sec * 1000000000u + (uint64_t)file.st_ctim.tv_nsec + (uint64_t)file.st_size;
}

static uint64_t stamp_files(const struct server *server)
{
	char own_key[48], path[KEY_PATH_SIZE];
	const char *const names[] = {"authorized_keys", "private/cluster.key", own_key};
	uint64_t stamp = stamp_file(server->config_path);
	(void)snprintf(own_key, sizeof own_key, "private/member-%llu.key", (unsigned long long)server->member->id);
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		stamp = stamp * 31u + stamp_file(key_path(server->config_path, names[k], path));
	return stamp;
}

struct attempt {
	struct config config;
	char why[REPLICATOR_MESSAGE_MAX];
};

static void keep_mistake(void *arg, const char *line)
{
	struct attempt *attempt = arg;
	(void)snprintf(attempt->why, sizeof attempt->why, "%s", line);
}

static bool can_start(const struct server *server, struct attempt *attempt)
{
	struct member_keys *keys = NULL;
	if (config_read(server->config_path, &attempt->config, keep_mistake, attempt) != 0)
		return false;
	if (config_find_member(&attempt->config, server->member->id) == NULL) {
		keep_mistake(attempt, "raft.conf has no section for it");
		return false;
	}
	int r = member_keys_new(server->config_path, &attempt->config, server->member->id, 1u << KEY_MEMBER, &keys,
				attempt->why);
	(void)member_keys_free(keys); /* always NULL */
	return r == 0;
}

void server_check_next_start(struct server *server)
{
	uint64_t stamp = stamp_files(server);
	struct attempt *attempt = stamp != server->files_stamp ? calloc(1, sizeof *attempt) : NULL;
	if (attempt == NULL)
		return;
	server->files_stamp = stamp;
	server->cannot_start_again = !can_start(server, attempt);
	if (server->cannot_start_again)
		service_log(4, "next-start", "this member could not start again: %s", attempt->why);
	free(attempt);
}
