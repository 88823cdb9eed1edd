/* Resolves a host name in a background thread (see lookup.h). That thread frees struct lookup after lookup_free was called. */
#include "common/transport/lookup.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

/*
 * Each attempt tries one address. Then the name is resolved again, and its next address is tried. Each attempt lasts twice as long as the
 * previous one, so that even a slow connection can be established.
 */
#define ATTEMPT_MS_MIN 250u
#define ATTEMPT_MS_MAX 4000u
#define REPORT_UNKNOWN_AFTER_MS 5000u

struct lookup {
	char name[ENDPOINT_TEXT_SIZE]; /* the endpoint as given, with its host name */
	int fd;
	pthread_mutex_t mutex; /* guards all later fields of this struct */
	pthread_cond_t changed;
	bool freed;
	bool connected;
	uint64_t attempt_ms;	   /* how long the next address is tried before the host name is looked up again */
	uint64_t due_ms;	   /* when the host name is looked up next */
	uint64_t failing_since_ms; /* time since which lookups have failed; 0: the name has addresses */
	bool unknown_reported;
	enum lookup_event event;
	char address[ENDPOINT_TEXT_SIZE]; /* the endpoint with the IP address that is being tried; "": none */
	/*
	 * A wrong peer accepts each reconnection at once and then closes it, so no attempt ever times out. Therefore each closed connection
	 * causes one lookup, whose result is kept until the socket is next without a connection.
	 */
	bool must_check;
	char in_use[ENDPOINT_TEXT_SIZE];      /* the address that the socket uses */
	char replacement[ENDPOINT_TEXT_SIZE]; /* a current address of the name, if `in_use` no longer is one; otherwise "" */
};

static void notify(struct lookup *lookup, enum lookup_event event)
{
	static const uint64_t one = 1;

	lookup->event = event;
	ssize_t n = write(lookup->fd, &one, sizeof(one));
	/* The write cannot fail, because the eventfd is read long before its counter could overflow. */
	raft_assert(n == (ssize_t)sizeof(one));
}

static void on_failure(struct lookup *lookup, uint64_t now)
{
	if (lookup->failing_since_ms == 0)
		lookup->failing_since_ms = now;
	if (lookup->unknown_reported || now < lookup->failing_since_ms + REPORT_UNKNOWN_AFTER_MS)
		return;
	lookup->unknown_reported = true;
	notify(lookup, LOOKUP_UNKNOWN);
}

/* Chooses which of the host's addresses to try next: the successor of the address that was tried last, or else the first address. */
static void on_addresses(struct lookup *lookup, const struct endpoint_addresses *addresses)
{
	unsigned next = 0;

	raft_assert(addresses->n > 0);
	lookup->failing_since_ms = 0;
	lookup->unknown_reported = false;
	for (unsigned k = 0; k < addresses->n; k++)
		if (strcmp(addresses->endpoints[k], lookup->address) == 0)
			next = (k + 1) % addresses->n;
	if (strcmp(addresses->endpoints[next], lookup->address) == 0)
		return;
	memcpy(lookup->address, addresses->endpoints[next], sizeof(lookup->address));
	notify(lookup, LOOKUP_ADDRESS);
}

/* Releases the mutex while the resolver works. */
static void look_up(struct lookup *lookup)
{
	struct endpoint_addresses addresses;

	(void)pthread_mutex_unlock(&lookup->mutex); /* locks and unlocks of a valid mutex do not fail */
	int r = endpoint_resolve(lookup->name, &addresses);
	(void)pthread_mutex_lock(&lookup->mutex);
	uint64_t now = clock_ms(CLOCK_MONOTONIC);
	if (!lookup->connected && r < 0)
		on_failure(lookup, now);
	else if (!lookup->connected)
		on_addresses(lookup, &addresses);
	lookup->due_ms = now + lookup->attempt_ms;
	lookup->attempt_ms = lookup->attempt_ms * 2 < ATTEMPT_MS_MAX ? lookup->attempt_ms * 2 : ATTEMPT_MS_MAX;
}

static void notify_replacement(struct lookup *lookup)
{
	if (lookup->connected || lookup->replacement[0] == '\0')
		return;
	memcpy(lookup->address, lookup->replacement, sizeof(lookup->address));
	notify(lookup, LOOKUP_ADDRESS);
}

/* Checks whether the name still has the address that the socket uses. Releases the mutex while the resolver works. */
static void check_address_in_use(struct lookup *lookup)
{
	struct endpoint_addresses addresses;

	lookup->must_check = false;
	(void)pthread_mutex_unlock(&lookup->mutex);
	int r = endpoint_resolve(lookup->name, &addresses);
	(void)pthread_mutex_lock(&lookup->mutex);
	lookup->replacement[0] = '\0';
	if (r < 0)
		return;
	for (unsigned k = 0; k < addresses.n; k++)
		if (strcmp(addresses.endpoints[k], lookup->in_use) == 0)
			return;
	memcpy(lookup->replacement, addresses.endpoints[0], sizeof(lookup->replacement));
	notify_replacement(lookup);
}

