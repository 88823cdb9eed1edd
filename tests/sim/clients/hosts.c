/* Runs the bridge of a simulated host: its event loop, replacements for its system calls, and its faults. */
#include "tests/sim/clients/hosts_internal.h"

#include "common/base/allocator.h"
#include "bridge/proxy/connections/internal.h"
#include "common/base/assert.h"
#include "common/service/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP_US 40000u	      /* the programs act at random intervals between STEP_US and 2 * STEP_US */
#define STOP_US_MAX 10500000u /* the longest time that raft-bridge takes to stop */
#define DISTANCE_US_MAX 30000u
#define LINE_MAX_SIZE 9000u
#define ITERATIONS_MAX 10000u /* the run fails as a busy loop after this many event loop iterations at one simulated instant */
#define OUTPUT_MAX (CLIENT_OUTPUT_MAX + 64u * 1024u) /* a client's output may exceed its limit by one reply or one page of changes */
/* The limit for a bridge's buffer memory. It exceeds the clients' total output, because a buffer can take twice as much memory as its
 * content. */
#define POOL_MAX (HOST_PROGRAMS * 3u * OUTPUT_MAX)

static struct host *current; /* the host whose bridge is currently running */

/* Replacements for the bridge's system calls ------------------------------------------------------------ */

uint64_t host_now_ms(const struct host *host)
{
	int64_t us = (int64_t)host->sim->now_us;
	return (uint64_t)(us + us * host->drift_ppm / 1000000) / 1000 + UINT64_C(1000000) * host->number;
}

uint64_t clock_now_ms(void)
{
	return host_now_ms(current);
}

uint64_t clock_wall_us(void)
{
	return current->sim->now_us;
}

void service_log_lasting(int level, const char *event, const struct service_fields *fields, const char *format, ...)
{
	(void)level;
	(void)fields;
	(void)format;
	sim_note(current->sim, "host %u log %s", current->number, event);
}

void service_log(int level, const char *event, const char *format, ...)
{
	service_log_lasting(level, event, NULL, "%s", format);
}

bool client_socket_watch(struct bridge_client *client, short what)
{
	(void)client; /* nothing to do, because poll_socket() reads client->watched directly */
	(void)what;
	return true;
}

static void consume_front(struct buffer *buffer, size_t size)
{
	buffer->at += (uint32_t)size;
	buffer->len -= (uint32_t)size;
}

ssize_t client_socket_receive(struct bridge_client *client, uint8_t *bytes, size_t size)
{
	struct host_socket *socket = &current->sockets[client->fd];
	size_t n = socket->requests.len < size ? socket->requests.len : size;
	errno = EAGAIN;
	if (n == 0)
		return socket->open ? -1 : 0;
	if (host_below(current, 4) == 0)
		n = 1 + host_below(current, n);
	memcpy(bytes, socket->requests.bytes + socket->requests.at, n);
	consume_front(&socket->requests, n);
	return (ssize_t)n;
}

ssize_t client_socket_send(struct bridge_client *client, const uint8_t *bytes, size_t size)
{
	struct host_socket *socket = &current->sockets[client->fd];
	struct output output = {.pool = &current->sim->hosts->pool, .buffer = &socket->replies};
	size_t free_space = socket->capacity - socket->replies.len, n = size < free_space ? size : free_space;
	errno = socket->open ? EAGAIN : EPIPE;
	if (!socket->open || n == 0)
		return -1;
	errno = ENOBUFS; /* the connection must end, because its program would otherwise mistake the next reply for this one */
	socket->broken = client->fd < (int)HOST_PROGRAMS && host_draw_fault(current, 2000);
	if (socket->broken)
		return -1;
	output_add(&output, bytes, n);
	return (ssize_t)n;
}

bool client_socket_has_left(const struct bridge_client *client)
{
	return !current->sockets[client->fd].open;
}

void client_socket_address(int fd, bool is_peer, char text[RESP_ADDRESS_SIZE])
{
	(void)is_peer;
	(void)snprintf(text, RESP_ADDRESS_SIZE, "program-%d", fd);
}

void client_socket_close(struct bridge_client *client)
{
	struct host_socket *socket = &current->sockets[client->fd];
	bool has_requests = socket->requests.len + client->in.len > 0;
	if (has_requests && client->fd < (int)HOST_PROGRAMS && !socket->broken && client->state == CLIENT_DROPPED && current->clients_run)
		sim_fail(current->sim, "host %u drops requests that program %d sent before it left", current->number, client->fd);
	socket->client = NULL;
}

