/*
 * raft-delay [-s SITES] MICROSECONDS FD...: the network between the hosts of tests/e2e/lib/namespaces/hosts.py. Each FD is the TUN device
 * of one host. The last byte of a host's address is its position among the FDs, from 1. Every IPv4 packet reaches its destination after the
 * delay, in order. SITES has a letter for each host, and the last one also stands for all further hosts. The packets between hosts with
 * the same letter are forwarded at once.
 *
 * netem would do the same, but not every kernel has it.
 */
#include <err.h>
#include <errno.h>
#include <linux/virtio_net.h>
#include <netinet/ip.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

#define HOSTS_MAX 16
#define NS_PER_S 1000000000
/* The devices put a virtio header before each packet. It lets TCP hand over 64 KiB at once, as with a real network card. */
#define HEADER_SIZE sizeof(struct virtio_net_hdr)
#define DESTINATION_OFFSET (HEADER_SIZE + offsetof(struct iphdr, daddr) + 3)

struct packet {
	STAILQ_ENTRY(packet) link;
	int64_t due_ns;
	int destination_fd;
	size_t size;
	uint8_t bytes[];
};

struct network {
	struct pollfd hosts[HOSTS_MAX];
	unsigned n_hosts;
	const char *sites; /* NULL if all hosts are distant from each other */
	int64_t delay_ns;
	STAILQ_HEAD(, packet) in_flight; /* the queue needs no limit, because TCP's windows bound it */
};

static int64_t now_ns(void)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * NS_PER_S + now.tv_nsec;
}

static void forward(int fd, const uint8_t *bytes, size_t size)
{
	if (write(fd, bytes, size) < 0)
		err(1, "write");
}

static char site_of(const struct network *network, unsigned host)
{
	return network->sites[strnlen(network->sites, host) - 1];
}

static void receive(struct network *network, unsigned source)
{
	static uint8_t bytes[HEADER_SIZE + IP_MAXPACKET];
	ssize_t size = read(network->hosts[source - 1].fd, bytes, sizeof bytes);
	if (size < 0)
		err(1, "read");
	unsigned destination = bytes[DESTINATION_OFFSET];
	if ((size_t)size <= DESTINATION_OFFSET || bytes[HEADER_SIZE] >> 4 != IPVERSION || destination == 0 ||
	    destination > network->n_hosts)
		return;
	if (network->sites != NULL && site_of(network, source) == site_of(network, destination)) {
		forward(network->hosts[destination - 1].fd, bytes, (size_t)size);
		return;
	}
	struct packet *packet = malloc(sizeof *packet + (size_t)size);
	if (packet == NULL)
		err(1, "malloc");
	packet->due_ns = now_ns() + network->delay_ns;
	packet->destination_fd = network->hosts[destination - 1].fd;
	packet->size = (size_t)size;
	memcpy(packet->bytes, bytes, packet->size);
	STAILQ_INSERT_TAIL(&network->in_flight, packet, link);
}

/* Forwards all packets whose delay has passed. Returns the nanoseconds until the next packet is due, or one second if the queue is
 * empty. */
static int64_t deliver(struct network *network)
{
	struct packet *packet;
	while ((packet = STAILQ_FIRST(&network->in_flight)) != NULL) {
		int64_t left_ns = packet->due_ns - now_ns();
		if (left_ns > 0)
			return left_ns;
		forward(packet->destination_fd, packet->bytes, packet->size);
		STAILQ_REMOVE_HEAD(&network->in_flight, link);
		free(packet);
	}
	return NS_PER_S;
}

int main(int argc, char **argv)
{
	static struct network network;
	int option;
	while ((option = getopt(argc, argv, "s:")) == 's' && optarg[0] != '\0')
		network.sites = optarg;
	int n_fds = argc - optind - 1;
	if (option != -1 || n_fds < 1 || n_fds > HOSTS_MAX)
		errx(64, "usage: raft-delay [-s SITES] MICROSECONDS FD...");
	network.delay_ns = strtol(argv[optind], NULL, 10) * 1000;
	for (int k = optind + 1; k < argc; k++)
		network.hosts[network.n_hosts++] = (struct pollfd){.fd = (int)strtol(argv[k], NULL, 10), .events = POLLIN};
	STAILQ_INIT(&network.in_flight);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	prctl(PR_SET_TIMERSLACK, 1); /* by default a timer may be 50 microseconds late */
	for (;;) {
		int64_t wait_ns = deliver(&network);
		struct timespec wait = {.tv_sec = wait_ns / NS_PER_S, .tv_nsec = wait_ns % NS_PER_S};
		if (ppoll(network.hosts, network.n_hosts, &wait, NULL) < 0 && errno != EINTR)
			err(1, "ppoll");
		for (unsigned k = 0; k < network.n_hosts; k++)
			if (network.hosts[k].revents != 0)
				receive(&network, k + 1);
	}
}
