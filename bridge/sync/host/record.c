/* Encodes, stores and decodes the record in which a sync reports its state. */
#include "bridge/sync/host/record.h"

#include "bridge/sync/identity.h"
#include "bridge/sync/layout.h"
#include "common/base/clock.h"
#include "common/base/entry.h"
#include "common/base/printable.h"
#include "common/service/service.h"
#include "kv/client/blocking/quoting.h"

#include <inttypes.h>
#include <stdlib.h>
#include <syslog.h>

#define ENCODED_SIZE_MAX 16384U
#define COMPARE_MS 5000U
#define REPLY_MS 30000U
#define QUICK_REPLY_MS 20 /* A healthy cluster replies in this time, so the next status need not wait for another round. */

/* The format ------------------------------------------------------------------------------------------- */

static struct file_text encode(const struct sync_record *record)
{
	struct file_text text;
	FILE *file = file_text_open(&text);
	(void)fputs("prefix", file);
	ctl_add_word(file, record->prefix, strlen(record->prefix));
	(void)fprintf(file, " hash %" PRIu64 " up_to_date %d status", record->hash, record->is_up_to_date);
	ctl_add_word(file, record->status.text, strlen(record->status.text));
	(void)fprintf(file, " rolling %d", record->rolling == SYNC_ROLLING_YES);
	file_text_close(file);
	return text;
}

/* Replaces control characters, because the status is printed to a terminal, and any client that can write the key can set it. */
static void read_status(struct bytes word, struct sync_problem *ret)
{
	(void)snprintf(ret->text, sizeof ret->text, "%.*s", (int)word.size, (const char *)word.data);
	replace_controls(ret->text, "");
}

bool sync_record_decode(struct bytes encoded, struct sync_record *ret)
{
	uint8_t value[ENCODED_SIZE_MAX];
	const size_t size = encoded.size <= sizeof value ? encoded.size : 0;
	bool has_prefix = false, has_hash = false;
	struct bytes name, word;
	size_t at = 0;
	*ret = (struct sync_record){0};
	memcpy(value, encoded.data, size);
	while (line_next_word(value, size, &at, &name) == LINE_OK && line_next_word(value, size, &at, &word) == LINE_OK &&
	       word.data != NULL) {
		if (line_word_is(&name, "prefix"))
			has_prefix =
				(size_t)snprintf(ret->prefix, sizeof ret->prefix, "%.*s", (int)word.size, word.data) < sizeof ret->prefix;
		else if (line_word_is(&name, "hash"))
			has_hash = line_read_u64(&word, &ret->hash);
		else if (line_word_is(&name, "up_to_date"))
			ret->is_up_to_date = line_word_is(&word, "1");
		else if (line_word_is(&name, "rolling"))
			ret->rolling = line_word_is(&word, "1") ? SYNC_ROLLING_YES : SYNC_ROLLING_NO;
		else if (line_word_is(&name, "status"))
			read_status(word, &ret->status);
	}
	return has_prefix && has_hash;
}

static struct fixed_string key_of(const char *service)
{
	return string_format(SYNC_RECORD_FOLDER "%s", sync_own_name(service).text);
}

/* Keeping the record ----------------------------------------------------------------------------------- */

void sync_reporter_init(struct sync_reporter *reporter, const struct sync_settings *settings)
{
	*reporter = (struct sync_reporter){.settings = settings, .connection = {.fd = -1}};
}

static void forget_written(struct sync_reporter *reporter)
{
	free(reporter->written.bytes);
	reporter->written = (struct file_text){0};
}

static bool is_written(const struct sync_reporter *reporter, const void *value, size_t size)
{
	return reporter->written.bytes != NULL && reporter->written.len == size && memcmp(reporter->written.bytes, value, size) == 0;
}

static void become_idle(struct sync_reporter *reporter)
{
	reporter->state = SYNC_REPORTER_IDLE;
	reporter->due_ms = clock_ms(CLOCK_MONOTONIC) + COMPARE_MS;
}

