/*
 * The publisher works in batches, one at a time. A batch first claims or renews the lease. It then has one transaction for each record
 * that may differ from the store, so that a rejected record holds up no other. Every request is conditional on this host's token and is
 * idempotent. After a failure it is therefore enough to send the record again in the next batch.
 *
 * A record is withdrawn in two steps: it is overwritten with RECORD_GONE, and then deleted. Other hosts act on the first step at once,
 * whereas they wait after a mere deletion, which a flush or a restore can also cause.
 */
#include "bridge/agent/store/publisher.h"

#include "bridge/agent/copy/instance.h"
#include "bridge/agent/store/short_record.h"
#include "common/base/minmax.h"

#include <ctype.h>
#include <netinet/in.h>

#define LEASE_SECONDS (CATALOG_LEASE_MS / 1000)
#define RENEW_MS 5000u
#define RETRY_MIN_MS 100u
#define RETRY_MAX_MS 1000u
#define RIVAL_MEMORY_MS (3 * RENEW_MS) /* A rival repairs its records with each renewal, so it is gone after three quiet ones. */

#define OVERWRITES_MAX 5u /* A lagging watch can show a few of this host's own earlier records, which are no sign of a rival. */

struct publication {
	TAILQ_ENTRY(publication) entry;
	struct publisher *publisher;
	char *record; /* This is NULL after a withdrawal, and while the status of the service is not known. */
	size_t padded_size;
	size_t stored_size;    /* The stored record has this size. A full store accepts no larger one. */
	unsigned n_overwrites; /* how often the store has had another value in quick succession, since the record was set */
	uint64_t overwritten_ms;
	bool is_withdrawn;
	bool is_due;	    /* The next batch must write the record. */
	bool may_be_known;  /* Other hosts may have seen a record, so a withdrawal must tell them. */
	bool must_not_grow; /* The store has rejected the last write because it is full. */
	char key[];
};

struct publisher {
	struct publisher_port port;
	const struct agent_host *host;
	const char *token;
	char anchor[sizeof CATALOG_NODES + NODE_SIZE_MAX];
	TAILQ_HEAD(, publication) publications;
	bool has_lease;
	bool is_locked_out; /* The last claim of the lease has failed, so the next batch sends only the claim. */
	bool has_changes;   /* A record has changed but is not sent yet, so sending does not wait for the next renewal. */
	bool is_leaving;
	unsigned n_requests; /* the requests of the running batch that have no reply yet */
	uint64_t retry_ms;
	struct error_message failure, last_failure; /* the first failure of the running batch, and that of the batch before */
	struct error_message rival;		    /* This message describes another host that writes with the same name and token. */
	uint64_t rival_until_ms;
};

static void wake(struct publisher *publisher)
{
	publisher->has_changes = true;
	if (publisher->n_requests == 0)
		publisher->port.schedule(publisher->port.arg, 0);
}

static void mark_due(struct publication *publication)
{
	publication->is_due = true;
	wake(publication->publisher);
}

static struct publication *find(struct publisher *publisher, const char *key)
{
	struct publication *publication;
	TAILQ_FOREACH (publication, &publisher->publications, entry)
		if (strcmp(publication->key, key) == 0)
			break;
	return publication;
}

static struct publication *add(struct publisher *publisher, const char *key)
{
	struct publication *publication = must_have(calloc(1, sizeof *publication + strlen(key) + 1));
	publication->publisher = publisher;
	memcpy(publication->key, key, strlen(key) + 1);
	TAILQ_INSERT_TAIL(&publisher->publications, publication, entry);
	return publication;
}

