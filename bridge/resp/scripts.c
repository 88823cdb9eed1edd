/*
 * EVAL, EVALSHA, SCRIPT. There is no Lua here. The scripts of common libraries for locks and caches are known, each by a digest of its text
 * without comments, blanks and the case of letters: versions of a library differ in these. Each is a transaction, most compare tokens.
 */
#include "bridge/resp/options.h"

#include "bridge/resp/sha1.h"
#include "kv/number.h"

#include <endian.h>
#include <string.h>

#define SCRIPT_SIZE_MAX 4096u

enum script {
	SCRIPT_NONE,
	SCRIPT_TAKE,		   /* SET key token NX PX time */
	SCRIPT_TAKE_ALL,	   /* the same for several keys, all or none: how many */
	SCRIPT_TAKE_AGAIN,	   /* the same, also if the value begins with the token */
	SCRIPT_EXTEND,		   /* if the value is the token: another time, in milliseconds */
	SCRIPT_EXTEND_SECONDS,	   /* in seconds */
	SCRIPT_EXTEND_BY,	   /* so much more time */
	SCRIPT_EXTEND_OR_TAKE,	   /* or if there is no such key */
	SCRIPT_EXTEND_EACH,	   /* each key whose value is the token: how many */
	SCRIPT_RENEW_ALL,	   /* if all values are the token: another time for all, how many */
	SCRIPT_RELEASE,		   /* if the value is the token: DEL */
	SCRIPT_RELEASE_OR_MISSING, /* the same, and -1 if there is no such key */
	SCRIPT_RELEASE_EACH,	   /* each key whose value is the token: how many */
	SCRIPT_RELEASE_ALL,	   /* all keys if all values are the token: OK or null */
	SCRIPT_SHORTEST_TTL,	   /* if all values are the token */
	SCRIPT_TAKE_SECONDS,	   /* SETEX if there is no such key */
	SCRIPT_TAKE_OR_EXTEND, /* SET key token PX time, if the value is the token, or with "yes" if there is no such key */
	SCRIPT_SHOW,	       /* the value and its time */
	SCRIPT_COUNT,	       /* INCRBY */
	SCRIPT_COUNT_PRESENT, /* the same, if there is such a key */
	/* @sesamecare-oss/redlock has the number of a database before the token. Its scripts use the present one if there is no other. */
	SCRIPT_SELECT_TAKE_ALL,
	SCRIPT_SELECT_RENEW_ALL,
	SCRIPT_SELECT_RELEASE_EACH,
	/* Symfony has a time and then the token as arguments. Its locks are sorted sets for Redis. */
	SCRIPT_SYMFONY_TIME, /* whether scripts may ask for the time */
	SCRIPT_SYMFONY_TAKE,
	SCRIPT_SYMFONY_EXTEND,
	SCRIPT_SYMFONY_TEST,
	SCRIPT_SYMFONY_RELEASE,
	N_SCRIPTS,
};

