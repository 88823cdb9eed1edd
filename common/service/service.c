/*
 * See service.h.
 *
 * The state below is the process's own: who it is and where its lines go. It is the one exception to the rule
 * against statics, since a log line must be possible where no object is at hand. All calls come from the process's main
 * thread; the disk threads report errors as values.
 *
 * Only deliver() and what it calls run in another thread (outbox.h). They read nothing that changes after service_init.
 */
#include "common/service/service.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/service/limiter.h"
#include "common/service/messages.h"
#include "common/service/outbox.h"

#define SD_JOURNAL_SUPPRESS_LOCATION /* file and line of this file say nothing */
#include <systemd/sd-daemon.h>
#include <systemd/sd-journal.h>

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define MESSAGE_MAX OUTBOX_MESSAGE_MAX
/* How long the caller waits for its line to be written: well below a heartbeat. At the start nobody waits for the process. */
#define PATIENCE_US 10000u
#define START_PATIENCE_US 1000000u
#define STATUS_MAX 256u
#define FIELDS_MAX 11
#define FIELD_SIZE_MAX 96u /* of all fields but MESSAGE */
#define LEVEL_ERR 3
#define LEVEL_WARNING 4
#define LEVEL_NOTICE 5
#define LEVEL_INFO 6
#define LEVEL_DEBUG 7

enum log_target {
	LOG_STDERR,	     /* readable lines */
	LOG_STDERR_PREFIXED, /* the same behind <N>, for a service manager that reads stderr through something else */
	LOG_JOURNAL,
};

static struct {
	char name[32];
	char identifier[64]; /* the name, and of which member: raftd@3 */
	uint64_t member;
	int level_max;
	bool ready; /* repetition is limited from here on: what comes before has an end */
	enum log_target target;
	struct limiter bursts, conditions, rejections;
	char status[STATUS_MAX]; /* the last one that was sent */
	struct service_stats stats;
	uint64_t unreported_drops; /* lines that were dropped since the last line that said so */
	service_observer observer; /* NULL: none */
	void *observer_arg;
} service = {.name = "raft", .identifier = "raft", .level_max = LEVEL_INFO};

/* Where log lines go -------------------------------------------------------------------------------------- */

/* systemd.exec(5): JOURNAL_STREAM is "device:inode" of the socket to the journal. When it is not stderr's, somebody redirected
 * stderr, and wants to see the lines there. */
static bool stderr_is_journal(const char *stream)
{
	struct stat st;
	char expected[64];

	raft_assert(stream != NULL);
	if (fstat(STDERR_FILENO, &st) != 0)
		return false;
	(void)snprintf(expected, sizeof(expected), "%llu:%llu", (unsigned long long)st.st_dev,
		       (unsigned long long)st.st_ino);
	return strcmp(stream, expected) == 0;
}

static enum log_target choose_target(void)
{
	const char *stream = getenv("JOURNAL_STREAM");

	if (stream != NULL && stderr_is_journal(stream))
		return LOG_JOURNAL;
	if ((stream != NULL || getenv("INVOCATION_ID") != NULL) && isatty(STDERR_FILENO) == 0)
		return LOG_STDERR_PREFIXED;
	return LOG_STDERR;
}

void service_init(const char *name, uint64_t member, int level_max)
{
	raft_assert(name != NULL && name[0] != '\0');
	memset(&service, 0, sizeof(service));
	(void)snprintf(service.name, sizeof(service.name), "%s", name);
	service.member = member;
	service.bursts.policy = LIMITER_BURSTS;
	service.conditions.policy = LIMITER_CONDITIONS;
	service.rejections.policy = LIMITER_REJECTIONS;
	if (member != 0)
		(void)snprintf(service.identifier, sizeof(service.identifier), "%s@%llu", service.name,
			       (unsigned long long)member);
	else
		memcpy(service.identifier, service.name, sizeof(service.name));
	service_set_level(level_max);
	service.target = choose_target();
}

