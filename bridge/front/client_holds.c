/* See client.h: the keys that connections hold. holds.h has the rules; this file ties them to connections, to the session and to the clock. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "bridge/front/lease_file.h"
#include "daemon/base/assert.h"
#include "daemon/service/service.h"
#include "kv/bytes.h"

#include <stdlib.h>
#include <string.h>

#define MEND_MS 1000u /* from one attempt to watch again to the next */

static const char no_memory_text[] =
	"the clients of this host hold or wait for too many keys; the key is not held, try again later";

/* What holds.c asks for -------------------------------------------------------------------------------- */

static bool on_write(void *arg, struct holds_write *write)
{
	const struct clients *clients = arg;
	uint8_t lasts[KV_LEASE_VALUE_SIZE];
	struct request_call call = {.kind = REQUEST_WRITE, .operation = write->operation};
	/* Where clients write more than the members take, their keys must not be lost for it. The number of renewals is small. */
	bool renews = write->operation == KV_LEASE && write->lease != 0 && write->lasts_ms > 0;
	if (!renews && !session_has_room(clients->options.session))
		return false;
	if (write->operation == KV_LEASE) {
		kv_put_u32(lasts, write->lasts_ms);
		call.expected = write->lease;
		call.value = (struct line_word){lasts, sizeof lasts};
	} else {
		call.steps = &write->step;
		call.n_steps = 1;
	}
	struct request *request = request_new(clients->options.pool, &call, &key_space_all);
	if (request == NULL)
		return false;
	uint64_t now_ms = clock_now_ms();
	request->own = write;
	request->urgent = renews;
	return session_submit(clients->options.session, request, now_ms, now_ms) == 0; /* a write is always taken */
}

static void on_answered(void *arg, struct hold *hold, const struct hold_answer *answer)
{
	static const uint8_t kinds[] = {[HOLD_TAKEN] = ANSWER_OK,
					[HOLD_HELD] = ANSWER_VALUE,
					[HOLD_RELEASED] = ANSWER_OK,
					[HOLD_NOT_FOUND] = ANSWER_NOT_FOUND,
					[HOLD_PROBLEM] = ANSWER_PROBLEM};
	struct clients *clients = arg;
	struct request *request = hold->request;
	if (answer->verdict != HOLD_TAKEN)
		LIST_REMOVE(hold, owned);
	hold->request = NULL;
	if (request == NULL)
		return; /* the connection ends */
	request->answer = kinds[answer->verdict];
	request->number = answer->number;
	request->problem = answer->problem;
	(void)clients_answered(&clients, request, answer->value, answer->value_size); /* of a hold, always taken */
}

static void on_ended(void *arg, struct hold *hold, const struct line_problem *why)
{
	struct client *client = hold->owner;
	(void)arg;
	LIST_REMOVE(hold, owned);
	if (why != NULL)
		client_end(client, why);
}

/* Changes of keys -------------------------------------------------------------------------------------- */

/* One for each key that somebody holds or waits for. */
struct key_watch {
	TAILQ_ENTRY(key_watch) broken; /* if watch is NULL */
	struct clients *clients;
	struct watch *watch;
	bool begun; /* the watch tells changes */
	size_t size;
	uint8_t key[];
};

static void on_event(void *arg, const struct kv_event *event)
{
	const struct key_watch *watch = arg;
	if (event->key_size == watch->size) /* others only begin like it */
		holds_changed(watch->clients->holds, event->key, event->key_size, (enum kv_event_kind)event->kind,
			      event->index);
}

static void on_at(void *arg, uint64_t index)
{
	struct key_watch *watch = arg;
	if (!watch->begun)
		holds_began(watch->clients->holds, watch->key, watch->size, index);
	watch->begun = true;
}

static void on_broken(void *arg, const struct line_problem *why)
{
	struct key_watch *watch = arg;
	(void)why;
	watch->watch = NULL;
	TAILQ_INSERT_TAIL(&watch->clients->broken_watches, watch, broken);
}

static void open_watch(struct key_watch *watch)
{
	static const struct watch_events events = {.event = on_event, .at = on_at, .ended = on_broken};
	struct clients *clients = watch->clients;
	const struct watch_wish wish = {
		.events = &events, .arg = watch, .prefix = watch->key, .prefix_size = watch->size};
	watch->begun = false;
	watch->watch = watch_open(clients->options.watches, &wish, clock_now_ms());
	if (watch->watch == NULL)
		TAILQ_INSERT_TAIL(&clients->broken_watches, watch, broken);
}

static void *on_watch(void *arg, const uint8_t *key, size_t key_size)
{
	struct key_watch *watch = calloc(1, sizeof *watch + key_size);
	if (watch == NULL)
		return NULL;
	watch->clients = arg;
	watch->size = key_size;
	memcpy(watch->key, key, key_size);
	open_watch(watch);
	return watch;
}

static void on_unwatch(void *arg, void *key_watch)
{
	const struct clients *clients = arg;
	struct key_watch *watch = key_watch;
	if (watch->watch != NULL)
		(void)watch_close(clients->options.watches, watch->watch);
	else
		TAILQ_REMOVE(&watch->clients->broken_watches, watch, broken);
	free(watch);
}

