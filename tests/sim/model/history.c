/*
 * The clients' requests, from the simulator's numbers to the checker's bytes. It must not know members, faults, or how a
 * history is checked.
 */
#include "tests/sim/model/history.h"

#include "common/base/assert.h"
#include "tests/sim/model/model.h"
#include "tests/sim/sim.h"
#include "tests/linearizability/formats/history_file.h"
#include "tests/sim/clients/transfers.h"

#include <stdlib.h>
#include <string.h>

/* Finished operations of a key that are checked together: many enough to pay for the check, few enough to fail early. */
#define WINDOW 64u
/* A key with more combinations than this means that clients left too much open. */
#define STATES_MAX 2000000u

/* An operation by its id, which is used again once it has returned. */
struct request {
	unsigned client;
	enum lin_kind operation;
};

struct sim_history {
	struct lin_checker *checker;
	FILE *file; /* NULL: not written */
	struct request *requests;
	size_t capacity;
};

/* An option of the program, not of a run: two runs of equal plans are equal whether somebody writes them down or not. */
static const char *write_path;

void sim_history_write_to(const char *path)
{
	write_path = path;
}

static struct sim_history *history_get(struct sim *sim)
{
	if (sim->requests != NULL)
		return sim->requests;
	struct sim_history *history = calloc(1, sizeof *history);
	raft_assert(history != NULL);
	history->checker =
		lin_new(&(struct lin_options){.window = WINDOW, .states_max = STATES_MAX, .has_steps = true});
	if (write_path != NULL && (history->file = fopen(write_path, "we")) == NULL)
		sim_fail(sim, "history: %s cannot be written: %m", write_path);
	sim->requests = history;
	return history;
}

static void history_remember(struct sim_history *history, uint64_t id, unsigned client, enum lin_kind operation)
{
	if (id >= history->capacity) {
		history->capacity = 2 * (size_t)id + 16;
		history->requests = reallocarray(history->requests, history->capacity, sizeof *history->requests);
		raft_assert(history->requests != NULL);
	}
	history->requests[id] = (struct request){.client = client, .operation = operation};
}

/* In the file a client has one open request: one with several is several. */
static uint64_t file_client(unsigned client, uint64_t id)
{
	return client * (uint64_t)100000 + id;
}

uint64_t sim_history_invoke(struct sim *sim, unsigned client, enum lin_kind operation, unsigned key, uint64_t value,
			    uint64_t expected)
{
	struct sim_history *history = history_get(sim);
	uint8_t name[8];
	char text[24];
	sim_key_name(key, name);
	int length = snprintf(text, sizeof text, "%llu", (unsigned long long)value);
	raft_assert(length > 0 && (size_t)length < sizeof text);
	struct lin_call call = {.time = sim->now_us,
				.client = client,
				.kind = operation,
				.key = {.data = name, .size = sizeof name},
				.value = {.data = text, .size = (size_t)length},
				.expected = expected};
	uint64_t id = lin_invoke(history->checker, &call);
	history_remember(history, id, client, operation);
	if (history->file != NULL) {
		call.client = file_client(client, id);
		lin_write_call(&call, history->file);
	}
	return id;
}

static void history_fail(struct sim *sim)
{
	struct sim_history *history = sim->requests;
	char *text = NULL;
	size_t size = 0;
	FILE *file = open_memstream(&text, &size);
	raft_assert(file != NULL);
	lin_explain(history->checker, file);
	(void)fclose(file); /* to memory */
	if (history->file != NULL)
		(void)fflush(history->file);
	if (sim->trace)
		fputs(text, stdout);
	text[strcspn(text, "\n")] = '\0';
	sim_fail(sim, "linearizability: %s; the replay with --trace explains it", text);
}

void sim_history_return(struct sim *sim, uint64_t id, enum lin_outcome outcome, uint64_t value, uint64_t revision)
{
	struct sim_history *history = sim->requests;
	raft_assert(history != NULL && id < history->capacity);
	struct request request = history->requests[id];
	char text[24];
	int length = snprintf(text, sizeof text, "%llu", (unsigned long long)value);
	raft_assert(length > 0 && (size_t)length < sizeof text);
	struct lin_return result = {.time = sim->now_us,
				    .outcome = outcome,
				    .value = {.data = text, .size = (size_t)length},
				    .revision = revision};
	if (history->file != NULL)
		lin_write_return(file_client(request.client, id), &result, request.operation, history->file);
	lin_return(history->checker, id, &result);
	if (lin_verdict(history->checker) != LIN_LINEARIZABLE)
		history_fail(sim);
}

