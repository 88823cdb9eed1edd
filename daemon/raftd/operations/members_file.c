/* See members_file.h. */
#include "daemon/raftd/operations/members_file.h"

#include "daemon/raftd/operations/answers.h"
#include "daemon/replicator/config_index.h"
#include "kv/client/links/membership.h"

#include <stdio.h>
#include <string.h>
#include <syslog.h>

void members_file_init(struct members_file *file, const struct member *member)
{
	*file = (struct members_file){.member = member};
	membership_from_config(member->config, &file->saved.configured);
}

static bool is_same(const struct kv_membership *a, const struct kv_membership *b)
{
	bool same = a->count == b->count;
	for (uint32_t k = 0; same && k < a->count; k++)
		same = a->members[k].id == b->members[k].id && a->members[k].incarnation == b->members[k].incarnation &&
		       strcmp(a->members[k].client, b->members[k].client) == 0;
	return same;
}

/* The write blocks the event loop, so it is skipped if only the roles, the credentials or the feature level have changed. */
static void save(struct members_file *file)
{
	const struct member *member = file->member;
	const struct kv_membership before = file->saved.membership;
	struct replicator_membership membership;
	char path[CONFIG_PATH_MAX + sizeof "/" SAVED_MEMBERS_NAME];
	replicator_get_membership(member->replicator, &membership);
	answers_membership(&membership, &file->saved.membership);
	if (is_same(&before, &file->saved.membership))
		return;
	(void)snprintf(path, sizeof path, "%s/" SAVED_MEMBERS_NAME, member->own->data);
	int r = saved_members_write(path, member->config->cluster_name, &file->saved);
	if (r < 0)
		service_log(LOG_WARNING, "memory-failed", "cannot write %s: %s; raftctl may not find the others while this member is down",
			    path, strerror(-r));
}

/* A displaced member may be a clone, whose log has the addresses of the original cluster. */
void members_file_tick(struct members_file *file)
{
	if (!file->member->status.displaced && replica_config_index(file->member->replicator) != file->saved.membership.index)
		save(file);
}
