/* Reads and writes the files that the bridge keeps across restarts. */
#include "bridge/proxy/state_directory.h"

#include "common/files/atomic_file.h"
#include "common/files/text_file.h"
#include "common/service/service.h"
#include "kv/client/links/saved_members.h"
#include "kv/protocol/request.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#define PATH_SIZE 4096u

/* Builds the path of a file in $STATE_DIRECTORY. Returns false if there is no such directory. */
static bool find_path(const char *name, char path[PATH_SIZE])
{
	const char *directory = getenv("STATE_DIRECTORY");
	if (directory == NULL || directory[0] != '/' || strchr(directory, ':') != NULL)
		return false;
	return (size_t)snprintf(path, PATH_SIZE, "%s/%s", directory, name) < PATH_SIZE;
}

/* The file that lists the members -------------------------------------------------------------------- */

bool state_read_members(const char *cluster_name, struct kv_membership *ret_membership)
{
	struct saved_members saved;
	char path[PATH_SIZE];
	int r = find_path(SAVED_MEMBERS_NAME, path) ? saved_members_read(path, cluster_name, &saved) : -ENOENT;
	if (r == 0)
		*ret_membership = saved.membership;
	if (r == -EBADMSG)
		service_log(LOG_NOTICE, "memory-ignored", "ignored %s: it is corrupt, or does not belong to the cluster %s", path,
			    cluster_name);
	return r == 0;
}

bool state_members_are_outdated(const char *cluster_name, const struct kv_membership *configured)
{
	struct saved_members saved;
	char path[PATH_SIZE];
	return find_path(SAVED_MEMBERS_NAME, path) && saved_members_read(path, cluster_name, &saved) == 0 &&
	       saved_members_are_outdated(&saved, configured);
}

bool state_members_are_newer(const char *file)
{
	char path[PATH_SIZE];
	struct stat own, other;
	if (!find_path(SAVED_MEMBERS_NAME, path) || stat(path, &own) != 0 || stat(file, &other) != 0)
		return false;
	return own.st_mtim.tv_sec != other.st_ctim.tv_sec ? own.st_mtim.tv_sec > other.st_ctim.tv_sec
							  : own.st_mtim.tv_nsec > other.st_ctim.tv_nsec;
}

void state_write_members(const char *cluster_name, const struct kv_membership *membership, const struct kv_membership *configured)
{
	const struct saved_members saved = {.membership = *membership, .configured = *configured};
	char path[PATH_SIZE];
	int r = find_path(SAVED_MEMBERS_NAME, path) ? saved_members_write(path, cluster_name, &saved) : 0;
	if (r < 0)
		service_log_lasting(LOG_WARNING, "memory-failed", NULL,
				    "cannot write %s: %s; after a restart the bridge will know only the members in the configuration file",
				    path, strerror(-r));
}

/* The file "cluster" has one hexadecimal number a line: the hash of the name, the cluster's id, and the ids of the clusters left. */

#define CLUSTER_FILE_SIZE ((2 + CLUSTER_IDS_LEFT_MAX) * sizeof "0123456789abcdef\n")

struct cluster_ids state_read_cluster(const char *cluster_name)
{
	struct cluster_ids ids = {0};
	char path[PATH_SIZE], text[CLUSTER_FILE_SIZE] = "", *at;
	if (find_path("cluster", path))
		(void)text_file_read(path, text, sizeof text);
	if (strtoull(text, &at, 16) == kv_cluster_id(cluster_name)) {
		ids.own = strtoull(at, &at, 16);
		for (unsigned k = 0; k < CLUSTER_IDS_LEFT_MAX; k++)
			ids.left[k] = strtoull(at, &at, 16);
	}
	return ids;
}

static int write_ids(const char *path, const char *cluster_name, const struct cluster_ids *ids)
{
	char text[CLUSTER_FILE_SIZE];
	size_t size = (size_t)snprintf(text, sizeof text, "%016" PRIx64 "\n%016" PRIx64 "\n", kv_cluster_id(cluster_name), ids->own);
	for (unsigned k = 0; k < CLUSTER_IDS_LEFT_MAX && ids->left[k] != 0; k++)
		size += (size_t)snprintf(text + size, sizeof text - size, "%016" PRIx64 "\n", ids->left[k]);
	return atomic_file_replace(path, &(struct atomic_file){.bytes = text, .size = size, .durable = true});
}

/* The file is synced, because a bridge that forgot it could return to older data. It is written only once for each cluster. */
void state_write_cluster(const char *cluster_name, const struct cluster_ids *ids)
{
	char path[PATH_SIZE];
	int r = find_path("cluster", path) ? write_ids(path, cluster_name, ids) : 0;
	if (r < 0)
		service_log_lasting(LOG_WARNING, "memory-failed", NULL,
				    "cannot write %s: %s; after a restart the bridge may use another cluster with the same name", path,
				    strerror(-r));
}

/* The file "lease" has one line with the hash of the cluster's name and the lease's id. */

uint64_t state_read_lease(const char *cluster_name)
{
	char path[PATH_SIZE], text[64], *at;
	if (!find_path("lease", path) || text_file_read(path, text, sizeof text) < 0)
		return 0;
	return strtoull(text, &at, 10) == kv_cluster_id(cluster_name) ? strtoull(at, NULL, 10) : 0;
}

/* The file is not synced, because a lease does not outlive a reboot. */
void state_write_lease(const char *cluster_name, uint64_t lease)
{
	char path[PATH_SIZE];
	if (!find_path("lease", path))
		return;
	if (lease == 0) {
		(void)unlink(path); /* a leftover file does no harm */
		return;
	}
	FILE *file = fopen(path, "we");
	bool written = file != NULL && fprintf(file, "%" PRIu64 " %" PRIu64 "\n", kv_cluster_id(cluster_name), lease) > 0;
	if (file == NULL || fclose(file) != 0 || !written)
		service_log_lasting(
			LOG_WARNING, "memory-failed", NULL,
			"cannot write %s: %s; after a restart of the bridge, its clients must wait for their old locks to expire", path,
			strerror(errno));
}
