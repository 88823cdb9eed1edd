/*
 * Private declarations of the Redis codec. README.md says which file does what.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_INTERNAL_H
#define RAFT_KV_BRIDGE_PROXY_RESP_INTERNAL_H

#include "kv/client/base/key_space.h"
#include "bridge/proxy/resp/batch.h"
#include "bridge/proxy/resp/protocol.h"
#include "bridge/proxy/resp/reply.h"
#include "bridge/proxy/resp/resp.h"
#include "bridge/proxy/resp/sequence.h"
#include "bridge/proxy/resp/pubsub/subscriptions.h"
#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/protocol/request.h"
#include "kv/format/database.h"
#include "kv/format/number.h"
#include "kv/format/operations.h"

#include <stdio.h>

#define RESP_VERSION "7.2.4" /* the Redis version reported to clients */
/* The default timeout of a Redis request, which is shorter than the time after which client libraries resend a request. */
#define RESP_TIMEOUT_MS 1500u
/* A buffer with more capacity than this limit is freed after the request, instead of being reused. */
#define RESP_KEPT_BUFFER_MAX (64u * 1024u)
#define RESP_NO_INTEGER "ERR value is not an integer or out of range"
#define RESP_SIZE_RULES "a request changes at most 64 MiB of values, old and new, and returns at most 1 MiB"
#define RESP_SIZE_LIMITS RESP_SIZE_RULES "; use several requests"
/* Several libraries wrap every pipeline in MULTI by default, so their users may not know that they have sent a transaction. */
#define RESP_MULTI_ADVICE                                                                                                                  \
	"Split the transaction, or send independent commands as a pipeline without a transaction, such as pipeline(transaction=False) in " \
	"redis-py"
#define RESP_MULTI_TOO_LARGE "LIMIT the transaction is larger than 1 MiB; nothing was written. " RESP_MULTI_ADVICE
#define RESP_EMPTY_KEY "LIMIT the key is empty; raft-kv does not support empty keys"
#define RESP_UNKNOWN_CURSOR "LIMIT invalid cursor; start over with cursor 0"
#define RESP_VALUE_TOO_LONG "LIMIT string exceeds maximum allowed size (proto-max-bulk-len)"
#define RESP_NO_MEMORY "OVERLOADED the bridge is out of memory; nothing was written. Try again"
#define RESP_WORD(word) (int)(word)->size, (const char *)(word)->data /* the arguments for %.*s */
#define RESP_SHORT_WORDS_MAX 1000u
/* Limit on the estimated nanoseconds of work for one transaction, or for the patterns of one request. */
#define RESP_BUDGET_NS 50000000u
#define RESP_NS_PER_WORK 250u /* converts estimated nanoseconds to units of codec_input.work */
#define RESP_PART_WORK 4000u  /* After this much work, a request that can be split continues in a later event loop iteration. */
#define RESP_CHANNEL_SIZE_MAX 4096u
#define RESP_NAME_MAX 64u /* the size limit of a name given to CLIENT SETNAME or CLIENT SETINFO */

/* The `form` of a call is the connection's version of RESP when the request arrived. An error that belongs to no call has the form 0. */
static inline uint8_t resp_version_of(uint8_t form)
{
	return form == 3 ? 3 : 2;
}

/* Commands ----------------------------------------------------------------------------------------------- */

enum resp_flag {
	RESP_WRITE = 1,
	RESP_READ = 2,
	RESP_FAST = 4,
	RESP_NO_AUTH = 8,     /* allowed before AUTH */
	RESP_NOT_QUEUED = 16, /* Inside MULTI, the command runs at once instead of being queued. */
	RESP_NO_MULTI = 32,   /* not allowed inside MULTI */
	RESP_LISTENING = 64,  /* allowed on a RESP2 connection with subscriptions */
	RESP_CONTAINER = 128, /* has subcommands */
	RESP_ADMIN = 256,
	RESP_PUBSUB = 512,
	RESP_SHORT = 1024,     /* accepts at most RESP_SHORT_WORDS_MAX arguments, because each one is costly */
	RESP_UNWATCHES = 2048, /* forgets the watched keys, so it waits until all WATCH commands are answered */
	/* waits until all earlier requests are answered, because a RESP2 client could mistake a push message for their replies */
	RESP_ALONE = 4096,
	RESP_DANGEROUS = 8192, /* The command is in the ACL category "dangerous", as all with RESP_ADMIN are. */
	RESP_BATCHED = 16384,  /* The command can be a batch (batch.h), or a part of one. */
	RESP_SUBSCRIBES = RESP_PUBSUB | RESP_LISTENING | RESP_NO_MULTI | RESP_ALONE,
};

