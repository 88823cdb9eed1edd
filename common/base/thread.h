/* Starts helper threads. They block all signals, so that signals reach only the program's own threads. */
#ifndef RAFT_KV_COMMON_BASE_THREAD_H
#define RAFT_KV_COMMON_BASE_THREAD_H

#include <pthread.h>
#include <signal.h>

/* Starts a thread and gives it a name, which appears in `top -H`. Returns 0 or a negative errno. */
static inline int thread_start(pthread_t *ret_thread, const char *name, void *(*run)(void *), void *arg)
{
	sigset_t all;
	sigset_t before;

	(void)sigfillset(&all); /* The signal mask calls cannot fail with these arguments. */
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	int r = pthread_create(ret_thread, NULL, run, arg);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (r == 0)
		(void)pthread_setname_np(*ret_thread, name);
	return -r;
}

#endif
