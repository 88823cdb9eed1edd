/*
 * The publisher works in batches, one at a time. A batch pipelines the claim or renewal of the lease, and one transaction for each record
 * that may differ from the store, so a record that is rejected holds up no other. All requests are conditional on this host's token and
 * can be repeated, so a failure only has to mark its record for the next batch.
 */
#include "bridge/agent/store/publisher.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/store/short_record.h"
#include "bridge/link/queue.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/files/atomic_file.h"
#include "common/service/service.h"

#include <ctype.h>
#include <errno.h>
#include <netinet/in.h>
#include <sys/random.h>
#include <syslog.h>

#define LEASE_SECONDS (CATALOG_LEASE_MS / 1000)
#define RENEW_MS 5000u
#define RETRY_MIN_MS 100u
#define RETRY_MAX_MS 1000u
#define SILENCE_MAX_MS 10000u
#define TOKEN_SIZE 16u
#define TOKEN_FILE_SIZE (TOKEN_SIZE + INET6_ADDRSTRLEN)

struct publication {
	TAILQ_ENTRY(publication) entry;
	char *record;
	size_t padded_size, stored_size;
	bool is_withdrawn, is_due;
	bool may_be_known; /* Other hosts may have seen a record, so a withdrawal must tell them. */
	bool must_not_grow;
	char key[];
};

static struct {
	TAILQ_HEAD(, publication) publications;
	struct link_queue queue;
	struct event *timer;
	char anchor[sizeof CATALOG_NODES + NODE_SIZE_MAX];
	char token[TOKEN_SIZE + 1];
	bool has_lease;
	bool is_locked_out; /* The last claim failed, so records need not be sent with the next. */
	bool has_news, is_leaving;
	unsigned n_requests;
	uint64_t retry_ms;
	struct error_message failure, last_failure; /* of the running batch, and of the one before */
} publisher = {.publications = TAILQ_HEAD_INITIALIZER(publisher.publications)};

static void wake(void)
{
	publisher.has_news = true;
	if (publisher.n_requests == 0)
		agent_set_timer(publisher.timer, 0);
}

static void mark_due(struct publication *publication)
{
	publication->is_due = true;
	wake();
}

static struct publication *find(const char *key)
{
	struct publication *publication;
	TAILQ_FOREACH (publication, &publisher.publications, entry)
		if (strcmp(publication->key, key) == 0)
			break;
	return publication;
}

static struct publication *add(const char *key)
{
	struct publication *publication = must_have(calloc(1, sizeof *publication + strlen(key) + 1));
	memcpy(publication->key, key, strlen(key) + 1);
	TAILQ_INSERT_TAIL(&publisher.publications, publication, entry);
	return publication;
}

static void forget(struct publication *publication)
{
	TAILQ_REMOVE(&publisher.publications, publication, entry);
	free(publication);
}

static void withdraw(struct publication *publication)
{
	free(publication->record);
	publication->record = NULL;
	publication->is_withdrawn = true;
	mark_due(publication);
}

/* Replies ---------------------------------------------------------------------------------------------- */

static void finish_batch(void)
{
	for (struct publication *publication = TAILQ_FIRST(&publisher.publications), *next; publication != NULL; publication = next) {
		next = TAILQ_NEXT(publication, entry);
		if (publication->is_withdrawn && !publication->is_due)
			forget(publication);
	}
	bool has_failed = publisher.failure.text[0] != '\0';
	publisher.last_failure = publisher.failure;
	publisher.retry_ms = has_failed ? min_u64(max_u64(2 * publisher.retry_ms, RETRY_MIN_MS), RETRY_MAX_MS) : 0;
	bool is_settled = !has_failed && !TAILQ_EMPTY(&publisher.publications);
	uint64_t pause_ms = is_settled ? RENEW_MS : publisher.retry_ms;
	agent_set_timer(publisher.timer, publisher.has_news ? 0 : pause_ms);
}

static void on_reply(void *context, const struct link_line *line)
{
	(void)context;
	if ((line->kind == LINK_ERROR || line->kind == LINK_CLOSED) && publisher.failure.text[0] == '\0')
		error_set(&publisher.failure, 0, "this host's services are not published: %.*s", (int)line->value.size,
			  (const char *)line->value.data);
	if (--publisher.n_requests == 0)
		finish_batch();
}