void client_socket_leave(struct bridge_client *client)
{
	(void)client; /* unreachable, because simulated bridges never call clients_stop() */
	abort();
}

void client_limit_silence(const struct bridge_client *client)
{
	(void)client; /* keepalive applies only to TCP, which is not simulated */
}

void client_log_rejection(int fd, const char *name, const char *why)
{
	(void)name;
	sim_fail(current->sim, "host %u refuses a request of program %d: %s", current->number, fd, why);
}

/* The programs' ends of the sockets -------------------------------------------------------------------- */

/* Opens a new connection to the bridge. Both ends of the socket's previous connection must be closed. */
void host_connect(struct host *host, struct host_socket *socket)
{
	raft_assert(socket->client == NULL && !socket->open);
	consume_front(&socket->requests, socket->requests.len);
	consume_front(&socket->replies, socket->replies.len);
	socket->open = true;
	socket->broken = false;
	socket->capacity = (size_t)64 * 1024 << host_below(host, 3);
	const struct kv_user user = {.application = "sim", .application_size = (uint8_t)(host->number % 4), .has_uid = true};
	bool made = client_new(host->clients, &host->sim->hosts->listener, (int)(socket - host->sockets), user);
	raft_assert(made);
	socket->client = TAILQ_LAST(&host->clients->all, client_queue);
}

void host_close(struct host *host, struct host_socket *socket)
{
	sim_note(host->sim, "host %u: program %u closes", host->number, (unsigned)(socket - host->sockets));
	socket->open = false;
}

void host_send_line(struct host *host, struct host_socket *socket, const char *format, ...)
{
	struct output output = {.pool = &host->sim->hosts->pool, .buffer = &socket->requests};
	char *line = (char *)output_reserve(&output, LINE_MAX_SIZE);
	va_list arguments;
	va_start(arguments, format);
	int n = vsnprintf(line, LINE_MAX_SIZE, format, arguments);
	va_end(arguments);
	raft_assert(n > 0 && (size_t)n < LINE_MAX_SIZE);
	sim_note(host->sim, "host %u: program %u says %.*s", host->number, (unsigned)(socket - host->sockets), n < 60 ? n : 60, line);
	line[n] = '\n';
	output_use(&output, (size_t)n + 1);
}

/* Replies can be split at newlines, because the programs never write values that contain a newline. */
char *host_next_reply(struct host *host, struct host_socket *socket, bool redis)
{
	char *text = (char *)socket->replies.bytes + socket->replies.at, *at = text;
	for (long missing = 1; missing > 0; missing--) {
		size_t left = socket->replies.len - (size_t)(at - text);
		char *end = left > 0 ? memchr(at, '\n', left) : NULL;
		if (end == NULL)
			return NULL;
		if (redis && at[0] == '*' && at[1] != '-')
			missing += strtol(at + 1, NULL, 10);
		else if (redis ? at[0] == '$' && at[1] != '-' : strncmp(at, "KEY ", 4) == 0 || strncmp(at, "member ", 7) == 0)
			missing++;
		at = end + 1;
	}
	at[-1] = '\0';
	consume_front(&socket->replies, (size_t)(at - text));
	socket->waiting_since_us = host->sim->now_us;
	sim_note(host->sim, "host %u: program %u hears %.60s", host->number, (unsigned)(socket - host->sockets), text);
	return text;
}

/* Fails the run if a program has waited too long for a reply. Twice the request timeout is allowed, because the bridge restarts a
 * request's timer once when other requests of the same kind begin to succeed again. */
void host_check_timeout(const struct host *host, const struct host_socket *socket, uint64_t more_ms)
{
	uint64_t waited_ms = (host->sim->now_us - socket->waiting_since_us) / 1000;
	if (waited_ms > 2 * host->timeout_ms + more_ms + 1000)
		sim_fail(host->sim, "liveness: program %u of host %u has waited for an answer for %" PRIu64 " ms",
			 (unsigned)(socket - host->sockets), host->number, waited_ms);
}

/* Starting and stopping a bridge ------------------------------------------------------------------------ */

bool host_runs(const struct host *host)
{
	return host->engine != NULL && host->paused_us <= host->sim->now_us;
}