static void forget(struct publication *publication)
{
	TAILQ_REMOVE(&publication->publisher->publications, publication, entry);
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

static void finish_batch(struct publisher *publisher)
{
	for (struct publication *publication = TAILQ_FIRST(&publisher->publications), *next; publication != NULL; publication = next) {
		next = TAILQ_NEXT(publication, entry);
		if (publication->is_withdrawn && !publication->is_due)
			forget(publication);
	}
	bool has_failed = error_is_set(&publisher->failure);
	publisher->last_failure = publisher->failure;
	publisher->retry_ms = has_failed ? min_u64(max_u64(2 * publisher->retry_ms, RETRY_MIN_MS), RETRY_MAX_MS) : 0;
	bool is_settled = !has_failed && !TAILQ_EMPTY(&publisher->publications);
	uint64_t pause_ms = is_settled ? RENEW_MS : publisher->retry_ms;
	publisher->port.schedule(publisher->port.arg, publisher->has_changes ? 0 : pause_ms);
}

static void on_reply(void *context, const struct reply_line *line)
{
	struct publisher *publisher = context;
	if ((line->kind == REPLY_ERROR || line->kind == REPLY_CLOSED) && !error_is_set(&publisher->failure))
		error_set(&publisher->failure, 0, "this host's services are not published: %.*s", (int)line->value.size,
			  (const char *)line->value.data);
	if (--publisher->n_requests == 0)
		finish_batch(publisher);
}

static void on_renewed(void *context, const struct reply_line *line)
{
	struct publisher *publisher = context;
	if (line->kind == REPLY_OK) {
		publisher->has_changes |= publisher->is_locked_out;
		publisher->has_lease = true;
	} else if (line->kind == REPLY_MISMATCH && publisher->has_lease) {
		publisher_repeat(publisher);
	} else if (line->kind == REPLY_MISMATCH && !error_is_set(&publisher->failure)) {
		error_set(&publisher->failure, 0,
			  "this host's services are not published: another host has the name '%s'; if that one is gone, this ends "
			  "within %us, and otherwise one of them needs --node",
			  publisher->host->node, LEASE_SECONDS);
	}
	publisher->is_locked_out = line->kind != REPLY_OK;
	on_reply(context, line);
}

static void on_revoked(void *context, const struct reply_line *line)
{
	struct publisher *publisher = context;
	if (line->kind == REPLY_OK || line->kind == REPLY_MISMATCH)
		publisher->has_lease = false;
	on_reply(context, line);
}

static void on_written(void *context, const struct reply_line *line)
{
	struct publication *publication = context;
	publication->must_not_grow = line->kind == REPLY_ERROR && line_word_is(&line->key, "store_full");
	/* A full store rejects a withdrawal only if it lacks the record, so there is nothing to withdraw. Retrying such withdrawals would
	 * pile them up for as long as the store is full. */
	bool is_futile = publication->is_withdrawn && publication->must_not_grow;
	publication->is_due |= line->kind != REPLY_OK && !is_futile;
	on_reply(publication->publisher, line);
}

/* Requests --------------------------------------------------------------------------------------------- */

static struct evbuffer *request(struct publisher *publisher, link_reply_handler handler, void *context)
{
	publisher->n_requests++;
	return publisher->port.request(publisher->port.arg, handler, context);
}

static struct evbuffer *request_as_owner(struct publisher *publisher, link_reply_handler handler, void *context)
{
	struct evbuffer *out = request(publisher, handler, context);
	evbuffer_add_printf(out, "txn equal %s %s", publisher->anchor, publisher->token);
	return out;
}

static void send_record(struct publication *publication, const char *record, size_t padded_size)
{
	char *value = must_have(malloc(padded_size + 1));
	(void)snprintf(value, padded_size + 1, "%-*s", (int)padded_size, record);
	struct evbuffer *out = request_as_owner(publication->publisher, on_written, publication);
	evbuffer_add_printf(out, " update -l %s --", publication->publisher->anchor);
	write_key(out, CATALOG_SERVICES, bytes_of(publication->key));
	write_word(out, bytes_of(value));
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
		struct evbuffer *out = request_as_owner(publication->publisher, on_written, publication);
		write_delete(out, CATALOG_SERVICES, bytes_of(publication->key));
		append_text(out, "\n");
	} else if (publication->record != NULL) {
		/* A full store still accepts a value of the old size. So a definition that has grown, such as by the tags of a new primary,
		 * first uses up its padding. If that is not enough, a shortened record tells the other hosts what matters most. The whole
		 * record still follows it, so that the failure is reported and the write is retried until it fits. */
		bool keeps_size = publication->must_not_grow && strlen(publication->record) <= publication->stored_size;
		bool is_outgrown = publication->must_not_grow && !keeps_size && publication->stored_size > 0;
		if (is_outgrown)
			send_short_record(publication);
		publication->may_be_known = true;
		send_record(publication, publication->record, keeps_size ? publication->stored_size : publication->padded_size);
	}
}

