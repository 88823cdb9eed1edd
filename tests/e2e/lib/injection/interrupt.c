/* A library that a test preloads into a command, to kill the command's process group at one of its steps.
 *
 * A step is the moment before a file is renamed, linked or deleted, before a program changes the host, or after a request that changes the
 * cluster was sent. Each step appends a byte to the file $INTERRUPT_COUNTER, so all processes of the command count together.
 * $INTERRUPT_AT is the number of the fatal step. */
#include "kv/protocol/request.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zmq.h>

#define NEXT(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))
#define OFFSET_FIRST_TYPE (KV_FRAME_HEADER_SIZE + sizeof(uint64_t))
#define SEND_US 100000 /* libzmq sends asynchronously, so the kill waits this long for the request to leave. */

static bool is_program(const char *name)
{
	return strcmp(program_invocation_short_name, name) == 0;
}

/* Increments the shared step counter, and returns true if the command must be killed at this step. */
static bool is_fatal_step(void)
{
	const char *counter = getenv("INTERRUPT_COUNTER"), *fatal_step = getenv("INTERRUPT_AT");
	if (counter == NULL || fatal_step == NULL)
		abort();
	int fd = open(counter, O_WRONLY | O_APPEND | O_CLOEXEC);
	if (fd < 0 || write(fd, ".", 1) != 1)
		abort();
	const off_t step = lseek(fd, 0, SEEK_CUR);
	(void)close(fd);
	return step == strtol(fatal_step, NULL, 10);
}

static void kill_command(void)
{
	(void)kill(0, SIGKILL);
}

/* A program such as systemctl counts as one step, because the test does not check how such a program survives a kill. */
static void count_change_of_raftctl(void)
{
	if (is_program("raftctl") && is_fatal_step())
		kill_command();
}

static bool is_query(int argc, char **argv)
{
	for (int k = 1; k < argc; k++) {
		if (strcmp(argv[k], "show") == 0 || strncmp(argv[k], "is-", 3) == 0)
			return true;
	}
	return false;
}

/* glibc passes the program's arguments to a constructor. */
__attribute__((constructor)) static void count_program(int argc, char **argv)
{
	const bool changes_the_host = (is_program("systemctl") && !is_query(argc, argv)) || is_program("networkctl") ||
				      is_program("gpasswd") || is_program("groupadd") || is_program("mv");
	if (changes_the_host && is_fatal_step())
		kill_command();
}

int rename(const char *old, const char *new)
{
	count_change_of_raftctl();
	return NEXT(rename)(old, new);
}

int renameat(int oldfd, const char *old, int newfd, const char *new)
{
	count_change_of_raftctl();
	return NEXT(renameat)(oldfd, old, newfd, new);
}

int renameat2(int oldfd, const char *old, int newfd, const char *new, unsigned flags)
{
	count_change_of_raftctl();
	return NEXT(renameat2)(oldfd, old, newfd, new, flags);
}

int link(const char *from, const char *to)
{
	count_change_of_raftctl();
	return NEXT(link)(from, to);
}

int unlinkat(int fd, const char *name, int flag)
{
	if (faccessat(fd, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
		count_change_of_raftctl();
	return NEXT(unlinkat)(fd, name, flag);
}

int unlink(const char *name)
{
	return unlinkat(AT_FDCWD, name, 0);
}

/* A frame can contain several requests, but this function inspects only the type of the first. */
static bool changes_the_cluster(zmq_msg_t *frame)
{
	if (zmq_msg_size(frame) < KV_FRAME_HEADER_SIZE + KV_ITEM_HEADER_SIZE)
		return false;
	switch (((const uint8_t *)zmq_msg_data(frame))[OFFSET_FIRST_TYPE]) {
	case KV_REQUEST_COMMAND:
	case KV_REQUEST_TRANSFER:
	case KV_REQUEST_CHANGE:
	case KV_REQUEST_BOOTSTRAP:
	case KV_REQUEST_CHANGE_KEYS:
	case KV_REQUEST_CHANGE_INVITATIONS:
	case KV_REQUEST_TRADE:
	case KV_REQUEST_SET_APPS:
		return true;
	default:
		return false;
	}
}

int zmq_msg_send(zmq_msg_t *msg_, void *s_, int flags_)
{
	const bool is_step = changes_the_cluster(msg_);
	int r = NEXT(zmq_msg_send)(msg_, s_, flags_);
	if (r >= 0 && is_step && is_fatal_step()) {
		(void)usleep(SEND_US);
		kill_command();
	}
	return r;
}
