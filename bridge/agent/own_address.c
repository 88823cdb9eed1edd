#include "bridge/agent/own_address.h"

#include "bridge/agent/base/loop.h"
#include "common/base/thread.h"
#include "common/service/service.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <syslog.h>

#define SEARCH_WAIT_MS 1000u /* This is well below the timeouts of DNS clients, and the ten seconds that a renewed lease has left. */
#define ROUTE_CHECK_MS 5000u

/* The search ------------------------------------------------------------------------------------------- */

static void *search(void *arg)
{
	struct own_address *own = arg;
	own->search.result = address_detect(own->options->config, own->search.address, &own->search.problem);
	(void)eventfd_write(own->search.ended_fd, 1); /* Only an overflow of the counter could make this fail. */
	return NULL;
}

static int start_search(struct own_address *own, struct error_message *problem)
{
	own->search.ended_fd = eventfd(0, EFD_CLOEXEC);
	int r = own->search.ended_fd < 0 ? -errno : thread_start(&own->search.thread, "find-address", search, own);
	own->search.is_running = r == 0;
	return r < 0 ? error_set(problem, r, "cannot start the search for this host's address: %s", strerror(-r)) : 0;
}

static void finish_search(struct own_address *own)
{
	raft_assert(own->search.is_running);
	(void)pthread_join(own->search.thread, NULL);
	own->search.is_running = false;
}

/* A signal does not shorten the wait. The event loop handles it later. */
static void await_search_briefly(struct own_address *own)
{
	struct pollfd ended = {.fd = own->search.ended_fd, .events = POLLIN};
	const uint64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + SEARCH_WAIT_MS;
	for (uint64_t now_ms; own->search.is_running && (now_ms = clock_ms(CLOCK_MONOTONIC)) < deadline_ms;)
		if (poll(&ended, 1, (int)(deadline_ms - now_ms)) > 0)
			finish_search(own);
}

static void call_when_search_ends(struct own_address *own, event_callback_fn callback)
{
	int r = event_base_once(own->base, own->search.ended_fd, EV_READ, callback, own, NULL);
	raft_assert(r == 0);
}

static void on_awaited_result(EVENT_ARGUMENTS)
{
	finish_search(arg);
}

static int serve_until_search_ends(struct own_address *own, struct error_message *problem)
{
	service_notify_status("looking up the members in %s, in order to find this host's address", own->options->config);
	call_when_search_ends(own, on_awaited_result);
	while (own->search.is_running) {
		if (event_base_loop(own->base, EVLOOP_ONCE) < 0)
			return error_set(problem, -EIO, "the event loop failed: %s", strerror(errno));
		if (event_base_got_break(own->base))
			return -ECANCELED;
	}
	return 0;
}

int own_address_find(struct own_address *own, struct error_message *problem)
{
	char saved[INET6_ADDRSTRLEN];
	const struct ip_address saved_ip = ip_address_parse(token_saved_address(own->options->state_folder, saved));
	/* Every host has the loopback addresses, so having one does not show that it is still right. Other hosts must not get it. */
	const bool has_saved = address_is_local(saved_ip) && !address_is_loopback(saved_ip);
	/* This call fails if all members have host names. A change of the address then goes unnoticed. */
	(void)address_detect_without_names(own->options->config, own->routed);
	int r = start_search(own, problem);
	if (r < 0)
		return r;
	await_search_briefly(own);
	r = own->search.is_running && !has_saved ? serve_until_search_ends(own, problem) : 0;
	if (r < 0)
		return r;
	const bool uses_saved = has_saved && (own->search.is_running || own->search.result == -ENETUNREACH);
	if (uses_saved)
		service_log(LOG_WARNING, "agent-address", "%s; using %s, the address that this host had before",
			    own->search.is_running ? "the name of a member has not resolved yet" : own->search.problem.text, saved);
	else if (own->search.result < 0)
		return error_set(problem, own->search.result, "cannot find this host's address without --address: %s",
				 own->search.problem.text);
	(void)snprintf(own->text, sizeof own->text, "%s", uses_saved ? saved : own->search.address);
	return 0;
}

/* Changes ---------------------------------------------------------------------------------------------- */

/* The address is part of every record and check, so a restart is the simplest way to change it. */
static void restart_with(struct own_address *own, const char *address)
{
	service_log(LOG_NOTICE, "stopping", "this host's address is now %s; exiting in order to be restarted", address);
	own->has_changed = true;
	event_base_loopbreak(own->base);
}

/* The next search may be late too. The agent therefore restarts only if it has saved the new address, or it could restart for ever. */
static void on_late_result(EVENT_ARGUMENTS)
{
	struct own_address *own = arg;
	finish_search(own);
	const bool differs = own->search.result == 0 && strcmp(own->search.address, own->text) != 0;
	if (differs && token_save_address(own->options->state_folder, own->token, own->search.address))
		restart_with(own, own->search.address);
}

static void check_route(EVENT_ARGUMENTS)
{
	struct own_address *own = arg;
	char address[INET6_ADDRSTRLEN];
	if (address_detect_without_names(own->options->config, address) < 0)
		return;
	if (strcmp(address, own->routed) != 0 && strcmp(address, own->text) != 0)
		restart_with(own, address);
}

void own_address_follow(struct own_address *own)
{
	if (own->search.is_running)
		call_when_search_ends(own, on_late_result);
	timer_set(must_have(event_new(own->base, -1, EV_PERSIST, check_route, own)), ROUTE_CHECK_MS);
}
