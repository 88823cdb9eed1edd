/* The command table (commands.def), the lookup of commands, and the COMMAND command. */
#include "bridge/resp/internal.h"

#include "kv/store/number.h"

#include <string.h>

#define COMMAND(name, run, arity, flags, first_key, last_key, key_step)                                                \
	{name, run, arity, flags, first_key, last_key, key_step},
const struct resp_command resp_commands[] = {
#include "bridge/resp/commands.def"
};
#undef COMMAND
#define N_COMMANDS (sizeof resp_commands / sizeof resp_commands[0])

/* Redis 7.0 commands that raft-kv lacks, with advice on what to use instead. Each name is surrounded by spaces. */
static const struct {
	const char *names;
	const char *text;
} refused[] = {
	{" blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem "
	 "lset ltrim rpop "
	 "rpoplpush rpush rpushx ",
	 "raft-kv has no lists; use a key for each element, or a value with all of them"},
	{" sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop "
	 "srandmember srem sscan "
	 "sunion sunionstore ",
	 "raft-kv has no sets; use a key for each member, and SCAN with MATCH"},
	{" bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount "
	 "zmpop zmscore "
	 "zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex "
	 "zremrangebyrank "
	 "zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore ",
	 "raft-kv has no sorted sets; use keys whose names have the order, and RAFT.SCAN"},
	{" hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hsetnx hstrlen "
	 "hvals ",
	 "raft-kv has no hashes; use a key for each field, or a value with all of them"},
	{" xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim ",
	 "raft-kv has no streams; use keys and RAFT.WATCH"},
	{" bitcount bitfield bitfield_ro bitop bitpos getbit setbit ",
	 "raft-kv has no bitmaps; use GETRANGE and SETRANGE"},
	{" geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch "
	 "geosearchstore "
	 "pfadd pfcount pfdebug pfmerge pfselftest ",
	 "raft-kv stores strings only"},
	{" acl ", "raft.conf says who can reach which keys, see [socket NAME] in raft.conf(5)"},
	{" bgrewriteaof bgsave lastsave save ",
	 "every acknowledged write is on disk already; 'raftctl backup' makes a copy"},
	{" failover replicaof slaveof psync replconf role sync ",
	 "'raftctl' shows and changes the members, see raftctl(1)"},
	{" sentinel ",
	 "raft-kv needs no Sentinel: the bridge finds the leader. Connect to it as to a single Redis server"},
	{" shutdown ", "systemctl stops the bridge"},
	{" move swapdb ", "there is one database"},
	{" dump migrate restore restore-asking ", "read the value and write it with SET"},
	{" lcs sort sort_ro ", "read the values and do this in the program"},
	{" debug module pfselftest ", "there is no such command here; 'raftctl status' shows the cluster"},
	{" spublish ssubscribe sunsubscribe ", "use PUBLISH and SUBSCRIBE"},
	{" eval_ro evalsha_ro fcall fcall_ro function ", "there are no functions; use MULTI, or SET with IFEQ"},
	{" client|caching client|getredir client|tracking client|trackinginfo ",
	 "raft-kv keeps no list of the keys that a client has read; use RAFT.WATCH to follow changes"},
	{" client|kill client|pause client|unblock client|unpause ",
	 "a connection cannot stop others; close the connection in the program that opened it"},
	{" client|reply ",
	 "read the reply to each command; several commands can be sent before their replies are read"},
	{" command|docs command|getkeysandflags ", "raft-redis(7) describes the commands"},
	{" config|rewrite ", "settings are in /etc/raft/raft.conf, see raft.conf(5)"},
	{" latency|doctor latency|graph latency|histogram ", "metrics show how long requests take, see raft.conf(5)"},
	{" memory|doctor memory|malloc-stats memory|purge memory|stats ", "INFO shows how much memory the data take"},
	{" object|refcount ", "raft-kv does not count references; MEMORY USAGE shows the size of a key"},
	{" pubsub|shardchannels pubsub|shardnumsub ", "use PUBSUB CHANNELS and PUBSUB NUMSUB"},
	{" script|debug script|kill ", "there is no Lua; see SCRIPTS in raft-redis(7)"},
};
#define N_REFUSED (sizeof refused / sizeof refused[0])

/* Redis's ACL categories. A command belongs to a category if it has the category's `flag` or appears in `names`. Each name in `names` is
 * surrounded by spaces. */
