/* See members_file.h. */
#include "daemon/raftd/operations/members_file.h"

#include "common/base/clock.h"
#include "daemon/raftd/operations/answers.h"
#include "daemon/replicator/for_raftd.h"
#include "kv/client/links/membership.h"

#include <stdio.h>
#include <string.h>
#include <syslog.h>

#define RETRY_US 5000000U

void members_file_init(struct members_file *file, const struct member *member)
{
	*file = (struct members_file){.member = member};
	membership_from_config(member->config, &file->saved.configured);
	(void)snprintf(file->path, sizeof file->path, "%s/" SAVED_MEMBERS_NAME, member->own->data);
	(void)snprintf(file->cluster_name, sizeof file->cluster_name, "%s", member->config->cluster_name);
}

static bool is_same(const struct kv_membership *a, const struct kv_membership *b)
{
	bool same = a->count == b->count;
	for (uint32_t k = 0; same && k < a->count; k++)
		same = a->members[k].id == b->members[k].id && a->members[k].incarnation == b->members[k].incarnation &&
		       strcmp(a->members[k].client, b->members[k].client) == 0 && strcmp(a->members[k].peer, b->members[k].peer) == 0;
	return same;
}

static void record_result(struct members_file *file, int r)
{
	file->retry_us = r < 0 ? clock_us(CLOCK_MONOTONIC) + RETRY_US : 0;
	if (r < 0)
		service_log_lasting(LOG_WARNING, "memory-failed", NULL,
				    "cannot write %s: %s; raftctl may not find the others while this member is down", file->path,
				    strerror(-r));
}

/* The write is skipped if only the roles, the credentials or the feature level have changed. */
static void begin_write(struct members_file *file)
{
	const struct kv_membership before = file->saved.membership;
	struct replicator_membership membership;
	replicator_get_membership(file->member->replicator, &membership);
	answers_membership(&membership, &file->saved.membership);
	if (file->retry_us == 0 && is_same(&before, &file->saved.membership))
		return;
	struct kv_frame frame = {0};
	int r = saved_members_encode(file->cluster_name, &file->saved, &frame);
	if (r < 0) {
		kv_frame_free(&frame);
		record_result(file, r);
		return;
	}
	background_file_start(&file->writer, "raft-members", file->path, (struct atomic_file){.bytes = frame.buf, .size = frame.len});
}

/* A displaced member may be a clone, whose log has the addresses of the original cluster. */
void members_file_tick(struct members_file *file)
{
	int result;
	if (background_file_poll(&file->writer, &result))
		record_result(file, result);
	if (file->writer.is_writing || file->member->status.displaced)
		return;
	if (replica_config_index(file->member->replicator) != file->saved.membership.index ||
	    (file->retry_us != 0 && clock_us(CLOCK_MONOTONIC) >= file->retry_us))
		begin_write(file);
}

void members_file_fini(struct members_file *file)
{
	int result;
	if (background_file_wait(&file->writer, &result))
		record_result(file, result);
}