void service_set_level(int level_max)
{
	raft_assert(level_max >= 0 && level_max <= LEVEL_DEBUG);
	service.level_max = level_max;
}

void service_set_observer(service_observer observer, void *arg)
{
	service.observer = observer;
	service.observer_arg = arg;
}

/* Writing one line ---------------------------------------------------------------------------------------- */

/* HH:MM:SS.mmm of the wall clock, for a person at a terminal. */
static void print_time(char *ret, size_t size, struct timespec now)
{
	struct tm local;

	if (localtime_r(&now.tv_sec, &local) == NULL)
		memset(&local, 0, sizeof(local));
	(void)snprintf(ret, size, "%02d:%02d:%02d.%03ld", local.tm_hour, local.tm_min, local.tm_sec,
		       now.tv_nsec / 1000000);
}

/* One write per line, so that lines of several processes do not mix. A message of several lines becomes several, each with its
 * head. */
static void write_stderr(int level, struct timespec now, const char *message)
{
	char head[128], prefix[8] = "", time[32], line[sizeof(head) + MESSAGE_MAX + 1];

	if (service.target != LOG_STDERR)
		(void)snprintf(prefix, sizeof(prefix), "<%d>", level);
	print_time(time, sizeof(time), now);
	(void)snprintf(head, sizeof(head), "%s%.15s %s ", prefix, time, service.identifier);
	while (*message != '\0') {
		size_t len = strcspn(message, "\n");
		raft_assert(len < MESSAGE_MAX);
		int n = snprintf(line, sizeof(line), "%s%.*s\n", head, (int)len, message);
		raft_assert(n > 0 && (size_t)n < sizeof(line));
		/* Nowhere is left to report a failure to. */
		ssize_t written = write(STDERR_FILENO, line, (size_t)n);
		(void)written;
		message += len + (message[len] == '\n' ? 1 : 0);
	}
}

/* Fields for the journal under construction. */
struct record {
	struct iovec iov[FIELDS_MAX];
	int n;
	char text[FIELDS_MAX][FIELD_SIZE_MAX];
};

static void add_text(struct record *record, const char *field, const char *value)
{
	raft_assert(record->n < FIELDS_MAX);
	if (value == NULL)
		return;
	char *text = record->text[record->n];
	int n = snprintf(text, FIELD_SIZE_MAX, "%s=%s", field, value);
	raft_assert(n > 0);
	size_t len =
		(size_t)n < FIELD_SIZE_MAX ? (size_t)n : FIELD_SIZE_MAX - 1; /* cut: no value of ours is that long */
	record->iov[record->n++] = (struct iovec){.iov_base = text, .iov_len = len};
}

static void add_number(struct record *record, const char *field, uint64_t value)
{
	char text[24];

	if (value == 0)
		return;
	(void)snprintf(text, sizeof(text), "%llu", (unsigned long long)value);
	add_text(record, field, text);
}

static int send_journal(int level, const char *event, const struct service_fields *fields, const char *message)
{
	char text[sizeof("MESSAGE=") + MESSAGE_MAX], priority[12];
	struct record record = {.n = 1};

	int n = snprintf(text, sizeof(text), "MESSAGE=%s", message);
	raft_assert(n > 0 && (size_t)n < sizeof(text));
	record.iov[0] = (struct iovec){.iov_base = text, .iov_len = (size_t)n};
	(void)snprintf(priority, sizeof(priority), "%d", level);
	add_text(&record, "PRIORITY", priority);
	add_text(&record, "SYSLOG_IDENTIFIER", service.identifier);
	add_number(&record, "RAFT_NODE", service.member);
	add_text(&record, "RAFT_EVENT", event);
	add_text(&record, "MESSAGE_ID", message_id(event));
	add_number(&record, "RAFT_TERM", fields->term);
	add_text(&record, "RAFT_ROLE", fields->role);
	add_number(&record, "RAFT_LEADER", fields->leader);
	add_number(&record, "RAFT_INDEX", fields->index);
	add_number(&record, "RAFT_PEER", fields->peer);
	return sd_journal_sendv(record.iov, record.n);
}

