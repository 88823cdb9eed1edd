/* See links.h. */
#include "bridge/raftctl/links.h"

#include "bridge/common/membership.h"
#include "bridge/common/wires.h"
#include "bridge/raftctl/fail.h"
#include "daemon/base/assert.h"
#include "daemon/base/clock.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

/* The timeouts for reaching local and remote members must each cover four round trips: three to connect, and one for the answer. */
#define CONNECT_LOCAL_US 500000u
#define CONNECT_REMOTE_US 2000000u
/* A leader that is silent for this time may be stopped, so the engine looks for another leader. */
#define SILENCE_MS 1000u

/* Returns true if connections to this endpoint never leave the host. */
static bool is_local(const char *endpoint)
{
	static const char *const prefixes[] = {"ipc://", "tcp://127.", "tcp://localhost:", "tcp://[::1]:"};
	for (size_t k = 0; k < sizeof prefixes / sizeof prefixes[0]; k++)
		if (strncmp(endpoint, prefixes[k], strlen(prefixes[k])) == 0)
			return true;
	return false;
}

/* Callbacks of the engine ----------------------------------------------------------------------------- */

static void on_replied(void *arg, unsigned member, uint64_t id, const struct kv_answer_body *answer)
{
	struct ctl_links *links = arg;
	struct ctl_link *from = &links->links[member];
	struct output output = {.pool = &links->pool, .buffer = &from->data};
	if (id != from->asked_id && id != CTL_CALL_ID)
		return; /* A late answer to an earlier request is ignored. */
	from->data.len = 0;
	output_add(&output, answer->data, answer->size);
	from->answer = *answer;
	from->answer.data = output.failed ? NULL : answer->size > 0 ? from->data.bytes : (const uint8_t *)"";
	links->replier = member;
	from->answered = !output.failed && id != CTL_CALL_ID; /* If memory is short, the answer counts as lost. */
	from->asked_id = 0;
}

static void on_note(void *arg, const struct engine_note *note)
{
	(void)arg;
	if (strcmp(note->event, "bad-reply-frame") == 0 || note->level <= 3)
		ctl_note("%s", note->text);
}

static void on_answered(void *owner, const struct answer *answer)
{
	struct ctl_links *links = owner;
	links->take(links->arg, answer);
	links->take = NULL;
}

static size_t get_room(const void *owner)
{
	(void)owner;
	return SIZE_MAX;
}

/* Opening and closing --------------------------------------------------------------------------------- */

static int start_engine(struct ctl_links *links, const struct config *config, const struct kv_membership *members)
{
	struct engine_options options = {.events = {.note = on_note, .replied = on_replied, .arg = links},
					 .streams = {.answered = on_answered, .room = get_room},
					 .pool = &links->pool,
					 .cluster = kv_cluster_id(config->cluster_name),
					 .configured = members,
					 .only_configured = true,
					 /* The engine needs no default timeout, because raftctl sets a timeout for each request. */
					 .timeout_ms = UINT32_MAX,
					 .silence_ms = SILENCE_MS};
	if (getrandom(&options.nonce, sizeof options.nonce, 0) != (ssize_t)sizeof options.nonce)
		return -errno;
	int r = wires_new(&(struct wires_options){.config = config, .access = links->access}, &links->wires);
	if (r < 0)
		return r;
	options.links = wires_links(links->wires);
	return engine_new(&options, &links->engine);
}

int ctl_links_open(const struct access *access, const struct config *config, uint64_t id, struct ctl_links *ret_links)
{
	struct ctl_links *links = ret_links;
	struct kv_membership members;
	*links = (struct ctl_links){.access = access, .connect_us = CONNECT_LOCAL_US, .leader = CTL_NO_LEADER};
	membership_from_config(config, &members);
	for (unsigned k = 0; k < config->n_members; k++) {
		if (id != 0 && config->members[k].id != id)
			continue;
		members.members[links->n] = members.members[k];
		links->links[links->n++].member = &config->members[k];
		if (!is_local(config->members[k].client))
			links->connect_us = CONNECT_REMOTE_US;
	}
	raft_assert(links->n > 0);
	members.count = links->n;
	int r = start_engine(links, config, &members);
	if (r == -ENOKEY)
		ctl_note("%s", access->why);
	else if (r < 0)
		ctl_note("cannot open the connections to the members: %s", strerror(-r));
	return r;
}