/* The first eight bytes of the SHA-1 of a text that `simplify` has made. */
static const struct {
	uint64_t digest;
	enum script script;
} known[] = {
	/* The release of the Redlock description, as copies of it have it. */
	{0x436c6eb9061c0fd6, SCRIPT_RELEASE},
	{0x32d6fd580cdceb6f, SCRIPT_RELEASE},
	{0x6860965434801599, SCRIPT_RELEASE},
	{0xcfd54fae42efe588, SCRIPT_RELEASE},
	{0x176c4cdf6099774b, SCRIPT_EXTEND},
	{0x8562ab51ecc585c5, SCRIPT_EXTEND},
	{0x8d5c9bebd5f6232d, SCRIPT_EXTEND_SECONDS},
	{0x5d2d39138ab56145, SCRIPT_EXTEND_SECONDS},
	{0xab598d8e2ae31e26, SCRIPT_TAKE},
	{0x211f55177ed7d101, SCRIPT_TAKE},
	/* redis-py */
	{0x1f37489385113287, SCRIPT_RELEASE},
	{0x549c5774470b9ecc, SCRIPT_EXTEND_BY},
	{0xadd55a5216bb8b2a, SCRIPT_EXTEND},
	/* node-redlock */
	{0xf14c4d39c6b54ea9, SCRIPT_TAKE_ALL},
	{0xfc85e1c73468e80d, SCRIPT_RELEASE_EACH},
	{0x436aef7398e1893f, SCRIPT_RENEW_ALL},
	/* @sesamecare-oss/redlock */
	{0x2d6133b25d69954d, SCRIPT_SELECT_TAKE_ALL},
	{0x9f8cc32d266f44c6, SCRIPT_SELECT_RENEW_ALL},
	{0x1b32c90b3761e900, SCRIPT_SELECT_RELEASE_EACH},
	/* redis-semaphore: Mutex */
	{0x5da8caccece477fa, SCRIPT_RELEASE},
	{0x14619301787c6360, SCRIPT_EXTEND},
	/* go-redsync */
	{0x08e2de7fbde503fa, SCRIPT_RELEASE_OR_MISSING},
	{0xe68009d59ef1782f, SCRIPT_EXTEND_OR_TAKE},
	/* bsm/redislock */
	{0x6f68ae02ec91db27, SCRIPT_TAKE_AGAIN},
	{0x971f0bc95094da6a, SCRIPT_EXTEND_EACH},
	{0xaa72f0ba0d167479, SCRIPT_RELEASE_ALL},
	{0xdfff54b8cfc11f69, SCRIPT_SHORTEST_TTL},
	/* redlock-rb */
	{0x0a6931d742e88fa0, SCRIPT_TAKE_OR_EXTEND},
	{0x31ad5e3b6cf1b7e8, SCRIPT_SHOW},
	/* Laravel: Cache::add */
	{0xc3d81cfd3d4fa75b, SCRIPT_TAKE_SECONDS},
	/* django-redis: incr */
	{0x1c1d9dfdbb2aa772, SCRIPT_COUNT_PRESENT},
	{0x54c59373884bb9b0, SCRIPT_COUNT},
	/* Symfony Lock. Some versions ask Redis for the time, others send the client's. */
	{0xcb31872f10b3006a, SCRIPT_SYMFONY_TIME},
	{0x7ec19831d5aca053, SCRIPT_SYMFONY_TAKE},
	{0xa64aeccf7bc9166e, SCRIPT_SYMFONY_TAKE},
	{0xccf92a189cc356fe, SCRIPT_SYMFONY_EXTEND},
	{0x1fe5fcf5c8aa27c6, SCRIPT_SYMFONY_EXTEND},
	{0xaa42813f8b17044f, SCRIPT_SYMFONY_TEST},
	{0x6cb7533d6c65078b, SCRIPT_SYMFONY_TEST},
	{0xc40b57deeb3e452c, SCRIPT_SYMFONY_RELEASE},
};