/* The ACL category that Redis gives a command for its subject. The other categories follow from the flags. */
enum resp_category {
	RESP_CATEGORY_NONE,
	RESP_CATEGORY_CONNECTION,
	RESP_CATEGORY_KEYSPACE,
	RESP_CATEGORY_SCRIPTING,
	RESP_CATEGORY_STRING,
	RESP_CATEGORY_TRANSACTION,
};

enum resp_time { RESP_TIME_NONE, RESP_EX, RESP_PX, RESP_EXAT, RESP_PXAT };
#define RESP_TIME_OPTIONS "ex px exat pxat" /* resp_choice turns these into an enum resp_time */

struct resp_call;
struct resp_command {
	const char *name; /* the command's name in lowercase; a subcommand such as CLIENT ID is written "client|id" */
	void (*run)(struct resp_call *call);
	int8_t arity; /* number of words, including the name; -2 means at least two */
	uint16_t flags;
	uint8_t category; /* enum resp_category */
	/* the positions of the keys, as COMMAND reports them */
	uint8_t first_key;
	int8_t last_key;
	uint8_t key_step;
	int8_t variant;
};

/* Returns the position of the last word that can be a key, in a request of `n` words. */
static inline uint32_t resp_last_key(const struct resp_command *command, uint32_t n)
{
	return command->last_key < 0 ? n - 1 : (uint32_t)command->last_key;
}

/* Connections -------------------------------------------------------------------------------------------- */

/* The databases of a connection. See databases.c. */
struct resp_databases {
	int64_t selected; /* the database that the client believes it uses, which differs from `current` after a rejected SELECT */
	uint8_t current;
	bool are_offered; /* the connection is known to have databases above 0 */
	bool has_suffix;  /* the password of the latest login has named a database */
};

/* A queue keeps an application's newest SCAN cursors, and the newest comes first. */
struct resp_cursor_queue {
	TAILQ_HEAD(resp_cursor_list, scan_cursor) list;
	uint32_t n;
};

/* INFO reports these counts, and CONFIG RESETSTAT clears them. */
struct resp_counts {
	uint64_t commands, hits, misses;
};

/* The state of an application, or of the clients of all keys. It stays until the bridge ends. */
struct resp_application {
	struct resp_application *next;
	const struct key_space *home;
	struct resp_counts counts;
	/* A cursor from which a SCAN has continued is needed only if the client repeats that SCAN. It moves to the second queue, so that
	 * the pages of a long scan do not displace a scan that pauses. */
	struct resp_cursor_queue open_cursors, continued_cursors;
};

struct resp_client {
	TAILQ_ENTRY(resp_client) entry;
	TAILQ_ENTRY(resp_client) monitor; /* link in resp->monitors */
	SLIST_ENTRY(resp_client) leaving;
	TAILQ_HEAD(, resp_subscription) subscriptions;
	struct resp_position counted; /* the progress of a PUBLISH that counts its receivers */
	uint32_t n_subscriptions;     /* counts both channels and patterns */
	uint32_t n_patterns;
	uint32_t n_change_topics;	 /* the subscriptions that receive the values of database 0 (RESP_FROM_CHANGES) */
	uint32_t memory_bytes;		 /* the bytes that this client's subscriptions and watched keys occupy */
	struct codec_state *codec_state; /* This is NULL if the connection has ended; resp_sweep then frees this struct. */
	struct resp_application *application;
	struct resp_reader reader;
	uint8_t split_length[24]; /* While an oversized request is discarded, holds a "$length" line that has arrived only in part. */
	uint8_t split_length_size;
	uint64_t id;
	uint64_t since_us;
	uint8_t version; /* RESP version, 2 or 3 */
	bool stale;	 /* set by READONLY: reads may be stale */
	bool monitors;
	bool is_leaving; /* the client gets no more messages, and resp_sweep frees its subscriptions */
	bool sends_muted;
	bool subscribing; /* a SUBSCRIBE is in flight, so later commands wait */
	bool in_multi;
	bool multi_failed;	  /* a command was rejected since MULTI */
	bool watch_lost;	  /* a WATCH failed, so EXEC must abort */
	uint32_t pending_watches; /* WATCH commands in flight */
	uint32_t n_watched;
	uint32_t n_queued; /* commands queued since MULTI */
	bool has_held;	   /* the queue contains a RAFT.HELD */
	uint32_t n_queued_arguments;
	enum resp_batch_kind queued_kind;
	struct buffer queue;			 /* the commands queued since MULTI */
	struct buffer watched;			 /* the state of each watched key at the time of WATCH */
	const struct resp_command *last_command; /* This is NULL before the first command. */
	struct resp_sequence *sequence;		 /* the command that is being executed in several requests to the cluster, or NULL */
	struct resp_listing *listing;		 /* the KEYS that is being read in several pages, or NULL */
	struct resp_long_read *long_read;	 /* the batch that is being read in several chunks, or NULL */
	struct resp_databases databases;
	char *names[3]; /* indexed by enum resp_name; an element is NULL if it is not set */
};
enum resp_name { NAME_CLIENT, NAME_LIBRARY, NAME_LIBRARY_VERSION };

