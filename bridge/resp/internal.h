/*
 * What the files of this folder share. Nobody else includes this. README.md says which file does what.
 */
#ifndef RAFT_KV_BRIDGE_RESP_INTERNAL_H
#define RAFT_KV_BRIDGE_RESP_INTERNAL_H

#include "bridge/resp/protocol.h"
#include "bridge/resp/resp.h"
#include "bridge/resp/topics.h"
#include "kv/store/range.h"
#include "kv/store/transaction.h"

#include <sys/queue.h>

#define RESP_VERSION "7.2.4"		   /* of Redis: what clients are told */
#define RESP_TIMEOUT_MS 1500u		   /* clients that wait longer send the request again */
#define RESP_KEPT_BUFFER_MAX (64u * 1024u) /* a larger one is given back after the request */
#define RESP_NO_DATABASE                                                                                               \
	"UNSUPPORTED DB index is out of range: raft-kv has only number 0, see MOVING FROM REDIS in raft-redis(7)"
#define RESP_SHORT_WORDS_MAX 1000u
#define RESP_CHANNEL_SIZE_MAX 4096u
#define RESP_NAME_MAX 64u /* of what CLIENT SETNAME and SETINFO keep */

/* How a result is written. The form of a request has RESP_FORM_3 in addition if the connection spoke version 3. */
enum resp_form {
	FORM_OK,	  /* +OK */
	FORM_SET,	  /* the same, or null: the condition did not hold */
	FORM_VALUE,	  /* the value, or null */
	FORM_VALUES,	  /* an array of these */
	FORM_NUMBER,	  /* the step's number */
	FORM_COUNT,	  /* how many steps were done */
	FORM_FLAG,	  /* 1: the step was done */
	FORM_FLAG_SOURCE, /* the same, and an error if there is no such key */
	FORM_ALL,	  /* 1: all was done; 0: a check failed */
	FORM_TTL,	  /* in seconds */
	FORM_PTTL,	  /* in milliseconds */
	FORM_TIME,	  /* the deadline, in seconds */
	FORM_PTIME,	  /* in milliseconds */
	FORM_TYPE,
	FORM_GETEX_REFUSED,    /* null, or an error if there is such a key: its time is not possible */
	FORM_GETEX_NO_TIME,    /* the same: its time is no integer */
	FORM_EXTEND_NO_TIME,   /* 0, or an error if the key has the token: the time is no integer */
	FORM_EXTEND_REFUSED,   /* the same: the time is not possible */
	FORM_PART,	       /* the value, or an empty one */
	FORM_DECIMAL,	       /* the value, which is a decimal fraction */
	FORM_RENAME,	       /* +OK, or an error if there is no such key */
	FORM_ENCODING,	       /* of OBJECT ENCODING: size and first bytes */
	FORM_COUNTER,	       /* the step's number, or null: there is no such key. A counter of django-redis */
	FORM_TRUE,	       /* 1, or null: true and false of a script */
	FORM_VALUE_PTTL,       /* the value or null, and the time in milliseconds */
	FORM_ARGUMENT_REFUSED, /* null, or an error if the condition holds: the script's argument is not possible */
	FORM_FLAG_OR_MISSING,  /* 1, 0, or -1: there is no such key */
	FORM_OK_OR_ZERO,
	FORM_SIGN,	   /* 1, or -1: the condition did not hold */
	FORM_OWN_TAKEN,	   /* +OK. These three have an error if the condition did not hold */
	FORM_OWN_RELEASED, /* 1, or +OK: there is no such key */
	FORM_OWN_TTL,	   /* in seconds */
	FORM_LIMITER,	   /* the notes say how: script_counters.c */
	FORM_CLEARED,	   /* how many keys a request that repeats has deleted */
	FORM_HELD,	   /* +OK, or an error: the check failed */
	FORM_SHORTEST_TTL, /* in milliseconds, or null: a check failed */
	FORM_DIGEST,	   /* of the value */
	FORM_PRESENT,	   /* 0, or null: there is no such key */
	FORM_FREQUENCY,	   /* an error, or null: there is no such key */
	FORM_MEMORY,	   /* of MEMORY USAGE */
	FORM_NOTED,	   /* the int64_t in the notes, or null: a check failed */
	FORM_RAFT_GET,	   /* revision and value, or null */
	FORM_RAFT_CAS,	   /* whether it was done, and the revision */
	FORM_RAFT_TXN,
	FORM_RAFT_SCAN,
	FORM_HOLD,
	FORM_RAFT_WATCH,
	FORM_EXEC, /* the notes say how */
	FORM_WATCH,
	FORM_SUBSCRIBE, /* the notes have the names */
	FORM_PSUBSCRIBE,
	FORM_SCAN,
	FORM_KEYS,
	FORM_RANDOM,
	FORM_DBSIZE,
	FORM_INFO,
	FORM_CONFIG,
};
#define RESP_FORM_3 0x80u