static const struct {
	const char *name;
	uint16_t flag;
	const char *names;
} categories[] = {
	{"admin", RESP_ADMIN, ""},
	{"connection", 0,
	 " auth client|getname client|id client|info client|list client|no-evict client|no-touch client|setinfo "
	 "client|setname command command|count command|getkeys command|info command|list echo hello ping quit readonly "
	 "readwrite reset select wait "},
	{"dangerous", RESP_ADMIN, " flushall flushdb info keys "},
	{"fast", RESP_FAST, ""},
	{"keyspace", 0,
	 " copy dbsize del exists expire expireat expiretime flushall flushdb keys object|encoding object|freq "
	 "object|idletime persist pexpire pexpireat pexpiretime pttl randomkey rename renamenx scan touch ttl "
	 "type unlink "},
	{"pubsub", RESP_PUBSUB, ""},
	{"read", RESP_READ, ""},
	{"scripting", 0, " eval evalsha script|exists script|flush script|load "},
	{"string", 0,
	 " append decr decrby delex delifeq digest get getdel getex getrange getset incr incrby incrbyfloat mget "
	 "mset msetex msetnx psetex set setex setnx setrange strlen substr "},
	{"transaction", 0, " discard exec multi unwatch watch "},
	{"write", RESP_WRITE, ""},
};
#define N_CATEGORIES (sizeof categories / sizeof categories[0])
#define COMMAND_EFFORT 2000u /* estimated nanoseconds to describe a command */
#define NAME_SIZE_MAX 32u
#define WHOLE_NAME_SIZE_MAX (2u * NAME_SIZE_MAX + 1u)

/* Lookup --------------------------------------------------------------------------------------------------- */

/* Copies the word in lowercase and returns its size. Returns 0 if the word is too long or contains a space or control character. */
static size_t lower(const struct line_word *word, char *buf, size_t capacity)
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
static bool whole_name(const struct line_word *name, const struct line_word *part, char text[WHOLE_NAME_SIZE_MAX])
{
	size_t size = lower(name, text, NAME_SIZE_MAX);
	if (size == 0 || memchr(text, '|', size) != NULL)
		return false;
	if (part == NULL)
		return true;
	text[size] = '|';
	return lower(part, text + size + 1, NAME_SIZE_MAX) > 0;
}

const struct resp_command *resp_command_find(const struct line_word *name, const struct line_word *part)
{
	char text[WHOLE_NAME_SIZE_MAX];
	return whole_name(name, part, text) ? find(text) : NULL;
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
static const char *find_refused(const char *name)
{
	for (size_t k = 0; k < N_REFUSED; k++)
		if (is_among(refused[k].names, name))
			return refused[k].text;
	return NULL;
}

/* Returns true for a command of the bridge's line protocol that a user may have typed here by mistake. */
static bool is_line_command(const char *name)
{
	static const char *const names[] = {"put", "delete", "cas",   "status", "help",
					    "txn", "range",  "count", "hold",	"release"};
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if (strcmp(name, names[k]) == 0)
			return true;
	return false;
}

const char *resp_missing_part(const struct line_word *name, const struct line_word *part)
{
	char text[WHOLE_NAME_SIZE_MAX];
	return whole_name(name, part, text) ? find_refused(text) : NULL;
}

bool resp_refuse(struct resp_call *call)
{
	char name[WHOLE_NAME_SIZE_MAX];
	const char *text = NULL;
	if (whole_name(&call->words[0], NULL, name))
		text = is_line_command(name) ? "this connection speaks Redis's protocol, because it began so; connect "
					       "again to type lines"
					     : find_refused(name);
	if (text != NULL)
		resp_put_error(&call->reply, "UNSUPPORTED '%s' is not supported: %s", name, text);
	return text != NULL;
}

bool resp_is_command(const uint8_t *word, size_t size, bool is_partial)
{
	char name[NAME_SIZE_MAX];
	for (size_t k = 0; k < size; k++)
		if ((word[k] < 'A' || word[k] > 'Z') && word[k] != '.')
			return false;
	if (lower(&(struct line_word){word, size}, name, sizeof name) == 0)
		return false;
	if (!is_partial)
		return find(name) != NULL || find_refused(name) != NULL;
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (strncmp(resp_commands[k].name, name, size) == 0)
			return true;
	for (size_t k = 0; k < N_REFUSED; k++)
		for (const char *at = refused[k].names; (at = strstr(at, name)) != NULL; at += size)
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
	size_t n = 0;
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		n += (flags & names[k].flag) != 0;
	resp_put_set(reply, n);
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if ((flags & names[k].flag) != 0)
			resp_put_simple(reply, names[k].name);
}

/* Returns the number of subcommands, which directly follow the command in the table. */
static size_t count_parts(const struct resp_command *command)
{
	size_t size = strlen(command->name), n = 0;
	const struct resp_command *first = command + 1, *end = resp_commands + N_COMMANDS;
	while ((command->flags & RESP_CONTAINER) != 0 && first + n < end &&
	       strncmp(first[n].name, command->name, size) == 0 && first[n].name[size] == '|')
		n++;
	return n;
}

void resp_write_help(struct resp_writer *reply, const struct resp_command *command)
{
	size_t n = count_parts(command);
	resp_put_array(reply, n + 1);
	resp_put_simple(reply, "raft-redis(7) describes these:");
	for (size_t k = 1; k <= n; k++)
		resp_put_simple(reply, strchr(command[k].name, '|') + 1);
}

static void write_parts(struct resp_writer *reply, const struct resp_command *command);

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
	write_parts(reply, command);
}

static void write_parts(struct resp_writer *reply, const struct resp_command *command)
{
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
	resp_spend(call, N_COMMANDS * COMMAND_EFFORT);
	resp_put_array(&call->reply, count_commands());
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (!is_part(&resp_commands[k]))
			write_command(&call->reply, &resp_commands[k]);
}

