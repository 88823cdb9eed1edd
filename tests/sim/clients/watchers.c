/*
 * Simulated watchers, each with a log position and a few key prefixes. A watcher polls any member for changes, or waits at the leader
 * for the next change. Every reply must either list all matching changes up to its end position, in order, or say that the history is
 * unavailable.
 */
#include "tests/sim/clients/watchers.h"
#include "tests/sim/members/machine.h"

#include "tests/sim/checks/check.h"
#include "tests/sim/clients/hosts.h"
#include "tests/sim/faults/fault_steps.h"
#include "tests/sim/operators/operator.h"

#include "common/base/assert.h"
#include "common/base/role.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define WATCHERS 4u
#define PREFIXES_MAX 3u
#define REJECTIONS_MAX 12u /* after more "history unavailable" replies than this, a watcher restarts at the current revision */
#define BODY_MAX 256u

struct watcher {
	bool started;
	unsigned rejections;   /* consecutive replies that said "history unavailable" */
	unsigned waits_at;     /* id of the member at which the watcher waits; 0: not waiting */
	unsigned life;	       /* restart count of the member in `waits_at` when the wait began */
	uint64_t told_begin;   /* start of the available history, according to the last rejection */
	bool continues;	       /* the watcher got a reply and must wait again */
	struct kv_watch watch; /* the watch request; its prefixes point into `bytes` */
	uint8_t bytes[PREFIXES_MAX][SIM_KEY_SIZE];
};

struct sim_watchers {
	struct watcher watchers[WATCHERS];
	uint8_t *page;
};

void sim_watchers_new(struct sim *sim)
{
	sim->watchers = calloc(1, sizeof *sim->watchers);
	raft_assert(sim->watchers != NULL);
	sim->watchers->page = malloc(KV_WATCH_DATA_SIZE_MAX);
	raft_assert(sim->watchers->page != NULL);
}

void sim_watchers_free(struct sim *sim)
{
	free(sim->watchers->page);
	free(sim->watchers);
	sim->watchers = NULL;
}

const struct kv_watch *sim_watchers_get(const struct sim *sim, unsigned number)
{
	for (unsigned k = 0; k < WATCHERS; k++) {
		const struct watcher *watcher = &sim->watchers->watchers[k];
		if (watcher->started && watcher->watch.flags != KV_WATCH_NOW && number-- == 0)
			return &watcher->watch;
	}
	return NULL;
}

/* Checking replies -------------------------------------------------------------------------------------- */

bool sim_watch_selects(const struct kv_watch *watch, const uint8_t *key, size_t size)
{
	for (unsigned k = 0; k < watch->n_prefixes; k++) {
		const struct kv_watch_prefix *prefix = &watch->prefixes[k];
		const bool is_of_keys = prefix->kind == KV_PREFIX_KEYS || prefix->kind == KV_PREFIX_NAMES;
		if (is_of_keys && prefix->size <= size && (prefix->size == 0 || memcmp(prefix->bytes, key, prefix->size) == 0))
			return true;
	}
	return false;
}

static bool wants(const struct kv_watch *watch, const struct model_change *change)
{
	if (change->kind == KV_EVENT_MESSAGE)
		return (watch->flags & KV_WATCH_MESSAGES) != 0;
	return sim_watch_selects(watch, change->key, change->key_size);
}

/* Returns the index in `changes` of the first change after the position. */
static size_t find_change(const struct model_change *changes, size_t n, const struct kv_watch_position *position)
{
	size_t low = 0, high = n;
	while (low < high) {
		size_t middle = (low + high) / 2;
		if (changes[middle].index <= position->after)
			low = middle + 1;
		else
			high = middle;
	}
	return low + position->skip;
}

static void check_event(const struct sim *sim, unsigned member, const struct model_change *change, uint8_t flags,
			struct kv_watch_page *page)
{
	struct kv_event event;
	bool same = kv_watch_event_decode(page, &event) && event.index == change->index && event.kind == change->kind &&
		    event.key_size == change->key_size && memcmp(event.key, change->key, event.key_size) == 0;
	if (same && (event.kind == KV_EVENT_PUT || event.kind == KV_EVENT_MESSAGE))
		same = model_hash(event.value, event.value_size) == change->value;
	if (same && event.kind == KV_EVENT_PUT)
		same = (flags & KV_WATCH_DETAILS) != 0 ? model_details_hash(&event.details) == change->details
						       : !kv_details_exist(&event.details);
	if (!same)
		sim_fail(sim, "member %u does not report to a watcher what entry %" PRIu64 " did to a key", member + 1, change->index);
}