/* Returns the key space of the client's database 0, to which its rights and its channels belong. */
static inline const struct key_space *resp_home(const struct resp_client *client)
{
	return key_space_home(client->codec_state->space);
}

/* The parameters of a hand-written "INCR, then EXPIRE". Fields that end in _at are positions in ARGV, or 0. */
struct script_details {
	uint32_t window; /* the window's length if the script has it as a literal, instead of in ARGV */
	uint8_t window_at, amount_at;
	bool in_seconds, returns_count;
};

/* An entry of the script cache for EVALSHA. `name` is the script's SHA-1 in hex. */
struct resp_script {
	uint8_t script; /* an enum script, or 0 if the slot is unused */
	char name[41];
	struct script_details details;
};
#define RESP_SCRIPTS 64u

/* A compiled glob pattern. */
struct resp_glob {
	bool any_case;
	size_t n_tokens, n_stars;
	uint64_t cost_ns;			   /* estimated nanoseconds spent on compiling and matching */
	uint16_t stars[RESP_CHANNEL_SIZE_MAX + 1]; /* the position of each '*', counted in tokens */
	/* Each row describes 64 tokens of the pattern, with one bit per token. A token matches a single byte. The rows suffice for the
	 * longest channel name; a pattern with more tokens can never match. */
	struct resp_glob_row {
		/* for each byte value, a bit mask of the pattern's tokens (characters or classes) that list that byte */
		uint64_t masks[256];
		uint64_t inverted; /* tokens that are negated, like [^a] */
	} rows[RESP_CHANNEL_SIZE_MAX / 64 + 1];
};

struct resp {
	struct client_codec codec;
	struct resp_options options;
	TAILQ_HEAD(, resp_client) clients;
	TAILQ_HEAD(, resp_client) monitors;
	uint32_t n_monitors;
	SLIST_HEAD(, resp_client) leaving;
	struct resp_topics topics;
	struct buffer backlog;		  /* events that wait for delivery */
	struct resp_position position;	  /* the progress of the backlog's first event */
	uint64_t first_after;		  /* the log index at which the bridge's first subscription began */
	uint64_t backlog_index;		  /* the log index of the newest event that has entered the backlog since it was empty, or 0 */
	uint8_t renamed[KV_KEY_SIZE_MAX]; /* the new name of the key that is being renamed */
	uint16_t renamed_size;		  /* the size of the new name of the key that is being renamed, or 0 if no rename is in progress */
	uint64_t renamed_index;
	struct buffer message; /* holds a push message while it is sent */
	/* the client whose reply is being written, or NULL; push messages for that client are added to the reply */
	struct resp_client *answered;
	struct output *answer;
	uint64_t last_id;
	struct resp_stats stats;
	struct resp_rejection rejections[RESP_REJECTIONS_MAX];
	uint32_t n_rejections;
	bool has_warned_of_numsub;
	size_t queued_bytes; /* total size of all MULTI queues */
	size_t memory_bytes; /* the bytes that the subscriptions and watched keys of all clients occupy */
	uint64_t cost_ns;    /* estimated nanoseconds spent on the current request */
	struct resp_database_spaces *database_spaces;
	struct resp_application *applications;
	uint64_t last_cursor;
	struct resp_script scripts[RESP_SCRIPTS];
	uint32_t n_scripts; /* the number of scripts cached so far; the next script goes into slot n_scripts % RESP_SCRIPTS */

	/* The operations of the last EXEC point into these buffers, so they are freed when the next request is read. */
	struct buffer spent_queue, spent_watched;

