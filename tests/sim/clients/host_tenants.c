/*
 * Tenants: programs that watch a prefix in which usually nothing changes, and resume after their last AT line when their connection breaks.
 * The manual tells them to take ten silent seconds for a lost quorum, so the run fails if that happens while there is a quorum.
 */
#include "tests/sim/clients/hosts_internal.h"

#include "tests/sim/checks/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SILENCE_US_MAX 10000000U

void sim_hosts_set_tenants(struct sim *sim, bool run, unsigned page_entries)
{
	/* A page costs eight units of work to begin with, and a quarter of a unit for each entry that changes nothing. */
	sim->hosts->page_work = run ? 8 + (page_entries / 4) : 0;
	sim->hosts->has_tenants = run;
	sim_hosts_excuse_silence(sim);
}

void sim_hosts_excuse_silence(struct sim *sim)
{
	for (unsigned k = 0; k < sim->plan.hosts; k++)
		for (unsigned n = 0; n < HOST_TENANTS; n++)
			sim->hosts->hosts[k].tenants[n].heard_us = sim->now_us;
}

void sim_hosts_check_tenant(struct sim *sim, unsigned number, uint64_t index)
{
	for (unsigned k = 0; k < sim->plan.hosts; k++) {
		host_tenants_read(&sim->hosts->hosts[k]);
		uint64_t at = sim->hosts->hosts[k].tenants[number].at;
		if (at != 0 && at < index)
			sim_fail(sim, "liveness: a busy watch keeps another one at entry %" PRIu64 ", before entry %" PRIu64, at, index);
	}
}

/* Returns the revision of the next change that the tenant must get, or UINT64_MAX. */
static uint64_t due_revision(struct host *host, unsigned number)
{
	struct host_tenant *tenant = &host->tenants[number];
	char prefix[32];
	size_t n, size = (size_t)snprintf(prefix, sizeof prefix, "tenant/%u/", number);
	const struct model_change *changes = model_changes(host->sim->checks->model, &n);
	for (; tenant->next_change < n; tenant->next_change++) {
		const struct model_change *change = &changes[tenant->next_change];
		if (change->index > tenant->at && change->key_size >= size && memcmp(change->key, prefix, size) == 0)
			return change->index;
	}
	return UINT64_MAX;
}

static void hear(struct host *host, unsigned number, const char *text)
{
	struct host_tenant *tenant = &host->tenants[number];
	if (strncmp(text, "PUT ", 4) == 0) {
		if (strtoull(text + 4, NULL, 10) != due_revision(host, number))
			sim_fail(host->sim, "a tenant's watch skips or repeats a change: %.30s", text);
		tenant->next_change++;
		tenant->heard_us = host->sim->now_us;
		return;
	}
	if (strncmp(text, "AT ", 3) == 0) {
		uint64_t at = strtoull(text + 3, NULL, 10);
		if (at < tenant->at)
			sim_fail(host->sim, "a quiet watch goes back from entry %" PRIu64 " to %" PRIu64, tenant->at, at);
		if (tenant->at != 0 && due_revision(host, number) <= at)
			sim_fail(host->sim, "a tenant's watch reaches entry %" PRIu64 " without one of its changes", at);
		tenant->at = at;
		tenant->heard_us = host->sim->now_us;
		host->sim->counts.quiet_notifications++;
		return;
	}
	/* The simulated logs are so short that a watch may be unable to resume, and a new watch may not outlast an election. */
	bool is_compacted = strncmp(text, "ERR compacted ", 14) == 0;
	if (!is_compacted && strncmp(text, "ERR no_quorum ", 14) != 0)
		sim_fail(host->sim, "a quiet watch receives: %.60s", text);
	if (is_compacted)
		tenant->at = 0;
	host_close(host, &host->sockets[HOST_TENANT_SOCKET + number]);
}

void host_tenants_read(struct host *host)
{
	for (unsigned k = 0; k < HOST_TENANTS; k++) {
		struct host_socket *socket = &host->sockets[HOST_TENANT_SOCKET + k];
		const char *text;
		while (socket->open && (text = host_next_reply(host, socket, false)) != NULL)
			hear(host, k, text);
	}
}

static void start_watch(struct host *host, unsigned number)
{
	struct host_socket *socket = &host->sockets[HOST_TENANT_SOCKET + number];
	host_connect(host, socket);
	host->tenants[number].next_change = 0;
	if (host->tenants[number].at != 0)
		host_send_line(host, socket, "watch tenant/%u/ %" PRIu64, number, host->tenants[number].at);
	else
		host_send_line(host, socket, "watch tenant/%u/", number);
}

void host_tenants_step(struct host *host)
{
	const struct sim *sim = host->sim;
	for (unsigned k = 0; k < HOST_TENANTS; k++) {
		struct host_tenant *tenant = &host->tenants[k];
		struct host_socket *socket = &host->sockets[HOST_TENANT_SOCKET + k];
		if (socket->open && (socket->client == NULL || !sim->hosts->has_tenants))
			host_close(host, socket);
		if (!sim->hosts->has_tenants || sim->now_us < tenant->connect_us)
			tenant->heard_us = sim->now_us;
		else if (!socket->open && socket->client == NULL)
			start_watch(host, k);
		if (sim->now_us > tenant->heard_us + SILENCE_US_MAX)
			sim_fail(sim, "liveness: a watch of host %u is silent for ten seconds, although there is a quorum", host->number);
	}
}