static void start(struct host *host)
{
	struct sim *sim = host->sim;
	struct kv_membership configured = {.count = sim_members(sim)};
	for (unsigned k = 0; k < configured.count; k++)
		configured.members[k] = (struct kv_member){.id = k + 1, .client = "sim"};
	host->timeout_ms = host_below(host, 2) == 0 ? 5000 : 1000;
	struct engine_options engine = {.streams = clients_stream_events,
					.pool = &host->pool,
					.cluster = SIM_CLUSTER,
					.configured = &configured,
					.remembered = host->membership.count > 0 ? &host->membership : NULL,
					.former_lease = host->lease,
					.nonce = sim_random_u64(&sim->hosts->random) | 1,
					.timeout_ms = host->timeout_ms,
					.silence_ms = (uint32_t)((sim->plan.election_min_us + sim->plan.election_spread_us) / 1000)};
	host_links_attach(host, &engine);
	int r = engine_new(&engine, &host->engine);
	if (r == 0)
		r = clients_new(&(struct clients_options){.pool = &host->pool,
							  .engine = host->engine,
							  .config = &sim->hosts->config,
							  .redis_password = "",
							  .work_budget = host_below(host, 2) == 0 ? CLIENTS_WORK_BUDGET : 1,
							  .connections_max = HOST_SOCKETS},
				&host->clients);
	raft_assert(r == 0);
	host->clients_run = true;
	sim_note(sim, "host %u starts, after lease %" PRIu64, host->number, host->lease);
}

/* Begins to stop the bridge, which closes the connections of lock holders at once. In half of the cases it then lingers, because other
 * clients do not read their replies. */
static void begin_stop(struct host *host)
{
	engine_stop(host->engine, host_now_ms(host));
	host->exit_us = host->sim->now_us + (host_below(host, 2) == 0 ? host_below(host, STOP_US_MAX) : 0);
	for (unsigned k = 0; k < HOST_SOCKETS; k++) {
		if (k < HOST_PROGRAMS)
			host->programs[k].not_reading_us = host->exit_us;
		else if (host->sockets[k].client != NULL)
			client_kill(host->sockets[k].client);
	}
	sim_note(host->sim, "host %u is stopping", host->number);
}

/* Ends the bridge's process. Frames that it has already sent may still reach the members. */
static void stop(struct host *host, bool killed)
{
	host->exit_us = 0;
	host->clients_run = false;
	host->clients = clients_free(host->clients);
	host->engine = engine_free(host->engine);
	if (host->pool.used_bytes != 0)
		sim_fail(host->sim, "host %u has not freed %zu bytes", host->number, host->pool.used_bytes);
	pool_fini(&host->pool);
	host->down_us = host->sim->now_us + host_below(host, host_below(host, 2) == 0 ? 12000000 : 1000000);
	sim_note(host->sim, "host %u is %s", host->number, killed ? "killed" : "stopped");
}

void sim_hosts_restart_bridge(struct sim *sim, unsigned host, uint64_t down_us)
{
	current = &sim->hosts->hosts[host];
	if (current->engine != NULL)
		stop(current, true);
	/* In the calm, the bridge starts again at once. So its tenants stay away instead. */
	for (unsigned k = 0; k < HOST_TENANTS; k++)
		current->tenants[k].connect_us = sim->now_us + down_us;
}

/* Cuts the bridge off from one member, or from about half of them. No connection closes, as when a firewall drops the packets. */
static void cut_off_members(struct host *host)
{
	const unsigned n = sim_members(host->sim);
	const uint64_t members = host_below(host, 2) == 0 ? UINT64_C(1) << host_below(host, n) : host_below(host, UINT64_C(1) << n);
	const uint64_t until_us = host->sim->now_us + host_below(host, host_below(host, 4) == 0 ? 5000000 : 500000);
	for (unsigned k = 0; k < n; k++)
		if ((members >> k & 1) != 0)
			host->links[k].cut_us = until_us;
	sim_note(host->sim, "host %u is cut off from the members %" PRIx64, host->number, members);
}

/* Puts the host near all members, or near only one. If that is the leader, its replies wait long for their witnesses. */
static void move_host(struct host *host)
{
	const uint64_t near = host_below(host, sim_members(host->sim));
	const uint64_t distance_us = host_below(host, 2) == 0 ? 0 : host_below(host, DISTANCE_US_MAX);
	for (unsigned k = 0; k < sim_members(host->sim); k++)
		host->links[k].distance_us = k == near ? 0 : distance_us;
}