/* What a script is as steps. */
static const struct plan {
	uint8_t operation, condition, form;
	uint8_t n_arguments; /* the token is the first, a time the last */
	bool several;	     /* all keys; otherwise only the first */
	bool all;	     /* if the condition holds for all */
	uint8_t n_skipped;   /* arguments before the token */
} plans[N_SCRIPTS] = {
	[SCRIPT_TAKE] = {KV_STEP_PUT, KV_IF_ABSENT, FORM_SET, 2, false, false, 0},
	[SCRIPT_TAKE_ALL] = {KV_STEP_PUT, KV_IF_ABSENT, FORM_COUNT, 2, true, true, 0},
	[SCRIPT_TAKE_AGAIN] = {KV_STEP_PUT, KV_IF_BEGINS | KV_OR_ABSENT, FORM_SET, 3, true, true, 0},
	[SCRIPT_EXTEND] = {KV_STEP_EXPIRE, KV_IF_EQUAL, FORM_FLAG, 2, false, false, 0},
	[SCRIPT_EXTEND_SECONDS] = {KV_STEP_EXPIRE, KV_IF_EQUAL, FORM_FLAG, 2, false, false, 0},
	[SCRIPT_EXTEND_BY] = {KV_STEP_EXPIRE, KV_IF_EQUAL, FORM_FLAG, 2, false, false, 0},
	[SCRIPT_EXTEND_OR_TAKE] = {KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, FORM_FLAG, 2, false, false, 0},
	[SCRIPT_EXTEND_EACH] = {KV_STEP_EXPIRE, KV_IF_EQUAL, FORM_COUNT, 2, true, false, 0},
	[SCRIPT_RENEW_ALL] = {KV_STEP_PUT, KV_IF_EQUAL, FORM_COUNT, 2, true, true, 0},
	[SCRIPT_RELEASE] = {KV_STEP_DELETE, KV_IF_EQUAL, FORM_FLAG, 1, false, false, 0},
	[SCRIPT_RELEASE_OR_MISSING] = {KV_STEP_DELETE, KV_IF_EQUAL, FORM_FLAG_OR_MISSING, 1, false, false, 0},
	[SCRIPT_RELEASE_EACH] = {KV_STEP_DELETE, KV_IF_EQUAL, FORM_COUNT, 1, true, false, 0},
	[SCRIPT_RELEASE_ALL] = {KV_STEP_DELETE, KV_IF_EQUAL, FORM_SET, 1, true, true, 0},
	[SCRIPT_SHORTEST_TTL] = {KV_STEP_GET, KV_IF_EQUAL, FORM_SHORTEST_TTL, 1, true, true, 0},
	[SCRIPT_TAKE_SECONDS] = {KV_STEP_PUT, KV_IF_ABSENT, FORM_SET, 2, false, false, 0},
	[SCRIPT_TAKE_OR_EXTEND] = {KV_STEP_PUT, KV_IF_EQUAL, FORM_SET, 2, false, false, 0},
	[SCRIPT_SHOW] = {KV_STEP_GET, KV_IF_ANY, FORM_VALUE_PTTL, 0, false, false, 0},
	[SCRIPT_COUNT] = {KV_STEP_ADD, KV_IF_ANY, FORM_COUNTER, 1, false, false, 0},
	[SCRIPT_COUNT_PRESENT] = {KV_STEP_ADD, KV_IF_PRESENT, FORM_COUNTER, 1, false, false, 0},
	[SCRIPT_SELECT_TAKE_ALL] = {KV_STEP_PUT, KV_IF_ABSENT, FORM_COUNT, 2, true, true, .n_skipped = 1},
	[SCRIPT_SELECT_RENEW_ALL] = {KV_STEP_PUT, KV_IF_EQUAL, FORM_COUNT, 2, true, true, .n_skipped = 1},
	[SCRIPT_SELECT_RELEASE_EACH] = {KV_STEP_DELETE, KV_IF_EQUAL, FORM_COUNT, 1, true, false, .n_skipped = 1},
	[SCRIPT_SYMFONY_TAKE] = {KV_STEP_PUT, KV_IF_EQUAL | KV_OR_ABSENT, FORM_TRUE, 2, .n_skipped = 1},
	[SCRIPT_SYMFONY_EXTEND] = {KV_STEP_EXPIRE, KV_IF_EQUAL, FORM_TRUE, 2, .n_skipped = 1},
	[SCRIPT_SYMFONY_TEST] = {KV_STEP_GET, KV_IF_EQUAL, FORM_TRUE, 1, .n_skipped = 1},
	[SCRIPT_SYMFONY_RELEASE] = {KV_STEP_DELETE, KV_IF_EQUAL, FORM_TRUE, 1, false, false, 0},
};

/* Recognising ---------------------------------------------------------------------------------------------- */