static void on_renewed(void *context, const struct link_line *line)
{
	if (line->kind == LINK_OK) {
		publisher.has_news |= publisher.is_locked_out;
		publisher.has_lease = true;
	} else if (line->kind == LINK_MISMATCH && publisher.has_lease) {
		publisher_repeat();
	} else if (line->kind == LINK_MISMATCH && publisher.failure.text[0] == '\0') {
		error_set(&publisher.failure, 0,
			  "this host's services are not published: another host has the name '%s'; if that one is gone, this ends "
			  "within %us, and otherwise one of them needs --node",
			  agent.node, LEASE_SECONDS);
	}
	publisher.is_locked_out = line->kind != LINK_OK;
	on_reply(context, line);
}

static void on_revoked(void *context, const struct link_line *line)
{
	if (line->kind == LINK_OK || line->kind == LINK_MISMATCH)
		publisher.has_lease = false;
	on_reply(context, line);
}

static void on_written(void *context, const struct link_line *line)
{
	struct publication *publication = context;
	publication->must_not_grow = line->kind == LINK_ERROR && line_word_is(&line->key, "store_full");
	/* A withdrawal can only grow a store that lacks the record. Retrying those would pile them up while the store is full. */
	bool is_futile = publication->is_withdrawn && publication->must_not_grow;
	publication->is_due |= line->kind != LINK_OK && !is_futile;
	on_reply(NULL, line);
}

/* Requests --------------------------------------------------------------------------------------------- */

static struct evbuffer *request(link_reply_handler handler, void *context)
{
	publisher.n_requests++;
	return link_queue_request(&publisher.queue, handler, context);
}

static struct evbuffer *request_as_owner(link_reply_handler handler, void *context)
{
	struct evbuffer *out = request(handler, context);
	evbuffer_add_printf(out, "txn equal %s %s", publisher.anchor, publisher.token);
	return out;
}

static void send_record(struct publication *publication, const char *record, size_t padded_size)
{
	char *value = must_have(malloc(padded_size + 1));
	(void)snprintf(value, padded_size + 1, "%-*s", (int)padded_size, record);
	struct evbuffer *out = request_as_owner(on_written, publication);
	evbuffer_add_printf(out, " update -l %s --", publisher.anchor);
	write_key(out, CATALOG_SERVICES, word_of(publication->key));
	write_word(out, word_of(value));
	append_text(out, "\n");
	free(value);
}

static void send_short_record(struct publication *publication)
{
	char *record = record_shorten(publication->record, publication->stored_size);
	if (record != NULL)
		send_record(publication, record, publication->stored_size);
	else
		send_record(publication, RECORD_GONE, strlen(RECORD_GONE));
	free(record);
}

static void send_publication(struct publication *publication)
{
	publication->is_due = false;
	if (publication->is_withdrawn) {
		send_record(publication, RECORD_GONE, strlen(RECORD_GONE));
		struct evbuffer *out = request_as_owner(on_written, publication);
		write_delete(out, CATALOG_SERVICES, word_of(publication->key));
		append_text(out, "\n");
	} else if (publication->record != NULL) {
		/* In a full store, a definition that has grown, such as by the tags of a new primary, uses up its padding. */
		bool keeps_size = publication->must_not_grow && strlen(publication->record) <= publication->stored_size;
		bool is_outgrown = publication->must_not_grow && !keeps_size && publication->stored_size > 0;
		if (is_outgrown) /* The whole record follows, and is reported and retried until it fits. */
			send_short_record(publication);
		publication->may_be_known = true;
		send_record(publication, publication->record, keeps_size ? publication->stored_size : publication->padded_size);
	}
}

static void send_batch(EVENT_ARGUMENTS)
{
	const char *anchor = publisher.anchor;
	struct publication *publication;
	raft_assert(publisher.n_requests == 0);
	publisher.has_news = false;
	publisher.failure.text[0] = '\0';
	if (TAILQ_EMPTY(&publisher.publications)) {
		publisher.last_failure = publisher.failure;
		if (publisher.has_lease)
			evbuffer_add_printf(request_as_owner(on_revoked, NULL), " lease revoke %s\n", anchor);
		else if (publisher.is_leaving)
			event_base_loopbreak(agent.base);
		return;
	}
	if (!publisher.has_lease) {
		/* A tool that copies keys can leave a plain key in the anchor's place. */
		evbuffer_add_printf(request(on_reply, NULL), "txn unleased %s delete %s\n", anchor, anchor);
		evbuffer_add_printf(request(on_reply, NULL), "lease grant -v %s %s %us\n", publisher.token, anchor, LEASE_SECONDS);
	}
	evbuffer_add_printf(request_as_owner(on_renewed, NULL), " lease renew %s\n", anchor);
	TAILQ_FOREACH (publication, &publisher.publications, entry)
		if (publication->is_due && !publisher.is_locked_out)
			send_publication(publication);
}