/* The names and values of a transfer, as the checker wants them. */
struct texts {
	uint8_t names[SIM_TRANSFER_STEPS_MAX][SIM_KEY_SIZE];
	char values[SIM_TRANSFER_STEPS_MAX][24];
};

static struct lin_bytes text_of(char text[24], uint64_t value)
{
	int length = snprintf(text, 24, "%llu", (unsigned long long)value);
	raft_assert(length > 0 && length < 24);
	return (struct lin_bytes){.data = text, .size = (size_t)length};
}

uint64_t sim_history_transfer(struct sim *sim, unsigned client, const struct sim_transfer *transfer)
{
	struct sim_history *history = history_get(sim);
	struct texts texts;
	struct lin_step steps[SIM_TRANSFER_STEPS_MAX];
	for (unsigned k = 0; k < transfer->n; k++) {
		sim_key_name(transfer->steps[k].key, texts.names[k]);
		steps[k] = (struct lin_step){.kind = transfer->steps[k].kind,
					     .key = {.data = texts.names[k], .size = SIM_KEY_SIZE},
					     .revision = transfer->steps[k].revision,
					     .ttl = LIN_TTL_NONE};
		if (steps[k].kind == LIN_STEP_PUT)
			steps[k].value = text_of(texts.values[k], transfer->steps[k].value);
	}
	struct lin_steps call = {.time = sim->now_us, .client = client, .steps = steps, .n_steps = transfer->n};
	uint64_t id = lin_invoke_steps(history->checker, &call);
	history_remember(history, id, client, LIN_PUT);
	if (history->file != NULL) {
		call.client = file_client(client, id);
		lin_write_steps(&call, history->file);
	}
	return id;
}

void sim_history_transferred(struct sim *sim, uint64_t id, const struct sim_transfer *transfer,
			     const struct kv_reply *reply, const struct model_seen *seen)
{
	struct sim_history *history = sim->requests;
	struct texts texts;
	struct lin_item items[SIM_TRANSFER_STEPS_MAX];
	struct lin_answer answer = {
		.time = sim->now_us, .outcome = LIN_FAILED, .revision = LIN_REVISION_NONE, .items = items};
	if (reply != NULL && reply->status == KV_DONE) {
		answer.outcome = LIN_OK;
		answer.revision = reply->revision;
		for (unsigned k = 0; k < seen->n; k++) {
			items[k] = (struct lin_item){.revision = seen->keys[k].revision};
			if (items[k].revision != 0)
				items[k].value = text_of(texts.values[k], seen->keys[k].value);
		}
		answer.n_items = seen->n;
	} else if (reply != NULL) {
		sim_key_name(transfer->steps[seen->failed].key, texts.names[0]);
		answer.outcome = LIN_MISMATCH;
		answer.key = (struct lin_bytes){.data = texts.names[0], .size = SIM_KEY_SIZE};
		answer.revision = seen->keys[0].revision;
	}
	raft_assert(lin_answer_fits(history->checker, id, &answer));
	if (history->file != NULL)
		lin_write_answer(file_client(history->requests[id].client, id), &answer, transfer->steps[0].kind,
				 history->file);
	lin_return_steps(history->checker, id, &answer);
	if (lin_verdict(history->checker) != LIN_LINEARIZABLE)
		history_fail(sim);
}

void sim_history_check(struct sim *sim)
{
	if (sim->requests == NULL)
		return;
	if (sim->requests->file != NULL)
		(void)fflush(sim->requests->file);
	if (lin_finish(sim->requests->checker) != LIN_LINEARIZABLE)
		history_fail(sim);
}

void sim_history_free(struct sim *sim)
{
	struct sim_history *history = sim->requests;
	if (history == NULL)
		return;
	lin_free(history->checker);
	if (history->file != NULL && fclose(history->file) != 0)
		perror("raft-sim: history");
	free(history->requests);
	free(history);
	sim->requests = NULL;
}