/* Without comments, blanks and semicolons; small letters; one kind of quotes. */
static size_t simplify(const uint8_t *text, size_t size, uint8_t *buf)
{
	size_t n = 0;
	for (size_t k = 0; k < size; k++) {
		uint8_t c = text[k];
		if (c == '-' && k + 1 < size && text[k + 1] == '-') {
			while (k < size && text[k] != '\n')
				k++;
			continue;
		}
		if (c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == ';')
			continue;
		buf[n++] = c == '\'' ? '"' : c >= 'A' && c <= 'Z' ? c | 0x20 : c;
	}
	return n;
}

static enum script recognise(const struct line_word *text)
{
	uint8_t simple[SCRIPT_SIZE_MAX], digest[SHA1_SIZE];
	uint64_t begin;
	if (text->size > SCRIPT_SIZE_MAX)
		return SCRIPT_NONE;
	sha1(simple, simplify(text->data, text->size, simple), digest);
	memcpy(&begin, digest, sizeof begin);
	for (size_t k = 0; k < sizeof known / sizeof known[0]; k++)
		if (known[k].digest == be64toh(begin))
			return known[k].script;
	return SCRIPT_NONE;
}

static void write_hex(const uint8_t *digest, char *buf)
{
	for (size_t k = 0; k < SHA1_SIZE; k++) {
		buf[2 * k] = "0123456789abcdef"[digest[k] >> 4];
		buf[2 * k + 1] = "0123456789abcdef"[digest[k] & 15];
	}
	buf[2 * SHA1_SIZE] = '\0';
}

/* Scripts that were seen are found by the SHA-1 of their text. */
static enum script find_seen(const struct resp *resp, const struct line_word *name)
{
	for (size_t k = 0; k < RESP_SCRIPTS; k++)
		if (resp->scripts[k].script != SCRIPT_NONE && resp_is(name, resp->scripts[k].name))
			return (enum script)resp->scripts[k].script;
	return SCRIPT_NONE;
}

/* The script, whose SHA-1 is known from now on. SCRIPT_NONE: the reply is written. */
static enum script learn(struct resp_call *call, const struct line_word *text, char *ret_name)
{
	struct resp *resp = call->resp;
	uint8_t digest[SHA1_SIZE];
	enum script script = recognise(text);
	if (script == SCRIPT_NONE) {
		resp_put_error(
			&call->reply,
			"UNSUPPORTED only scripts of common libraries are known, see raft-redis(7); use MULTI, or SET "
			"and DELEX with IFEQ");
		return script;
	}
	sha1(text->data, text->size, digest);
	write_hex(digest, ret_name);
	if (find_seen(resp, &(struct line_word){(const uint8_t *)ret_name, strlen(ret_name)}) == SCRIPT_NONE) {
		struct resp_script *seen = &resp->scripts[resp->n_scripts++ % RESP_SCRIPTS];
		seen->script = (uint8_t)script;
		memcpy(seen->name, ret_name, sizeof seen->name);
	}
	return script;
}

/* Running -------------------------------------------------------------------------------------------------- */

static void set_condition(struct kv_step *step, uint8_t condition, const struct line_word *arguments)
{
	uint8_t kind = condition & (uint8_t)~KV_OR_ABSENT;
	int64_t size;
	step->condition = condition;
	if (kind != KV_IF_EQUAL && kind != KV_IF_BEGINS)
		return;
	step->wanted = arguments[0].data;
	step->wanted_size = (uint32_t)arguments[0].size;
	/* The token is the first part of the value; its size is the second argument. */
	if (kind == KV_IF_BEGINS && kv_integer_parse(arguments[1].data, arguments[1].size, &size) && size >= 0 &&
	    (uint64_t)size < arguments[0].size)
		step->wanted_size = (uint32_t)size;
}

static void set_time(struct kv_step *step, enum script script, int64_t time)
{
	step->deadline = script == SCRIPT_EXTEND_BY ? KV_DEADLINE_LATER : KV_DEADLINE_AFTER;
	step->time = (uint64_t)time;
	if (time <= 0) { /* the key ends at once */
		step->deadline = KV_DEADLINE_AT;
		step->time = 0;
	}
	if (script == SCRIPT_EXTEND_BY)
		step->flags = KV_STEP_IF_DEADLINE;
}