/* The interface ---------------------------------------------------------------------------------------- */

void publisher_set(const char *key, const char *record, size_t padded_size)
{
	if (publisher.is_leaving)
		return;
	struct publication *publication = find(key);
	if (publication == NULL)
		publication = add(key);
	if (record != NULL && publication->record != NULL && strcmp(record, publication->record) == 0)
		return;
	raft_assert(record == NULL || strlen(record) <= padded_size);
	free(publication->record);
	publication->record = record != NULL ? must_have(strdup(record)) : NULL;
	publication->padded_size = padded_size;
	publication->is_withdrawn = false;
	mark_due(publication);
}

void publisher_withdraw(const char *key)
{
	struct publication *publication = find(key);
	if (publication == NULL || publication->is_withdrawn)
		return;
	withdraw(publication);
	if (!publication->may_be_known) /* It was never sent, so no request refers to it. */
		forget(publication);
}

void publisher_leave(void)
{
	struct publication *publication;
	publisher.is_leaving = true;
	TAILQ_FOREACH (publication, &publisher.publications, entry)
		withdraw(publication);
	wake();
}

void publisher_observe(const char *key, const char *record, size_t size)
{
	struct publication *publication = find(key);
	struct line_word stored = {(const uint8_t *)record, record_unpadded_size(record, size)};
	if (publication == NULL) {
		if (size == 0 || line_word_is(&stored, RECORD_GONE))
			return;
		publication = add(key); /* An earlier agent of this host has left it behind. */
		withdraw(publication);
	}
	publication->stored_size = size;
	publication->may_be_known |= size > 0;
	if (publication->record != NULL && !line_word_is(&stored, publication->record))
		mark_due(publication);
}

void publisher_repeat(void)
{
	struct publication *publication;
	TAILQ_FOREACH (publication, &publisher.publications, entry) {
		publisher.has_lease = false;
		mark_due(publication);
	}
}

const char *publisher_problem(void)
{
	if (link_queue_silence_ms(&publisher.queue) > SILENCE_MAX_MS)
		return "this host's services are not published: raft-bridge does not reply";
	return publisher.last_failure.text[0] != '\0' ? publisher.last_failure.text : NULL;
}

/* Takes the token from a file that has one, followed by `suffix`. */
static bool read_token(const char *path, const char *suffix)
{
	char text[TOKEN_FILE_SIZE] = "";
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return false;
	bool is_valid = fgets(text, sizeof text, file) != NULL && strspn(text, "0123456789abcdef") >= TOKEN_SIZE &&
			strcmp(text + TOKEN_SIZE, suffix) == 0;
	(void)fclose(file);
	if (is_valid)
		memcpy(publisher.token, text, TOKEN_SIZE);
	return is_valid;
}

/* A restarted agent continues its lease. So does a host that has booted with its old address, because otherwise the records of its last
 * boot would stand until their lease expires. A clone of the host's disk has another address, and so gets a token of its own. */
static int load_token(void)
{
	char runtime_path[PATH_MAX], state_path[PATH_MAX], text[TOKEN_FILE_SIZE];
	bool is_in_runtime = read_token(agent_path(runtime_path, agent.runtime_folder, "token"), "");
	bool is_in_state = read_token(agent_path(state_path, agent.state_folder, "token"), agent.address);
	if (!is_in_runtime && !is_in_state) {
		uint64_t random;
		if (getrandom(&random, sizeof random, 0) < 0)
			return -errno;
		(void)snprintf(publisher.token, sizeof publisher.token, "%016jx", (uintmax_t)random);
	}
	(void)snprintf(text, sizeof text, "%s%s", publisher.token, agent.address);
	struct atomic_file file = {.bytes = text, .size = strlen(text), .mode = 0600, .durable = true};
	int r = is_in_state ? 0 : atomic_file_replace(state_path, &file);
	if (r < 0)
		service_log(LOG_WARNING, "agent-state", "cannot write %s: %s", state_path, strerror(-r));
	file = (struct atomic_file){.bytes = publisher.token, .size = TOKEN_SIZE, .mode = 0600};
	return is_in_runtime ? 0 : atomic_file_replace(runtime_path, &file);
}

int publisher_start(void)
{
	(void)snprintf(publisher.anchor, sizeof publisher.anchor, CATALOG_NODES "%s", agent.node);
	for (char *at = publisher.anchor; *at != '\0'; at++)
		*at = (char)tolower((uint8_t)*at);
	link_queue_init(&publisher.queue, &agent.bridge);
	publisher.timer = agent_new_timer(send_batch, NULL);
	return load_token();
}
