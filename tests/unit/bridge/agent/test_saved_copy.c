/* What the agent saves of its copy, and how often. The test passes the time, so an hour takes no waiting. */
#include "bridge/agent/store/saved_copy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define HOUR_MS 3600000u
#define TICK_MS 1000u

static void put(struct catalog_copy *copy, unsigned id, enum check_status status)
{
	char record[512];
	(void)snprintf(record, sizeof record,
		       "{\"name\":\"web\",\"node\":\"other\",\"id\":\"%05u\",\"node_address\":\"::1\",\"checks\":[{\"status\":\"%s\","
		       "\"notes\":\"%0150d\"}]}",
		       id, check_status_name(status), 0);
	copy_put_saved(copy, must_have(instance_decode(record, strlen(record))));
}

/* One check flaps at every tick for an hour. Returns the number of writes, and sets *ret_size to the file's size. */
static unsigned count_writes_in_an_hour(unsigned n_instances, size_t *ret_size)
{
	char folder[] = "/tmp/saved-copy-XXXXXX";
	struct catalog_copy *copy = copy_new("local", "::1");
	struct saved_copy saved;
	struct stat file;
	unsigned n_writes = 0;
	assert_non_null(mkdtemp(folder));
	saved_copy_load(&saved, folder, copy);
	for (unsigned id = 0; id < n_instances; id++)
		put(copy, id, CHECK_PASSING);
	copy_set_known(copy);
	for (uint64_t now_ms = 0; now_ms < HOUR_MS; now_ms += TICK_MS) {
		int result = 0;
		put(copy, 0, now_ms / TICK_MS % 2 == 0 ? CHECK_WARNING : CHECK_PASSING);
		saved_copy_tick(&saved, now_ms);
		n_writes += background_file_wait(&saved.writer, &result);
		assert_int_equal(result, 0);
	}
	assert_int_equal(stat(saved.path, &file), 0);
	*ret_size = (size_t)file.st_size;

	/* A clean stop saves the last change, however recent the last write was. */
	assert_int_equal(unlink(saved.path), 0);
	put(copy, 0, CHECK_CRITICAL);
	saved_copy_flush(&saved);
	assert_int_equal(unlink(saved.path), 0);
	assert_int_equal(rmdir(folder), 0);
	copy_free(copy);
	return n_writes;
}

static void a_flapping_check_among_10000_instances_writes_less_than_a_gigabyte_a_day(void **state)
{
	size_t size;
	(void)state;
	unsigned n_writes = count_writes_in_an_hour(10000, &size);
	assert_true(size > 2000000 && n_writes > 1);
	assert_true(24 * size * n_writes < 1000000000);
}

static void publish(struct catalog_copy *copy, const char *node, const char *status)
{
	char key[64], record[256];
	(void)snprintf(key, sizeof key, "web/%s/web", node);
	(void)snprintf(record, sizeof record,
		       "{\"name\":\"web\",\"node\":\"%s\",\"id\":\"web\",\"node_address\":\"::1\",\"tags\":[\"%s\"],"
		       "\"checks\":[{\"status\":\"%s\"}]}",
		       node, node, status);
	copy_apply_anchor(copy, node, 1);
	copy_apply_record(copy, key, 1, record, strlen(record));
}

static size_t count_visible_after_restart(struct saved_copy *saved, const char *folder)
{
	struct catalog_copy *copy = copy_new("local", "::1");
	struct saved_copy loaded;
	const struct instance *visible[2];
	saved_copy_flush(saved);
	saved_copy_load(&loaded, folder, copy);
	size_t count = copy_select(copy_service(copy, "web"), NULL, 0, CHECK_CRITICAL, visible);
	copy_free(copy);
	return count;
}

static void a_restart_does_not_bring_a_replaced_instance_back(void **state)
{
	char folder[] = "/tmp/saved-copy-XXXXXX";
	struct catalog_copy *copy = copy_new("local", "::1");
	struct saved_copy saved;
	(void)state;
	assert_non_null(mkdtemp(folder));
	saved_copy_load(&saved, folder, copy);
	publish(copy, "dead", "passing");
	publish(copy, "alive", "passing");
	copy_set_known(copy);
	copy_expire_anchor(copy, "dead");
	copy_apply_record(copy, "web/dead/web", 0, "", 0);
	assert_int_equal(count_visible_after_restart(&saved, folder), 2);
	copy_age(copy, COPY_SILENT_GRACE_MS + 1); /* No record changes, but the file must. */
	assert_int_equal(count_visible_after_restart(&saved, folder), 1);
	publish(copy, "alive", "critical");
	assert_int_equal(count_visible_after_restart(&saved, folder), 2);
	assert_int_equal(unlink(saved.path), 0);
	assert_int_equal(rmdir(folder), 0);
	copy_free(copy);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_flapping_check_among_10000_instances_writes_less_than_a_gigabyte_a_day),
		cmocka_unit_test(a_restart_does_not_bring_a_replaced_instance_back),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
