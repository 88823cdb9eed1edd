/*
 * See hosts.h. A host is a bridge with two clients, which lock a few keys, write on the condition that they hold the lock, and give it back or
 * vanish. The bridge's writes go one after another through a session of its own.
 *
 * What must hold:
 * - a lock's token only grows;
 * - of all writes with a token, none takes effect after one with a higher token;
 * - while a client believes that it holds a key, and its host runs, no other host takes the key or removes it. Only who breaks the rules
 *   does (the saboteur), and then the client is told;
 * - the store ends no lease before the host has told its clients that their keys are lost, unless the host is paused or the members' clocks
 *   are wrong;
 * - in the end nothing is left of all this.
 */
#include "hosts.h"

#include "bridge/engine/holds.h"
#include "check.h"
#include "daemon/base/assert.h"
#include "fault_steps.h"
#include "kv/bytes.h"
#include "kv/limits.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOCKS 3u
#define NAME_SIZE 6u /* "lock-0" */
#define LOCKERS 2u
#define QUEUE_MAX 16u
#define NEWS_MAX 256u
#define SESSIONS_MAX 64u
#define COMMAND_MAX 256u
#define STEP_US 40000u /* from one look at everything to the next, and up to as much again */
#define RETRY_US 60000u
#define NEWS_US 30000u /* changes arrive so late at most */
#define TIMEOUT_MS 5000u
#define TOLD_MS                                                                                                        \
	8200u /* after the last renewal that counts was handed over, whatever the members' clocks do; a turn included */

enum phase { PHASE_IDLE, PHASE_ASKED, PHASE_HOLDS, PHASE_GIVES_BACK };

struct locker {
	struct sim *sim;
	enum phase phase;
	unsigned lock;
	struct hold *hold;
	uint64_t token;
	uint64_t next_us; /* when it does something else */
};

struct job {
	struct holds_write *write;
	uint8_t operation;
	uint64_t expected;
	uint64_t handed_ms;
	uint8_t value[COMMAND_MAX];
	uint32_t size;
};

struct news {
	uint64_t at_us, index;
	unsigned lock;
	bool gone;
};

/* Of a lock, while somebody on the host wants it. */
struct lock_watch {
	bool open;
	uint64_t begins_us;
	uint64_t began; /* changes after this entry are told; 0: none yet */
};

struct host {
	struct sim *sim;
	unsigned number;
	struct holds *holds;	  /* NULL: the bridge is down */
	uint64_t remembered;	  /* lease, in a file */
	uint64_t renewed_ms;	  /* the last renewal that was confirmed was handed over then */
	uint64_t paused_us;	  /* until then; 0: it has had a turn since */
	uint64_t cut_us, down_us; /* until then */
	uint64_t session, nonce, sequence, ticket, retry_us;
	uint64_t sessions[SESSIONS_MAX]; /* all that it had */
	unsigned n_sessions;
	unsigned target;
	bool helped; /* by the last answer: the target, or whom it named, may know more */
	struct job queue[QUEUE_MAX];
	unsigned n_queue;
	struct news news[NEWS_MAX];
	unsigned n_news;
	struct lock_watch watches[LOCKS];
	struct locker lockers[LOCKERS];
};

struct sim_hosts {
	struct host hosts[SIM_HOSTS_MAX];
	struct {
		uint64_t revision; /* 0: there is no such key */
		uint64_t token;	   /* the highest that somebody got */
		uint64_t written;  /* the highest with which somebody wrote */
		uint64_t spoilt;   /* the last entry of the saboteur */
	} locks[LOCKS];
	struct sim_random random;
};

static uint64_t below(struct sim *sim, uint64_t bound)
{
	return sim_random_below(&sim->hosts->random, bound);
}

static uint64_t now_ms(const struct sim *sim)
{
	return sim->now_us / 1000;
}

static void name_lock(unsigned lock, uint8_t name[NAME_SIZE])
{
	memcpy(name, "lock-", NAME_SIZE - 1);
	name[NAME_SIZE - 1] = (uint8_t)('0' + lock);
}