/* stderr is still connected to journald when its datagram socket refuses, and <N> is understood there. */
static void deliver(const struct outbox_line *line)
{
	const char *event = line->event[0] != '\0' ? line->event : NULL;
	if (service.target != LOG_JOURNAL || send_journal(line->level, event, &line->fields, line->message) < 0)
		write_stderr(line->level, line->time, line->message);
}

static bool is_observed(int level, const char *event)
{
	return service.observer != NULL && event != NULL && level <= LEVEL_INFO;
}

static void write_line(int level, const char *event, const struct service_fields *fields, const char *message)
{
	struct outbox_line line = {.level = level};
	raft_assert(level >= 0 && level <= LEVEL_DEBUG);
	if (fields != NULL)
		line.fields = *fields;
	if (is_observed(level, event))
		service.observer(service.observer_arg, level, event, &line.fields, message);
	if (level > service.level_max)
		return;
	(void)clock_gettime(CLOCK_REALTIME, &line.time);
	(void)snprintf(line.event, sizeof(line.event), "%s", event != NULL ? event : "");
	(void)snprintf(line.message, sizeof(line.message), "%s", message);
	uint64_t begin = clock_us(CLOCK_MONOTONIC);
	if (outbox_add(&line, deliver, service.ready ? PATIENCE_US : START_PATIENCE_US)) {
		service.stats.lines++;
	} else {
		service.stats.dropped++;
		service.unreported_drops++;
	}
	uint64_t us = clock_us(CLOCK_MONOTONIC) - begin;
	if (us > service.stats.longest_us)
		service.stats.longest_us = us;
}

/* A line must not be able to move the cursor of the terminal that shows it: what peers and clients send may be in it. */
static void make_printable(char *text)
{
	size_t len = strlen(text);

	while (len > 0 && text[len - 1] == '\n')
		text[--len] = '\0';
	for (char *tab = text; (tab = strchr(tab, '\t')) != NULL;)
		*tab = ' ';
	replace_controls(text, "\n");
}

void service_get_stats(struct service_stats *ret_stats)
{
	*ret_stats = service.stats;
}

/* Truncates the text to its first sentence, without the full stop. The later sentences are advice. */
static void remove_advice(char *text)
{
	for (char *end = strstr(text, ". "); end != NULL; end = strstr(end + 1, ". ")) {
		if (end[2] < 'A' || end[2] > 'Z')
			continue;
		*end = '\0';
		return;
	}
}

static void report_ended(uint64_t at_us)
{
	struct limiter_source ended;
	char text[MESSAGE_MAX];

	while (limiter_pop_ended(&service.conditions, at_us, &ended)) {
		const struct service_fields fields = {.peer = ended.number};
		if (ended.times == 1)
			continue; /* it happened once */
		remove_advice(ended.text);
		(void)snprintf(text, sizeof(text), "over after %llu s and %llu times: %s",
			       (unsigned long long)((ended.seen_us - ended.began_us) / 1000000u),
			       (unsigned long long)ended.times, ended.text);
		write_line(LEVEL_NOTICE, ended.name, &fields, text);
	}
}

static void report_dropped(void)
{
	char text[128];

	if (service.unreported_drops == 0 || !outbox_is_empty())
		return;
	(void)snprintf(text, sizeof(text), "dropped %llu lines, because the log was not being read",
		       (unsigned long long)service.unreported_drops);
	service.unreported_drops = 0;
	write_line(LEVEL_WARNING, "log-dropped", NULL, text);
}

static void report_suppressed(uint64_t at_us)
{
	struct limiter_source source;
	char text[MESSAGE_MAX];

	report_dropped();
	report_ended(at_us);

	while (limiter_pop_ended(&service.bursts, at_us, &source)) {
		if (source.times <= LIMITER_BURST_LINES)
			continue;
		(void)snprintf(text, sizeof(text), "suppressed %llu more lines like '%s'",
			       (unsigned long long)(source.times - LIMITER_BURST_LINES), source.name);
		make_printable(text);
		write_line(LEVEL_WARNING, "log-suppressed", NULL, text);
	}
}

