/*
 * EVAL, EVALSHA and SCRIPT, without a Lua interpreter. The scripts of common libraries are recognised by a digest, and each is emulated
 * by a transaction. The digest ignores comments, whitespace and letter case, because library versions differ in those.
 */
#include "bridge/proxy/resp/scripts/scripts.h"

#include <endian.h>
#include <nettle/base16.h>
#include <nettle/sha1.h>
#include <nettle/version.h>

#define SCRIPT_SIZE_MAX 4096u
#define SHA1_HEX_SIZE BASE16_ENCODE_LENGTH((size_t)SHA1_DIGEST_SIZE)

/* The known scripts. A digest is the first eight bytes of the SHA-1 of the text after simplify(). */
static const struct {
	uint64_t digest;
	enum script script;
} known[] = {
	/* Widely copied variants of the scripts in Redis's Redlock documentation. */
	{0x436c6eb9061c0fd6, SCRIPT_RELEASE},
	{0x32d6fd580cdceb6f, SCRIPT_RELEASE},
	{0x6860965434801599, SCRIPT_RELEASE},
	{0xcfd54fae42efe588, SCRIPT_RELEASE},
	{0x176c4cdf6099774b, SCRIPT_EXTEND},
	{0x8562ab51ecc585c5, SCRIPT_EXTEND},
	{0x8d5c9bebd5f6232d, SCRIPT_EXTEND_SECONDS},
	{0x5d2d39138ab56145, SCRIPT_EXTEND_SECONDS},
	{0xab598d8e2ae31e26, SCRIPT_ACQUIRE},
	{0x211f55177ed7d101, SCRIPT_ACQUIRE},
	/* redis-py */
	{0x1f37489385113287, SCRIPT_RELEASE},
	{0x549c5774470b9ecc, SCRIPT_EXTEND_BY},
	{0xadd55a5216bb8b2a, SCRIPT_EXTEND},
	/* node-redlock */
	{0xf14c4d39c6b54ea9, SCRIPT_ACQUIRE_ALL},
	{0xfc85e1c73468e80d, SCRIPT_RELEASE_EACH},
	{0x436aef7398e1893f, SCRIPT_RENEW_ALL},
	/* @sesamecare-oss/redlock */
	{0x2d6133b25d69954d, SCRIPT_SELECT_ACQUIRE_ALL},
	{0x9f8cc32d266f44c6, SCRIPT_SELECT_RENEW_ALL},
	{0x1b32c90b3761e900, SCRIPT_SELECT_RELEASE_EACH},
	/* redis-semaphore: Mutex */
	{0x5da8caccece477fa, SCRIPT_RELEASE},
	{0x14619301787c6360, SCRIPT_EXTEND},
	/* go-redsync */
	{0x08e2de7fbde503fa, SCRIPT_RELEASE_OR_MISSING},
	{0xe68009d59ef1782f, SCRIPT_EXTEND_OR_ACQUIRE},
	/* bsm/redislock */
	{0x6f68ae02ec91db27, SCRIPT_REACQUIRE},
	{0x971f0bc95094da6a, SCRIPT_EXTEND_EACH},
	{0xaa72f0ba0d167479, SCRIPT_RELEASE_ALL},
	{0xdfff54b8cfc11f69, SCRIPT_SHORTEST_TTL},
	/* bsm/redislock 0.9.4 and 0.10 */
	{0x675290f8d7b9ee8b, SCRIPT_REACQUIRE},
	{0x3a001e53d6b93a79, SCRIPT_HOLDER_PTTL},
	{0x62639a06d9a47811, SCRIPT_REACQUIRE},
	{0x983c9e0d3f79f06d, SCRIPT_EXTEND_ALL},
	{0x7c228c7d9acaba8c, SCRIPT_RELEASE_ALL},
	/* redlock-rb */
	{0x0a6931d742e88fa0, SCRIPT_ACQUIRE_OR_EXTEND},
	{0x31ad5e3b6cf1b7e8, SCRIPT_SHOW},
	/* Laravel: Cache::add, and refresh() of a lock */
	{0xc3d81cfd3d4fa75b, SCRIPT_ACQUIRE_SECONDS},
	{0x701add8c77bf4a23, SCRIPT_EXTEND_OR_PERSIST},
	/* django-redis: incr */
	{0x1c1d9dfdbb2aa772, SCRIPT_COUNT_PRESENT},
	{0x54c59373884bb9b0, SCRIPT_COUNT},
	/* Symfony Lock. Some versions ask Redis for the time, others send the client's. */
	{0xcb31872f10b3006a, SCRIPT_SYMFONY_TIME},
	{0x7ec19831d5aca053, SCRIPT_SYMFONY_ACQUIRE},
	{0xa64aeccf7bc9166e, SCRIPT_SYMFONY_ACQUIRE},
	{0xccf92a189cc356fe, SCRIPT_SYMFONY_EXTEND},
	{0x1fe5fcf5c8aa27c6, SCRIPT_SYMFONY_EXTEND},
	{0xaa42813f8b17044f, SCRIPT_SYMFONY_TEST},
	{0x6cb7533d6c65078b, SCRIPT_SYMFONY_TEST},
	{0xc40b57deeb3e452c, SCRIPT_RELEASE_TRUE},
	/* warlock */
	{0x328387cb2acd12de, SCRIPT_RELEASE},
	{0x26297b8b97505105, SCRIPT_WARLOCK_TOUCH},
	/* Spring Integration: RedisLockRegistry */
	{0xa7ad552197e9f20f, SCRIPT_ACQUIRE_TRUE},
	{0x3387f32275b828f6, SCRIPT_EXTEND_TRUE},
	{0x6f8380057160e342, SCRIPT_RELEASE_TRUE},
	{0x395b585e352f2515, SCRIPT_RELEASE_TRUE},
	{0xdad66a336a1b002f, SCRIPT_RELEASE_AND_PUBLISH},
	{0x26f06985ea9b5ec2, SCRIPT_RELEASE_AND_PUBLISH},
	/* RedLock.net */
	{0x787de25de14ae66c, SCRIPT_REDLOCK_NET_EXTEND},
	/* aioredlock */
	{0xa97d9efb57782c76, SCRIPT_AIO_ACQUIRE},
	{0x4f8d7abd41f5a7ba, SCRIPT_AIO_RELEASE},
	{0x762b9ddbde5b597b, SCRIPT_AIO_TTL},
	/* Nextcloud */
	{0x065f88e210e054a3, SCRIPT_DECREMENT_PRESENT},
	{0x5a061b07d15afe18, SCRIPT_SWAP},
	{0xab28151cd88bbb7b, SCRIPT_DELETE_OTHER},
	{0xd9ddadf952da4f91, SCRIPT_EXTEND_SECONDS},
	/* the Python library "limits", which Flask-Limiter uses */
	{0xdcf9061a46c0dbb5, SCRIPT_LIMITS_INCREMENT},
	{0x07fb666ba80ab17d, SCRIPT_LIMITS_ADD},
	{0xa92965d77a122492, SCRIPT_CLEAR_KEY},
	/* the library rate-limit-redis, which is the Redis backend of express-rate-limit */
	{0x4c9aed8d2081e388, SCRIPT_EXPRESS_3},
	{0xd3eda45632c280d3, SCRIPT_EXPRESS_4},
	{0x288a92ea1b80d92d, SCRIPT_EXPRESS_6},
	{0xae3bf9d7136eb5c5, SCRIPT_SHOW},
	/* rate-limiter-flexible */
	{0x305c180e123daf7b, SCRIPT_FLEXIBLE},
	/* @fastify/rate-limit */
	{0xed0babb36430cfbc, SCRIPT_FASTIFY_9},
	{0xac727bb8bb97bb3a, SCRIPT_FASTIFY_10},
	{0x058e450f916785af, SCRIPT_FASTIFY_10_2},
	{0xe849463acf8871e8, SCRIPT_FASTIFY_10_3},
	{0x47dd43729a66b7ca, SCRIPT_FASTIFY_READ},
	{0x6680eac34f9bf61f, SCRIPT_FASTIFY_REFUND},
	/* the Redis storage of the NestJS throttler */
	{0x3ba32f087df4f9e3, SCRIPT_NEST_COUNT},
	{0x664da7333313c8a2, SCRIPT_NEST_BLOCK},
	/* MediaWiki counts wrong passwords and edits with this script. */
	{0xb088b3aad54b07b7, SCRIPT_INCR_OR_INIT},
	/* WordPress's Redis Object Cache; the digest excludes the script's MATCH pattern */
	{0xadba30c87d45490c, SCRIPT_CLEAR_QUOTED},
};

