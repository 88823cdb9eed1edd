/*
 * The exit statuses of raftctl, and its messages on stderr.
 */
#ifndef RAFT_KV_COMMON_HOST_FAIL_H
#define RAFT_KV_COMMON_HOST_FAIL_H

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

/* The exit statuses of raftctl. They are documented in raftctl(1). */
enum ctl_exit {
	CTL_OK = 0,
	/* The result is negative: a key is missing, no member leads, copies differ, a member is unhealthy, or data is corrupt. */
	CTL_NEGATIVE = 1,
	CTL_USAGE = 2,	     /* The command line or the configuration is wrong. */
	CTL_UNREACHABLE = 3, /* raftctl cannot connect to any member that it needs. */
	CTL_FAILED = 4,	     /* A member rejected the request, or an error occurred on this host. */
	CTL_TIMEOUT = 5,     /* No reply came in time. A write may or may not take effect. */
	/* Another client holds the lock that `raftctl lock` wants. The value is EX_TEMPFAIL, which the user's command is unlikely to
	 * return. */
	CTL_HELD = 75,
};

/* Returns the exit status of the call from the calling function, unless it is CTL_OK. That function must have nothing to undo at this
 * point, and must release its resources through CLEANUP. */
#define CTL_TRY(call)                                                                                                                      \
	do {                                                                                                                               \
		const int tried_code = (call);                                                                                             \
		if (tried_code != CTL_OK)                                                                                                  \
			return tried_code;                                                                                                 \
	} while (false)

/* Passes the address of the declared variable to `release` when the variable leaves its scope. */
#define CLEANUP(release) __attribute__((cleanup(release)))

/* These two functions print a message that may quote users' text. They replace all control characters but tabs and the
 * format's own line feeds. */
void ctl_print_text(FILE *file, const char *format, ...) __attribute__((format(printf, 2, 3)));
void ctl_vprint_text(FILE *file, const char *format, va_list arguments) __attribute__((format(printf, 2, 0)));

/* Prints "raftctl: " and the text as one line on stderr. */
void ctl_note(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints the text like ctl_note, and returns `code`. */
int ctl_fail(enum ctl_exit code, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Warns that the command, or this form of it, does not use the option. The option's name has no dashes. */
void ctl_warn_ignored(const char *command, const char *option);
/* Warns that the result is incomplete, because the member's reply about `what` is missing or cannot be decoded. */
void ctl_warn_unread(uint64_t member, const char *what);

/* Sets the cause and the remedy that ctl_out_of_memory adds to its error from now on, whichever allocation fails. */
void ctl_explain_out_of_memory(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Each of the next functions prints the error that its name describes, and returns the exit status for that error. */
int ctl_out_of_memory(void);
int ctl_unreadable_answer(void);
int ctl_too_slow(const char *what, unsigned tries);

/* The next two functions are callbacks for config_read and keyring_read, which call them for each error in a file. */
void ctl_print_error(void *arg, const char *line);
void ctl_ignore_error(void *arg, const char *line);

#define CTL_INCOMPLETE_MARKER "\"incomplete: raftctl failed here"
/* Marks the list on stdout as incomplete after a failure. Returns `code`. */
int ctl_mark_incomplete(int code);

#endif
