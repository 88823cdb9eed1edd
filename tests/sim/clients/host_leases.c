/*
 * One program on each host locks keys under client leases, and competes for them with the programs of host_locks.c. It keeps its lease
 * across connections and restarts of the bridge. Half of its locks detach, as those of HTTP sessions do.
 *
 * The check is that neither the lease nor the lock ends within the TTL after the program has sent a successful grant or renewal. Sabotage
 * and wrong clocks void that guarantee.
 */
#include "tests/sim/clients/hosts_internal.h"

#include "tests/sim/checks/check.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define TTL_MS_MIN 500U
#define TTL_MS_SPREAD 3000U
#define PAUSE_US_MAX 6000000U
#define LEASE "lock-lease-%" PRIu64 /* host_locks_modelled examines only transactions that contain "lock-". */

static bool relies_on_lease(const struct host *host)
{
	return !sim_ttl_may_have_ended(host->sim, host->lessee.until_us);
}

void host_lessee_check(const struct host *host)
{
	const struct host_lessee *lessee = &host->lessee;
	const struct sim *sim = host->sim;
	if (lessee->token > sim->hosts->locks[lessee->lock].bypassed && lessee->token != sim->hosts->locks[lessee->lock].revision &&
	    relies_on_lease(host))
		sim_fail(sim, "lock %u has changed, although the lease of host %u guarantees it for another %" PRIu64 " ms", lessee->lock,
			 host->number, (lessee->until_us - sim->now_us) / 1000);
}

static void forget_lease(struct host *host)
{
	host->lessee = (struct host_lessee){.next_us = host->sim->now_us + host_below(host, PAUSE_US_MAX)};
}

void host_lessee_read(struct host *host)
{
	struct host_lessee *lessee = &host->lessee;
	struct host_socket *socket = &host->sockets[HOST_LESSEE_SOCKET];
	const char *text = socket->open ? host_next_reply(host, socket, false) : NULL;
	if (text == NULL)
		return;
	bool succeeded = strncmp(text, "OK ", 3) == 0 || strncmp(text, "TTL ", 4) == 0;
	if (strcmp(text, "NOT_FOUND") == 0 || strncmp(text, "ERR no_lease ", 13) == 0) {
		if (relies_on_lease(host))
			sim_fail(host->sim, "the lease of host %u has ended within its TTL", host->number);
		forget_lease(host);
	} else if (succeeded && lessee->request == LESSEE_LOCK) {
		lessee->token = strtoull(text + 3, NULL, 10);
		host->sim->counts.leased_locks++;
	} else if (succeeded && lessee->request != LESSEE_REVOKE) {
		lessee->until_us = lessee->sent_us + (lessee->ttl_ms * 1000);
	}
	lessee->request = LESSEE_NONE;
	host_lessee_check(host);
}

static void send_lock(struct host *host, struct host_socket *socket)
{
	const struct host_lessee *lessee = &host->lessee;
	if (lessee->name % 2 == 0)
		host_send_line(host, socket, "lease lock " LEASE " lock-%u leased", lessee->name, lessee->lock);
	else
		host_send_line(host, socket, "txn alive " LEASE " if lock-%u 0 put -l " LEASE " -m detach -i 1 lock-%u leased",
			       lessee->name, lessee->lock, lessee->name, lessee->lock);
}

static enum lessee_request send_request(struct host *host, struct host_socket *socket)
{
	struct host_lessee *lessee = &host->lessee;
	if (lessee->name == 0) {
		lessee->name = ++host->sim->hosts->names;
		lessee->lock = (unsigned)host_below(host, HOST_LOCKS);
		lessee->ttl_ms = TTL_MS_MIN + host_below(host, TTL_MS_SPREAD);
		host_send_line(host, socket, "lease grant " LEASE " %" PRIu64 "ms", lessee->name, lessee->ttl_ms);
		return LESSEE_GRANT;
	}
	if (host_below(host, 8) == 0) {
		host_send_line(host, socket, "lease revoke " LEASE, lessee->name);
		forget_lease(host);
		return LESSEE_REVOKE;
	}
	if (lessee->token == 0 && host_below(host, 2) == 0) {
		send_lock(host, socket);
		return LESSEE_LOCK;
	}
	host_send_line(host, socket, "lease renew " LEASE, lessee->name);
	lessee->next_us = host->sim->now_us + host_below(host, lessee->ttl_ms * 1250); /* A fifth of the renewals come too late. */
	return LESSEE_RENEW;
}

void host_lessee_step(struct host *host)
{
	struct host_lessee *lessee = &host->lessee;
	struct host_socket *socket = &host->sockets[HOST_LESSEE_SOCKET];
	const struct sim *sim = host->sim;
	if (socket->open && (socket->client == NULL || sim->silent))
		host_close(host, socket);
	if (socket->open && lessee->request != LESSEE_NONE) {
		host_check_timeout(host, socket, 0);
		return;
	}
	if (sim->silent || host->exit_us != 0 || lessee->next_us > sim->now_us)
		return;
	if (socket->client == NULL)
		host_connect(host, socket);
	lessee->request = send_request(host, socket);
	lessee->sent_us = socket->waiting_since_us = sim->now_us;
}