/* Names the limiter that decides about a line, and the line's source there. Without a limiter the line is always written. */
struct log_limit {
	struct limiter *limiter;
	const char *name;
	uint64_t number;
};

static struct log_limit limit_of_call_site(const char *event, const char *format)
{
	return (struct log_limit){service.ready ? &service.bursts : NULL, event != NULL ? event : format, (uintptr_t)format};
}

__attribute__((format(printf, 5, 0))) static void log_va(struct log_limit limit, int level, const char *event,
							 const struct service_fields *fields, const char *format,
							 va_list args)
{
	static const char cut[] = " [...]";
	struct limiter_source *source = NULL;
	char message[MESSAGE_MAX];
	size_t at = 0;

	raft_assert(level >= 0 && level <= LEVEL_DEBUG && format != NULL);
	if (level > service.level_max && !is_observed(level, event))
		return;
	int error = errno; /* logging about an error must not change it */
	uint64_t at_us = clock_us(CLOCK_MONOTONIC);
	report_suppressed(at_us);
	if (limit.limiter != NULL && (source = limiter_admit(limit.limiter, limit.name, limit.number, at_us)) == NULL) {
		service.stats.suppressed++;
		errno = error;
		return;
	}
	bool is_condition = source != NULL && limit.limiter == &service.conditions;
	if (is_condition && source->times > 1)
		at = (size_t)snprintf(message, sizeof(message),
				      "still occurring (%llu times): ", (unsigned long long)source->times);
	int n = vsnprintf(message + at, sizeof(message) - at, format, args);
	if (n < 0)
		message[at] = '\0';
	else if (at + (size_t)n >= sizeof(message))
		memcpy(message + sizeof(message) - sizeof(cut), cut, sizeof(cut));
	make_printable(message);
	if (is_condition)
		(void)snprintf(source->text, sizeof(source->text), "%.*s", (int)sizeof(source->text) - 1, message + at);
	write_line(level, event, fields, message);
	errno = error;
}

void service_log(int level, const char *event, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	log_va(limit_of_call_site(event, format), level, event, NULL, format, args);
	va_end(args);
}

void service_log_fields(int level, const char *event, const struct service_fields *fields, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	log_va(limit_of_call_site(event, format), level, event, fields, format, args);
	va_end(args);
}

void service_log_lasting(int level, const char *event, const struct service_fields *fields, const char *format, ...)
{
	const struct log_limit limit = {&service.conditions, event, fields != NULL ? fields->peer : 0};
	va_list args;

	raft_assert(event != NULL);
	va_start(args, format);
	log_va(limit, level, event, fields, format, args);
	va_end(args);
}

void service_log_about(int level, const char *event, const char *subject, const char *format, ...)
{
	char name[LIMITER_NAME_SIZE];
	va_list args;

	(void)snprintf(name, sizeof(name), "%s %s", event, subject);
	va_start(args, format);
	log_va((struct log_limit){&service.rejections, name, 0}, level, event, NULL, format, args);
	va_end(args);
}

/* Notification -------------------------------------------------------------------------------------------- */

/* A service manager that cannot be told is no reason to stop: it will see for itself. */
static void notify(const char *state)
{
	raft_assert(state != NULL);
	(void)sd_notify(0, state);
}

void service_notify_ready(void)
{
	service.ready = true;
	notify("READY=1");
}

/* The time tells newer service managers which of several reloads this is. */
void service_notify_reloading(void)
{
	char text[64];

	(void)snprintf(text, sizeof(text), "RELOADING=1\nMONOTONIC_USEC=%llu",
		       (unsigned long long)clock_us(CLOCK_MONOTONIC));
	notify(text);
}

void service_notify_stopping(void)
{
	notify("STOPPING=1");
}