	/* The fields from here to the end of the struct describe the request that is being read. */
	struct resp_words words;
	struct resp_words queued; /* during EXEC, the words of the current queued command */
	/* a copy of the current inline request, because parsing modifies the original and a deferred command is parsed again */
	struct buffer line;
	struct buffer reply; /* a reply that the bridge gives without asking the cluster */
	struct buffer context;
	struct resp_scratch {
		struct resp_scratch *next;
	} * scratch; /* a list of allocations; the bytes of each follow its link */
	struct kv_step *steps;
	size_t n_steps, steps_capacity;
	bool overflow; /* the request hit a limit, so no part of it may run */
	struct kv_range range;
	uint8_t range_from[KV_KEY_SIZE_MAX], range_end[KV_KEY_SIZE_MAX];
	struct resp_glob glob; /* the most recently compiled pattern */
};

/* Returns true if a new connection must authenticate. */
static inline bool resp_needs_password(const struct resp *resp, const struct codec_state *codec_state)
{
	return codec_state->by_password || (codec_state->guarded && resp->options.password[0] != '\0');
}

/* A command that is being executed. Its handler writes the reply, adds transaction operations, or fills in `request`. If it does none of
 * these, the reply is OK. A handler that asks the cluster must also set `reply_type`.
 *
 * A handler may continue after resp_fail or a problem. The first error is the whole reply, and nothing is sent to the cluster. So a handler
 * asks resp_has_failed only before it changes the state of the bridge. */
struct resp_call {
	struct resp *resp;
	struct resp_client *client;
	const struct resp_command *command;
	const struct bytes *words; /* the command's name and arguments */
	uint32_t n;
	bool in_exec;
	bool has_large_value; /* A put in a declared cache has a value that the store cannot keep. */
	/* EXEC sets this kind before it forgets its queue. It is RESP_BATCH_EMPTY for other commands. */
	enum resp_batch_kind exec_kind;
	bool is_recorded;     /* The handler itself has called resp_record_rejection. */
	bool closes_on_error; /* The client would take an error for success, so its connection is closed without a reply instead. */

	struct resp_writer reply;     /* writes the reply in the RESP version that the client used when the request arrived */
	const char *problem;	      /* the error for a limit that the request has passed, or NULL if there is none */
	uint32_t reply_at, error_end; /* offsets in the reply's buffer; error_end is 0 before resp_fail */
	const struct resp_reply_type *reply_type;
	struct request_call request; /* Its kind is REQUEST_READ at first, or REQUEST_STALE after READONLY. */
	bool last;		     /* close the connection after the reply */
	/* The command is deferred. It runs again in a later event loop iteration, when the client's earlier requests are answered. */
	bool waits;
};

static inline bool resp_has_failed(const struct resp_call *call)
{
	return call->problem != NULL || call->error_end > 0;
}

