/* Probes the known addresses of members, and asks those that listen for their status. */
#include "daemon/raftctl/verbs/repair/census.h"

#include "common/base/assert.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/verbs/repair/ports.h"

#include <stdio.h>
#include <string.h>

void census_add(struct census *census, const char *client)
{
	for (unsigned k = 0; k < census->n; k++)
		if (strcmp(census->entries[k].client, client) == 0)
			return;
	if (client[0] == '\0' || census->n == CENSUS_MAX)
		return;
	struct census_entry *entry = &census->entries[census->n++];
	*entry = (struct census_entry){0};
	(void)snprintf(entry->client, sizeof entry->client, "%s", client);
}

void census_add_members(struct census *census, const struct kv_membership *membership, uint64_t except)
{
	for (uint32_t k = 0; k < membership->count; k++)
		if (membership->members[k].id != except)
			census_add(census, membership->members[k].client);
}

static void set_member(struct config_member *member, uint64_t id, const char *client)
{
	*member = (struct config_member){.id = id};
	(void)snprintf(member->client, sizeof member->client, "%s", client);
}

static int probe(struct census *census)
{
	const char *endpoints[CENSUS_MAX] = {NULL};
	bool listens[CENSUS_MAX];
	unsigned n = 0;
	for (unsigned k = 0; k < census->n; k++)
		if (!census->entries[k].is_asked)
			endpoints[n++] = census->entries[k].client;
	if (ports_probe(endpoints, n, listens) != 0)
		return ctl_out_of_memory();
	for (unsigned k = 0, j = 0; k < census->n; k++) {
		struct census_entry *entry = &census->entries[k];
		if (entry->is_asked)
			continue;
		entry->listens = listens[j++];
		/* A survey would wait for seconds at a closed port. */
		entry->is_asked = ports_is_tcp(entry->client) && !entry->listens;
	}
	return CTL_OK;
}

/* Asks as many members as one configuration can list, under made-up ids. Sets *ret_is_done if none was left. */
static int ask_some(const struct ctl *ctl, struct census *census, bool *ret_is_done)
{
	static struct config config;
	static struct survey survey;
	struct census_entry *asked[RAFT_MEMBERS_MAX];
	unsigned n = 0;
	config = ctl->config;
	for (unsigned k = 0; k < census->n && n < RAFT_MEMBERS_MAX; k++) {
		if (census->entries[k].is_asked)
			continue;
		asked[n] = &census->entries[k];
		set_member(&config.members[n], n + 1, asked[n]->client);
		n++;
	}
	config.n_members = n;
	*ret_is_done = n == 0;
	if (n > 0)
		CTL_TRY(survey_others(&ctl->access, &config, &survey));
	for (unsigned k = 0; k < n; k++) {
		asked[k]->is_asked = true;
		asked[k]->rejects = survey.refuses[k];
		asked[k]->has_status = survey.members[k].has_status;
		asked[k]->status = survey.members[k].status;
	}
	return CTL_OK;
}

int census_take(const struct ctl *ctl, struct census *census)
{
	bool is_done = false;
	CTL_TRY(probe(census));
	while (!is_done)
		CTL_TRY(ask_some(ctl, census, &is_done));
	return CTL_OK;
}

bool census_has_data(const struct census_entry *entry)
{
	return entry->has_status && (entry->status.term != 0 || entry->status.last != 0);
}

void census_talk_to(struct ctl *ctl, uint64_t id, const char *client)
{
	links_close(&ctl->links);
	ctl->config.n_members = 1;
	set_member(&ctl->config.members[0], id, client);
	ctl->known = ctl->config;
}

const struct kv_answer_body *census_ask(struct ctl *ctl, uint8_t type)
{
	raft_assert(ctl->config.n_members == 1);
	if (ctl_connect(ctl, 0) != CTL_OK)
		return NULL;
	return links_ask_one(&ctl->links, ctl->config.members[0].id, type, 2 * ctl->links.connect_us);
}
