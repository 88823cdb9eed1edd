/* See lease_file.h. The file has one line: the cluster as kv_cluster_id has it, and the lease. */
#include "bridge/front/lease_file.h"

#include "daemon/service/service.h"
#include "kv/protocol/request.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATH_SIZE 4096u

/* False: there is no directory for it. */
static bool find_path(char path[PATH_SIZE])
{
	const char *directory = getenv("STATE_DIRECTORY");
	if (directory == NULL || directory[0] != '/' || strchr(directory, ':') != NULL)
		return false;
	return (size_t)snprintf(path, PATH_SIZE, "%s/lease", directory) < PATH_SIZE;
}

uint64_t lease_file_read(const char *cluster_name)
{
	char path[PATH_SIZE];
	uint64_t cluster = 0, lease = 0;
	FILE *file = find_path(path) ? fopen(path, "re") : NULL;
	if (file == NULL)
		return 0;
	int n = fscanf(file, "%" SCNu64 " %" SCNu64, &cluster, &lease);
	(void)fclose(file);
	return n == 2 && cluster == kv_cluster_id(cluster_name) ? lease : 0;
}

/* Not synced: a lease does not outlive the start of a machine. */
void lease_file_write(const char *cluster_name, uint64_t lease)
{
	char path[PATH_SIZE];
	if (!find_path(path))
		return;
	if (lease == 0) {
		(void)unlink(path); /* or it is there without need */
		return;
	}
	FILE *file = fopen(path, "we");
	bool written =
		file != NULL && fprintf(file, "%" PRIu64 " %" PRIu64 "\n", kv_cluster_id(cluster_name), lease) > 0;
	if (file == NULL || fclose(file) != 0 || !written)
		service_log_lasting(4, "memory-failed", NULL,
				    "cannot write %s: %s; after a restart of the bridge its clients wait for the keys "
				    "that they held",
				    path, strerror(errno));
}
