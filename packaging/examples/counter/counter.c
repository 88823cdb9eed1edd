/*
 * A replicated counter: what a program does to have its state on several machines with libreplicator.
 *
 * Copy this file and counter.conf to a directory of your own. Build the program there, and create the data directories:
 *
 *     cc counter.c -o counter $(pkg-config --cflags --libs libreplicator)
 *     mkdir -p /var/tmp/counter/1 /var/tmp/counter/2 /var/tmp/counter/3
 *
 * Start all three members, each in a terminal of its own. Afterwards, any two of them keep the counter working.
 *
 *     ./counter 1 counter.conf
 *     ./counter 2 counter.conf
 *     ./counter 3 counter.conf
 *
 * Type a number to add it, or just Enter to read the total: any number of times, on any member.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <replicator/replicator.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int64_t total; /* the state machine: equal on all members that have applied the same commands */

/* Applies a committed command, in the same order on every member. `ticket` is 0 unless this member proposed it. */
static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	int64_t amount;
	(void)arg, (void)time_ms;
	if (size == sizeof amount) { /* every member ignores a command of another size */
		memcpy(&amount, data, sizeof amount);
		total = (int64_t)((uint64_t)total + (uint64_t)amount); /* wraps around instead of overflowing */
	}
	if (ticket != 0)
		printf("ok %" PRIu64 " %" PRId64 "\n", index, total);
}

static void dropped(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket;
	printf("%s: %s\n", why == REPLICATOR_E_UNKNOWN ? "unknown" : "no", replicator_result_name(why));
}

/* Answers a read. The total includes every write that ended before the read began. */
static void readable(void *arg, uint64_t ticket)
{
	(void)arg, (void)ticket;
	printf("total %" PRId64 "\n", total);
}

static void unreadable(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket;
	printf("again: %s\n", replicator_result_name(why));
}

static void say(void *arg, const struct replicator_event *event)
{
	(void)arg;
	fprintf(stderr, "<%d>%s: %s\n", event->level, event->name, event->text);
}

static void take_line(struct replicator *replicator, char *line, uint64_t ticket)
{
	char *end;
	errno = 0;
	int64_t amount = strtoll(line, &end, 10);
	struct replicator_command command = {(const uint8_t *)&amount, sizeof amount};
	if (errno != 0 || *end != '\n') {
		printf("type a whole number, or nothing\n");
		return;
	}
	int r = end == line ? replicator_submit_read(replicator, ticket) : replicator_submit(replicator, &command, 1, ticket);
	if (r != 0)
		printf("no: %s\n", replicator_result_name(r)); /* nothing was changed */
}

int main(int argc, char **argv)
{
	const struct replicator_machine machine = {.size = sizeof machine, .apply = apply, .dropped = dropped,
		.readable = readable, .unreadable = unreadable, .log = say};
	struct replicator *replicator = NULL;
	char message[REPLICATOR_MESSAGE_MAX], line[64] = "";
	int r = argc == 3 ? replicator_new(strtoull(argv[1], NULL, 10), argv[2], &machine, NULL, &replicator, message) : 2;
	if (r != 0) {
		fprintf(stderr, "%s\n", argc == 3 ? message : "usage: counter ID CONFIGURATION");
		return 1;
	}
	setvbuf(stdin, NULL, _IONBF, 0); /* poll() cannot see lines in stdio's buffer */
	setvbuf(stdout, NULL, _IOLBF, 0);
	struct pollfd polled[2] = {{.fd = replicator_fd(replicator), .events = POLLIN}, {.fd = 0, .events = POLLIN}};
	for (uint64_t ticket = 1; (r = replicator_process(replicator)) == 0; ticket++) {
		if (poll(polled, 2, -1) > 0 && polled[1].revents != 0) {
			if (fgets(line, sizeof line, stdin) == NULL)
				break;
			take_line(replicator, line, ticket);
		}
	}
	replicator_free(replicator);
	return r == 0 ? 0 : 1;
}