static void destroy(struct lookup *lookup)
{
	(void)pthread_cond_destroy(&lookup->changed); /* This call cannot fail, because no thread waits for the condition any more. */
	(void)pthread_mutex_destroy(&lookup->mutex);
	(void)close(lookup->fd); /* closing an eventfd cannot lose data */
	free(lookup);
}

static void *run(void *arg)
{
	struct lookup *lookup = arg;

	(void)pthread_mutex_lock(&lookup->mutex);
	while (!lookup->freed) {
		struct timespec due = {.tv_sec = (time_t)(lookup->due_ms / 1000u), .tv_nsec = (long)(lookup->due_ms % 1000u * 1000000u)};
		if (lookup->must_check)
			check_address_in_use(lookup);
		else if (lookup->connected)
			(void)pthread_cond_wait(&lookup->changed, &lookup->mutex);
		else if (clock_ms(CLOCK_MONOTONIC) < lookup->due_ms)
			(void)pthread_cond_clockwait(&lookup->changed, &lookup->mutex, CLOCK_MONOTONIC, &due);
		else
			look_up(lookup);
	}
	(void)pthread_mutex_unlock(&lookup->mutex);
	destroy(lookup);
	return NULL;
}

int lookup_new(const char *endpoint, struct lookup **ret)
{
	struct lookup *lookup = calloc(1, sizeof(*lookup));
	pthread_t thread;

	if (lookup == NULL)
		return -ENOMEM;
	raft_assert(endpoint_has_name(endpoint) && strlen(endpoint) < sizeof(lookup->name));
	memcpy(lookup->name, endpoint, strlen(endpoint) + 1);
	lookup->attempt_ms = ATTEMPT_MS_MIN;
	lookup->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (lookup->fd < 0) {
		int r = -errno;
		free(lookup);
		return r;
	}
	(void)pthread_mutex_init(&lookup->mutex, NULL); /* With glibc, initializing a mutex or a condition variable cannot fail. */
	(void)pthread_cond_init(&lookup->changed, NULL);
	int r = thread_start(&thread, "raft-lookup", run, lookup);
	if (r < 0) {
		destroy(lookup);
		return r;
	}
	(void)pthread_detach(thread);
	*ret = lookup;
	return 0;
}

struct lookup *lookup_free(struct lookup *lookup)
{
	if (lookup == NULL)
		return NULL;
	(void)pthread_mutex_lock(&lookup->mutex);
	lookup->freed = true;
	(void)pthread_cond_signal(&lookup->changed);
	(void)pthread_mutex_unlock(&lookup->mutex);
	return NULL;
}

int lookup_fd(const struct lookup *lookup)
{
	return lookup->fd;
}

enum lookup_event lookup_receive(struct lookup *lookup, char ret_endpoint[ENDPOINT_TEXT_SIZE])
{
	uint64_t count;

	(void)pthread_mutex_lock(&lookup->mutex);
	enum lookup_event event = lookup->event;
	/* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): lookup->fd is non-blocking, so the read cannot wait */
	ssize_t n = read(lookup->fd, &count, sizeof(count));
	raft_assert(n == (ssize_t)sizeof(count) || errno == EAGAIN); /* EAGAIN: the thread has reported nothing new */
	memcpy(ret_endpoint, lookup->address, sizeof(lookup->address));
	if (event == LOOKUP_ADDRESS) {
		memcpy(lookup->in_use, lookup->address, sizeof(lookup->in_use));
		lookup->replacement[0] = '\0';
	}
	lookup->event = LOOKUP_NONE;
	(void)pthread_mutex_unlock(&lookup->mutex);
	return event;
}

void lookup_set_connected(struct lookup *lookup, bool connected)
{
	(void)pthread_mutex_lock(&lookup->mutex);
	lookup->connected = connected;
	lookup->event = LOOKUP_NONE;
	lookup->address[0] = '\0'; /* Forget the current address, so that the next lookup reports even an unchanged address. */
	lookup->failing_since_ms = 0;
	lookup->attempt_ms = ATTEMPT_MS_MIN;
	lookup->due_ms = clock_ms(CLOCK_MONOTONIC) + ATTEMPT_MS_MIN;
	lookup->must_check |= !connected;
	notify_replacement(lookup);
	(void)pthread_cond_signal(&lookup->changed);
	(void)pthread_mutex_unlock(&lookup->mutex);
}