void publisher_send_batch(struct publisher *publisher)
{
	const char *anchor = publisher->anchor;
	struct publication *publication;
	raft_assert(publisher->n_requests == 0);
	publisher->has_changes = false;
	error_clear(&publisher->failure);
	if (TAILQ_EMPTY(&publisher->publications)) {
		publisher->last_failure = publisher->failure;
		if (publisher->has_lease)
			evbuffer_add_printf(request_as_owner(publisher, on_revoked, publisher), " lease revoke %s\n", anchor);
		return;
	}
	if (!publisher->has_lease) {
		/* A tool that copies keys can leave a key without a lease in the anchor's place, which would block the grant for ever. */
		evbuffer_add_printf(request(publisher, on_reply, publisher), "txn unleased %s delete %s\n", anchor, anchor);
		evbuffer_add_printf(request(publisher, on_reply, publisher), "lease grant -v %s %s %us\n", publisher->token, anchor,
				    LEASE_SECONDS);
	}
	evbuffer_add_printf(request_as_owner(publisher, on_renewed, publisher), " lease renew %s\n", anchor);
	TAILQ_FOREACH (publication, &publisher->publications, entry)
		if (publication->is_due && !publisher->is_locked_out)
			send_publication(publication);
}

/* The interface ---------------------------------------------------------------------------------------- */

void publisher_set(struct publisher *publisher, const char *key, const char *record, size_t padded_size)
{
	if (publisher->is_leaving)
		return;
	struct publication *publication = find(publisher, key);
	if (publication == NULL)
		publication = add(publisher, key);
	if (record != NULL && publication->record != NULL && strcmp(record, publication->record) == 0)
		return;
	raft_assert(record == NULL || strlen(record) <= padded_size);
	free(publication->record);
	publication->record = record != NULL ? must_have(strdup(record)) : NULL;
	publication->padded_size = padded_size;
	publication->is_withdrawn = false;
	publication->n_overwrites = 0;
	mark_due(publication);
}

void publisher_withdraw(struct publisher *publisher, const char *key)
{
	struct publication *publication = find(publisher, key);
	if (publication == NULL || publication->is_withdrawn)
		return;
	withdraw(publication);
	if (!publication->may_be_known) /* The record was never sent, so no pending request refers to it. */
		forget(publication);
}

void publisher_leave(struct publisher *publisher)
{
	struct publication *publication;
	publisher->is_leaving = true;
	TAILQ_FOREACH (publication, &publisher->publications, entry)
		withdraw(publication);
	wake(publisher);
}

bool publisher_has_left(const struct publisher *publisher)
{
	return publisher->is_leaving && TAILQ_EMPTY(&publisher->publications) && !publisher->has_lease && publisher->n_requests == 0;
}

static void record_rival(struct publisher *publisher, const char *who, uint64_t now_ms)
{
	error_set(&publisher->rival, 0,
		  "%s also publishes as '%s' and overwrites this host's services, because one host is a clone of the other; give the clone "
		  "its own name and address, and restart its agent",
		  who, publisher->host->node);
	publisher->rival_until_ms = now_ms + RIVAL_MEMORY_MS;
}

/* A clone that has inherited the option --address cannot be recognised by its records, but only by its repeated writes. */
static void count_overwrite(struct publication *publication, uint64_t now_ms)
{
	struct publisher *publisher = publication->publisher;
	bool is_repeated = now_ms < publication->overwritten_ms + RIVAL_MEMORY_MS;
	publication->n_overwrites = is_repeated ? publication->n_overwrites + 1 : 1;
	publication->overwritten_ms = now_ms;
	if (publication->n_overwrites <= OVERWRITES_MAX)
		return;
	if (now_ms < publisher->rival_until_ms) /* The present message may have the rival's address, so it is kept. */
		publisher->rival_until_ms = now_ms + RIVAL_MEMORY_MS;
	else
		record_rival(publisher, "another host", now_ms);
}