static bool runs(const struct sim *sim, const struct host *host)
{
	return host->holds != NULL && host->paused_us <= sim->now_us;
}

/* What holds.c asks for ------------------------------------------------------------------------------- */

static bool on_write(void *arg, struct holds_write *write)
{
	struct host *host = arg;
	if (host->n_queue == QUEUE_MAX)
		return false;
	struct job *job = &host->queue[host->n_queue++];
	*job = (struct job){.write = write, .operation = write->operation, .handed_ms = now_ms(host->sim)};
	if (write->operation == KV_LEASE) {
		job->expected = write->lease;
		job->size = KV_LEASE_VALUE_SIZE;
		kv_put_u32(job->value, write->lasts_ms);
		return true;
	}
	job->size = (uint32_t)kv_step_size(&write->step);
	raft_assert(job->size <= COMMAND_MAX);
	kv_step_encode(&write->step, job->value);
	return true;
}

static void on_answered(void *arg, struct hold *hold, const struct hold_answer *answer)
{
	struct host *host = arg;
	struct sim *sim = host->sim;
	struct locker *locker = hold->owner;
	sim_note(sim, "host %u: lock %u: verdict %u, %" PRIu64, host->number, locker->lock, answer->verdict,
		 answer->number);
	if (answer->verdict != HOLD_TAKEN) {
		locker->phase = PHASE_IDLE;
		locker->hold = NULL;
		locker->next_us = sim->now_us + below(sim, 2000000);
		return;
	}
	/* An answer can be late, and the saboteur has let somebody else take the key meanwhile. The client is told soon. */
	uint64_t *token = &sim->hosts->locks[locker->lock].token;
	if (answer->number <= *token && sim->hosts->locks[locker->lock].spoilt < answer->number)
		sim_fail(sim, "lock %u is given away with token %" PRIu64 " after %" PRIu64, locker->lock,
			 answer->number, *token);
	*token = answer->number > *token ? answer->number : *token;
	sim->counts.locks++;
	locker->phase = PHASE_HOLDS;
	locker->token = answer->number;
	locker->next_us = sim->now_us + below(sim, below(sim, 3) == 0 ? 20000000 : 1000000);
}

static void on_ended(void *arg, struct hold *hold, const struct line_problem *why)
{
	struct host *host = arg;
	struct locker *locker = hold->owner;
	raft_assert(why != NULL && locker->hold == hold);
	sim_note(host->sim, "host %u: lock %u is lost: %s", host->number, locker->lock, why->text);
	host->sim->counts.locks_lost++;
	locker->phase = PHASE_IDLE;
	locker->hold = NULL;
	locker->next_us = host->sim->now_us + below(host->sim, 1000000);
}

static void open_watch(struct host *host, struct lock_watch *watch)
{
	*watch = (struct lock_watch){.open = true, .begins_us = host->sim->now_us + below(host->sim, NEWS_US)};
}

static void *on_watch(void *arg, const uint8_t *key, size_t key_size)
{
	struct host *host = arg;
	raft_assert(key_size == NAME_SIZE);
	struct lock_watch *watch = &host->watches[key[NAME_SIZE - 1] - '0'];
	open_watch(host, watch);
	return watch;
}

static void on_unwatch(void *arg, void *watch)
{
	(void)arg;
	*(struct lock_watch *)watch = (struct lock_watch){.open = false};
}

/* Changes were missed, and the watches begin again. */
static void break_watches(struct host *host)
{
	for (unsigned k = 0; k < LOCKS; k++)
		if (host->watches[k].open)
			open_watch(host, &host->watches[k]);
	holds_unsure(host->holds);
}

static void on_remember(void *arg, uint64_t lease)
{
	((struct host *)arg)->remembered = lease;
}

/* Life of a bridge ------------------------------------------------------------------------------------- */

static void send_due(struct sim *sim, struct host *host);