/* Recognising ---------------------------------------------------------------------------------------------- */

/* Normalises a script: strips comments, whitespace and semicolons, lowercases letters, and turns single quotes into double quotes. */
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

/* Returns the literal after 'MATCH' in the script's text. If there is none, returns an empty word at the end of the text. */
static struct bytes find_pattern(const struct bytes *text)
{
	static const char before[] = "'MATCH', '";
	const uint8_t *end = text->data + text->size, *begin = memmem(text->data, text->size, before, sizeof before - 1);
	if (begin != NULL)
		begin += sizeof before - 1;
	const uint8_t *quote = begin != NULL ? memchr(begin, '\'', (size_t)(end - begin)) : NULL;
	return quote != NULL ? (struct bytes){begin, (size_t)(quote - begin)} : (struct bytes){end, 0};
}

/* SHA-1 only identifies scripts. No security depends on it. */
static void sha1(const uint8_t *data, size_t size, uint8_t ret_digest[SHA1_DIGEST_SIZE])
{
	struct sha1_ctx context;
	sha1_init(&context);
	sha1_update(&context, size, data);
#if NETTLE_VERSION_MAJOR >= 4
	sha1_digest(&context, ret_digest);
#else
	sha1_digest(&context, SHA1_DIGEST_SIZE, ret_digest);
#endif
}

