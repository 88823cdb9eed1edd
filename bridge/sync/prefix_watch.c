/* Lists and watches a prefix through the bridge, and applies the changes to its copy in memory. */
#include "bridge/sync/prefix_watch.h"

#include "bridge/sync/settings.h"
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "kv/format/reserved_folder.h"

#include <unistd.h>

#define KEYS_MAX 20000U
#define SIZE_MAX_MIB 64U
#define PARTIAL_LINE_MS 10000U

/* Locks and leased keys are no configuration, and would cause a reload whenever their holder changes. */
static bool is_lock_or_leased(const struct kv_details *details)
{
	return details->lease != 0 || details->attributes.lock_index != 0;
}

/* Applies a position or a change. Returns false for any other line. */
static bool apply(struct prefix_watch *watch, const struct reply_line *line)
{
	const struct bytes key = line->key, value = line->value;
	if (line->kind == REPLY_AT) {
		watch->state = PREFIX_WATCH_FOLLOWING;
		watch->revision = line->revision;
		return true;
	}
	if ((line->kind != REPLY_PUT && line->kind != REPLY_DELETE) || key.size < strlen(watch->prefix))
		return false;
	const struct bytes name = bytes_after(key, strlen(watch->prefix));
	if (line->kind == REPLY_DELETE) {
		sync_keys_delete(&watch->keys, name);
		return true;
	}
	bool is_reserved = memmem(key.data, key.size, KV_RESERVED_FOLDER, strlen(KV_RESERVED_FOLDER)) != NULL;
	bool marks_folder = value.size == 0 && key.size > 0 && key.data[key.size - 1] == '/'; /* Consul's web page creates such keys. */
	if (is_reserved || marks_folder || is_lock_or_leased(&line->details))
		sync_keys_delete(&watch->keys, name);
	else
		sync_keys_put(&watch->keys, name, value);
	return true;
}

static int receive(struct prefix_watch *watch, const struct reply_line *line, struct sync_problem *problem)
{
	/* The bridge's error text tells the user to restart the watch. Sync does that by itself, so it logs its own text. */
	if (reply_line_is_error(line, LINE_E_COMPACTED))
		return sync_fail(problem, CTL_UNREACHABLE,
				 "reading all keys again, because the cluster was restored or sync has missed changes");
	if (line->kind == REPLY_ERROR) {
		bool is_temporary = connection_is_temporary_error(line);
		return sync_fail(problem, is_temporary ? CTL_UNREACHABLE : CTL_FAILED, "cannot read the keys: %s",
				 watch->connection.last_line);
	}
	if (watch->state == PREFIX_WATCH_ENDING) {
		if (line->kind == REPLY_OK)
			watch->state = PREFIX_WATCH_LISTING;
		return CTL_OK;
	}
	if (line->kind == REPLY_OK)
		return sync_fail(problem, CTL_UNREACHABLE, "the bridge has stopped");
	if (!apply(watch, line))
		return sync_fail(problem, CTL_FAILED, "the bridge sent a change that this version of raftctl cannot read");
	if (watch->keys.n > KEYS_MAX)
		return sync_fail(problem, CTL_NEGATIVE, "the prefix has more than %u keys, which is the limit. Use a longer prefix",
				 KEYS_MAX);
	if (watch->keys.size > (size_t)SIZE_MAX_MIB << 20)
		return sync_fail(problem, CTL_NEGATIVE, "the prefix has more than %u MiB, which is the limit. Use a longer prefix",
				 SIZE_MAX_MIB);
	return CTL_OK;
}

/* A failure shows at the next read, which may still find the bridge's reason for closing the connection. */
static void request_watch(struct prefix_watch *watch, enum prefix_watch_state state)
{
	watch->state = state;
	sync_keys_clear(&watch->keys);
	(void)connection_send(&watch->connection, "watch -i -x --", watch->prefix, NULL);
}

static int ms_until(uint64_t end_ms)
{
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);
	return now_ms < end_ms ? (int)(end_ms - now_ms) : 0;
}

static int read_state(struct prefix_watch *watch, uint64_t end_ms, struct sync_problem *problem)
{
	struct bridge_connection *connection = &watch->connection;
	while (!connection_is_silent(connection, ms_until(end_ms))) {
		const struct reply_line *line = connection_read(connection);
		if (line == NULL)
			return sync_fail(problem, CTL_UNREACHABLE, "%s", connection->error_text);
		bool is_complete = line->kind == REPLY_AT && watch->state != PREFIX_WATCH_ENDING;
		CTL_TRY(receive(watch, line, problem));
		/* Of the states that have queued up during a reload, only the newest matters. */
		if (is_complete && (connection_is_silent(connection, 0) || ms_until(end_ms) == 0))
			return CTL_OK;
	}
	return CTL_TIMEOUT;
}

int prefix_watch_wait(struct prefix_watch *watch, uint64_t ms, struct sync_problem *problem)
{
	if (watch->connection.fd < 0) {
		if (!connection_open(&watch->connection, watch->bridge))
			return sync_fail(problem, CTL_UNREACHABLE, "%s", watch->connection.error_text);
		connection_limit(&watch->connection, PARTIAL_LINE_MS);
		request_watch(watch, PREFIX_WATCH_LISTING);
	}
	int code = read_state(watch, clock_ms(CLOCK_MONOTONIC) + ms, problem);
	if (code != CTL_OK && code != CTL_TIMEOUT)
		prefix_watch_close(watch);
	return code;
}

int prefix_watch_await(struct prefix_watch *watch, uint64_t ms, struct sync_problem *problem)
{
	const uint64_t end_ms = clock_ms(CLOCK_MONOTONIC) + ms;
	int code;
	do {
		code = prefix_watch_wait(watch, max_u64((uint64_t)ms_until(end_ms), SYNC_TICK_MS), problem);
		if (code == CTL_UNREACHABLE)
			(void)usleep(CONNECTION_RETRY_US);
	} while (code == CTL_UNREACHABLE && ms_until(end_ms) > 0);
	return code == CTL_TIMEOUT ? sync_fail(problem, CTL_TIMEOUT, "no leader has sent the keys within --timeout") : code;
}

/* The connection stays, because an application may be allowed only one. */
void prefix_watch_read_again(struct prefix_watch *watch)
{
	if (watch->connection.fd >= 0 && watch->state == PREFIX_WATCH_FOLLOWING)
		request_watch(watch, PREFIX_WATCH_ENDING);
}

void prefix_watch_close(struct prefix_watch *watch)
{
	connection_close(&watch->connection);
	sync_keys_clear(&watch->keys);
}