/* Checks that the reply holds exactly the matching changes between the watcher's position and the reply's end position. */
static void check_events(const struct sim *sim, unsigned member, const struct kv_watch *watch, struct kv_watch_page page)
{
	size_t n;
	const struct model_change *changes = model_changes(sim->checks->model, &n);
	size_t end = find_change(changes, n, &page.position);
	for (size_t k = find_change(changes, n, &watch->position); k < end; k++)
		if (wants(watch, &changes[k]))
			check_event(sim, member, &changes[k], watch->flags, &page);
	if (page.count > 0)
		sim_fail(sim, "member %u reports %u changes to a watcher that never happened", member + 1, page.count);
}

/* When a member's watch history reaches its memory limit, the member frees old large values although their log entries remain. Returns
 * true if log entry `index` puts a watched key, and is old enough that its value may have been freed. */
static bool may_have_freed_value(const struct sim *sim, unsigned member, const struct kv_watch *watch, uint64_t index)
{
	size_t n;
	const struct model_change *changes = model_changes(sim->checks->model, &n);
	if (index > kv_changes_reach(sim->members[member].store, 0))
		return false;
	for (size_t k = find_change(changes, n, &(struct kv_watch_position){.after = index - 1}); k < n && changes[k].index == index; k++)
		if (changes[k].kind == KV_EVENT_PUT && wants(watch, &changes[k]))
			return true;
	return false;
}

static void handle_rejection(struct sim *sim, unsigned member, struct watcher *watcher, const struct kv_watch_page *page)
{
	const struct sim_member *from = &sim->members[member];
	struct replicator_status status;
	replicator_get_status(from->replica, &status, sizeof status);
	bool has_entry = kv_changes_begin(from->store) < page->begin && status.first_index <= page->begin;
	if (page->begin > status.applied || (has_entry && !may_have_freed_value(sim, member, &watcher->watch, page->begin)))
		sim_fail(sim, "member %u says that its history begins at %" PRIu64, member + 1, page->begin);
	sim->counts.histories_short++;
	watcher->rejections++;
	watcher->told_begin = page->begin;
}

static void handle_page(struct sim *sim, unsigned member, struct watcher *watcher, const uint8_t *data, size_t size)
{
	struct kv_watch *watch = &watcher->watch;
	struct kv_watch_page page;
	if (!kv_watch_page_decode(data, size, &page))
		sim_fail(sim, "member %u sends a page of changes that cannot be read", member + 1);
	if ((watch->flags & KV_WATCH_NOW) == 0 && page.begin > page.position.after) {
		handle_rejection(sim, member, watcher, &page);
		return;
	}
	if (page.position.after < watch->position.after || page.position.after > sim->checks->committed_last)
		sim_fail(sim, "member %u moves a watcher from entry %" PRIu64 " to %" PRIu64, member + 1, watch->position.after,
			 page.position.after);
	sim->counts.changes_told += page.count;
	if ((watch->flags & KV_WATCH_NOW) == 0)
		check_events(sim, member, watch, page);
	watch->position = page.position;
	watcher->rejections = 0;
}

/* Sending watch requests -------------------------------------------------------------------------------- */

static int read_log(void *arg, uint64_t first_index, struct raft_entry *ret_entries, uint32_t max_entries, uint64_t bytes_max,
		    uint32_t *ret_n)
{
	return replicator_read_log(arg, first_index, ret_entries, max_entries, bytes_max, ret_n);
}

struct changes_source sim_changes_source(const struct sim_member *member)
{
	struct replicator_status status;
	replicator_get_status(member->replica, &status, sizeof status);
	return (struct changes_source){.store = member->store,
				       .first_index = status.first_index,
				       .applied = status.applied,
				       .page_size_max = SIM_PAGE_BYTES / 4,
				       .may_extend = status.applied % 3 == 0,
				       .work = &member->machine->read_work,
				       .read_log = read_log,
				       .arg = member->replica};
}

static void begin(struct sim *sim, struct watcher *watcher, struct sim_random *random)
{
	static const uint8_t others[] = "txn-";
	struct kv_watch *watch = &watcher->watch;
	bool from_the_start = !watcher->started;
	*watcher = (struct watcher){.started = true};
	watch->n_prefixes = (uint8_t)(1 + sim_random_below(random, PREFIXES_MAX));
	for (unsigned k = 0; k < watch->n_prefixes; k++) {
		struct kv_watch_prefix *prefix = &watch->prefixes[k];
		sim_key_name((unsigned)sim_random_below(random, sim->plan.keys), watcher->bytes[k]);
		prefix->bytes = watcher->bytes[k];
		prefix->size = (uint16_t)sim_random_below(random, SIM_KEY_SIZE + 1);
		if (sim_random_below(random, 3) == 0)
			*prefix = (struct kv_watch_prefix){.bytes = others, .size = sizeof others - 1};
	}
	if (!from_the_start)
		watch->flags = KV_WATCH_NOW;
}

/* A member that rejects a watch reports where its history begins. Checks that it can serve a watch from that position, unless it has
 * also freed the value of a later put. */