static enum script recognise(const struct bytes *text, struct script_details *ret_details)
{
	uint8_t simple[SCRIPT_SIZE_MAX], digest[SHA1_DIGEST_SIZE];
	uint64_t begin;
	if (text->size > SCRIPT_SIZE_MAX)
		return SCRIPT_NONE;
	const struct bytes pattern = find_pattern(text);
	size_t head = (size_t)(pattern.data - text->data), size = simplify(text->data, head, simple);
	size += simplify(pattern.data + pattern.size, text->size - head - pattern.size, simple + size);
	sha1(simple, size, digest);
	memcpy(&begin, digest, sizeof begin);
	for (size_t k = 0; k < sizeof known / sizeof known[0]; k++)
		if (known[k].digest == be64toh(begin))
			return known[k].script;
	return pattern.size == 0 && resp_is_incr_expire((struct bytes){simple, size}, ret_details) ? SCRIPT_INCR_EXPIRE : SCRIPT_NONE;
}

/* Looks up a script in the cache by its SHA-1 in hex. Returns NULL if it is not there. */
static const struct resp_script *find_seen(struct resp *resp, const struct bytes *name)
{
	for (size_t k = 0; name->size == SHA1_HEX_SIZE && k < RESP_SCRIPTS && resp->scripts[k].script != SCRIPT_NONE; k++) {
		resp->cost_ns += 12;
		if (strncasecmp(resp->scripts[k].name, (const char *)name->data, name->size) == 0)
			return &resp->scripts[k];
	}
	return NULL;
}

/* The script's text is not logged, because a program may have put values into it. */
static void reject_script(struct resp_call *call, const char *sha)
{
	char name[32];
	resp_fail(call, "UNSUPPORTED only scripts of common libraries are known; use WATCH and MULTI, or SET and DELEX "
			"with IFEQ, as SCRIPTS in raft-redis(7) shows");
	(void)snprintf(name, sizeof name, "script:%.12s", sha);
	resp_record_rejection(call->resp, call->client, name, "the script is not known. MONITOR shows its text");
	call->is_recorded = true;
}

/* Recognises a script and caches its SHA-1. For an unknown script, fails and returns false. */
static bool learn(struct resp_call *call, const struct bytes *text, struct resp_script *ret)
{
	struct resp *resp = call->resp;
	uint8_t digest[SHA1_DIGEST_SIZE];
	*ret = (struct resp_script){.name = "long"}; /* Hashing a script of any length would take too long. */
	ret->script = (uint8_t)recognise(text, &ret->details);
	if (text->size <= SCRIPT_SIZE_MAX) {
		resp_add_cost(call, 1500 + 20 * text->size);
		sha1(text->data, text->size, digest);
		base16_encode_update(ret->name, sizeof digest, digest);
	}
	if (ret->script == SCRIPT_NONE) {
		reject_script(call, ret->name);
		return false;
	}
	/* A script with a pattern in its text is not cached, because the cache keeps no text and EVALSHA would need the pattern. EVALSHA
	 * then fails with NOSCRIPT, and the client sends the text again. */
	if (ret->script != SCRIPT_CLEAR_QUOTED && find_seen(resp, &(struct bytes){(const uint8_t *)ret->name, strlen(ret->name)}) == NULL)
		resp->scripts[resp->n_scripts++ % RESP_SCRIPTS] = *ret;
	return true;
}

/* Running -------------------------------------------------------------------------------------------------- */

static uint32_t read_n_keys(struct resp_call *call)
{
	int64_t n = resp_integer(call, &call->words[2]);
	if (n < 0)
		resp_fail(call, "ERR Number of keys can't be negative");
	if (n > (int64_t)call->n - 3)
		resp_fail(call, "ERR Number of keys can't be greater than number of args");
	return (uint32_t)n;
}

