/* Tests how a process finds its memory limit from the machine's memory and its cgroups. */
#include "common/service/memory.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define MIB ((uint64_t)1024 * 1024)

static char dir[64];
static enum service_memory_kind kind = SERVICE_MEMORY_FAST;

static void write_file(const char *name, const char *text)
{
	char path[256];
	snprintf(path, sizeof path, "%s/%s", dir, name);
	FILE *file = fopen(path, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static void make_group(const char *name, const char *limit)
{
	char path[256];
	snprintf(path, sizeof path, "%s/%s", dir, name);
	assert_int_equal(mkdir(path, 0700), 0);
	snprintf(path, sizeof path, "%s/memory.max", name);
	if (limit != NULL)
		write_file(path, limit);
}

static uint64_t memory(const char *membership, unsigned sharing)
{
	char path[256];
	write_file("membership", membership);
	snprintf(path, sizeof path, "%s/membership", dir);
	const struct service_memory_sources places = {.membership = path, .hierarchy = dir, .machine_bytes = 8000 * MIB};
	return service_memory_from(&places, sharing, kind);
}

static int start(void **state)
{
	(void)state;
	snprintf(dir, sizeof dir, "/tmp/raft-memory-test-XXXXXX");
	assert_non_null(mkdtemp(dir));
	make_group("raft.slice", "4194304000\n"); /* 4000 MiB */
	make_group("raft.slice/raft@1.service", "1048576000\n");
	make_group("raft.slice/raft@2.service", "max\n");
	make_group("user.scope", "max\n");
	return 0;
}

static int tear_down(void **state)
{
	char command[128];
	(void)state;
	snprintf(command, sizeof command, "rm -r %s", dir);
	return system(command);
}

static void a_machine_is_shared(void **state)
{
	(void)state;
	assert_true(memory("0::/user.scope\n", 1) == 8000 * MIB);
	assert_true(memory("0::/user.scope\n", 5) == 1600 * MIB);
	assert_true(memory("4:memory:/elsewhere\n", 2) == 4000 * MIB);
	assert_true(memory("", 2) == 4000 * MIB);
	assert_true(memory("0::/gone\n", 2) == 4000 * MIB);
}

static void a_unit_has_its_own_limit_and_shares_that_of_its_slice(void **state)
{
	(void)state;
	assert_true(memory("4:memory:/x\n0::/raft.slice/raft@1.service\n", 1) == 1000 * MIB);
	assert_true(memory("0::/raft.slice/raft@1.service\n", 2) == 1000 * MIB);
	assert_true(memory("0::/raft.slice/raft@1.service\n", 5) == 800 * MIB);
	assert_true(memory("0::/raft.slice/raft@2.service\n", 1) == 4000 * MIB);
	assert_true(memory("0::/raft.slice/raft@2.service\n", 2) == 2000 * MIB);
}

/* Inside a container, the container's cgroup appears as the root. */
static void a_container_is_shared(void **state)
{
	(void)state;
	write_file("memory.max", "2097152000\n");
	assert_true(memory("0::/\n", 1) == 2000 * MIB);
	assert_true(memory("0::/\n", 2) == 1000 * MIB);
	assert_true(service_memory(1, kind) > 0);
}

static void a_unit_that_is_slowed_down_has_less(void **state)
{
	(void)state;
	write_file("raft.slice/raft@1.service/memory.high", "524288000\n");
	assert_int_equal(memory("0::/raft.slice/raft@1.service\n", 1), 500 * MIB);
	kind = SERVICE_MEMORY_HARD;
	assert_int_equal(memory("0::/raft.slice/raft@1.service\n", 1), 1000 * MIB);
	kind = SERVICE_MEMORY_FAST;
	write_file("raft.slice/raft@1.service/memory.high", "max\n");
	assert_int_equal(memory("0::/raft.slice/raft@1.service\n", 1), 1000 * MIB);
}

static void limits_of_cgroup_v1_count(void **state)
{
	(void)state;
	make_group("memory", NULL);
	make_group("memory/raft@1.service", NULL);
	write_file("memory/memory.limit_in_bytes", "9223372036854771712\n"); /* unlimited */
	write_file("memory/raft@1.service/memory.limit_in_bytes", "314572800\n");
	assert_int_equal(memory("4:memory:/\n", 1), 8000 * MIB);
	assert_int_equal(memory("5:cpu,cpuacct:/\n4:memory:/raft@1.service\n0::/raft@1.service\n", 2), 300 * MIB);
	assert_int_equal(memory("5:cpu,cpuacct:/raft@1.service\n", 1), 8000 * MIB);

	/* Docker mounts the container's cgroup as the root, but the path is that on the host. */
	write_file("memory/memory.limit_in_bytes", "629145600\n");
	assert_int_equal(memory("4:memory:/docker/0123abcd\n", 3), 200 * MIB);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_unit_that_is_slowed_down_has_less),
		cmocka_unit_test(a_machine_is_shared),
		cmocka_unit_test(a_unit_has_its_own_limit_and_shares_that_of_its_slice),
		cmocka_unit_test(limits_of_cgroup_v1_count),
		cmocka_unit_test(a_container_is_shared),
	};
	return cmocka_run_group_tests(tests, start, tear_down);
}