static void check_history_start(struct sim *sim, unsigned number, const struct watcher *watcher)
{
	const struct changes_source source = sim_changes_source(&sim->members[number]);
	struct watcher copy = *watcher;
	copy.watch.position = (struct kv_watch_position){.after = watcher->told_begin};
	copy.watch.flags = KV_WATCH_STALE;
	size_t size = changes_write_page(&source, &copy.watch, sim->watchers->page);
	if (size > 0)
		handle_page(sim, number, &copy, sim->watchers->page, size);
	if (size > 0 && copy.rejections > watcher->rejections && !may_have_freed_value(sim, number, &copy.watch, copy.told_begin))
		sim_fail(sim, "member %u cannot report what follows entry %" PRIu64 ", where its history begins", number + 1,
			 watcher->told_begin);
}

static bool leads(const struct sim_member *member)
{
	struct replicator_status status;
	replicator_get_status(member->replica, &status, sizeof status);
	return status.role == RAFT_LEADER;
}

void sim_watchers_add_wait(struct sim *sim, unsigned number, uint64_t client, uint64_t id, const uint8_t *body, size_t size)
{
	struct sim_member *member = &sim->members[number];
	member->account.max = BUDGET_MAX;
	member->waits.budget = &member->account;
	bool accepted = changes_wait(&member->waits, client, NULL, id, body, size, 0);
	raft_assert(accepted);
}

/* Registers a long-poll request, to which the leader replies once it has applied a matching change. */
static void wait(struct sim *sim, unsigned number, struct watcher *watcher)
{
	struct sim_member *member = &sim->members[number];
	uint64_t client = (uint64_t)(watcher - sim->watchers->watchers);
	uint8_t body[BODY_MAX];
	kv_watch_encode(body, &watcher->watch);
	sim_watchers_add_wait(sim, number, client, client, body, kv_watch_size(&watcher->watch));
	watcher->waits_at = number + 1;
	watcher->life = member->life;
}

static void request_changes(struct sim *sim, unsigned member, struct watcher *watcher, struct sim_random *random)
{
	uint8_t body[BODY_MAX];
	kv_watch_encode(body, &watcher->watch);
	const struct sim_question question = {.member = member,
					      .type = KV_REQUEST_WATCH,
					      .body = body,
					      .size = (uint32_t)kv_watch_size(&watcher->watch),
					      .codec = SIM_CODEC_WATCH};
	struct kv_frame frame = {0};
	struct kv_answer_body answer;
	if (sim_operator_ask(sim, &question, random, &frame, &answer) && answer.answer == KV_ANSWER_OK) {
		for (unsigned k = 0; k < SIM_DISTORTIONS; k++)
			sim_codec_distort(sim, random, SIM_CODEC_WATCH_PAGE, answer.data, answer.size);
		handle_page(sim, member, watcher, answer.data, answer.size);
	}
	kv_frame_free(&frame);
}

int sim_watchers_ask(struct sim *sim, unsigned number, uint64_t seed)
{
	struct sim_random random = {seed};
	struct watcher *watcher = &sim->watchers->watchers[sim_random_below(&random, WATCHERS)];
	struct sim_member *member = &sim->members[number];
	bool waits = watcher->waits_at != 0 && sim->members[watcher->waits_at - 1].life == watcher->life &&
		     sim->members[watcher->waits_at - 1].up;
	if (!sim_member_listens(sim, number) || sim->checks->members[number].retired || (waits && sim_random_below(&random, 8) > 0))
		return 0;
	watcher->waits_at = 0;
	if (!watcher->started || watcher->rejections > REJECTIONS_MAX || sim_random_below(&random, 100) == 0)
		begin(sim, watcher, &random);
	if (watcher->watch.flags != KV_WATCH_NOW)
		watcher->watch.flags = leads(member) && sim_random_below(&random, 2) == 0 ? KV_WATCH_WAIT : KV_WATCH_STALE;
	/* Half of the watchers also ask for published messages. */
	if (watcher->watch.flags != KV_WATCH_NOW && (watcher - sim->watchers->watchers) % 2 == 1)
		watcher->watch.flags |= KV_WATCH_MESSAGES;
	if (watcher->watch.flags != KV_WATCH_NOW && watcher != sim->watchers->watchers)
		watcher->watch.flags |= KV_WATCH_DETAILS;
	raft_assert(kv_watch_size(&watcher->watch) <= BODY_MAX);
	if ((watcher->watch.flags & KV_WATCH_WAIT) != 0) {
		wait(sim, number, watcher);
		sim_watchers_turn(sim, number);
	} else {
		unsigned rejections = watcher->rejections;
		request_changes(sim, number, watcher, &random);
		if (watcher->rejections > rejections)
			check_history_start(sim, number, watcher);
	}
	if (watcher->watch.flags == KV_WATCH_NOW && watcher->watch.position.after > 0)
		watcher->watch.flags = 0;
	return 1;
}

