/*
 * raft-hosts plays many client hosts in one process (host.h), for tests/bench/fleet.py.
 *
 *     raft-hosts CONFIG FIRST COUNT RAMP_MS
 *
 * It starts the hosts with the numbers from FIRST on, evenly spread over RAMP_MS, so that their regular requests do not coincide. Each byte
 * on the standard input asks for the figures as one line of JSON, and the byte 'r' also resets them. The end of the input ends the program.
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "tests/bench/hosts/host.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define HOSTS_MAX 4096U
#define INPUT HOSTS_MAX /* stands for the standard input in the epoll descriptor, where a host has its index */
#define WAIT_MS_MAX 1000U

struct player {
	struct hosts_shared shared;
	unsigned first, count, ramp_ms;
	unsigned n_started;
	uint64_t began_ms, reset_ms;
	int epoll;
	struct host *hosts[HOSTS_MAX];
	uint64_t due_ms[HOSTS_MAX];
	bool is_readable[HOSTS_MAX];
};

static uint64_t now_ms(void)
{
	return clock_ms(CLOCK_MONOTONIC);
}

static int add_descriptor(const struct player *player, int fd, unsigned index)
{
	struct epoll_event event = {.events = EPOLLIN, .data.u32 = index};
	return epoll_ctl(player->epoll, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno : 0;
}

static uint64_t next_start_ms(const struct player *player)
{
	if (player->n_started == player->count)
		return UINT64_MAX;
	return player->began_ms + ((uint64_t)player->n_started * player->ramp_ms / player->count);
}

static int start_host(struct player *player)
{
	unsigned k = player->n_started++;
	int r = host_new(&player->shared, player->first + k, &player->hosts[k]);
	return r < 0 ? r : add_descriptor(player, host_fd(player->hosts[k]), k);
}

/* Runs the hosts that have something to do, and returns when the next one is due. */
static uint64_t run_hosts(struct player *player)
{
	uint64_t began_ms = now_ms();
	uint64_t due_ms = UINT64_MAX;
	for (unsigned k = 0; k < player->n_started; k++) {
		if (player->is_readable[k] || player->due_ms[k] <= began_ms)
			player->due_ms[k] = host_run(player->hosts[k], player->is_readable[k], now_ms());
		player->is_readable[k] = false;
		due_ms = min_u64(due_ms, player->due_ms[k]);
	}
	return due_ms;
}

static void print_figures(const struct player *player)
{
	const struct hosts_figures *figures = &player->shared.figures;
	uint64_t at_ms = now_ms();
	unsigned n_unsettled = player->count;
	for (unsigned k = 0; k < player->n_started; k++) {
		host_record_waits(player->hosts[k], at_ms);
		n_unsettled -= host_is_settled(player->hosts[k], player->reset_ms, at_ms);
	}
	printf("{\"unsettled\":%u,\"lost_locks\":%" PRIu64 ",\"ended_watches\":%" PRIu64 ",\"changes\":%" PRIu64
	       ",\"last_change_ms\":%" PRIu64 ",\"silence_ms\":%" PRIu64 ",\"lease_age_ms\":%" PRIu64 ",\"reads\":%" PRIu64
	       ",\"failed_reads\":%" PRIu64 "}\n",
	       n_unsettled, figures->lost_locks, figures->ended_watches, figures->changes, figures->last_change_ms, figures->silence_ms,
	       figures->lease_age_ms, figures->reads, figures->failed_reads);
	(void)fflush(stdout);
}

/* Returns false at the end of the input. */
static bool serve_input(struct player *player)
{
	char command;
	if (read(STDIN_FILENO, &command, 1) != 1)
		return false;
	print_figures(player);
	if (command == 'r') {
		player->shared.figures = (struct hosts_figures){0};
		player->reset_ms = now_ms();
	}
	return true;
}

static int play(struct player *player)
{
	static struct epoll_event events[HOSTS_MAX + 1];
	player->began_ms = now_ms();
	player->epoll = epoll_create1(EPOLL_CLOEXEC);
	int r = player->epoll < 0 ? -errno : add_descriptor(player, STDIN_FILENO, INPUT);
	while (r == 0) {
		uint64_t due_ms = min_u64(run_hosts(player), next_start_ms(player));
		uint64_t wait_ms = min_u64(due_ms - min_u64(due_ms, now_ms()), WAIT_MS_MAX);
		int n = epoll_wait(player->epoll, events, HOSTS_MAX + 1, (int)wait_ms); /* A failure only causes another iteration. */
		for (int k = 0; k < n; k++) {
			if (events[k].data.u32 != INPUT)
				player->is_readable[events[k].data.u32] = true;
			else if (!serve_input(player))
				return 0;
		}
		if (next_start_ms(player) <= now_ms())
			r = start_host(player);
	}
	return r;
}

static bool parse_number(const char *text, unsigned max, unsigned *ret)
{
	char *end;
	unsigned long number = strtoul(text, &end, 10);
	*ret = (unsigned)number;
	return end != text && *end == '\0' && number <= max;
}

static void print_error(void *arg, const char *line)
{
	(void)arg;
	(void)fprintf(stderr, "raft-hosts: %s\n", line);
}

int main(int argc, char **argv)
{
	static struct player player;
	if (argc != 5 || !parse_number(argv[2], INT32_MAX, &player.first) || !parse_number(argv[3], HOSTS_MAX, &player.count) ||
	    !parse_number(argv[4], INT32_MAX, &player.ramp_ms)) {
		(void)fprintf(stderr, "usage: raft-hosts CONFIG FIRST COUNT RAMP_MS, with a COUNT of at most %u\n", HOSTS_MAX);
		return 2;
	}
	player.shared.config_path = argv[1];
	if (config_read(argv[1], &player.shared.config, print_error, NULL) != 0)
		return 1;
	int r = play(&player);
	if (r < 0)
		(void)fprintf(stderr, "raft-hosts: cannot play %u hosts: %s\n", player.n_started, strerror(-r));
	_exit(r < 0 ? 1 : 0); /* The destructors of libzmq must not run, because its threads still do. */
}