/* call.c */
/* a dummy key for transaction operations that touch no key, because every operation must name a key */
extern const struct bytes resp_message_key;
/* Makes the error the command's reply, unless the command has failed already. */
void resp_fail(struct resp_call *call, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Fails the command after RESP_LOOKUP_NO_LEADER, with `text` unless the bridge knows a more exact cause. */
void resp_fail_without_leader(struct resp_call *call, const char *text);
/* Adds an operation on `key` to the command's transaction. The pointer is valid until the next operation is added. */
struct kv_step *resp_step(struct resp_call *call, enum kv_step_operation operation, const struct bytes *key);
/* Adds the operation for each key that the command's row names. If the operation takes a value, that is the word after the key. */
void resp_step_on_keys(struct resp_call *call, enum kv_step_operation operation, uint8_t flags);
/* Adds an operation that works on a key prefix to the call. The prefix may be empty. */
struct kv_step *resp_prefix_step(struct resp_call *call, enum kv_step_operation operation, const struct bytes *prefix);
void resp_check_key(struct resp_call *call, const struct bytes *key); /* Fails if the key is empty or too long. */
/* Returns the name under which the key is stored, or fails like resp_check_key. */
struct bytes resp_stored_key(struct resp_call *call, const struct bytes *key);
void resp_set_value(struct resp_call *call, struct kv_step *step, const struct bytes *value);
/* Allocates memory that lives until the next request is read. On failure, sets call->problem and returns NULL. */
uint8_t *resp_scratch(struct resp_call *call, size_t size);
/* Saves bytes that are needed later to write the command's reply. */
void resp_add_context(struct resp_call *call, const void *bytes, size_t size);
/* Records that the command took about `cost_ns` nanoseconds. A costly command yields to other connections, and a costly transaction is
 * rejected. */
void resp_add_cost(struct resp_call *call, uint64_t cost_ns);
/* Makes the command read all keys that begin with the prefix. */
struct kv_range *resp_range(struct resp_call *call, const uint8_t *prefix, size_t prefix_size);
void resp_range_after(struct kv_range *range, const struct bytes *key); /* leaves out the keys up to `key` */

/* Compares `word` with each of the lowercase `choices`, which spaces separate, ignoring case. Returns the number of the choice that
 * matches, counted from 1, or 0. */
unsigned resp_choice(const struct bytes *word, const char *choices);
#define resp_is(word, choices) (resp_choice(word, choices) != 0)
int64_t resp_integer(struct resp_call *call, const struct bytes *word); /* Fails and returns 0 if the word is no integer. */
/* Returns the time in milliseconds, or 0 if it is not positive or the expiry time would overflow. */
int64_t resp_valid_ms(const struct resp_call *call, enum resp_time unit, int64_t time);
/* Sets the operation's expiry from the time in `word`. Fails if the time is invalid or not positive. */
void resp_set_time(struct resp_call *call, struct kv_step *step, enum resp_time unit, const struct bytes *word);
void resp_set_wanted(struct kv_step *step, uint8_t condition, const struct bytes *wanted);
/* Runs the handler of call->command. Returns true if the command needs the cluster. */
bool resp_run(struct resp_call *call);

static inline bool resp_step_writes(const struct kv_step *step)
{
	return kv_step_type(step->operation)->writes;
}

/* rejections.c */
/* Counts a rejection under `name`, and logs the first one with the reason. */
void resp_record_rejection(struct resp *resp, const struct resp_client *client, const char *name, const char *why);
/* Forgets when commands were last rejected, so that `raftctl health` stops warning of them. The metrics keep their counts. */
void resp_acknowledge_rejections(struct resp *resp);
/* Records the command's error reply, unless Redis would reply the same. */
void resp_record_error(const struct resp_call *call);

/* applications.c */
struct resp_application *resp_application_of(struct resp *resp, const struct key_space *space); /* Returns NULL if out of memory. */
void resp_free_applications(struct resp *resp);

/* auth.c */
/* Authenticates the client, fails, or makes the command wait. `name` may be NULL. */
void resp_log_in(struct resp_call *call, const struct bytes *name, const struct bytes *password);

/* connection.c */
void resp_forget_names(struct resp_client *client);

/* databases.c */
/* Looks up whether the connection has databases above 0. With RESP_LOOKUP_WAITS, the command waits. */
enum resp_lookup resp_find_databases(struct resp_call *call, bool may_wait);
bool resp_has_cache(const struct resp_call *call); /* Returns true if the connection's database 1 is a declared cache. */
bool resp_in_cache(const struct resp_call *call);  /* Returns true if the connection's database is a declared cache. */
/* Returns the key space that contains the connection's databases 1 to 15, as the folders "1/" to "15/". If memory runs out, it fails the
 * command and returns NULL. */
const struct key_space *resp_all_databases(struct resp_call *call);
void resp_enter_database(struct resp_call *call, unsigned database);	       /* The command may have to wait, or fail. */
bool resp_may_enqueue_select(struct resp_call *call);			       /* If this returns false, the command has failed or waits. */
void resp_check_database(struct resp_call *call, const struct bytes *word);    /* Fails unless the word is the connection's database. */
void resp_select_for_script(struct resp_call *call, const struct bytes *word); /* Only this command uses that database. */
void resp_free_databases(struct resp *resp);
void resp_record_rejected_select(struct resp_call *call);
/* After a rejected SELECT, these fail the command and return true. The second does so only if the command names or lists keys. */
bool resp_rejects_keys(struct resp_call *call);
bool resp_is_in_wrong_database(struct resp_call *call);

/* cache.c */
bool resp_uses_cache(const struct resp_call *call); /* Returns true if the command's keys lie in a declared cache. */
/* Returns a name of `max` bytes for a longer key, or fails. The name lives until the next request is read. */
struct bytes resp_shorten_key(struct resp_call *call, const struct bytes *key, size_t max);
/* Turns the puts from this operation on into evictions if their values are too large. */
void resp_evict_large_values(struct resp_call *call, size_t first_step);

/* long_listing.c */
/* Continues a KEYS whose first page, which is in the response, is not the last. The response's context is the pattern. */
void resp_listing_begin(const struct resp_response *response);
void resp_listing_free(struct resp *resp, struct resp_client *client);

/* commands.c */
/* Returns the command or subcommand that the first words name, or NULL. */
const struct resp_command *resp_command_find(const struct bytes *words, uint32_t n);
bool resp_has_arity(const struct resp_command *command, uint32_t n);
void resp_answer_unknown(struct resp_call *call); /* Replies to a request for which resp_command_find has no command. */

/* transactions.c */
void resp_enqueue(struct resp_call *call);
void resp_end_multi(struct resp *resp, struct resp_client *client); /* also forgets the watched keys */
void resp_free_spent(struct resp *resp);

/* Adds `size` bytes, which may be negative, to the memory that is accounted to the connection. */
static inline void resp_track_memory(struct resp *resp, struct resp_client *client, int64_t size)
{
	client->memory_bytes = (uint32_t)(client->memory_bytes + size);
	if (client->codec_state != NULL)
		resp->memory_bytes = (size_t)((int64_t)resp->memory_bytes + size);
}

/* push.c */
void resp_empty(struct resp *resp, struct buffer *buffer); /* Empties the buffer, and frees its memory if the buffer is large. */
/* Sends the push message in resp->message to the client. `output` is the writer that filled that buffer. */
void resp_push(struct resp *resp, struct resp_client *client, const struct output *output);

/* Shows an executed command to the MONITOR clients. */
void resp_feed_monitors(const struct resp_call *call);
void resp_forget_monitor(struct resp *resp, struct resp_client *client);

/* subscriptions.c */
void resp_forget_subscriptions(struct resp *resp, struct resp_client *client);
void resp_leave(struct resp *resp, struct resp_client *client); /* Queues the client for resp_sweep. */
void resp_free_topics(struct resp *resp);

/* messages.c */
void resp_add_message(struct resp_call *call, const struct bytes *channel, const struct bytes *text); /* adds a PUBLISH operation */
/* Delivers a finished transaction's unreplicated PUBLISH messages to this bridge's subscribers. Messages stay unreplicated ("muted") if
 * their socket is read-only. */
void resp_send_muted(const struct resp_response *response);
/* The reply of a command that publishes is the int64_t that it has saved with resp_add_context(), or null if a check has failed. */
extern const struct resp_reply_type resp_publish_reply;
/* If the command must not overtake work for subscribers, does a part of that work, and returns true if some is left. Pub/Sub
 * commands wait for resp_sweep, so that neither their counts nor their limits include closed connections. */
bool resp_waits_for_subscribers(struct resp_call *call);

/* raft_commands.c */
/* Adds an operation that checks the lock named in the RAFT.HELD command `words`. */
void resp_add_held_check(struct resp_call *call, const struct bytes *words);
void resp_write_lost_lock(struct resp_writer *writer);
void resp_write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output);

