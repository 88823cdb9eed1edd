/*
 * Tests the files that `raftctl init` writes when no member is on this host. The test declares which hosts are remote, so it needs no
 * network.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "daemon/raftctl/local/hostfiles.h"
#include "daemon/raftctl/local/keyfiles.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct fixture {
	char dir[64];
	char config[128], cluster_key[128], old_key[128];
	struct host_files files;
};

static void setup(struct fixture *f)
{
	static char text[] = "text";
	*f = (struct fixture){.dir = "/tmp/raftctl-test-XXXXXX"};
	assert_non_null(mkdtemp(f->dir));
	snprintf(f->config, sizeof f->config, "%s/raft.conf", f->dir);
	snprintf(f->cluster_key, sizeof f->cluster_key, "%s/private/cluster.key", f->dir);
	snprintf(f->old_key, sizeof f->old_key, "%s/private/cluster.key.old", f->dir);
	f->files = (struct host_files){.config_path = f->config, .cluster_name = "test", .conf = {text, 4}, .replace = true};
}

static void teardown(struct fixture *f)
{
	char command[128];
	snprintf(command, sizeof command, "rm -r %s", f->dir);
	assert_int_equal(system(command), 0);
}

/* Writes the files of a single-member cluster. `here` puts the member on this host. */
static int write_new(struct fixture *f, bool here)
{
	f->files.host_list =
		(struct host_list){.n = 1, .entries = {{.host = "127.0.0.2", .here = here, .n_members = 1, .member_ids = {1}}}};
	return host_files_write_cluster(&f->files);
}

/* Replaces the function from key_list.c. It edits the local file instead of contacting members. */
int key_list_change(struct key_list *list, const struct key_change *change)
{
	for (size_t k = 0; k < change->n_added; k++)
		assert_int_equal(keyfiles_add_line(list->file_path, list->file, &change->added[k]), CTL_OK);
	return CTL_OK;
}

static int add_member_host(struct fixture *f)
{
	static struct ctl ctl;
	struct key_list list = {.ctl = &ctl, .is_member_host = true};
	ctl.options.config_path = f->config;
	assert_int_equal(keyfiles_read_ring(key_path(f->config, "authorized_keys", list.file_path), &list.file), CTL_OK);
	list.ring = list.file;
	int code = host_files_write_host(&f->files, &list, &(struct host_entry){.host = "127.0.0.3", .n_members = 1, .member_ids = {2}});
	keyring_free(list.file);
	return code;
}

static void copy(const char *from, const char *to)
{
	struct file_text text;
	assert_int_equal(file_read(from, 4096, &text), CTL_OK);
	assert_int_equal(file_write(&(struct new_file){.path = to, .mode = 0600, .replace = true}, &text), CTL_OK);
	free(text.bytes);
}

static void test_the_key_of_a_former_cluster_is_put_aside(void **state)
{
	struct fixture f;
	struct key_pair former, kept;
	bool found;
	(void)state;
	setup(&f);
	assert_int_equal(write_new(&f, true), CTL_OK);
	assert_int_equal(keyfiles_read_pair(f.config, "cluster.key", &former, &found), CTL_OK);
	assert_true(found);
	assert_int_equal(write_new(&f, false), CTL_OK);
	assert_int_not_equal(access(f.cluster_key, F_OK), 0);
	assert_int_equal(keyfiles_read_pair(f.config, "cluster.key.old", &kept, &found), CTL_OK);
	assert_true(found);
	assert_memory_equal(&kept, &former, sizeof kept);
	assert_int_equal(add_member_host(&f), CTL_FAILED); /* this host has no cluster key to hand out */

	copy(f.old_key, f.cluster_key);
	assert_int_equal(write_new(&f, false), CTL_FAILED); /* write_new must fail, because it would overwrite cluster.key.old */
	assert_int_equal(access(f.cluster_key, F_OK), 0);
	teardown(&f);
}

/* raftctl must not give a former cluster's key to a new member's host, even if an older raftctl has left that key in
 * private/cluster.key. */
static void test_a_new_member_never_gets_the_key_of_a_former_cluster(void **state)
{
	struct fixture f;
	char folder[128], right[128];
	(void)state;
	setup(&f);
	snprintf(folder, sizeof folder, "%s/hosts/127.0.0.3", f.dir);
	snprintf(right, sizeof right, "%s/hosts/127.0.0.2/private/cluster.key", f.dir);
	assert_int_equal(write_new(&f, true), CTL_OK);
	assert_int_equal(write_new(&f, false), CTL_OK);
	copy(f.old_key, f.cluster_key);
	assert_int_equal(add_member_host(&f), CTL_FAILED);
	assert_int_not_equal(access(folder, F_OK), 0);
	copy(right, f.cluster_key);
	assert_int_equal(add_member_host(&f), CTL_OK);
	teardown(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_key_of_a_former_cluster_is_put_aside),
		cmocka_unit_test(test_a_new_member_never_gets_the_key_of_a_former_cluster),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