/* The next call of sync_reporter_update connects again. */
static void disconnect(struct sync_reporter *reporter)
{
	connection_close(&reporter->connection);
	forget_written(reporter);
	become_idle(reporter);
}

static void compare(struct sync_reporter *reporter, const struct reply_line *reply, uint64_t store_revision)
{
	/* Sync renews its record after half of the gap, so that ordinary writes never look like a restore. */
	bool is_fresh = !sync_key_is_restored(reply->revision, store_revision + RAFT_RECOVERY_GAP / 2);
	if (reply->kind != REPLY_VALUE || !is_fresh || !is_written(reporter, reply->value.data, reply->value.size))
		forget_written(reporter);
}

static void receive(struct sync_reporter *reporter, int wait_ms, uint64_t store_revision)
{
	if (connection_is_silent(&reporter->connection, wait_ms)) {
		if (clock_ms(CLOCK_MONOTONIC) >= reporter->due_ms)
			disconnect(reporter);
		return;
	}
	const struct reply_line *reply = connection_read(&reporter->connection);
	if (reply == NULL) {
		disconnect(reporter);
		return;
	}
	const bool is_error = reply->kind == REPLY_ERROR;
	if (is_error && !reporter->has_failed && !connection_is_temporary_error(reply))
		service_log(LOG_WARNING, "sync-unreported", "cannot write the record for 'raftctl connect --list': %s",
			    reporter->connection.last_line);
	reporter->has_failed = is_error;
	if (is_error)
		forget_written(reporter);
	else if (reporter->state == SYNC_REPORTER_READING)
		compare(reporter, reply, store_revision);
	become_idle(reporter);
}

/* Reads the record if `value` is NULL, and otherwise writes it. */
static void send_request(struct sync_reporter *reporter, const char *value)
{
	if (!connection_open(&reporter->connection, reporter->settings->bridge))
		return;
	connection_limit(&reporter->connection, COMPARE_MS);
	reporter->state = value != NULL ? SYNC_REPORTER_WRITING : SYNC_REPORTER_READING;
	reporter->due_ms = clock_ms(CLOCK_MONOTONIC) + REPLY_MS;
	if (!connection_send(&reporter->connection, value != NULL ? "put" : "get", key_of(reporter->settings->unit).text, value))
		disconnect(reporter);
}

void sync_reporter_update(struct sync_reporter *reporter, const struct sync_record *record, uint64_t store_revision)
{
	if (reporter->state != SYNC_REPORTER_IDLE)
		receive(reporter, 0, store_revision);
	const bool is_due = clock_ms(CLOCK_MONOTONIC) >= reporter->due_ms;
	if (reporter->state != SYNC_REPORTER_IDLE || (reporter->has_failed && !is_due))
		return;
	struct file_text value = encode(record);
	const bool differs = !is_written(reporter, value.bytes, value.len);
	if (differs || is_due)
		send_request(reporter, differs ? value.bytes : NULL);
	if (reporter->state == SYNC_REPORTER_WRITING) {
		forget_written(reporter);
		reporter->written = value;
	} else {
		free(value.bytes);
	}
	if (reporter->state != SYNC_REPORTER_IDLE)
		receive(reporter, QUICK_REPLY_MS, store_revision);
}

void sync_record_delete(struct bridge_settings bridge, const char *service)
{
	const struct fixed_string key = key_of(service);
	struct bridge_connection connection = {.fd = -1};
	const struct reply_line *reply = NULL;
	if (connection_open(&connection, bridge)) {
		connection_limit(&connection, bridge.timeout_ms);
		reply = connection_ask(&connection, LINE_REQUEST("delete", bytes_of(key.text)));
	}
	connection_close(&connection);
	if (reply == NULL || reply->kind == REPLY_ERROR)
		ctl_note("warning: 'raftctl connect --list' may go on showing this host: %s. Later, run: %s",
			 reply != NULL ? connection.last_line : connection.error_text, sync_delete_command(key.text).text);
}