/* A script looks at its time, or its number, only if its condition holds. */
static void refuse_argument(struct resp_call *call, const struct line_word *key, uint8_t condition,
			    const struct line_word *token, enum resp_form form)
{
	set_condition(resp_step(call, KV_STEP_GET, key), condition, token);
	call->form = (uint8_t)form;
}

static void run_count(struct resp_call *call, const struct plan *plan, const struct line_word *key,
		      const struct line_word *argument)
{
	int64_t number;
	if (!kv_integer_parse(argument->data, argument->size, &number)) {
		refuse_argument(call, key, plan->condition, argument, FORM_ARGUMENT_REFUSED);
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_ADD, key);
	step->first = number;
	step->condition = plan->condition;
	call->form = plan->form;
}

/* SET or SETEX after a condition of its own. */
static void run_take(struct resp_call *call, enum script script, const struct line_word *key,
		     const struct line_word *arguments, uint32_t n_arguments)
{
	const struct plan *plan = &plans[script];
	enum resp_time unit = script == SCRIPT_TAKE_SECONDS ? RESP_EX : RESP_PX;
	uint8_t condition = plan->condition;
	int64_t time;
	if (script == SCRIPT_TAKE_OR_EXTEND && n_arguments > 2 && arguments[2].size == 3 &&
	    memcmp(arguments[2].data, "yes", 3) == 0)
		condition |= KV_OR_ABSENT;
	if (!kv_integer_parse(arguments[1].data, arguments[1].size, &time) || !resp_time_is_valid(call, unit, time)) {
		refuse_argument(call, key, condition, arguments, FORM_ARGUMENT_REFUSED);
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_PUT, key);
	set_condition(step, condition, arguments);
	resp_set_value(call, step, &arguments[0]);
	set_time(step, script, unit == RESP_EX ? 1000 * time : time);
	call->form = plan->form;
}

static void run_script(struct resp_call *call, enum script script, const struct line_word *keys, uint32_t n_keys,
		       const struct line_word *arguments, uint32_t n_arguments)
{
	const struct plan *plan = &plans[script];
	bool timed = plan->operation == KV_STEP_PUT || plan->operation == KV_STEP_EXPIRE;
	int64_t time = 0;
	if (n_keys == 0 || n_arguments < (uint32_t)plan->n_skipped + plan->n_arguments) {
		resp_put_error(&call->reply, "ERR the script needs more keys or arguments");
		return;
	}
	arguments += plan->n_skipped;
	n_arguments -= plan->n_skipped;
	if (plan->operation == KV_STEP_ADD) {
		run_count(call, plan, &keys[0], &arguments[0]);
		return;
	}
	if (script == SCRIPT_TAKE_SECONDS || script == SCRIPT_TAKE_OR_EXTEND) {
		run_take(call, script, &keys[0], arguments, n_arguments);
		return;
	}
	const struct line_word *time_word = &arguments[plan->n_arguments - 1];
	bool extends = plan->operation == KV_STEP_EXPIRE && plan->form == FORM_FLAG;
	if (extends && !kv_integer_parse(time_word->data, time_word->size, &time)) {
		refuse_argument(call, &keys[0], KV_IF_EQUAL, &arguments[0], FORM_EXTEND_NO_TIME);
		return;
	}
	if (timed && !resp_integer(call, time_word, &time))
		return;
	if (script == SCRIPT_EXTEND_SECONDS && __builtin_mul_overflow(time, 1000, &time))
		time = INT64_MAX;
	if (extends && time > 0 && !resp_time_is_valid(call, RESP_PX, time)) {
		refuse_argument(call, &keys[0], KV_IF_EQUAL, &arguments[0], FORM_EXTEND_REFUSED);
		return;
	}
	if (timed && (time > 0 || plan->operation == KV_STEP_PUT) && !resp_time_is_valid(call, RESP_PX, time)) {
		resp_put_error(&call->reply, "ERR invalid expire time in script");
		return;
	}
	uint32_t n = plan->several ? n_keys : 1;
	bool checks = plan->all && n > 1;
	if (checks && call->in_exec) {
		resp_put_error(&call->reply,
			       "UNSUPPORTED a script on several keys is not possible between MULTI and EXEC");
		return;
	}
	for (uint32_t k = 0; checks && k < n; k++)
		set_condition(resp_step(call, KV_STEP_CHECK, &keys[k]), plan->condition, arguments);
	for (uint32_t k = 0; k < n; k++) {
		struct kv_step *step = resp_step(call, plan->operation, &keys[k]);
		if (!checks)
			set_condition(step, plan->condition, arguments);
		if (plan->operation == KV_STEP_PUT)
			resp_set_value(call, step, &arguments[0]);
		if (timed)
			set_time(step, script, time);
		if (script == SCRIPT_SHOW)
			step->flags = KV_STEP_VALUE;
		/* redis-py's third argument: the time replaces the old one. */
		if (script == SCRIPT_EXTEND_BY && n_arguments > 2 && !resp_is(&arguments[2], "0"))
			step->deadline = KV_DEADLINE_AFTER;
	}
	call->form = plan->form;
}

