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

/* Prints "raftctl: " and the text as one line on stderr. */
void ctl_note(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints the text like ctl_note, and returns `code`. */
int ctl_fail(enum ctl_exit code, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* These functions print a common error and return its exit status. */
int ctl_out_of_memory(void);
int ctl_path_too_long(void);
int ctl_unreadable_answer(void);

/* Callbacks for the mistakes that config_read and keyring_read find in a file. */
void ctl_print_mistake(void *arg, const char *line);
void ctl_ignore_mistake(void *arg, const char *line);

/* Ends the lines of a list that a failure has cut short. Returns code. */
int ctl_mark_incomplete(int code);

#endif