static void write_cleared(const struct resp_response *response)
{
	resp_put_integer(response->writer, (int64_t)response->answer->total);
}

static const struct resp_reply_type clear_reply = {.write_reply = write_cleared};

/* Deletes the keys that match the pattern. Only "prefix*" is supported, because the store deletes by prefix. */
static void clear(struct resp_call *call, const struct bytes *pattern)
{
	struct bytes prefix = {call->resp->range_from, 0};
	if (!resp_glob_is_prefix(pattern, call->resp->range_from, &prefix.size))
		resp_fail(call, "UNSUPPORTED this script deletes only by a pattern of the form prefix*; use SCAN "
				"and DEL, or see WordPress in raft-redis(7)");
	else if (call->in_exec)
		resp_fail(call, "UNSUPPORTED this script cannot run between MULTI and EXEC");
	resp_clear(call, "flushdb", &prefix);
	call->reply_type = &clear_reply;
}

static void evaluate(struct resp_call *call, const struct resp_script *known_script, uint32_t n_keys)
{
	enum script script = (enum script)known_script->script;
	const struct script_words words = {.keys = call->words + 3,
					   .n_keys = n_keys,
					   .arguments = call->words + 3 + n_keys,
					   .n_arguments = call->n - 3 - n_keys,
					   .details = known_script->details};
	if (script >= SCRIPT_SELECT_ACQUIRE_ALL && script <= SCRIPT_SELECT_RELEASE_EACH && words.n_arguments > 0)
		resp_select_for_script(call, &words.arguments[0]);
	if (call->waits)
		return;
	if (script == SCRIPT_CLEAR_QUOTED) {
		const struct bytes pattern = find_pattern(&call->words[1]);
		clear(call, &pattern);
	} else if (script == SCRIPT_CLEAR_KEY && n_keys == 0) {
		resp_fail(call, SCRIPT_TOO_FEW_WORDS);
	} else if (script == SCRIPT_CLEAR_KEY) {
		clear(call, words.keys);
	} else if (script >= SCRIPT_FIRST_COUNTER) {
		resp_run_counter_script(call, script, &words);
	} else {
		resp_run_lock_script(call, script, &words);
	}
}

/* Recognises also the unsupported scripts of Symfony Lock, such as the one for a shared lock, by their name for the exclusive holder. */
static bool is_symfony_lock(const struct bytes *text)
{
	static const char holder[] = "\"__write__\"";
	return text->size <= SCRIPT_SIZE_MAX && memmem(text->data, text->size, holder, strlen(holder)) != NULL;
}

void resp_eval(struct resp_call *call)
{
	struct resp_script script;
	uint32_t n_keys = read_n_keys(call);
	if (!resp_has_failed(call) && learn(call, &call->words[1], &script))
		evaluate(call, &script, n_keys);
	else
		call->closes_on_error = is_symfony_lock(&call->words[1]);
}

void resp_evalsha(struct resp_call *call)
{
	uint32_t n_keys = call->words[1].size == SHA1_HEX_SIZE ? read_n_keys(call) : 0;
	const struct resp_script *script = find_seen(call->resp, &call->words[1]);
	if (script == NULL)
		resp_fail(call, "NOSCRIPT No matching script. Please use EVAL.");
	else if (!resp_has_failed(call))
		evaluate(call, script, n_keys);
}

void resp_script_load(struct resp_call *call)
{
	struct resp_script script;
	if (learn(call, &call->words[2], &script))
		resp_put_text(&call->reply, script.name);
}

void resp_script_exists(struct resp_call *call)
{
	resp_put_array(&call->reply, call->n - 2);
	for (uint32_t k = 2; k < call->n; k++)
		resp_put_integer(&call->reply, find_seen(call->resp, &call->words[k]) != NULL);
}

/* All clients of the bridge share the cache. A client with a prefix therefore gets OK, but leaves the cache as it is. */
void resp_script_flush(struct resp_call *call)
{
	const struct key_space *space = resp_home(call->client);
	if (call->n > 3 || (call->n == 3 && !resp_is(&call->words[2], "sync async")))
		resp_fail(call, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
	if (!space->may_write)
		resp_fail(call, "NOPERM this socket is read-only; the scripts were not flushed");
	if (resp_has_failed(call) || space->prefix_size > 0)
		return;
	memset(call->resp->scripts, 0, sizeof call->resp->scripts);
	call->resp->n_scripts = 0;
}
