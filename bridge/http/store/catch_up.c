#include "bridge/http/store/catch_up.h"

#include "bridge/http/store/call.h"

/* Each watch needs a connection, and the bridge reads no more pages of changes than this at once. */
#define RUNNING_MAX 8u

/* The first RUNNING_MAX elements are running. */
static TAILQ_HEAD(, list_catch_up) queue = TAILQ_HEAD_INITIALIZER(queue);

static void open_watches(void)
{
	struct list_catch_up *catch_up = TAILQ_FIRST(&queue);
	for (unsigned k = 0; k < RUNNING_MAX && catch_up != NULL; k++, catch_up = TAILQ_NEXT(catch_up, in_queue)) {
		if (catch_up->link.stream != NULL)
			continue;
		struct evbuffer *out = link_output(&catch_up->link);
		append_text(out, catch_up->has_details ? "watch -x --" : "watch --");
		write_word(out, catch_up->prefix);
		write_number(out, catch_up->after);
		append_text(out, "\n");
	}
}

static void stop(struct list_catch_up *catch_up)
{
	TAILQ_REMOVE(&queue, catch_up, in_queue);
	link_close(&catch_up->link);
}

static void finish(struct list_catch_up *catch_up, const struct reply_line *line)
{
	stop(catch_up);
	catch_up->handler(catch_up->call, catch_up->context, line);
}

static void on_line(struct bridge_link *link, const struct reply_line *line)
{
	struct list_catch_up *catch_up = (struct list_catch_up *)link;
	bool is_change = line->kind == REPLY_PUT || line->kind == REPLY_DELETE;
	if (is_change && line->revision <= catch_up->until) {
		catch_up->handler(catch_up->call, catch_up->context, line);
		return;
	}
	/* A stopping bridge ends the watch with OK, and then closes the connection. */
	if (line->kind == REPLY_OK || (line->kind == REPLY_AT && line->revision < catch_up->until))
		return;
	finish(catch_up, is_change ? &(struct reply_line){.kind = REPLY_AT} : line);
	open_watches();
}

void catch_up_start(struct list_catch_up *catch_up)
{
	catch_up->link = (struct bridge_link){.address = lanes_address(), .handler = on_line};
	TAILQ_INSERT_TAIL(&queue, catch_up, in_queue);
	open_watches();
}

void catch_up_cancel(struct list_catch_up *catch_up)
{
	stop(catch_up);
	open_watches();
}

void catch_up_report_outage(bool only_urgent)
{
	struct reply_line line = lanes_no_quorum();
	for (struct list_catch_up *catch_up = TAILQ_FIRST(&queue), *next; catch_up != NULL; catch_up = next) {
		next = TAILQ_NEXT(catch_up, in_queue);
		if (!only_urgent || call_is_urgent(catch_up->call))
			finish(catch_up, &line);
	}
	open_watches();
}