/* Commands ----------------------------------------------------------------------------------------------- */

enum resp_flag {
	RESP_WRITE = 1,
	RESP_READ = 2,
	RESP_FAST = 4,
	RESP_NO_AUTH = 8,     /* before AUTH, too */
	RESP_NOW = 16,	      /* between MULTI and EXEC it is not put off */
	RESP_ALONE = 32,      /* it cannot stand between MULTI and EXEC */
	RESP_LISTENING = 64,  /* also for RESP2 connections with subscriptions */
	RESP_CONTAINER = 128, /* the second word is part of the name */
	RESP_ADMIN = 256,
	RESP_PUBSUB = 512,
	RESP_SHORT = 1024, /* each word takes long, so it may have RESP_SHORT_WORDS_MAX at most */
};

struct resp_call;
struct resp_command {
	const char *name; /* in small letters; client|id is CLIENT ID */
	void (*run)(struct resp_call *call);
	int8_t arity; /* words, the name included; -2: two or more */
	uint16_t flags;
	int8_t first_key, last_key, key_step; /* which words are keys, as COMMAND has it */
};
extern const struct resp_command resp_commands[];
bool resp_has_arity(const struct resp_command *command, uint32_t n);
const struct resp_command *resp_command_find(const struct line_word *name,
					     const struct line_word *part); /* part: or NULL */

/* Connections -------------------------------------------------------------------------------------------- */

/* A key of WATCH, as it was. */
struct resp_watched {
	struct resp_watched *next;
	uint64_t revision, deadline; /* 0: there was none */
	uint16_t key_size;
	uint8_t key[];
};

struct resp_client {
	TAILQ_ENTRY(resp_client) entry;
	TAILQ_ENTRY(resp_client) monitor; /* if it monitors */
	struct resp_subscriptions subscriptions;
	uint32_t n_subscriptions; /* channels and patterns */
	uint32_t n_patterns;
	uint32_t kept_size; /* of subscriptions and watched keys */
	struct speaker *speaker;
	struct resp_reader reader;
	uint8_t cut[24]; /* of a request that is skipped: the beginning of a string's length */
	uint8_t cut_size;
	uint64_t id;
	uint64_t since_us;
	uint8_t version; /* 2 or 3 */
	bool stranger;	 /* it has not given the password yet */
	bool stale;	 /* after READONLY */
	bool monitors;
	bool subscribing; /* a SUBSCRIBE is not answered yet: later commands wait */
	bool in_multi;
	bool abort;	  /* a command was refused since MULTI */
	bool watch_lost;  /* a WATCH was not answered: EXEC must not be done */
	uint32_t watches; /* not answered yet */
	uint32_t n_watched;
	uint32_t n_queued;	/* commands since MULTI */
	bool has_held;		/* one of them is RAFT.HELD */
	struct buffer queue;	/* these */
	struct resp_watched *watched;
	const struct resp_command *last_command; /* NULL: none yet */
	char *names[3];				 /* enum resp_name; NULL: none */
};
enum resp_name { NAME_CLIENT, NAME_LIBRARY, NAME_LIBRARY_VERSION };

struct resp_cursor {
	uint64_t number; /* 0: none */
	const struct key_space *space;
	uint8_t *key; /* owned */
	uint16_t key_size;
};
#define RESP_CURSORS 1024u