/* glob.c */
/* Compiles a glob pattern. Returns false if the part between two stars matches more than 64 bytes. */
bool resp_glob_compile(struct resp_glob *glob, const struct bytes *pattern, bool any_case);
bool resp_glob_matches(struct resp_glob *glob, const uint8_t *text, size_t size);
/* Returns true if the pattern has the form "prefix*", and copies the prefix to `buf`. */
bool resp_glob_is_prefix(const struct bytes *pattern, uint8_t buf[KV_KEY_SIZE_MAX], size_t *ret_size);
/* Copies the pattern's literal start, up to the first wildcard, to `buf`. Returns its size. */
size_t resp_glob_prefix(const uint8_t *pattern, size_t size, uint8_t *buf, size_t max);

/* flush.c */
/* Deletes all keys with the prefix. An empty prefix needs the right to flush, or the error says that the command `name` is disabled. */
void resp_clear(struct resp_call *call, const char *name, const struct bytes *prefix);

/* scan.c */
/* Compiles the pattern into resp->glob. Returns false if the command has failed. */
bool resp_check_pattern(struct resp_call *call, const struct bytes *pattern, bool any_case);
/* Like resp_check_pattern, for a pattern that may be only as long as a key. */
bool resp_check_short_pattern(struct resp_call *call, const struct bytes *pattern, bool any_case);
void resp_free_cursors(struct resp_application *application);

/* answers.c */
void resp_write_answer(struct codec_state *codec_state, const struct answer *answer, struct output *output);

/* Declares the handler of every command in commands.def. */
#define COMMAND(name, run, ...) void run(struct resp_call *call);
#include "bridge/proxy/resp/commands/commands.def"
#undef COMMAND

#endif