static void inject_faults(struct host *host)
{
	const struct sim *sim = host->sim;
	uint64_t draw = host_below(host, 3000);
	if (host->exit_us != 0 && (host->exit_us <= sim->now_us || sim->calm))
		stop(host, false);
	if (!sim->calm && draw >= 2940)
		cut_off_members(host);
	else if (!sim->calm && draw >= 2910)
		move_host(host);
	if (sim->calm || draw >= 26 || host->engine == NULL)
		return;
	if (draw < 3)
		host->paused_us = sim->now_us + host_below(host, 15000000);
	else if (draw < 12) /* an outage that can outlast the bridge's lease */
		host->cut_us = sim->now_us + host_below(host, 20000000);
	else if (draw < 18)
		host->cut_us = sim->now_us + host_below(host, 500000);
	else if (draw < 21)
		host->busy_us = sim->now_us + host_below(host, 15000000);
	else if (draw < 23)
		stop(host, true);
	else if (host->exit_us == 0)
		begin_stop(host);
}

/* The event loop ---------------------------------------------------------------------------------------- */

/* Delivers the socket's readiness events to the bridge, as libevent would. Returns true if there was an event. */
static bool poll_socket(struct host_socket *socket)
{
	struct bridge_client *client = socket->client;
	if (client == NULL || client_is_dead(client))
		return false;
	if (client->out.len > OUTPUT_MAX)
		sim_fail(current->sim, "a bridge keeps %u bytes of replies for one program", client->out.len);
	bool readable = (client->watched & EV_READ) != 0 && (socket->requests.len > 0 || !socket->open);
	bool writable = (client->watched & EV_WRITE) != 0 && (socket->replies.len < socket->capacity || !socket->open);
	if (client->watched == WATCH_GONE && !socket->open)
		client_disconnected(client);
	if (readable)
		client_readable(client);
	if (writable)
		client_mark_dirty(client);
	return readable || writable;
}

/* Runs one iteration of the bridge's event loop, like bridge_turn(). Returns true if more work may be pending. */
static bool run_iteration(struct host *host)
{
	uint64_t now_ms = host_now_ms(host);
	bool again = false;
	for (unsigned k = 0; k < HOST_SOCKETS; k++)
		again |= poll_socket(&host->sockets[k]);
	host_links_receive(host);
	clients_resume(host->clients, now_ms);
	engine_tick(host->engine, now_ms);
	again |= clients_pending(host->clients);
	clients_flush(host->clients);
	host_record_abandoned(host);
	if (host->pool.used_bytes > POOL_MAX)
		sim_fail(host->sim, "host %u takes %zu bytes for its programs", host->number, host->pool.used_bytes);
	for (unsigned k = 0; k < HOST_PROGRAMS; k++)
		host_program_read(host, k);
	for (unsigned k = 0; k < HOST_LOCKERS; k++)
		host_locker_read(host, k);
	host_lessee_read(host);
	host_tenants_read(host);
	return again || clients_pending(host->clients);
}

/* A paused bridge cannot time out its requests, so the checks of those timeouts count from the end of the pause. */
static void end_pause(struct host *host)
{
	for (unsigned k = 0; k < HOST_SOCKETS; k++)
		host->sockets[k].waiting_since_us = host->sim->now_us;
	host->put_ms = host_now_ms(host);
	host->paused_us = 0;
}

static void run(struct host *host)
{
	uint64_t now_us = host->sim->now_us, now_ms = host_now_ms(host);
	if (host->paused_us != 0)
		end_pause(host);
	for (unsigned n = 0; run_iteration(host); n++)
		if (n == ITERATIONS_MAX)
			sim_fail(host->sim, "liveness: the loop of host %u never sleeps", host->number);
	uint64_t due_ms = engine_due_ms(host->engine, now_ms);
	if (due_ms < now_ms + 2 * STEP_US / 1000)
		host_wake(host, now_us + (due_ms > now_ms ? (due_ms - now_ms) * 1000 : 100));
}

static void step(struct host *host)
{
	for (unsigned k = 0; k < HOST_PROGRAMS; k++)
		host_program_step(host, k);
	for (unsigned k = 0; k < HOST_LOCKERS; k++)
		host_locker_step(host, k);
	host_lessee_step(host);
	host_tenants_step(host);
	run(host);
	inject_faults(host);
}