void resp_command_count(struct resp_call *call)
{
	resp_spend(call, 10 * N_COMMANDS);
	resp_put_integer(&call->reply, (int64_t)count_commands());
}

void resp_command_info(struct resp_call *call)
{
	if (call->n == 2) {
		resp_command_all(call);
		return;
	}
	resp_spend(call, (uint64_t)call->n * COMMAND_EFFORT);
	resp_put_array(&call->reply, call->n - 2);
	for (uint32_t k = 2; k < call->n; k++) {
		const struct resp_command *command = resp_command_find(&call->words[k], NULL);
		if (command != NULL)
			write_command(&call->reply, command);
		else
			resp_put_null(&call->reply);
	}
}

static bool has_category(const struct resp_command *command, const struct line_word *category)
{
	if (resp_is(category, "slow"))
		return (command->flags & RESP_FAST) == 0;
	for (size_t k = 0; k < N_CATEGORIES; k++)
		if (resp_is(category, categories[k].name))
			return (command->flags & categories[k].flag) != 0 ||
			       is_among(categories[k].names, command->name);
	return false;
}

/* `filter` points to the two arguments after FILTERBY, or is NULL. */
static bool is_shown(struct resp *resp, const struct resp_command *command, const struct line_word *filter)
{
	if (filter == NULL)
		return true;
	if (resp_is(&filter[0], "aclcat"))
		return has_category(command, &filter[1]);
	return resp_is(&filter[0], "pattern") &&
	       resp_glob_matches(&resp->glob, (const uint8_t *)command->name, strlen(command->name));
}

/* Validates the FILTERBY arguments. On failure, writes the error reply and returns false. */
static bool check_filter(struct resp_call *call)
{
	const struct line_word *words = call->words;
	if (call->n != 5 || !resp_is(&words[2], "filterby") ||
	    !(resp_is(&words[3], "aclcat") || resp_is(&words[3], "module") || resp_is(&words[3], "pattern"))) {
		resp_syntax_error(call);
		return false;
	}
	if (!resp_is(&words[3], "pattern"))
		return true;
	if (words[4].size <= KV_KEY_SIZE_MAX)
		return resp_check_pattern(call, &words[4], true);
	resp_put_error(&call->reply, "LIMIT the pattern is longer than 1024 bytes");
	return false;
}

void resp_command_list(struct resp_call *call)
{
	const struct line_word *filter = call->n == 5 ? &call->words[3] : NULL;
	size_t n = 0;
	if (call->n > 2 && !check_filter(call))
		return;
	resp_spend(call, N_COMMANDS * COMMAND_EFFORT);
	for (size_t k = 0; k < N_COMMANDS; k++)
		n += is_shown(call->resp, &resp_commands[k], filter);
	resp_put_array(&call->reply, n);
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (is_shown(call->resp, &resp_commands[k], filter))
			resp_put_text(&call->reply, resp_commands[k].name);
}

/* Replies with the keys of a command in which words[at] gives the number of keys. The first key is the next word, and the keys are
 * `step` words apart. */
static void write_counted_keys(struct resp_call *call, const struct line_word *words, uint32_t n, uint32_t at,
			       uint32_t step)
{
	int64_t n_keys;
	if (!kv_integer_parse(words[at].data, words[at].size, &n_keys) || n_keys < 0 || n_keys > (n - at - 1) / step)
		n_keys = 0;
	resp_put_array(&call->reply, (size_t)n_keys);
	for (uint32_t k = at + 1; n_keys-- > 0; k += step)
		resp_put_string(&call->reply, words[k].data, words[k].size);
}

void resp_command_getkeys(struct resp_call *call)
{
	const struct line_word *words = call->words + 2;
	uint32_t n = call->n - 2;
	const struct resp_command *command = resp_command_find(&words[0], NULL);
	if (command != NULL && (command->flags & RESP_CONTAINER) != 0)
		command = resp_command_find(&words[0], &words[1]);
	if (command == NULL) {
		resp_put_error(&call->reply, "ERR Invalid command specified");
		return;
	}
	bool is_script = command->run == resp_eval || command->run == resp_evalsha,
	     counts = is_script || command->run == resp_msetex;
	if (command->first_key == 0 && !counts) {
		resp_put_error(&call->reply, "ERR The command has no key arguments");
		return;
	}
	if (!resp_has_arity(command, n)) {
		resp_put_error(&call->reply, "ERR Invalid number of arguments specified for command");
		return;
	}
	if (counts) {
		write_counted_keys(call, words, n, is_script ? 2 : 1, is_script ? 1 : 2);
		return;
	}
	uint32_t first = (uint32_t)command->first_key, step = (uint32_t)command->key_step;
	uint32_t last = command->last_key < 0 ? n - 1 : (uint32_t)command->last_key;
	resp_put_array(&call->reply, (last - first) / step + 1);
	for (uint32_t k = first; k <= last; k += step)
		resp_put_string(&call->reply, words[k].data, words[k].size);
}
