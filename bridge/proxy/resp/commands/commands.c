/* The command table (commands.def), the lookup of commands, and the COMMAND command. */
#include "bridge/proxy/resp/internal.h"

#define COMMAND(name, run, arity, flags, category, first_key, last_key, step, ...)                                                         \
	{name, run, arity, flags, RESP_CATEGORY_##category, first_key, last_key, .key_step = step, __VA_ARGS__},
static const struct resp_command resp_commands[] = {
#include "bridge/proxy/resp/commands/commands.def"
};
#undef COMMAND
#define N_COMMANDS (sizeof resp_commands / sizeof resp_commands[0])

/* Redis 7.0 commands that raft-kv lacks, with advice on what to use instead. Each name is surrounded by spaces. */
static const struct {
	const char *names;
	const char *text;
} unsupported[] = {
	{" blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim rpop "
	 "rpoplpush rpush rpushx ",
	 "raft-kv has no lists; use a key for each element, or a value with all of them"},
	{" sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop srandmember srem sscan "
	 "sunion sunionstore ",
	 "raft-kv has no sets; use a key for each member, and SCAN with MATCH"},
	{" bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore "
	 "zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank "
	 "zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore ",
	 "raft-kv has no sorted sets; encode the order in the key names, and use RAFT.SCAN"},
	{" hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hsetnx hstrlen "
	 "hvals hexpire hgetdel hgetex hpersist hpexpire hpttl hsetex httl ",
	 "raft-kv has no hashes; use a key for each field, or a value with all of them"},
	{" xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim ",
	 "raft-kv has no streams; use keys and RAFT.WATCH"},
	{" bitcount bitfield bitfield_ro bitop bitpos getbit setbit ", "raft-kv has no bitmaps; use GETRANGE and SETRANGE"},
	{" geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore pfadd "
	 "pfcount pfdebug pfmerge pfselftest ",
	 "raft-kv stores strings only"},
	{" acl ", "'raftctl app' controls the access to keys; see raft-kv-applications(7)"},
	{" bgrewriteaof bgsave lastsave save ", "every acknowledged write is on disk already; 'raftctl backup' makes a copy"},
	{" waitaof ", "every acknowledged write is already on the disks of a quorum, so there is nothing to wait for"},
	{" increx ", "use MULTI with INCR and EXPIRE NX"},
	{" psync replconf sync ", "'raftctl backup' and 'raftctl export' copy the data, and 'raftctl member' adds a replica"},
	{" failover replicaof slaveof role ", "'raftctl' shows and changes the members, see raftctl(1)"},
	{" sentinel ", "raft-kv needs no Sentinel: the bridge finds the leader. Connect to it as to a single Redis server"},
	{" shutdown ", "use systemctl to stop the bridge"},
	{" move swapdb ", "keys cannot change their database; read the values, and write them there"},
	{" dump migrate restore restore-asking ", "read the value and write it with SET"},
	{" lcs sort sort_ro ", "read the values and do this in the client"},
	{" debug module pfselftest ", "raft-kv has no such command; 'raftctl status' shows the cluster"},
	{" spublish ssubscribe sunsubscribe ", "use PUBLISH and SUBSCRIBE"},
	{" eval_ro evalsha_ro fcall fcall_ro function ", "there are no functions; use MULTI, or SET with IFEQ"},
	{" client|caching client|getredir client|tracking client|trackinginfo ",
	 "raft-kv keeps no list of the keys that a client has read; use RAFT.WATCH to follow changes"},
	{" client|kill client|pause client|unblock client|unpause ",
	 "a connection cannot control other connections; close it in the client that opened it"},
	{" client|reply ", "read the reply to each command; several commands can be sent before their replies are read"},
	{" command|docs command|getkeysandflags ", "raft-redis(7) describes the commands"},
	{" config|rewrite ", "settings are in raft.conf, see raft.conf(5)"},
	{" latency|doctor latency|graph ", "metrics show how long requests take, see raft.conf(5)"},
	{" memory|doctor memory|malloc-stats memory|purge memory|stats ", "INFO shows how much memory the data take"},
	{" object|refcount ", "raft-kv does not count references; MEMORY USAGE shows the size of a key"},
	{" pubsub|shardchannels pubsub|shardnumsub ", "use PUBSUB CHANNELS and PUBSUB NUMSUB"},
	{" script|debug script|kill ", "there is no Lua; see SCRIPTS in raft-redis(7)"},
};
#define N_UNSUPPORTED (sizeof unsupported / sizeof unsupported[0])

/* Redis's ACL categories. A command belongs to one if it has one of its flags, or names it in its row. */
static const struct {
	const char *name;
	uint16_t flags;
	enum resp_category category;
} categories[] = {
	{"admin", .flags = RESP_ADMIN},
	{"connection", .category = RESP_CATEGORY_CONNECTION},
	{"dangerous", .flags = RESP_ADMIN | RESP_DANGEROUS},
	{"fast", .flags = RESP_FAST},
	{"keyspace", .category = RESP_CATEGORY_KEYSPACE},
	{"pubsub", .flags = RESP_PUBSUB},
	{"read", .flags = RESP_READ},
	{"scripting", .category = RESP_CATEGORY_SCRIPTING},
	{"string", .category = RESP_CATEGORY_STRING},
	{"transaction", .category = RESP_CATEGORY_TRANSACTION},
	{"write", .flags = RESP_WRITE},
};
#define N_CATEGORIES (sizeof categories / sizeof categories[0])
#define COMMAND_COST_NS 2000u /* estimated nanoseconds to describe a command */
#define SHOWN_SIZE_MAX 128u   /* An error message quotes at most this many bytes of a request, as in Redis. */
#define NAME_SIZE_MAX 32u
#define WHOLE_NAME_SIZE_MAX (2u * NAME_SIZE_MAX + 1u)

/* Lookup --------------------------------------------------------------------------------------------------- */

/* Copies the word in lowercase and returns its size. Returns 0 if the word is too long or contains a space or control character. */
static size_t lower(const struct bytes *word, char *buf, size_t capacity)
{
	if (word->size == 0 || word->size >= capacity)
		return 0;
	for (size_t k = 0; k < word->size; k++) {
		uint8_t c = word->data[k];
		if (c <= ' ')
			return 0;
		buf[k] = (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
	}
	buf[word->size] = '\0';
	return word->size;
}

static const struct resp_command *find(const char *name)
{
	size_t first = 0, end = N_COMMANDS;
	while (first < end) {
		size_t middle = (first + end) / 2;
		int order = strcmp(name, resp_commands[middle].name);
		if (order == 0)
			return &resp_commands[middle];
		if (order < 0)
			end = middle;
		else
			first = middle + 1;
	}
	return NULL;
}

/* Builds the lookup key "name" or "name|part" in lowercase. Returns false if the words cannot be a command's name. */
static bool whole_name(const struct bytes *name, const struct bytes *part, char text[WHOLE_NAME_SIZE_MAX])
{
	size_t size = lower(name, text, NAME_SIZE_MAX);
	if (size == 0 || memchr(text, '|', size) != NULL)
		return false;
	if (part == NULL)
		return true;
	text[size] = '|';
	return lower(part, text + size + 1, NAME_SIZE_MAX) > 0;
}

const struct resp_command *resp_command_find(const struct bytes *words, uint32_t n)
{
	char text[WHOLE_NAME_SIZE_MAX];
	const struct resp_command *command = whole_name(words, NULL, text) ? find(text) : NULL;
	if (command == NULL || (command->flags & RESP_CONTAINER) == 0 || n == 1)
		return command;
	return whole_name(words, &words[1], text) ? find(text) : NULL;
}

bool resp_has_arity(const struct resp_command *command, uint32_t n)
{
	return command->arity >= 0 ? n == (uint32_t)command->arity : n >= (uint32_t)-command->arity;
}

/* Returns the number of subcommands, which directly follow the command in the table. */
static size_t count_parts(const struct resp_command *command)
{
	size_t n = 0;
	while ((command->flags & RESP_CONTAINER) != 0 && strchr(command[n + 1].name, '|') != NULL)
		n++;
	return n;
}

/* Each name in `names` must be surrounded by spaces. */
static bool is_among(const char *names, const char *name)
{
	size_t size = strlen(name);
	for (const char *at = names; (at = strstr(at, name)) != NULL; at += size)
		if (at[-1] == ' ' && at[size] == ' ')
			return true;
	return false;
}

/* Returns the advice for an unsupported command, or NULL. `name` must be lowercase. */
static const char *find_unsupported(const char *name)
{
	for (size_t k = 0; k < N_UNSUPPORTED; k++)
		if (is_among(unsupported[k].names, name))
			return unsupported[k].text;
	return NULL;
}

static int shown_size(const struct bytes *word, size_t max)
{
	return (int)(word->size < max ? word->size : max);
}

/* Replies to HELP, or rejects a subcommand. The error begins with the same words as Redis's error, because clients recognise those words
 * and continue without the subcommand. */
static void answer_unknown_part(struct resp_call *call, const struct resp_command *command)
{
	const struct bytes part = {call->words[1].data, (size_t)shown_size(&call->words[1], SHOWN_SIZE_MAX)};
	char name[WHOLE_NAME_SIZE_MAX], capitals[NAME_SIZE_MAX] = "";
	const char *advice = whole_name(call->words, &part, name) ? find_unsupported(name) : NULL;
	for (size_t k = 0; command->name[k] != '\0'; k++)
		capitals[k] = (char)(command->name[k] - ('a' - 'A'));
	if (advice != NULL)
		resp_fail(call, "ERR unknown subcommand '%.*s': %s", RESP_WORD(&part), advice);
	else if (!resp_is(&part, "help"))
		resp_fail(call, "ERR unknown subcommand '%.*s'. Try %s HELP.", RESP_WORD(&part), capitals);
	if (resp_has_failed(call))
		return;
	size_t n = count_parts(command);
	resp_put_array(&call->reply, n + 1);
	resp_put_simple(&call->reply, "raft-redis(7) describes these:");
	for (size_t k = 1; k <= n; k++)
		resp_put_simple(&call->reply, strchr(command[k].name, '|') + 1);
}

static void reject_unknown(struct resp_call *call)
{
	char words[SHOWN_SIZE_MAX + 8] = "";
	size_t size = 0;
	for (uint32_t k = 1; k < call->n && size < SHOWN_SIZE_MAX; k++)
		size += (size_t)snprintf(words + size, sizeof words - size, "'%.*s' ", shown_size(&call->words[k], SHOWN_SIZE_MAX - size),
					 (const char *)call->words[k].data);
	resp_fail(call, "ERR unknown command '%.*s', with args beginning with: %s", shown_size(call->words, SHOWN_SIZE_MAX),
		  (const char *)call->words->data, words);
}

/* Clients send these subcommands when they connect, to learn what the server offers, and work without them. redis_exporter likewise tries
 * PFCOUNT on each string that it measures. A program that really uses HyperLogLogs is recorded for its PFADD. */
static bool is_probe(const struct resp_call *call)
{
	char name[WHOLE_NAME_SIZE_MAX];
	if (call->n == 2 && resp_is(call->words, "pfcount"))
		return true;
	return call->n > 1 && whole_name(call->words, &call->words[1], name) &&
	       is_among(" client|capa client|maint_notifications command|docs sentinel|masters ", name);
}

/* An unknown name is recorded only if it looks like a command, and never with its arguments, which may be secret. An inline request may be
 * the second line of a value, so its name is recorded only if Redis has such a command. */
static void record_unknown(struct resp_call *call, bool has_part, const char *advice)
{
	char name[WHOLE_NAME_SIZE_MAX];
	bool is_name = whole_name(call->words, has_part ? &call->words[1] : NULL, name) &&
		       strspn(name, "abcdefghijklmnopqrstuvwxyz._-|") == strlen(name) &&
		       strlen(name) < sizeof call->resp->rejections[0].name;
	advice = has_part && is_name ? find_unsupported(name) : advice;
	bool may_be_value = advice == NULL && call->resp->line.len > 0;
	resp_record_rejection(call->resp, call->client, is_name && !may_be_value ? name : "unknown",
			      advice != NULL ? advice : "raft-kv has no such command");
}

void resp_answer_unknown(struct resp_call *call)
{
	char name[WHOLE_NAME_SIZE_MAX];
	const struct resp_command *container = resp_command_find(call->words, 1);
	const char *advice = whole_name(call->words, NULL, name) ? find_unsupported(name) : NULL;
	resp_add_cost(call, 1500);
	if (resp_is(call->words, "put delete cas status help txn range count hold release"))
		advice = "this connection uses the Redis protocol, because it began with a Redis command; reconnect to use the line "
			 "protocol";
	if (container != NULL)
		answer_unknown_part(call, container);
	else if (resp_is(call->words, "post host:"))
		call->last = true; /* A malicious web page can make a browser send HTTP here. That gets no reply. */
	else if (advice != NULL)
		resp_fail(call, "UNSUPPORTED '%s' is not supported: %s", name, advice);
	else
		reject_unknown(call);
	if (resp_has_failed(call) && !is_probe(call))
		record_unknown(call, container != NULL, advice);
}

bool resp_is_command(const uint8_t *word, size_t size, bool is_partial)
{
	char name[NAME_SIZE_MAX];
	for (size_t k = 0; k < size; k++)
		if ((word[k] < 'A' || word[k] > 'Z') && word[k] != '.')
			return false;
	if (lower(&(struct bytes){word, size}, name, sizeof name) == 0)
		return false;
	if (!is_partial)
		return find(name) != NULL || find_unsupported(name) != NULL;
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (strncmp(resp_commands[k].name, name, size) == 0)
			return true;
	for (size_t k = 0; k < N_UNSUPPORTED; k++)
		for (const char *at = unsupported[k].names; (at = strstr(at, name)) != NULL; at += size)
			if (at[-1] == ' ')
				return true;
	return false;
}

/* COMMAND -------------------------------------------------------------------------------------------------- */

static bool is_part(const struct resp_command *command)
{
	return strchr(command->name, '|') != NULL;
}

static void write_flags(struct resp_writer *reply, uint16_t flags)
{
	static const struct {
		uint16_t flag;
		const char *name;
	} names[] = {
		{RESP_WRITE, "write"},	 {RESP_READ, "readonly"},   {RESP_FAST, "fast"},	 {RESP_ADMIN, "admin"},
		{RESP_PUBSUB, "pubsub"}, {RESP_NO_AUTH, "no_auth"}, {RESP_NO_MULTI, "no_multi"},
	};
	uint32_t mark = resp_mark(reply);
	size_t n = 0;
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
		if ((flags & names[k].flag) == 0)
			continue;
		resp_put_simple(reply, names[k].name);
		n++;
	}
	resp_put_before(reply, mark, resp_put_set, n);
}

static void write_command(struct resp_writer *reply, const struct resp_command *command)
{
	resp_put_array(reply, 10);
	resp_put_text(reply, command->name);
	resp_put_integer(reply, command->arity);
	write_flags(reply, command->flags);
	resp_put_integer(reply, command->first_key);
	resp_put_integer(reply, command->last_key);
	resp_put_integer(reply, command->key_step);
	resp_put_set(reply, 0);	  /* ACL categories */
	resp_put_array(reply, 0); /* command tips */
	resp_put_array(reply, 0); /* key specifications */
	size_t n = count_parts(command);
	resp_put_array(reply, n);
	for (size_t k = 1; k <= n; k++)
		write_command(reply, &command[k]);
}

static size_t count_commands(void)
{
	size_t n = 0;
	for (size_t k = 0; k < N_COMMANDS; k++)
		n += !is_part(&resp_commands[k]);
	return n;
}

void resp_command_all(struct resp_call *call)
{
	resp_add_cost(call, N_COMMANDS * COMMAND_COST_NS);
	resp_put_array(&call->reply, count_commands());
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (!is_part(&resp_commands[k]))
			write_command(&call->reply, &resp_commands[k]);
}

void resp_command_count(struct resp_call *call)
{
	resp_add_cost(call, 10 * N_COMMANDS);
	resp_put_integer(&call->reply, (int64_t)count_commands());
}

void resp_command_info(struct resp_call *call)
{
	if (call->n == 2) {
		resp_command_all(call);
		return;
	}
	resp_add_cost(call, (uint64_t)call->n * COMMAND_COST_NS);
	resp_put_array(&call->reply, call->n - 2);
	for (uint32_t k = 2; k < call->n; k++) {
		const struct resp_command *command = resp_command_find(&call->words[k], 1);
		if (command != NULL)
			write_command(&call->reply, command);
		else
			resp_put_null(&call->reply);
	}
}

static bool has_category(const struct resp_command *command, const struct bytes *category)
{
	if (resp_is(category, "slow"))
		return (command->flags & RESP_FAST) == 0;
	for (size_t k = 0; k < N_CATEGORIES; k++) {
		bool is_named = command->category != RESP_CATEGORY_NONE && command->category == categories[k].category;
		if (resp_is(category, categories[k].name))
			return is_named || (command->flags & categories[k].flags) != 0;
	}
	return false;
}

/* COMMAND LIST [FILTERBY PATTERN pattern | ACLCAT category | MODULE name] */
void resp_command_list(struct resp_call *call)
{
	enum { ALL, PATTERN, CATEGORY, MODULE } filter = ALL;
	struct resp_glob *glob = &call->resp->glob;
	size_t n = 0;
	if (call->n == 5 && resp_is(&call->words[2], "filterby"))
		filter = resp_choice(&call->words[3], "pattern aclcat module");
	if (call->n > 2 && filter == ALL)
		resp_syntax_error(call);
	if (resp_has_failed(call) || (filter == PATTERN && !resp_check_short_pattern(call, &call->words[4], true)))
		return;
	resp_add_cost(call, N_COMMANDS * COMMAND_COST_NS);
	for (const struct resp_command *command = resp_commands; command < resp_commands + N_COMMANDS; command++) {
		if (filter == MODULE || (filter == CATEGORY && !has_category(command, &call->words[4])) ||
		    (filter == PATTERN && !resp_glob_matches(glob, (const uint8_t *)command->name, strlen(command->name))))
			continue;
		resp_put_text(&call->reply, command->name);
		n++;
	}
	resp_put_before(&call->reply, call->reply_at, resp_put_array, n);
}

static void write_keys(struct resp_call *call, const struct bytes *first, int64_t n, uint32_t step)
{
	resp_put_array(&call->reply, (size_t)n);
	for (int64_t k = 0; k < n; k++)
		resp_put_string(&call->reply, first[k * step].data, first[k * step].size);
}

/* Replies with the keys of a command in which words[at] gives the number of keys. The first key is the next word, and the keys are
 * `step` words apart. */
static void write_counted_keys(struct resp_call *call, const struct bytes *words, uint32_t n, uint32_t at, uint32_t step)
{
	int64_t n_keys;
	if (!kv_integer_parse(words[at].data, words[at].size, &n_keys) || n_keys < 0 || n_keys > (n - at - 1) / step)
		n_keys = 0;
	write_keys(call, &words[at + 1], n_keys, step);
}

void resp_command_getkeys(struct resp_call *call)
{
	const struct bytes *words = call->words + 2;
	uint32_t n = call->n - 2;
	const struct resp_command *command = resp_command_find(words, n);
	if (command == NULL)
		resp_fail(call, "ERR Invalid command specified");
	else if (command->first_key == 0 && !resp_is(words, "eval evalsha msetex"))
		resp_fail(call, "ERR The command has no key arguments");
	else if (!resp_has_arity(command, n))
		resp_fail(call, "ERR Invalid number of arguments specified for command");
	else if (command->run == resp_msetex)
		write_counted_keys(call, words, n, 1, 2);
	else if (command->first_key == 0)
		write_counted_keys(call, words, n, 2, 1);
	else
		write_keys(call, &words[command->first_key], (resp_last_key(command, n) - command->first_key) / command->key_step + 1,
			   command->key_step);
}