void host_wake(struct host *host, uint64_t at_us)
{
	struct sim *sim = host->sim;
	if (at_us <= sim->now_us)
		at_us = sim->now_us + 1;
	if (host->wake_us > sim->now_us && host->wake_us <= at_us)
		return;
	host->wake_us = at_us;
	sim_schedule(sim, at_us - sim->now_us, (struct sim_event){.type = SIM_CLIENT, .member = SIM_HOST_CLIENT + host->number});
}

void sim_hosts_event(struct sim *sim, unsigned client)
{
	struct host *host = current = &sim->hosts->hosts[client - SIM_HOST_CLIENT];
	if (host->wake_us != sim->now_us)
		return; /* this timer event is obsolete, because the host's wakeup was rescheduled */
	host->wake_us = 0;
	if (sim->calm && host->paused_us > sim->now_us)
		host->paused_us = sim->now_us;
	if (sim->calm)
		host->cut_us = host->down_us = host->busy_us = 0;
	if (host->engine == NULL && host->down_us <= sim->now_us)
		start(host);
	if (host_runs(host))
		run(host);
	if (host->step_us <= sim->now_us) {
		host->step_us = sim->now_us + STEP_US + host_below(host, STEP_US);
		if (host_runs(host))
			step(host);
		if (host->number == 0 && !sim->silent && host_below(host, 200) == 0)
			host_locks_sabotage(host);
	}
	host_links_serve(host);
	host_wake(host, host->step_us);
}

void sim_hosts_modelled(struct sim *sim, uint64_t index, const struct kv_command *command, const struct model_effect *effect)
{
	if (sim->hosts == NULL)
		return;
	host_programs_modelled(sim, index, command);
	host_locks_modelled(sim, index, command, effect);
}

/* Setup and teardown ------------------------------------------------------------------------------------ */

void sim_hosts_new(struct sim *sim)
{
	if (sim->plan.hosts == 0)
		return;
	struct sim_hosts *hosts = sim->hosts = calloc(1, sizeof *sim->hosts);
	raft_assert(hosts != NULL);
	hosts->random = (struct sim_random){sim->plan.seed ^ 0x686f737473u};
	hosts->listener.space = key_space_all;
	hosts->n_values = 1;
	for (unsigned k = 0; k < sim->plan.hosts; k++) {
		struct host *host = &hosts->hosts[k];
		host->sim = sim;
		host->number = k;
		host->drift_ppm = (int64_t)host_below(host, 10001) - 5000;
		host_links_init(host);
		host_wake(host, sim->now_us + STEP_US);
	}
}

void sim_hosts_free(struct sim *sim)
{
	struct sim_hosts *hosts = sim->hosts;
	if (hosts == NULL)
		return;
	for (unsigned k = 0; k < sim->plan.hosts; k++) {
		current = &hosts->hosts[k];
		if (current->engine != NULL)
			stop(current, true);
		host_links_fini(current);
		for (unsigned n = 0; n < HOST_SOCKETS; n++) {
			buffer_release(&hosts->pool, &current->sockets[n].requests);
			buffer_release(&hosts->pool, &current->sockets[n].replies);
		}
	}
	pool_fini(&hosts->pool);
	if (memory_used() != 0)
		sim_fail(sim, "the bridges still have %zu bytes allocated after they have stopped", memory_used());
	free(hosts->values);
	free(hosts->effects);
	free(hosts->page);
	free(hosts);
	sim->hosts = NULL;
}

static bool waits(const struct host *host)
{
	if (host->engine == NULL)
		return false;
	const struct engine_stats stats = engine_get_stats(host->engine);
	return clients_count(host->clients) + stats.queues.writes_waiting + stats.queues.writes_sent + stats.queues.reads +
		       stats.holds.held + stats.holds.waiting + stats.watches.watches >
	       0;
}

bool sim_hosts_wait(const struct sim *sim)
{
	for (unsigned k = 0; k < sim->plan.hosts; k++)
		if (waits(&sim->hosts->hosts[k]))
			return true;
	return false;
}

void sim_hosts_check_calm(const struct sim *sim)
{
	if (sim_hosts_wait(sim))
		sim_fail(sim, "liveness: a bridge still has connections, requests, held keys or watches");
}
