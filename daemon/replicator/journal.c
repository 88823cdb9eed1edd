/* Lines for the journal: journal.h. */
#include "daemon/replicator/journal.h"

#include <stdarg.h>
#include <stdio.h>

#define LOG_TEXT_MAX 1024u

__attribute__((format(printf, 3, 0))) static void
log_event(const struct replica *replica, struct replicator_event *event, const char *format, va_list arguments)
{
	char text[LOG_TEXT_MAX];
	struct raft_status status;

	(void)vsnprintf(text, sizeof text, format, arguments); /* cut when too long */
	event->text = text;
	if (replica->core != NULL) {
		raft_get_own_status(replica->core, &status);
		event->term = status.hard_state.term;
		event->role = (unsigned)status.role;
		event->leader = status.leader;
	}
	if (replica->options.log_0_1 != NULL)
		replica->options.log_0_1(replica->machine_arg, event->level, event->name, text);
	else
		replica->machine->log(replica->machine_arg, event);
	event->text = NULL;
}

void replica_log(const struct replica *replica, int level, const char *event, const char *format, ...)
{
	struct replicator_event told = {.level = level, .name = event};
	va_list arguments;

	va_start(arguments, format);
	log_event(replica, &told, format, arguments);
	va_end(arguments);
}

void replica_log_about(const struct replica *replica, struct replica_about about, int level, const char *event,
		       const char *format, ...)
{
	struct replicator_event told = {.level = level, .name = event, .index = about.index, .peer = about.peer};
	va_list arguments;

	va_start(arguments, format);
	log_event(replica, &told, format, arguments);
	va_end(arguments);
}

void replica_log_lasting(const struct replica *replica, struct replica_about about, int level, const char *event,
			 const char *format, ...)
{
	struct replicator_event told = {
		.level = level, .name = event, .index = about.index, .peer = about.peer, .lasts = true};
	va_list arguments;

	va_start(arguments, format);
	log_event(replica, &told, format, arguments);
	va_end(arguments);
}