static void start(struct sim *sim, struct host *host)
{
	const struct holds_options options = {.events = {.write = on_write,
							 .answered = on_answered,
							 .ended = on_ended,
							 .watch = on_watch,
							 .unwatch = on_unwatch,
							 .remember = on_remember,
							 .arg = host},
					      .former = host->remembered,
					      .timeout_ms = TIMEOUT_MS};
	host->holds = holds_new(&options);
	raft_assert(host->holds != NULL);
	host->session = 0;
	host->n_queue = host->n_news = 0;
	memset(host->watches, 0, sizeof host->watches);
	host->ticket++;
	sim_note(sim, "host %u starts, after lease %" PRIu64, host->number, host->remembered);
}

/* What was sent may still arrive. Clients come back for what they had. */
static void stop(struct sim *sim, struct host *host, bool killed)
{
	if (!killed) {
		holds_stop(host->holds, now_ms(sim));
		holds_turn(host->holds, now_ms(sim));
		host->retry_us = 0;
		send_due(sim, host);
	}
	for (unsigned k = 0; k < LOCKERS; k++) {
		struct locker *locker = &host->lockers[k];
		if (locker->hold != NULL)
			hold_leave(host->holds, locker->hold);
		locker->hold = NULL;
		if (locker->phase != PHASE_HOLDS)
			locker->phase = PHASE_IDLE;
	}
	host->n_queue = 0;
	host->holds = holds_free(host->holds);
	host->down_us = sim->now_us + below(sim, 12000000);
	sim_note(sim, "host %u is %s", host->number, killed ? "killed" : "stopped");
}

static void suffer(struct sim *sim, struct host *host)
{
	uint64_t draw = below(sim, 3000);
	if (sim->calm || host->holds == NULL || draw >= 24)
		return;
	if (draw >= 20)
		break_watches(host);
	else if (draw < 3)
		host->paused_us = sim->now_us + below(sim, 15000000);
	else if (draw < 18) /* long enough for its lease to end */
		host->cut_us = sim->now_us + below(sim, 20000000);
	else
		stop(sim, host, draw == 18);
}

/* Its writes ------------------------------------------------------------------------------------------- */

static void send(struct sim *sim, struct host *host)
{
	uint8_t bytes[KV_COMMAND_HEADER_SIZE + COMMAND_MAX];
	const struct job *job = &host->queue[0];
	struct kv_command command = {.operation = KV_REGISTER, .nonce = host->nonce, .expected = host->nonce};
	if (host->session != 0)
		command = (struct kv_command){.operation = job->operation,
					      .session = host->session,
					      .sequence = host->sequence,
					      .acknowledged = host->sequence,
					      .nonce = host->nonce,
					      .expected = job->expected,
					      .value = job->value,
					      .value_size = job->size};
	const struct replicator_command proposal = {bytes, (uint32_t)kv_command_size(&command)};
	kv_command_encode(&command, bytes);
	host->retry_us = sim->now_us + RETRY_US + below(sim, RETRY_US);
	sim_protocol_write(sim, host->target, sim_ticket_write(SIM_HOST_CLIENT + host->number, host->ticket), &proposal,
			   1);
}

static void send_due(struct sim *sim, struct host *host)
{
	if (host->n_queue == 0 || host->retry_us > sim->now_us || host->cut_us > sim->now_us)
		return;
	if (host->session == 0 && host->nonce == 0)
		host->nonce = sim_random_u64(&sim->hosts->random) | 1;
	if (sim->calm ? !host->helped : below(sim, 3) == 0)
		host->target = (unsigned)below(sim, sim_members(sim));
	host->helped = false;
	send(sim, host);
}

static void finish(struct sim *sim, struct host *host, const struct holds_outcome *outcome)
{
	struct holds_write *write = host->queue[0].write;
	if (write->operation == KV_LEASE && write->lasts_ms > 0 && outcome->fate == HOLDS_DONE && outcome->number != 0)
		host->renewed_ms = host->queue[0].handed_ms;
	host->n_queue--;
	memmove(&host->queue[0], &host->queue[1], host->n_queue * sizeof host->queue[0]);
	host->sequence++;
	host->ticket++;
	host->retry_us = 0;
	holds_written(host->holds, write, outcome, now_ms(sim));
}

