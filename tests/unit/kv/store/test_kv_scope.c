/* Tests which keys a quota or a cache counts (kv/store/scope.h). */
#include "kv/store/scope.h"
#include "tests/unit/kv/store/kv_steps.h"

#define DB KV_DATABASES_FOLDER

/* The tests name each key by its letter. */
static const char *const keys[] = {
	['a'] = "shop/k",	   ['b'] = "shop/eu/k",		['c'] = (DB "shop/@1/k"),    ['d'] = (DB "shop/@2/k"),
	['e'] = (DB "shop/@10/k"), ['f'] = (DB "shop/eu/@1/k"), ['g'] = (DB "shop/eu/@2/k"), ['h'] = (DB "@1/k"),
	['i'] = (DB "shop2/@1/k"), ['j'] = "shop/@1/k",		['k'] = ".hidden",	     ['l'] = (DB ".@1/k"),
};
#define END ((unsigned)(sizeof keys / sizeof *keys))

static void expect_keys(const struct kv_scope *scope, const char *letters)
{
	struct bench all = bench_new(), wanted = bench_new();

	for (unsigned letter = 'a'; letter < END; letter++) {
		const bool is_wanted = strchr(letters, (int)letter) != NULL;
		put(&all, keys[letter], keys[letter]);
		if (is_wanted)
			put(&wanted, keys[letter], keys[letter]);
		if (kv_scope_contains(scope, (const uint8_t *)keys[letter], strlen(keys[letter])) != is_wanted)
			fail_msg("the scope of \"%s\" is wrong about %s", scope->included[0].text, keys[letter]);
	}
	const struct kv_usage usage = kv_scope_usage(all.store, scope);
	assert_int_equal(usage.keys, strlen(letters));
	assert_int_equal(usage.bytes, kv_prefix_usage(wanted.store, NULL, 0).bytes);
	bench_free(&all);
	bench_free(&wanted);
}

static void a_quota_counts_each_key_of_its_prefix_and_databases_once(void **state)
{
	static const struct {
		const char *prefix, *without_caches, *with_caches;
	} cases[] = {
		{"shop/", "abcdefgj", "abdegj"},    {"shop/eu/", "bfg", "bg"},	   {"shop", "abcdefgij", "abdegij"},
		{"", "abcdefghijkl", "abdeghijkl"}, {".", "cdefghikl", "deghikl"}, {DB, "cdefghil", "deghil"},
		{DB "shop/", "cdefg", "deg"},	    {"shop/@", "j", "j"}, /* This prefix has no databases. */
		{DB "shop/@1/", "c", "c"},				  /* A quota on a cache's folder is a second limit for it. */
		{DB "shop/@1/k", "c", "c"},
	};
	struct kv_scope scope, caches[2];

	(void)state;
	kv_scope_of_cache("shop/", &caches[0]);
	kv_scope_of_cache("shop/eu/", &caches[1]);
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		kv_scope_of_quota(cases[k].prefix, &scope);
		expect_keys(&scope, cases[k].without_caches);
		kv_scope_exclude(&scope, &caches[0]);
		kv_scope_exclude(&scope, &caches[1]);
		expect_keys(&scope, cases[k].with_caches);
	}
}

static void a_cache_counts_only_database_1_of_its_own_prefix(void **state)
{
	struct kv_scope scope;

	(void)state;
	kv_scope_of_cache("shop/", &scope);
	expect_keys(&scope, "c");
	kv_scope_of_cache("", &scope);
	expect_keys(&scope, "h");
}

static void the_longest_prefix_is_not_truncated(void **state)
{
	char prefix[KV_DATABASE_OWNER_MAX + 1] = "", key[KV_KEY_SIZE_MAX];
	struct kv_scope quota, cache;

	(void)state;
	memset(prefix, 'p', KV_DATABASE_OWNER_MAX);
	kv_scope_of_quota(prefix, &quota);
	kv_scope_of_cache(prefix, &cache);
	kv_scope_exclude(&quota, &cache);
	size_t size = (size_t)snprintf(key, sizeof key, DB "%s@1/", prefix);
	assert_true(kv_scope_contains(&cache, (const uint8_t *)key, size));
	assert_false(kv_scope_contains(&quota, (const uint8_t *)key, size));
	key[size - 2] = '2';
	assert_true(kv_scope_contains(&quota, (const uint8_t *)key, size));
	key[size - 4] = 'q';
	assert_false(kv_scope_contains(&quota, (const uint8_t *)key, size));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_quota_counts_each_key_of_its_prefix_and_databases_once),
		cmocka_unit_test(a_cache_counts_only_database_1_of_its_own_prefix),
		cmocka_unit_test(the_longest_prefix_is_not_truncated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