/* What was missed meanwhile is found by looking at the keys. */
static void mend_watches(struct clients *clients, uint64_t boot_ms)
{
	struct key_watch_list broken = TAILQ_HEAD_INITIALIZER(broken);
	struct key_watch *watch;
	if (TAILQ_EMPTY(&clients->broken_watches) || boot_ms < clients->mend_ms)
		return;
	clients->mend_ms = boot_ms + MEND_MS;
	TAILQ_CONCAT(&broken, &clients->broken_watches, broken);
	while ((watch = TAILQ_FIRST(&broken)) != NULL) {
		TAILQ_REMOVE(&broken, watch, broken);
		open_watch(watch);
	}
	holds_unsure(clients->holds);
}

static void on_remember(void *arg, uint64_t lease)
{
	const struct clients *clients = arg;
	lease_file_write(clients->options.cluster_name, lease);
}

/* Life ------------------------------------------------------------------------------------------------- */

static bool make_holds(struct clients *clients, uint64_t former)
{
	const struct holds_options options = {.events = {.write = on_write,
							 .answered = on_answered,
							 .ended = on_ended,
							 .watch = on_watch,
							 .unwatch = on_unwatch,
							 .remember = on_remember,
							 .arg = clients},
					      .former = former,
					      .timeout_ms = clients->options.timeout_ms};
	clients->holds = holds_new(&options);
	return clients->holds != NULL;
}

bool client_holds_start(struct clients *clients)
{
	uint64_t former = lease_file_read(clients->options.cluster_name);
	return former == 0 || make_holds(clients, former);
}

void client_leave_holds(struct client *client)
{
	struct hold *hold;
	while ((hold = LIST_FIRST(&client->holds)) != NULL) {
		LIST_REMOVE(hold, owned);
		hold_leave(client->clients->holds, hold);
	}
}

/* Requests --------------------------------------------------------------------------------------------- */

static struct hold *find_hold(const struct client *client, const struct request *request)
{
	struct hold *hold;
	LIST_FOREACH(hold, &client->holds, owned)
	{
		if (hold_has_key(hold, request->bytes, request->key_size))
			return hold;
	}
	return NULL;
}

void client_hold(struct client *client, struct request *request)
{
	struct clients *clients = client->clients;
	bool releases = request->operation == KV_DELETE;
	uint64_t now_ms = clock_boot_ms();
	struct hold *hold = releases ? find_hold(client, request) : NULL;
	if (hold != NULL) {
		hold_release(clients->holds, hold, request, now_ms);
		return;
	}
	const struct hold_wish wish = {.key = request->bytes,
				       .key_size = request->key_size,
				       .value = request->bytes + request->key_size,
				       .value_size = request->value_size,
				       .only_looks = releases,
				       .wait_ms = request->expected,
				       .owner = client,
				       .request = request};
	if (clients->holds != NULL || make_holds(clients, 0))
		hold = hold_new(clients->holds, &wish, now_ms);
	if (hold != NULL) {
		LIST_INSERT_HEAD(&client->holds, hold, owned);
		return;
	}
	request->answer = ANSWER_PROBLEM;
	request->problem = (struct line_problem){.error = LINE_E_BUSY, .text = no_memory_text};
	(void)clients_answered(&clients, request, NULL, 0);
}

/* The session ------------------------------------------------------------------------------------------ */

void clients_written(void *arg, struct request *request, const uint8_t *data, uint32_t size)
{
	const struct clients *clients = *(struct clients **)arg;
	struct holds_outcome outcome = {.fate = HOLDS_DONE, .number = request->number};
	struct kv_results results;
	switch ((enum answer_kind)request->answer) {
	case ANSWER_PROBLEM:
		outcome.fate = request->problem.error == LINE_E_UNKNOWN ? HOLDS_UNKNOWN : HOLDS_REFUSED;
		outcome.problem = request->problem;
		break;
	case ANSWER_RESULTS:
		if (!kv_results_decode(data, size, &results) || !kv_results_next(&results, &outcome.result))
			outcome.fate = HOLDS_UNKNOWN;
		break;
	case ANSWER_NOT_FOUND:
		outcome.number = 0;
		break;
	case ANSWER_OK:
	case ANSWER_MISMATCH:
	case ANSWER_VALUE:
	case ANSWER_CHECK_FAILED:
	case ANSWER_PAGE:
	case ANSWER_TEXT:
	case ANSWER_NONE:
		break;
	}
	holds_written(clients->holds, request->own, &outcome, clock_boot_ms());
}

void clients_replaced(void *arg)
{
	const struct clients *clients = *(struct clients **)arg;
	if (clients->holds != NULL)
		holds_forget(clients->holds, clock_boot_ms());
}

/* Turns ------------------------------------------------------------------------------------------------ */

void clients_turn_holds(struct clients *clients)
{
	uint64_t boot_ms = clients->holds != NULL ? clock_boot_ms() : 0;
	if (clients->holds == NULL)
		return;
	mend_watches(clients, boot_ms);
	holds_turn(clients->holds, boot_ms);
}

uint64_t clients_holds_due_ms(const struct clients *clients, uint64_t now_ms)
{
	uint64_t due_ms = clients->holds != NULL ? holds_due_ms(clients->holds) : UINT64_MAX;
	uint64_t boot_ms = due_ms != UINT64_MAX ? clock_boot_ms() : 0;
	if (due_ms > clients->mend_ms && !TAILQ_EMPTY(&clients->broken_watches))
		due_ms = clients->mend_ms;
	if (due_ms == UINT64_MAX)
		return due_ms;
	return due_ms > boot_ms ? now_ms + due_ms - boot_ms : now_ms;
}