static void take_registered(struct host *host, uint64_t session)
{
	host->session = session;
	host->sequence = 1;
	host->sessions[host->n_sessions++ % SESSIONS_MAX] = session;
	host->ticket++;
	host->retry_us = 0;
}

static void take_applied(struct sim *sim, struct host *host, const struct kv_answer_body *body)
{
	struct holds_outcome outcome = {.fate = HOLDS_DONE, .number = body->number};
	struct kv_results results;
	if (host->session == 0) {
		take_registered(host, body->number);
		return;
	}
	if (body->status == KV_NO_SESSION || body->status == KV_RESULTS_GONE) {
		if (body->status == KV_NO_SESSION)
			host->session = host->nonce = 0;
		outcome.fate = HOLDS_UNKNOWN;
	} else if (body->status == KV_NOT_FOUND) {
		outcome.number = 0;
	} else if (body->status == KV_DONE) {
		bool valid = kv_results_decode(body->data, body->size, &results) &&
			     kv_results_next(&results, &outcome.result);
		raft_assert(valid);
	} else if (body->status != KV_OK) {
		sim_fail(sim, "host %u: a write is answered with %s", host->number, kv_status_name(body->status));
	}
	finish(sim, host, &outcome);
}

void sim_hosts_answer(struct sim *sim, unsigned client, uint64_t ticket, const struct kv_answer_body *body)
{
	struct host *host = &sim->hosts->hosts[client - SIM_HOST_CLIENT];
	if (!runs(sim, host) || host->cut_us > sim->now_us || sim_ticket_number(ticket) != host->ticket ||
	    host->n_queue == 0)
		return;
	if (body->answer == KV_ANSWER_OK) {
		host->helped = true;
		take_applied(sim, host, body);
		return;
	}
	if (body->number > 0 && body->answer == KV_ANSWER_NOT_LEADER) {
		host->target = (unsigned)body->number - 1;
		host->helped = true;
	}
	host->retry_us = sim->now_us + below(sim, RETRY_US);
}

/* Clients ---------------------------------------------------------------------------------------------- */

/* A write that must not take effect once somebody else has the lock. It can be late, and come twice. */
static void write_guarded(struct sim *sim, const struct host *host, const struct locker *locker)
{
	uint8_t bytes[KV_COMMAND_HEADER_SIZE + COMMAND_MAX], steps[COMMAND_MAX], name[NAME_SIZE], value[8];
	const struct kv_step check = {.operation = KV_STEP_CHECK,
				      .condition = KV_IF_REVISION,
				      .revision = locker->token,
				      .key = name,
				      .key_size = NAME_SIZE};
	const struct kv_step put = {.operation = KV_STEP_PUT,
				    .key = (const uint8_t *)"guarded",
				    .key_size = 7,
				    .argument = value,
				    .argument_size = sizeof value};
	struct kv_command command = {.operation = KV_TRANSACTION, .value = steps};
	name_lock(locker->lock, name);
	kv_put_u64(value, locker->token);
	kv_step_encode(&check, steps);
	kv_step_encode(&put, steps + kv_step_size(&check));
	command.value_size = (uint32_t)(kv_step_size(&check) + kv_step_size(&put));
	kv_command_encode(&command, bytes);
	const struct replicator_command proposal = {bytes, (uint32_t)kv_command_size(&command)};
	if (host->cut_us <= sim->now_us)
		sim_protocol_write(sim, host->target, sim_ticket_nobody(), &proposal, 1);
}

static void ask(struct sim *sim, struct host *host, struct locker *locker)
{
	uint8_t name[NAME_SIZE], value[2] = {(uint8_t)host->number, (uint8_t)(locker - host->lockers)};
	struct hold_wish wish = {.key = name,
				 .key_size = NAME_SIZE,
				 .value = value,
				 .value_size = sizeof value,
				 .wait_ms = below(sim, 2) * below(sim, 15000),
				 .owner = locker};
	if (locker->phase == PHASE_IDLE)
		locker->lock = (unsigned)below(sim, LOCKS);
	name_lock(locker->lock, name);
	locker->hold = hold_new(host->holds, &wish, now_ms(sim));
	raft_assert(locker->hold != NULL);
	locker->phase = PHASE_ASKED;
	locker->next_us = sim->now_us + below(sim, 30000000);
}