void service_notify_status(const char *format, ...)
{
	char status[STATUS_MAX], text[sizeof("STATUS=") + STATUS_MAX];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(status, sizeof(status), format, args); /* cut when too long */
	va_end(args);
	/* A newline would begin another assignment. */
	for (char *c = status; *c != '\0'; c++) {
		if (*c == '\n')
			*c = ' ';
	}
	replace_controls(status, "");
	if (strcmp(status, service.status) == 0)
		return;
	memcpy(service.status, status, sizeof(status));
	(void)snprintf(text, sizeof(text), "STATUS=%s", status);
	notify(text);
}

void service_notify_extend_us(uint64_t us)
{
	char text[64];

	(void)snprintf(text, sizeof(text), "EXTEND_TIMEOUT_USEC=%llu", (unsigned long long)us);
	notify(text);
}

uint64_t service_watchdog_interval_us(void)
{
	uint64_t timeout_us = 0;
	int r = sd_watchdog_enabled(0, &timeout_us);

	if (r < 0)
		service_log(LEVEL_WARNING, "watchdog-invalid",
			    "the watchdog is disabled: WATCHDOG_USEC or WATCHDOG_PID is invalid: %s", strerror(-r));
	return r > 0 ? timeout_us / 2 : 0;
}

void service_watchdog_ping(void)
{
	notify("WATCHDOG=1");
	/* Called now and then in any case: a source that fell silent has its count reported, too. */
	report_suppressed(clock_us(CLOCK_MONOTONIC));
}

/* Passed sockets ------------------------------------------------------------------------------------------ */

static int prepare_listen_fd(int fd)
{
	int r = sd_is_socket(fd, AF_UNSPEC, SOCK_STREAM, 1);

	if (r < 0)
		return r;
	if (r == 0)
		return -EINVAL;
	int flags = fcntl(fd, F_GETFL);
	if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) < 0)
		return -errno;
	/* sd_listen_fds has set it; that it is set is the promise made here. */
	return fcntl(fd, F_SETFD, FD_CLOEXEC) < 0 ? -errno : 0;
}

static int invalid_sockets(char **names, const char *why, const char *detail)
{
	service_log(LEVEL_ERR, "socket-invalid", "cannot use the sockets that systemd passed: %s%s", why, detail);
	for (unsigned k = 0; names != NULL && names[k] != NULL; k++)
		free(names[k]);
	free((void *)names);
	return -EINVAL;
}

void service_store_socket(const char *name, int fd, bool is_listening)
{
	char text[128];

	(void)snprintf(text, sizeof(text), "FDSTOREREMOVE=1\nFDNAME=%s", name);
	notify(text);
	if (fd < 0)
		return;
	/* A socket that does not listen reports POLLHUP, for which systemd would drop it. */
	(void)snprintf(text, sizeof(text), "FDSTORE=1\nFDNAME=%s%s", name, is_listening ? "" : "\nFDPOLL=0");
	(void)sd_pid_notify_with_fds(0, 0, text, &fd, 1); /* The socket works even if systemd does not keep it. */
}

int service_listen_sockets(struct service_socket *sockets, unsigned max)
{
	char **names = NULL;
	int n = sd_listen_fds_with_names(1, &names);

	if (n < 0)
		return invalid_sockets(names, "LISTEN_FDS or LISTEN_FDNAMES is invalid: ", strerror(-n));
	if ((unsigned)n > max)
		return invalid_sockets(names, "there are too many", "");
	for (int k = 0; k < n; k++) {
		sockets[k].fd = SD_LISTEN_FDS_START + k;
		(void)snprintf(sockets[k].name, sizeof sockets[k].name, "%s", names[k]);
		int r = prepare_listen_fd(sockets[k].fd);
		if (r < 0)
			return invalid_sockets(
				names,
				"one is not a listening stream socket; its unit needs ListenStream= and Accept=no: ",
				sockets[k].name);
	}
	for (int k = 0; k < n; k++)
		free(names[k]);
	free((void *)names);
	return n;
}