/* A script that was seen, by the SHA-1 of its text. */
struct resp_script {
	uint8_t script; /* 0: none */
	char name[41];
};
#define RESP_SCRIPTS 64u

/* A compiled pattern. */
struct resp_glob {
	bool any_case;
	size_t n_tokens, n_stars;
	uint64_t effort;			   /* of compiling and matching so far, about in nanoseconds */
	uint16_t stars[RESP_CHANNEL_SIZE_MAX + 1]; /* how many tokens stand before each star */
	/* A row has one bit for each of 64 tokens. No text is longer than a channel, so a pattern with more tokens matches nothing. */
	struct resp_glob_row {
		uint64_t masks[256]; /* for each byte, the tokens that name it */
		uint64_t inverted;   /* the tokens that match the bytes which they do not name */
	} rows[RESP_CHANNEL_SIZE_MAX / 64 + 1];
};

struct resp {
	struct codec codec;
	struct resp_options options;
	TAILQ_HEAD(, resp_client) clients;
	TAILQ_HEAD(, resp_client) monitors;
	struct resp_topics topics;
	uint64_t first_after;		  /* as resp_wish.after */
	uint8_t renamed[KV_KEY_SIZE_MAX]; /* a key that a rename has just written */
	uint16_t renamed_size;		  /* 0: none */
	struct buffer message;		  /* for a client that did not ask for it now */
	struct resp_client *answered;	  /* its reply is being written: messages for it go there, too. NULL: none */
	struct output *answer;
	uint64_t last_id;
	uint64_t n_commands; /* executed since CONFIG RESETSTAT */
	uint64_t n_hits;     /* values that clients were given since then … */
	uint64_t n_misses;   /* … and those that were not there */
	struct resp_stats stats;
	size_t queued_bytes;  /* of all connections between MULTI and EXEC */
	size_t kept_bytes;    /* of all connections: kept_size */
	uint64_t effort;      /* of the request that is being read: see resp_spend */
	struct resp_cursor cursors[RESP_CURSORS];
	uint64_t last_cursor;
	struct resp_script scripts[RESP_SCRIPTS];
	uint32_t n_scripts; /* seen so far */

	struct buffer spent_queue; /* of the last EXEC, until the next request */
	struct resp_watched *spent_watched;

	/* Of the request that is being read. */
	struct resp_words words;
	struct resp_words queued; /* of one command after the other, at EXEC */
	struct buffer line;	  /* a copy of it, if it is a line and may have to wait */
	struct buffer reply;	  /* what the bridge answers itself */
	struct buffer notes;
	struct resp_scratch *scratch;
	struct kv_step *steps;
	size_t n_steps, steps_capacity;
	bool overflow; /* there was no room for all of it: nothing of it may be done */
	struct kv_range range;
	uint8_t range_from[KV_KEY_SIZE_MAX], range_end[KV_KEY_SIZE_MAX];
	struct resp_glob glob; /* the pattern that was compiled last */
};

/* Whether a new connection must give a password. */
static inline bool resp_needs_password(const struct resp *resp, const struct speaker *speaker)
{
	return speaker->guarded && resp->options.password[0] != '\0';
}

/* A command under way. It either writes the reply, or adds steps, or sets a range. */
struct resp_call {
	struct resp *resp;
	struct resp_client *client;
	const struct resp_command *command;
	const struct line_word *words; /* with its name */
	uint32_t n;
	bool in_exec;

	struct resp_writer reply; /* its version is that of the connection when the request came */
	const char *problem;	  /* instead of everything else */
	uint8_t form;
	bool has_range;
	uint8_t holds; /* KV_PUT: the first key is held, with the next word as its value; KV_DELETE: it is given back */
	uint64_t wait_ms; /* for a key that somebody else holds */
	bool asks_status; /* the facts of the store */
	bool watches;	  /* the range: changes of its keys are told until the next request */
	bool lists;	  /* after the present keys */
	bool has_after;	  /* after the entry `after` */
	uint64_t after;
	bool repeats;
	bool stale;   /* any member may answer */
	bool fresh;   /* the leader answers, even after READONLY */
	bool last;    /* the connection ends */
	bool waits;   /* for answers before it */
};

