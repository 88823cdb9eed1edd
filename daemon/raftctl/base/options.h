/* The table of raftctl's options, whose rows are in options.def. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_OPTIONS_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_OPTIONS_H

#include "daemon/raftctl/cluster/ctl.h"

enum option_id {
	OPTION_NONE,
#define OPTION(type, member, ...) OPTION_##member,
#include "daemon/raftctl/base/options.def"
#undef OPTION
	OPTION_END
};

enum option_type { OPTION_TYPE_FLAG, OPTION_TYPE_NUMBER, OPTION_TYPE_TEXT, OPTION_TYPE_WORDS };

struct option_row {
	const char *name;	/* The name has no leading "--". It is NULL if the option has only a letter. */
	const char *value;	/* The help shows this placeholder for the value. */
	const char *completion; /* This has the form of ctl_command.completions. */
	const char *preset;	/* This value applies if the option is not given. */
	const char *must_be;	/* This describes the valid numbers, for the error message. */
	const char *help;	/* This applies to commands that have no text of their own for the option. */
	uint64_t max;
	size_t offset; /* The value is stored at this offset in struct ctl_options. */
	enum option_type type;
	char letter;
	bool everywhere;   /* All commands accept the option. */
	bool shapes_files; /* The files of a connection depend on the option's text, so `connect` must write them again if it changes. */
};

extern const struct option_row option_rows[OPTION_END];
/* These are the rows of sync_options.def. The last element is OPTION_NONE. */
extern const enum option_id sync_option_ids[];

/* These functions return the value of a flag, or of an option with a text. They return false or NULL for an option of another type. */
bool option_flag(const struct ctl_options *options, enum option_id id);
const char *option_text(const struct ctl_options *options, enum option_id id);

#endif
