/* The options of a run of raftctl, and their table, whose rows are in options.def. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_OPTIONS_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_OPTIONS_H

#include "kv/client/blocking/bridge_settings.h"

#include <stddef.h>

#define CTL_WORDS_MAX 64U

/* The values of an option that can be repeated. */
struct ctl_words {
	unsigned n;
	const char *words[CTL_WORDS_MAX];
};

struct ctl_options {
#define OPTION(type, member, ...) type member;
#include "daemon/raftctl/base/options.def"
#undef OPTION
	bool timeout_given;
	bool config_is_from_variable;
};

/* This environment variable stands for --config if that option is not given. */
#define CTL_CONFIG_VARIABLE "RAFT_CONFIG"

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

static inline struct bridge_settings options_for_bridge(const struct ctl_options *options)
{
	return (struct bridge_settings){
		.socket_path = options->socket_path, .config_path = options->config_path, .timeout_ms = options->timeout_ms};
}

#endif