void publisher_notice_rival(struct publisher *publisher, const char *record, size_t size, uint64_t now_ms)
{
	struct instance *instance = instance_decode(record, size);
	/* A host with the same name but another token is no rival. It keeps this host from getting the lease, which on_renewed reports. */
	if (instance != NULL && !publisher->is_locked_out && strcmp(instance->node_address, publisher->host->address) != 0) {
		char who[sizeof "the host at " + INET6_ADDRSTRLEN];
		(void)snprintf(who, sizeof who, "the host at %s", instance->node_address);
		record_rival(publisher, who, now_ms);
	}
	free(instance);
}

/* A rival answers each repair with one of its own. While there is a rival, a repair therefore waits for the next renewal, so that the two
 * hosts do not flood the store. `had_renewals` says whether that renewal is already scheduled. Changes of health are still sent at once. */
static void repair(struct publication *publication, bool had_renewals, uint64_t now_ms)
{
	struct publisher *publisher = publication->publisher;
	publication->is_due = true;
	if (now_ms >= publisher->rival_until_ms)
		wake(publisher);
	else if (!had_renewals && !publisher->has_changes && publisher->n_requests == 0)
		publisher->port.schedule(publisher->port.arg, RENEW_MS);
}

void publisher_observe(struct publisher *publisher, const char *key, const char *record, size_t size, uint64_t now_ms)
{
	struct publication *publication = find(publisher, key);
	struct bytes stored = {(const uint8_t *)record, record_unpadded_size(record, size)};
	bool had_renewals = !TAILQ_EMPTY(&publisher->publications);
	if (publication == NULL) {
		if (size == 0 || line_word_is(&stored, RECORD_GONE))
			return;
		/* The record belongs to a service that this host does not have, or no longer has. */
		publication = add(publisher, key);
		publication->is_withdrawn = true;
		repair(publication, had_renewals, now_ms);
	}
	publication->stored_size = size;
	publication->may_be_known |= size > 0;
	if (publication->record == NULL || line_word_is(&stored, publication->record))
		return;
	/* A record that this host has shortened itself, or that a full store has not let it replace, is no overwrite. */
	if (size > 0 && !publication->must_not_grow)
		count_overwrite(publication, now_ms);
	repair(publication, had_renewals, now_ms);
}

void publisher_repeat(struct publisher *publisher)
{
	struct publication *publication;
	TAILQ_FOREACH (publication, &publisher->publications, entry) {
		publisher->has_lease = false;
		mark_due(publication);
	}
}

bool publisher_is_busy(const struct publisher *publisher)
{
	return publisher->has_changes || publisher->n_requests > 0;
}

const char *publisher_problem(const struct publisher *publisher, uint64_t now_ms)
{
	if (error_is_set(&publisher->last_failure))
		return publisher->last_failure.text;
	return now_ms < publisher->rival_until_ms ? publisher->rival.text : NULL;
}

struct publisher *publisher_new(const struct agent_host *host, const char *token, struct publisher_port port)
{
	struct publisher *publisher = must_have(malloc(sizeof *publisher));
	*publisher = (struct publisher){.port = port, .host = host, .token = token};
	TAILQ_INIT(&publisher->publications);
	(void)snprintf(publisher->anchor, sizeof publisher->anchor, CATALOG_NODES "%s", host->node);
	for (char *at = publisher->anchor; *at != '\0'; at++)
		*at = (char)tolower((uint8_t)*at);
	return publisher;
}

void publisher_free(struct publisher *publisher)
{
	raft_assert(publisher->n_requests == 0);
	for (struct publication *publication = TAILQ_FIRST(&publisher->publications), *next; publication != NULL; publication = next) {
		next = TAILQ_NEXT(publication, entry);
		free(publication->record);
		free(publication);
	}
	free(publisher);
}
