/*
 * How a command ends: its exit status and what it says on stderr.
 */
#ifndef RAFTCTL_FAIL_H
#define RAFTCTL_FAIL_H

/* Documented in the manual page and by `raftctl help`. */
enum ctl_exit {
	CTL_OK = 0,
	CTL_NEGATIVE = 1,    /* not found; status, verify: no leader, or copies that differ; health: not well; check:
			      * damage; restart: the cluster is not well */
	CTL_USAGE = 2,	     /* the command line or the configuration is wrong */
	CTL_UNREACHABLE = 3, /* no member that was asked can be reached */
	CTL_FAILED = 4,	     /* refused by a member, or an error on this host */
	CTL_TIMEOUT = 5,     /* no answer in time; of a write: it may or may not take effect */
	CTL_HELD = 75,	     /* lock: another client has the key. EX_TEMPFAIL, which few commands end with */
};

/* Prints "raftctl: " and the text as one line on stderr. Returns code, so that a caller can report and return in one. */
int ctl_fail(enum ctl_exit code, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Ends the lines of a list that a failure has cut short. Returns code. */
int ctl_mark_incomplete(int code);

#endif
