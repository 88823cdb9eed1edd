/*
 * Tests the quotas and usage reports of applications (daemon/raftd/limits/applications.h), and the table that carries the reports
 * (kv/protocol/applications.h).
 */
#include "daemon/raftd/limits/applications.h"
#include "kv/store/range_read.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define QUOTA 65536U
#define SECOND_US UINT64_C(1000000)

static struct config config;
static const uint8_t value[1000];

static void configure(struct applications *applications, uint64_t max)
{
	config.n_sockets = 2;
	config.sockets[0] = (struct config_socket){.name = "free", .prefix = "free/"};
	config.sockets[1] = (struct config_socket){.name = "shop", .prefix = "shop/", .max = max};
	assert_true(applications_configure(applications, &config));
}

static struct kv_command put_of(const char *key)
{
	return (struct kv_command){.operation = KV_PUT,
				   .key = (const uint8_t *)key,
				   .key_size = (uint16_t)strlen(key),
				   .value = value,
				   .value_size = sizeof value};
}

static enum admission_verdict judge_put(struct applications *applications, const struct kv_store *store, const char *key)
{
	const struct kv_command command = put_of(key);
	const struct quota *quota = NULL;
	enum admission_verdict verdict =
		applications_check(applications, &(struct admission){.term = 1}, store, &command, false, 1, &quota);
	bool is_new_leader = applications->quotas[0].admission.inherited != 0;
	assert_string_equal(quota != NULL ? quota->name : "", verdict != ADMISSION_ACCEPT && !is_new_leader ? "shop" : "");
	return verdict;
}

static void apply_put(struct kv_store *store, uint64_t index, const char *key)
{
	const struct kv_command command = put_of(key);
	uint8_t bytes[2 * sizeof value];
	kv_command_encode(&command, bytes);
	assert_int_equal(kv_store_apply(store, index, 1, bytes, kv_command_size(&command)).status, KV_OK);
}

static void writes_in_flight_count_also_through_a_reload(void **state)
{
	struct applications applications = {0};
	struct kv_store *store = kv_store_new();
	char key[32];
	unsigned accepted = 0;
	(void)state;
	configure(&applications, QUOTA);
	assert_int_equal(judge_put(&applications, store, "shop/early"), ADMISSION_WAIT);
	applications_update(&applications, 1, 0, 0);
	while (judge_put(&applications, store, "shop/new") == ADMISSION_ACCEPT)
		assert_true(++accepted < QUOTA / sizeof value);
	configure(&applications, QUOTA);
	assert_int_equal(judge_put(&applications, store, "shop/new"), ADMISSION_WAIT);
	for (unsigned k = 1; k <= accepted; k++) {
		(void)snprintf(key, sizeof key, "shop/%03u", k);
		apply_put(store, k, key);
		if (k < accepted)
			continue;
		/* An applied write uses less of the quota than was reserved for it, so another write may fit now. */
		applications_update(&applications, 1, k, k);
		accepted += judge_put(&applications, store, "shop/new") == ADMISSION_ACCEPT;
	}
	assert_in_range(kv_prefix_usage(store, (const uint8_t *)"shop/", 5).bytes, QUOTA - 2 * sizeof value, QUOTA);
	assert_int_equal(judge_put(&applications, store, "shop/new"), ADMISSION_FULL);
	assert_int_equal(judge_put(&applications, store, "shop/001"), ADMISSION_ACCEPT);
	assert_int_equal(judge_put(&applications, store, "free/new"), ADMISSION_ACCEPT);
	configure(&applications, UINT64_C(2) * QUOTA);
	assert_int_equal(judge_put(&applications, store, "shop/new"), ADMISSION_ACCEPT);
	applications_fini(&applications);
	kv_store_free(store);
}

static bool report(struct applications *applications, uint64_t bridge, const char *name, uint64_t now_us)
{
	struct kv_applications rows = {0};
	uint8_t bytes[KV_APPLICATION_SIZE];
	struct kv_application *row = kv_applications_add(&rows, name, "there/");
	row->connections = 2;
	row->requests_per_s = 10;
	kv_applications_encode(bytes, &rows);
	assert_false(applications_receive_report(applications, bridge, bytes, sizeof bytes - 1, now_us));
	return applications_receive_report(applications, bridge, bytes, sizeof bytes, now_us);
}

static void the_last_report_of_each_bridge_counts_for_a_while(void **state)
{
	struct applications applications = {0};
	struct kv_applications list;
	struct kv_store *store = kv_store_new();
	(void)state;
	configure(&applications, QUOTA);
	apply_put(store, 1, "there/key");
	assert_true(report(&applications, 7, "shop", SECOND_US));
	assert_true(report(&applications, 8, "shop", SECOND_US));
	assert_true(report(&applications, 9, "elsewhere", SECOND_US));
	assert_true(report(&applications, 8, "shop", 3 * SECOND_US));
	assert_false(report(&applications, 10, "\033[2J", 3 * SECOND_US));
	applications_list(&applications, store, 3 * SECOND_US, &list);
	assert_int_equal(list.n, 3);
	assert_true(list.rows[1].max == QUOTA && list.rows[1].connections == 4 && list.rows[1].requests_per_s == 20);
	assert_int_equal(list.rows[1].keys, 0);
	assert_string_equal(list.rows[2].name, "elsewhere");
	assert_int_equal(list.rows[2].keys, 1);
	applications_list(&applications, store, 7 * SECOND_US, &list);
	assert_true(list.n == 2 && list.rows[1].connections == 2);

	for (uint64_t bridge = 100; bridge < 2000; bridge++)
		assert_true(report(&applications, bridge, "shop", 8 * SECOND_US + bridge));
	applications_list(&applications, store, 9 * SECOND_US, &list);
	assert_int_equal(list.rows[1].connections, 2 * BRIDGES_MAX);
	applications_fini(&applications);
	kv_store_free(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes_in_flight_count_also_through_a_reload),
		cmocka_unit_test(the_last_report_of_each_bridge_counts_for_a_while),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