/* A step with this key. Valid until the next one. The result is written by call->form. */
struct kv_step *resp_step(struct resp_call *call, enum kv_step_operation operation, const struct line_word *key);
/* The same with a prefix of keys, which may be empty. */
struct kv_step *resp_prefix_step(struct resp_call *call, enum kv_step_operation operation,
				 const struct line_word *prefix);
void resp_check_key(struct resp_call *call, const struct line_word *key); /* that there can be such a key */
void resp_set_value(struct resp_call *call, struct kv_step *step, const struct line_word *value);
/* Bytes that steps may point to, until the next request is read. NULL: no memory, and the call has its problem. */
uint8_t *resp_scratch(struct resp_call *call, size_t size);
void resp_add_note(struct resp_call *call, const void *bytes, size_t size); /* for writing the answer */
/* The command took about so many nanoseconds. Other connections get their turn after a long one, and a long transaction is refused. */
void resp_spend(struct resp_call *call, uint64_t effort);
/* A whole range: all keys that begin with the prefix. */
struct kv_range *resp_range(struct resp_call *call, const uint8_t *prefix, size_t prefix_size);

bool resp_is(const struct line_word *word, const char *text); /* whatever its case; text is in small letters */
/* False: the reply is written. */
bool resp_integer(struct resp_call *call, const struct line_word *word, int64_t *ret_number);
void resp_syntax_error(struct resp_call *call);

void resp_write_help(struct resp_writer *reply, const struct resp_command *command); /* CLIENT HELP */
/* commands.c: a command of Redis that this store does not have. False: it is unknown. */
bool resp_refuse(struct resp_call *call);
/* The same for a subcommand: what to use instead. NULL: it is unknown. */
const char *resp_missing_part(const struct line_word *name, const struct line_word *part);

/* codec.c: runs a command that was looked up. */
void resp_run(struct resp_call *call);
/* The call that the steps or the range make. */
void resp_finish(struct resp_call *call, struct codec_input *ret_input);

/* transactions.c */
void resp_enqueue(struct resp_call *call);
void resp_forget_queue(struct resp *resp, struct resp_client *client);
void resp_forget_watched(struct resp_client *client);
void resp_free_spent(struct resp *resp);
void resp_take_watched(struct resp_client *client, const struct answer *answer);
struct resp_note {
	uint8_t form;
	uint16_t n_steps;
	uint16_t n_checks; /* the first steps were checks. They guard only this command's other steps */
	uint32_t size;	   /* of what follows: the command's own notes, or its reply if it has no steps */
};

/* codec.c: what the connection makes the bridge keep, apart from answers. */
static inline void resp_keep(struct resp *resp, struct resp_client *client, int64_t size)
{
	client->kept_size = (uint32_t)(client->kept_size + size);
	resp->kept_bytes = (size_t)((int64_t)resp->kept_bytes + size);
}

void resp_empty(struct resp *resp, struct buffer *buffer); /* a large one is given back */
/* For a client that did not ask for it now. The output is in resp->message. */
void resp_push(struct resp *resp, struct resp_client *client, const struct output *output);

/* monitor.c: shows a command that was executed to those who monitor. There are some. */
void resp_show(const struct resp_call *call);
void resp_forget_monitor(struct resp *resp, struct resp_client *client);

/* subscriptions.c */
/* Messages come between the replies. A connection of version 2 cannot tell them from replies, so none may be missing before them. */
bool resp_waits_for_replies(struct resp_call *call);
void resp_forget_subscriptions(struct resp *resp, struct resp_client *client);
/* Adds the subscriptions of an answered SUBSCRIBE or PSUBSCRIBE, and writes the confirmations. */
void resp_begin_subscriptions(struct resp *resp, struct resp_client *client, const struct answer *answer,
			      struct resp_writer *writer);