/* How many keys there are. False: that cannot be, and the reply is written. */
static bool read_n_keys(struct resp_call *call, uint32_t *ret_n)
{
	int64_t n;
	if (!resp_integer(call, &call->words[2], &n))
		return false;
	*ret_n = (uint32_t)n;
	if (n < 0)
		resp_put_error(&call->reply, "ERR Number of keys can't be negative");
	else if (n > (int64_t)call->n - 3)
		resp_put_error(&call->reply, "ERR Number of keys can't be greater than number of args");
	else
		return true;
	return false;
}

static void evaluate(struct resp_call *call, enum script script, uint32_t n_keys)
{
	const struct line_word *keys = call->words + 3;
	if (script == SCRIPT_SYMFONY_TIME)
		resp_put_integer(&call->reply, 1);
	else
		run_script(call, script, keys, n_keys, keys + n_keys, call->n - 3 - n_keys);
}

void resp_eval(struct resp_call *call)
{
	char name[2 * SHA1_SIZE + 1];
	uint32_t n_keys;
	if (!read_n_keys(call, &n_keys))
		return;
	enum script script = learn(call, &call->words[1], name);
	if (script != SCRIPT_NONE)
		evaluate(call, script, n_keys);
}

void resp_evalsha(struct resp_call *call)
{
	uint32_t n_keys;
	if (call->words[1].size != 2 * SHA1_SIZE) {
		resp_put_error(&call->reply, "NOSCRIPT No matching script. Please use EVAL.");
		return;
	}
	if (!read_n_keys(call, &n_keys))
		return;
	enum script script = find_seen(call->resp, &call->words[1]);
	if (script != SCRIPT_NONE)
		evaluate(call, script, n_keys);
	else
		resp_put_error(&call->reply, "NOSCRIPT No matching script. Please use EVAL.");
}

void resp_script_load(struct resp_call *call)
{
	char name[2 * SHA1_SIZE + 1];
	if (learn(call, &call->words[2], name) != SCRIPT_NONE)
		resp_put_text(&call->reply, name);
}

void resp_script_exists(struct resp_call *call)
{
	resp_put_array(&call->reply, call->n - 2);
	for (uint32_t k = 2; k < call->n; k++)
		resp_put_integer(&call->reply, find_seen(call->resp, &call->words[k]) != SCRIPT_NONE);
}

void resp_script_flush(struct resp_call *call)
{
	if (call->n > 3 || (call->n == 3 && !resp_is(&call->words[2], "sync") && !resp_is(&call->words[2], "async"))) {
		resp_put_error(&call->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
		return;
	}
	memset(call->resp->scripts, 0, sizeof call->resp->scripts);
	resp_put_simple(&call->reply, "OK");
}
