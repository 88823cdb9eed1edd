/* Threads beside the event loop. They block all signals, because signals are for the program's own threads. */
#ifndef RAFT_KV_BASE_THREAD_H
#define RAFT_KV_BASE_THREAD_H

#include <pthread.h>
#include <signal.h>

/* top -H shows the name. 0 or negative errno. */
static inline int thread_start(pthread_t *ret_thread, const char *name, void *(*run)(void *), void *arg)
{
	sigset_t all;
	sigset_t before;

	(void)sigfillset(&all); /* the calls for the signal mask cannot fail */
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	int r = pthread_create(ret_thread, NULL, run, arg);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (r == 0)
		(void)pthread_setname_np(*ret_thread, name);
	return -r;
}

#endif