void ctl_links_close(struct ctl_links *links)
{
	engine_free(links->engine);
	wires_free(links->wires);
	for (unsigned k = 0; k < links->n; k++)
		buffer_release(&links->pool, &links->links[k].data);
	pool_fini(&links->pool);
	*links = (struct ctl_links){0};
}

bool ctl_links_report_refusal(const struct ctl_links *links)
{
	char text[ACCESS_TEXT_SIZE];
	for (unsigned k = 0; k < links->n; k++) {
		const struct ctl_link *link = &links->links[k];
		if (!link->refused)
			continue;
		ctl_note("member %llu at %s refuses the connection: %s", (unsigned long long)link->member->id,
			 link->member->client, access_explain(links->access, link->refusal, text));
		return true;
	}
	return false;
}

/* Asking and waiting ----------------------------------------------------------------------------------- */

bool ctl_links_ask(struct ctl_links *links, unsigned k, uint8_t type, const uint8_t *body, uint32_t size)
{
	raft_assert(k < links->n);
	struct ctl_link *to = &links->links[k];
	bool sent =
		to->up && engine_ask(links->engine, k, ++links->next_id, type, body, size, clock_ms(CLOCK_MONOTONIC));
	to->asked_id = sent ? links->next_id : 0;
	to->answered = false;
	return sent;
}

/* Returns the next event of link k. An answer is reported before the end of the connection, because it counts even if the member has died
 * since. */
static enum ctl_news look(struct ctl_links *links, unsigned k, uint64_t now_ms)
{
	struct ctl_link *link = &links->links[k];
	const struct engine_member member = engine_get_member(links->engine, k, now_ms);
	if (member.leads && !member.silent ? links->leader != (int)k : links->leader == (int)k) {
		links->leader = links->leader == (int)k ? CTL_NO_LEADER : (int)k;
		return CTL_NEWS_LEADER;
	}
	if (link->answered) {
		link->answered = false;
		return CTL_NEWS_ANSWER;
	}
	if (link->up ? !member.up || member.connection != link->connection : member.up) {
		link->up = !link->up;
		link->refused = false;
		link->connection = member.connection;
		link->asked_id = 0;
		return link->up ? CTL_NEWS_UP : CTL_NEWS_DOWN;
	}
	if (!member.refused || link->refused)
		return CTL_NEWS_NONE;
	link->refused = true;
	link->refusal = wires_refusal(links->wires, k);
	return CTL_NEWS_REFUSED;
}

/* Sleeps until a frame arrives, the engine has work to do, or the deadline passes. Returns 0 or a negative errno. */
static int sleep_until(struct ctl_links *links, uint64_t deadline_us)
{
	struct pollfd fd = {.fd = wires_fd(links->wires), .events = POLLIN};
	uint64_t now_us = clock_us(CLOCK_MONOTONIC), due_ms = engine_due_ms(links->engine, now_us / 1000u);
	uint64_t until_us = due_ms < deadline_us / 1000u ? due_ms * 1000u : deadline_us;
	uint64_t left = until_us > now_us && !wires_pending(links->wires) ? until_us - now_us : 0;
	const struct timespec timeout = {.tv_sec = (time_t)(left / 1000000u),
					 .tv_nsec = (long)(left % 1000000u * 1000u)};
	return ppoll(&fd, 1, &timeout, NULL) < 0 && errno != EINTR ? -errno : 0;
}

int ctl_links_wait(struct ctl_links *links, uint64_t deadline_us, struct ctl_event *ret_event)
{
	bool awaits_stream = links->take != NULL;
	int r = 0;
	while (r == 0) {
		uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);
		for (unsigned n = 0; n < WIRES_EVENTS_PER_TURN && wires_receive(links->wires, links->engine, now_ms);
		     n++)
			;
		engine_turn(links->engine, now_ms);
		for (unsigned k = 0; k < links->n; k++) {
			*ret_event = (struct ctl_event){
				.news = look(links, k, now_ms), .link = k, .answer = links->links[k].answer};
			if (ret_event->news != CTL_NEWS_NONE)
				return 0;
		}
		if (clock_us(CLOCK_MONOTONIC) >= deadline_us || (awaits_stream && links->take == NULL))
			break;
		r = sleep_until(links, deadline_us);
	}
	return r;
}