/* messages.c */
extern const struct line_word resp_message_key; /* of steps that need a key and do not care which */
void resp_add_message(struct resp_call *call, const struct line_word *channel,
		      const struct line_word *text); /* as a step */
/* The steps of the answer were executed: sends their muted messages. */
void resp_send_muted(struct resp *resp, const struct speaker *speaker, const struct answer *answer);

/* raft.c */
void resp_add_held_check(struct resp_call *call, const struct line_word *words); /* the words of a RAFT.HELD */
void resp_write_raft_page(const struct speaker *speaker, const struct answer *answer, struct kv_range_page page,
			  struct resp_writer *writer);
void resp_write_raft_txn(const struct speaker *speaker, const struct answer *answer, struct kv_results results,
			 struct resp_writer *writer);
void resp_write_raft_mismatch(const struct speaker *speaker, const struct kv_step *check,
			      const struct kv_result *result, struct resp_writer *writer);
void resp_write_change(struct speaker *speaker, uint8_t form, const struct kv_event *event, uint64_t at,
		       struct output *output);
/* The error for steps that the store left out (KV_STEP_LIMIT): `n_left_out` of the `n` of a command. */
void resp_put_left_out(struct resp_writer *writer, uint32_t n_left_out, uint32_t n);
/* The same for a request that only reads. */
void resp_put_too_many_values(struct resp_writer *writer);
void resp_write_raft_pair(struct resp_writer *writer, bool done, uint64_t revision, const uint8_t *value,
			  uint32_t size);

/* glob.c */
/* False: more than 64 tokens stand between two stars, and the pattern cannot be used. */
bool resp_glob_compile(struct resp_glob *glob, const struct line_word *pattern, bool any_case);
bool resp_glob_matches(struct resp_glob *glob, const uint8_t *text, size_t size);
/* Whether exactly the texts with some prefix match. That prefix is then in `buf`. */
bool resp_glob_is_prefix(const struct line_word *pattern, uint8_t buf[KV_KEY_SIZE_MAX], size_t *ret_size);
/* What every text that matches begins with. */
size_t resp_glob_prefix(const uint8_t *pattern, size_t size, uint8_t *buf, size_t max);

/* keys.c: deletes all keys with the prefix. The empty prefix needs redis_flush. */
void resp_clear(struct resp_call *call, const struct line_word *prefix, enum resp_form form);

/* script_counters.c */
void resp_write_limiter(const struct answer *answer, struct kv_results results, struct resp_writer *writer);

/* scan.c */
/* Compiles the pattern into resp->glob. False: the reply is written. */
bool resp_check_pattern(struct resp_call *call, const struct line_word *pattern, bool any_case);
void resp_write_page(struct resp *resp, const struct speaker *speaker, const struct answer *answer,
		     struct resp_writer *writer);
/* The same for the result of a KV_STEP_KEYS. */
void resp_write_listed(const struct speaker *speaker, const struct answer *answer, const struct kv_result *result,
		       struct resp_writer *writer);
void resp_free_cursors(struct resp *resp);

/* server.c */
/* What members know of the store, or of the keys that the socket shows. */
struct resp_store {
	bool has_keys, has_memory; /* false: nobody told */
	uint64_t keys, deadline_keys, bytes, bytes_max;
};
/* The reply to INFO or CONFIG GET, as the answer's form says. */
void resp_write_server(struct resp *resp, const struct answer *answer, const struct resp_store *store,
		       struct resp_writer *writer);

/* answers.c */
/* True: the step failed, and that is written. Missing keys and conditions that do not hold are for the caller. */
bool resp_write_failure(struct resp_writer *writer, uint8_t form, const struct kv_result *result);
/* How long the key of a KV_STEP_GET still lives, or when it ends, as the form says. */
int64_t resp_time_of(uint8_t form, const struct kv_result *result, uint64_t time_ms);
void resp_write_answer(struct speaker *speaker, const struct answer *answer, struct output *output);

/* The functions of the table. */
#define COMMAND(name, run, arity, flags, first_key, last_key, key_step) void run(struct resp_call *call);
#include "bridge/resp/commands.def"
#undef COMMAND

#endif