static void go_on(struct sim *sim, struct host *host, struct locker *locker)
{
	bool returns =
		locker->phase == PHASE_HOLDS && locker->hold == NULL; /* the bridge it was connected to is gone */
	if (locker->phase == PHASE_HOLDS && !returns && below(sim, 4) == 0)
		write_guarded(sim, host, locker);
	if (sim->silent && returns)
		locker->phase = PHASE_IDLE;
	else if (returns)
		ask(sim, host, locker);
	if (sim->silent && locker->phase != PHASE_IDLE)
		locker->next_us = 0;
	if (locker->next_us > sim->now_us || locker->phase == PHASE_GIVES_BACK)
		return;
	if (locker->phase == PHASE_IDLE) {
		if (!sim->silent)
			ask(sim, host, locker);
	} else if (locker->phase == PHASE_HOLDS && below(sim, 2) == 0) {
		locker->phase = PHASE_GIVES_BACK;
		hold_release(host->holds, locker->hold, NULL, now_ms(sim));
	} else {
		hold_leave(host->holds, locker->hold);
		locker->hold = NULL;
		locker->phase = PHASE_IDLE;
		locker->next_us = sim->now_us + below(sim, 2000000);
	}
}

/* Somebody who knows nothing of locks writes or deletes the key. */
static void sabotage(struct sim *sim)
{
	uint8_t bytes[KV_COMMAND_HEADER_SIZE + NAME_SIZE], name[NAME_SIZE];
	const struct kv_command command = {
		.operation = below(sim, 2) == 0 ? KV_PUT : KV_DELETE, .key = name, .key_size = NAME_SIZE};
	name_lock((unsigned)below(sim, LOCKS), name);
	kv_command_encode(&command, bytes);
	const struct replicator_command proposal = {bytes, sizeof bytes};
	sim_protocol_write(sim, (unsigned)below(sim, sim_members(sim)), sim_ticket_nobody(), &proposal, 1);
}

/* Turns ------------------------------------------------------------------------------------------------ */

static void hear(struct sim *sim, struct host *host)
{
	unsigned n = 0;
	uint8_t name[NAME_SIZE];
	for (unsigned k = 0; k < LOCKS && host->cut_us <= sim->now_us; k++) {
		struct lock_watch *watch = &host->watches[k];
		if (!watch->open || watch->began != 0 || watch->begins_us > sim->now_us)
			continue;
		watch->began = sim->checks->modelled;
		name_lock(k, name);
		holds_began(host->holds, name, NAME_SIZE, watch->began);
	}
	for (; n < host->n_news && host->news[n].at_us <= sim->now_us && host->cut_us <= sim->now_us; n++) {
		const struct news *news = &host->news[n];
		const struct lock_watch *watch = &host->watches[news->lock];
		if (watch->began == 0 || news->index <= watch->began)
			continue;
		name_lock(news->lock, name);
		holds_changed(host->holds, name, NAME_SIZE, news->gone ? KV_EVENT_DELETE : KV_EVENT_PUT, news->index);
	}
	host->n_news -= n;
	memmove(host->news, host->news + n, host->n_news * sizeof host->news[0]);
}

/* All that it could hear of it has arrived, and it is looking at no key. */
static void check_told(const struct sim *sim, const struct host *host, const struct locker *locker)
{
	if (locker->phase != PHASE_HOLDS || locker->hold == NULL ||
	    locker->token == sim->hosts->locks[locker->lock].revision || host->watches[locker->lock].began == 0 ||
	    host->n_queue > 0)
		return;
	for (unsigned k = 0; k < host->n_news; k++)
		if (host->news[k].lock == locker->lock)
			return;
	sim_fail(sim, "lock %u has changed since its client got token %" PRIu64 ", and host %u does not say so",
		 locker->lock, locker->token, host->number);
}