/* Long polling ------------------------------------------------------------------------------------------ */

struct poll_context {
	struct sim *sim;
	unsigned member;
};

static void on_reply(void *arg, uint64_t client, uint64_t id, const uint8_t *page, size_t size)
{
	const struct poll_context *poll_context = arg;
	if (client >= SIM_HOST_CLIENT) {
		sim_hosts_changed(poll_context->sim, poll_context->member, (unsigned)client, id, page, size);
		return;
	}
	struct watcher *watcher = &poll_context->sim->watchers->watchers[id];
	raft_assert(client == id);
	if (watcher->waits_at != poll_context->member + 1 || watcher->life != poll_context->sim->members[poll_context->member].life)
		return; /* the watcher has since moved to another member */
	watcher->waits_at = 0;
	if (size > 0)
		handle_page(poll_context->sim, poll_context->member, watcher, page, size);
	watcher->continues = size > 0 && watcher->rejections == 0;
}

/* Renews the long-poll request of each watcher that got a reply, as a bridge does. Returns false if there was no such watcher. */
static bool wait_again(struct sim *sim, unsigned number)
{
	bool again = false;
	for (unsigned w = 0; w < WATCHERS; w++) {
		struct watcher *watcher = &sim->watchers->watchers[w];
		if (!watcher->continues)
			continue;
		watcher->continues = false;
		wait(sim, number, watcher);
		again = true;
	}
	return again;
}

/* Checks that no watcher is still waiting although the leader has applied a matching change. */
static void check_waits(struct sim *sim, unsigned number, uint64_t applied)
{
	size_t n;
	const struct model_change *changes = model_changes(sim->checks->model, &n);
	for (unsigned w = 0; w < WATCHERS; w++) {
		const struct watcher *watcher = &sim->watchers->watchers[w];
		if (watcher->waits_at != number + 1 || watcher->life != sim->members[number].life)
			continue;
		for (size_t k = find_change(changes, n, &watcher->watch.position); k < n && changes[k].index <= applied; k++)
			if (wants(&watcher->watch, &changes[k]))
				sim_fail(sim, "member %u has applied entry %" PRIu64 ", and a watcher waits for it", number + 1,
					 changes[k].index);
	}
}

void sim_watchers_turn(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	struct poll_context poll_context = {sim, number};
	if (member->waits.n == 0)
		return;
	if (!leads(member)) {
		changes_end_waits(&member->waits, on_reply, &poll_context);
		return;
	}
	struct changes_source source = sim_changes_source(member);
	/* Use a tiny work budget half of the time, so that scans of the log are interrupted in the middle of an entry. */
	source.work_max = source.applied % 2;
	for (bool more = true; more;) {
		more = changes_wake(&member->waits, &source, sim->watchers->page, on_reply, &poll_context);
		if (member->waits.searched != source.applied)
			sim_fail(sim, "member %u has applied more entries than it has searched for watches", number + 1);
		more = wait_again(sim, number) || (more && !sim_platter_excused(member->disk_files));
	}
	if (!sim_platter_excused(member->disk_files))
		check_waits(sim, number, source.applied);
}

/* Final checks ------------------------------------------------------------------------------------------ */

/* Checks that the member can deliver all changes after the watcher's position, provided that its history reaches back that far. */
static void catch_up(struct sim *sim, unsigned number, struct watcher *watcher)
{
	const struct changes_source source = sim_changes_source(&sim->members[number]);
	uint8_t *page = sim->watchers->page;
	struct watcher copy = *watcher;
	copy.watch.flags = KV_WATCH_STALE | KV_WATCH_DETAILS;
	while (copy.watch.position.after < source.applied && copy.rejections == 0) {
		struct kv_watch_position before = copy.watch.position;
		size_t size = changes_write_page(&source, &copy.watch, page);
		if (size == 0)
			return; /* an empty result means that the member could not read its log, so nothing can be checked */
		handle_page(sim, number, &copy, page, size);
		if (copy.rejections == 0 && copy.watch.position.after == before.after && copy.watch.position.skip <= before.skip)
			sim_fail(sim, "member %u leaves a watcher at entry %" PRIu64 ", and has applied %" PRIu64, number + 1, before.after,
				 source.applied);
	}
}

void sim_watchers_check_calm(struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++)
		for (unsigned w = 0; w < WATCHERS; w++) {
			struct watcher *watcher = &sim->watchers->watchers[w];
			watcher->rejections = 0;
			if (sim->members[k].up && sim_member_belongs(sim, k) && watcher->started && watcher->watch.flags != KV_WATCH_NOW)
				catch_up(sim, k, watcher);
		}
}