static void turn(struct sim *sim, struct host *host)
{
	if (host->holds == NULL && (host->down_us <= sim->now_us || sim->calm) &&
	    sim->committed.level >= KV_COMMAND_LEVEL_LEASE)
		start(sim, host);
	if (sim->calm)
		host->paused_us = host->cut_us = 0;
	if (!runs(sim, host))
		return;
	host->paused_us = 0;
	hear(sim, host);
	holds_turn(host->holds, now_ms(sim));
	for (unsigned k = 0; k < LOCKERS; k++)
		check_told(sim, host, &host->lockers[k]);
	for (unsigned k = 0; k < LOCKERS; k++)
		go_on(sim, host, &host->lockers[k]);
	holds_turn(host->holds, now_ms(sim));
	send_due(sim, host);
	suffer(sim, host);
}

static void plan_next(struct sim *sim, unsigned number)
{
	sim_schedule(sim, STEP_US + below(sim, STEP_US),
		     (struct sim_event){.type = SIM_CLIENT, .member = SIM_HOST_CLIENT + number});
}

void sim_hosts_event(struct sim *sim, unsigned client)
{
	unsigned number = client - SIM_HOST_CLIENT;
	turn(sim, &sim->hosts->hosts[number]);
	if (number == 0 && !sim->silent && sim->committed.level >= KV_COMMAND_LEVEL_LEASE && below(sim, 200) == 0)
		sabotage(sim);
	plan_next(sim, number);
}

/* What the members did --------------------------------------------------------------------------------- */

static bool had_session(const struct host *host, uint64_t session)
{
	for (unsigned k = 0; k < host->n_sessions && k < SESSIONS_MAX; k++)
		if (host->sessions[k] == session)
			return true;
	return false;
}

static bool clocks_are_right(const struct sim *sim)
{
	const uint64_t *faults = sim->counts.faults;
	return faults[SIM_FAULT_drift] + faults[SIM_FAULT_leap] + faults[SIM_FAULT_wall_jump] == 0 &&
	       faults[SIM_FAULT_wall_decades] + faults[SIM_FAULT_wall_of_all] + faults[SIM_FAULT_dead_battery] == 0 &&
	       faults[SIM_FAULT_suspend] + sim->counts.time_steps == 0 && sim->plan.lease_drift_ppm == 0;
}

/* The client still believes that it has the key, and its host runs. */
static void check_taken_away(const struct sim *sim, const struct host *host, const struct locker *locker,
			     uint64_t index, const struct kv_command *command)
{
	if (command->operation == KV_EXPIRE) {
		if (host->paused_us != 0)
			return; /* it is over, and the host has not looked at the time yet */
		if (clocks_are_right(sim) || now_ms(sim) - host->renewed_ms > TOLD_MS)
			sim_fail(sim,
				 "entry %" PRIu64 " removes lock %u, %" PRIu64
				 " ms after the last renewal, and host %u has not told its client",
				 index, locker->lock, now_ms(sim) - host->renewed_ms, host->number);
		return;
	}
	for (unsigned k = 0; k < SIM_HOSTS_MAX; k++)
		if (command->session != 0 && had_session(&sim->hosts->hosts[k], command->session))
			sim_fail(sim, "entry %" PRIu64 " of host %u changes lock %u, which a client of host %u holds",
				 index, k, locker->lock, host->number);
}

static void note_changed(struct sim *sim, unsigned lock, uint64_t index, uint64_t revision,
			 const struct kv_command *command)
{
	uint64_t before = sim->hosts->locks[lock].revision;
	sim->hosts->locks[lock].revision = revision;
	if (command->session == 0 && command->operation != KV_EXPIRE)
		sim->hosts->locks[lock].spoilt = index;
	for (unsigned k = 0; k < SIM_HOSTS_MAX; k++) {
		struct host *host = &sim->hosts->hosts[k];
		if (host->holds == NULL)
			continue;
		raft_assert(host->n_news < NEWS_MAX);
		uint64_t at_us = sim->now_us + below(sim, NEWS_US);
		if (host->n_news > 0 && host->news[host->n_news - 1].at_us > at_us)
			at_us = host->news[host->n_news - 1].at_us;
		host->news[host->n_news++] =
			(struct news){.at_us = at_us, .index = index, .lock = lock, .gone = revision == 0};
		for (unsigned n = 0; n < LOCKERS; n++) {
			const struct locker *locker = &host->lockers[n];
			if (runs(sim, host) && locker->phase == PHASE_HOLDS && locker->hold != NULL &&
			    locker->lock == lock && locker->token == before)
				check_taken_away(sim, host, locker, index, command);
		}
	}
}

static void check_guarded(struct sim *sim, uint64_t index, const struct kv_command *command)
{
	struct kv_steps steps = {.cursor = command->value, .size = command->value_size};
	struct kv_step step;
	if (!kv_steps_next(&steps, &step) || step.operation != KV_STEP_CHECK || step.key_size != NAME_SIZE ||
	    memcmp(step.key, "lock-", NAME_SIZE - 1) != 0)
		return;
	uint64_t *written = &sim->hosts->locks[step.key[NAME_SIZE - 1] - '0'].written;
	if (step.revision < *written)
		sim_fail(sim, "entry %" PRIu64 " writes with token %" PRIu64 ", after one with %" PRIu64, index,
			 step.revision, *written);
	*written = step.revision;
	sim->counts.guarded_writes++;
}

void sim_hosts_modelled(struct sim *sim, uint64_t index, const struct kv_command *command,
			const struct model_effect *effect)
{
	uint8_t name[NAME_SIZE];
	bool names = command->operation == KV_EXPIRE ||
		     (command->key_size == NAME_SIZE && memcmp(command->key, "lock-", NAME_SIZE - 1) == 0) ||
		     (command->operation == KV_TRANSACTION &&
		      memmem(command->value, command->value_size, "lock-", NAME_SIZE - 1) != NULL);
	if (sim->hosts == NULL || !names)
		return;
	if (command->operation == KV_TRANSACTION && command->session == 0 && effect->reply.status == KV_DONE)
		check_guarded(sim, index, command);
	for (unsigned k = 0; k < LOCKS; k++) {
		name_lock(k, name);
		uint64_t revision = model_revision(sim->checks->model, name, NAME_SIZE);
		if (revision != sim->hosts->locks[k].revision)
			note_changed(sim, k, index, revision, command);
	}
}

/* Life ------------------------------------------------------------------------------------------------- */

void sim_hosts_new(struct sim *sim)
{
	if (sim->plan.hosts == 0)
		return;
	sim->hosts = calloc(1, sizeof *sim->hosts);
	raft_assert(sim->hosts != NULL);
	sim->hosts->random = (struct sim_random){sim->plan.seed ^ 0x686f737473u};
	for (unsigned k = 0; k < sim->plan.hosts; k++) {
		struct host *host = &sim->hosts->hosts[k];
		host->sim = sim;
		host->number = k;
		plan_next(sim, k);
	}
}

void sim_hosts_free(struct sim *sim)
{
	if (sim->hosts == NULL)
		return;
	for (unsigned k = 0; k < SIM_HOSTS_MAX; k++)
		if (sim->hosts->hosts[k].holds != NULL)
			stop(sim, &sim->hosts->hosts[k], true);
	free(sim->hosts);
	sim->hosts = NULL;
}

void sim_hosts_check_calm(const struct sim *sim)
{
	for (unsigned k = 0; sim->hosts != NULL && k < SIM_HOSTS_MAX; k++) {
		const struct host *host = &sim->hosts->hosts[k];
		if (host->holds == NULL)
			continue;
		struct holds_stats stats = holds_get_stats(host->holds);
		if (host->n_queue > 0 || stats.held + stats.waiting > 0)
			sim_fail(sim,
				 "liveness: host %u has %u writes that were not answered, %" PRIu64
				 " clients hold a key and %" PRIu64 " wait",
				 k, host->n_queue, stats.held, stats.waiting);
	}
}
