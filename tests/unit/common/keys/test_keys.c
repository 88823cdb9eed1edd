/*
 * Tests the parsing of keys, authorized_keys and private key files, including the error messages.
 */
#include "common/keys/invitation.h"
#include "common/keys/keys.h"
#include "common/transport/curve.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

/* Each of these keys repeats a single byte. */
#define KEY_A "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="
#define KEY_B "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI="
#define KEY_C "AwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwM="
#define KEY_D "BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQ="
#define CLUSTER "cluster " KEY_D "\n"

static struct key key_of(uint8_t byte)
{
	struct key key;
	memset(key.bytes, byte, sizeof key.bytes);
	return key;
}

/* A temporary directory for the files of a test. */
struct folder {
	char path[64];
	char config[96];
};

static int folder_make(void **state)
{
	struct folder *folder = calloc(1, sizeof *folder);
	assert_non_null(folder);
	(void)snprintf(folder->path, sizeof folder->path, "/tmp/test_keys.XXXXXX");
	assert_non_null(mkdtemp(folder->path));
	(void)snprintf(folder->config, sizeof folder->config, "%s/raft.conf", folder->path);
	assert_int_equal(unsetenv("CREDENTIALS_DIRECTORY"), 0);
	*state = folder;
	return 0;
}

static int folder_remove(void **state)
{
	struct folder *folder = *state;
	char command[128];
	(void)snprintf(command, sizeof command, "rm -r %s", folder->path);
	assert_int_equal(system(command), 0);
	free(folder);
	return 0;
}

static void write_file(const struct folder *folder, const char *name, const char *bytes, size_t len, mode_t mode)
{
	char path[256];
	(void)snprintf(path, sizeof path, "%s/%s", folder->path, name);
	(void)unlink(path); /* Only root could overwrite a read-only file. */
	FILE *file = fopen(path, "w");
	assert_non_null(file);
	assert_int_equal(fwrite(bytes, 1, len, file), len);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(chmod(path, mode), 0);
}

/* Text --------------------------------------------------------------------------------------------------- */

static void test_a_key_has_one_text(void **state)
{
	(void)state;
	struct key key = {{0}}, again;
	char text[KEY_TEXT_SIZE];

	for (unsigned k = 0; k < KEY_SIZE; k++)
		key.bytes[k] = (uint8_t)(k * 37 + 200);
	/* The expected text was made with coreutils' base64. */
	assert_string_equal(key_format(&key, text), "yO0SN1yBpsvwFTpfhKnO8xg9Yoes0fYbQGWKr9T5HkM=");
	assert_true(key_parse(text, 44, &again));
	assert_true(key_equal(&key, &again));
	/* a key's final '=' is optional, because a user who copies the key with a double click misses the '=' */
	assert_true(key_parse(text, 43, &again));
	assert_true(key_equal(&key, &again));
	again = key_of(9);
	assert_false(key_parse(text, 42, &again));
	assert_false(key_parse("yO0SN1yBpsvwFTpfhKnO8xg9Yoes0fYbQGWKr9T5HkN=", 44, &again)); /* nonzero padding bits */
	assert_false(key_parse("yO0SN1yBpsvwFTpfhKnO8xg9Yoes0fYbQGWKr9T5Hk==", 44, &again));
	assert_false(key_parse("yO0SN1yBpsvwFTpf_KnO8xg9Yoes0fYbQGWKr9T5HkM=", 44, &again));
	assert_false(key_parse("", 0, &again));
	assert_int_equal(again.bytes[5], 9);
}

static void test_a_new_pair_fits_together(void **state)
{
	(void)state;
	struct key private_key, public_key, other, again;

	assert_int_equal(curve_new(&private_key, &public_key), 0);
	assert_int_equal(curve_public(&private_key, &again), 0);
	assert_true(key_equal(&public_key, &again));
	assert_int_equal(curve_new(&other, &again), 0);
	assert_false(key_equal(&public_key, &again));
	assert_false(key_equal(&private_key, &other));
}

/* authorized_keys ---------------------------------------------------------------------------------------- */

struct report {
	unsigned n;
	char text[4000]; /* all error lines, without the file's path */
};

static void take_line(void *arg, const char *line)
{
	struct report *report = arg;
	const char *name = strstr(line, "authorized_keys");
	assert_non_null(name);
	report->n++;
	size_t len = strlen(report->text);
	(void)snprintf(report->text + len, sizeof report->text - len, "%s\n", name + strlen("authorized_keys"));
}

static struct keyring *expect_ring(const struct folder *folder, const char *text)
{
	char path[KEY_PATH_SIZE];
	struct report report = {0};
	struct keyring *ring = NULL;

	write_file(folder, "authorized_keys", text, strlen(text), 0644);
	assert_ptr_equal(key_path(folder->config, "authorized_keys", path), path);
	if (keyring_read(path, &ring, take_line, &report) != 0)
		fail_msg("refused: %s", report.text);
	assert_non_null(ring);
	return ring;
}

static void expect_mistakes_in(const struct folder *folder, const char *bytes, size_t len, const char *expected)
{
	char path[KEY_PATH_SIZE];
	struct report report = {0};
	struct keyring *ring = NULL;

	write_file(folder, "authorized_keys", bytes, len, 0644);
	assert_non_null(key_path(folder->config, "authorized_keys", path));
	int n = keyring_read(path, &ring, take_line, &report);
	assert_string_equal(report.text, expected);
	assert_int_equal(n, report.n);
	assert_null(ring);
}

static void expect_mistakes(const struct folder *folder, const char *text, const char *expected)
{
	expect_mistakes_in(folder, text, strlen(text), expected);
}

static void test_lines_say_who_has_which_key(void **state)
{
	struct keyring *ring = expect_ring(*state, "# the cluster\n\n" CLUSTER "member 12 " KEY_A "\n"
						   "client " KEY_B "  web  server 1 \noperator " KEY_C " # alice");
	struct key key = key_of(1), cluster[KEYRING_CLUSTER_KEYS_MAX];

	assert_int_equal(keyring_size(ring), 4);
	const struct key_line *line = keyring_find(ring, &key);
	assert_non_null(line);
	assert_int_equal(line->role, KEY_MEMBER);
	assert_int_equal(line->member, 12);
	assert_int_equal(line->line, 4);
	assert_string_equal(line->comment, "");
	key = key_of(2);
	line = keyring_find(ring, &key);
	assert_int_equal(line->role, KEY_CLIENT);
	assert_int_equal(line->member, 0);
	assert_string_equal(line->comment, "web server 1");
	assert_string_equal(keyring_at(ring, 3)->comment, "alice");
	assert_string_equal(key_role_name(keyring_at(ring, 3)->role), "operator");
	key = key_of(9);
	assert_null(keyring_find(ring, &key));
	assert_int_equal(keyring_cluster_keys(ring, cluster), 1);
	assert_int_equal(cluster[0].bytes[7], 4);
	assert_null(keyring_free(ring));
}

static void test_a_file_may_look_as_editors_save_it(void **state)
{
	struct keyring *ring = expect_ring(*state, "\xef\xbb\xbf"
						   "Cluster\t" KEY_D "\r\n"
						   "MEMBER \t 3\xc2\xa0" KEY_A "\r\n\t# a comment\r\n\r\n"
						   "client AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI\tb\r\n");
	struct key key = key_of(1);

	assert_int_equal(keyring_size(ring), 3);
	assert_int_equal(keyring_find(ring, &key)->member, 3);
	assert_int_equal(keyring_at(ring, 2)->line, 5);
	assert_string_equal(keyring_at(ring, 2)->comment, "b");
	assert_null(keyring_free(ring));
	ring = expect_ring(*state, "cluster " KEY_D "\rclient " KEY_A "\r"); /* lines that end in CR only */
	assert_int_equal(keyring_size(ring), 2);
	assert_null(keyring_free(ring));
}

static void test_each_mistake_has_its_line_and_its_reason(void **state)
{
	expect_mistakes(*state,
			CLUSTER "clients " KEY_A "\nmember " KEY_A "\nmember 0 " KEY_A "\nmember 1\nclient\n"
				"client short= x\n"
				"operator AQEBAQEBAQEBAQEBAQEB*QEBAQEBAQEBAQEBAQEBAQE=\n"
				"client AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n",
			":2: 'clients': a line must begin with cluster, member, client or operator\n"
			":3: '" KEY_A "': the member's id is missing; expected: member 1 KEY\n"
			":4: '0': the member's id is missing; expected: member 1 KEY\n"
			":5: '': the key is missing; expected: ROLE KEY COMMENT\n"
			":6: '': the key is missing; expected: ROLE KEY COMMENT\n"
			":7: 'short=': a key has 44 characters\n"
			":8: 'AQEBAQEBAQEBAQEBAQEB*QEBAQEBAQEBAQEBAQEBAQE=': a key holds only letters, digits, '+' and "
			"'/', and ends in '='\n"
			":9: 'AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=': this is a placeholder, not a key\n");
	expect_mistakes(*state, CLUSTER "client " KEY_A "\noperator " KEY_A "\n",
			":3: line 2 has the same key; each key may appear only once\n");
	expect_mistakes(*state, CLUSTER "cluster " KEY_A "\ncluster " KEY_B "\n",
			":3: there are 2 cluster keys already: the old one and the new one\n");
	expect_mistakes(*state, "client " KEY_A "\n", ": the cluster's public key is missing; expected a line: cluster KEY\n");
	expect_mistakes(*state, "", ": the cluster's public key is missing; expected a line: cluster KEY\n");
}

static void test_a_file_of_another_kind_is_one_mistake(void **state)
{
	const struct folder *folder = *state;
	char path[KEY_PATH_SIZE], *large = malloc(KEYRING_FILE_SIZE_MAX + 1);
	struct report report = {0};
	struct keyring *ring = NULL;

	expect_mistakes_in(folder, "c\0l\0u\0s\0", 8, ": cannot read it: it has a zero byte, so it is not text; save it as UTF-8\n");
	assert_non_null(large);
	memset(large, '#', KEYRING_FILE_SIZE_MAX + 1);
	expect_mistakes_in(folder, large, KEYRING_FILE_SIZE_MAX + 1, ": cannot read it: it is too large\n");
	expect_mistakes_in(folder, large, 1001, ":1: the line has 1001 bytes, at most 1000 are allowed\n");
	free(large);
	assert_non_null(key_path(folder->config, "authorized_keys", path));
	assert_int_equal(unlink(path), 0);
	assert_int_equal(keyring_read(path, &ring, take_line, &report), 1);
	assert_string_equal(report.text, ": cannot read it: No such file or directory\n");
	assert_int_equal(mkfifo(path, 0600), 0); /* opening a FIFO must not block */
	report = (struct report){0};
	assert_int_equal(keyring_read(path, &ring, take_line, &report), 1);
	assert_string_equal(report.text, ": cannot read it: it is not a regular file\n");
}

/* Lookups stay exact among many nearly identical keys. */
static void test_a_large_file(void **state)
{
	enum { KEYS = 10000 };
	char *text = malloc(KEYS * 64 + 100), word[KEY_TEXT_SIZE];
	struct key key = {{0}};

	assert_non_null(text);
	int len = snprintf(text, 100, CLUSTER);
	for (uint32_t k = 1; k <= KEYS; k++) {
		memcpy(key.bytes + 8, &k, sizeof k); /* similar keys, to cause hash collisions */
		memcpy(key.bytes, &(uint32_t){k * 16}, sizeof k);
		len += snprintf(text + len, 64, "client %s\n", key_format(&key, word));
	}
	struct keyring *ring = expect_ring(*state, text);
	assert_int_equal(keyring_size(ring), KEYS + 1);
	for (uint32_t k = 1; k <= KEYS; k++) {
		memcpy(key.bytes + 8, &k, sizeof k);
		memcpy(key.bytes, &(uint32_t){k * 16}, sizeof k);
		assert_int_equal(keyring_find(ring, &key)->line, k + 1);
		key.bytes[31] = 1;
		assert_null(keyring_find(ring, &key));
		key.bytes[31] = 0;
	}
	assert_null(keyring_free(ring));
	free(text);
}

/* Private keys ------------------------------------------------------------------------------------------- */

static void make_private(const struct folder *folder)
{
	char path[96];
	(void)snprintf(path, sizeof path, "%s/private", folder->path);
	assert_int_equal(mkdir(path, 0700), 0);
}

static void expect_private(const struct folder *folder, const char *name, uint8_t byte)
{
	struct key key, wanted = key_of(byte);
	char why[KEY_WHY_SIZE] = "";

	if (key_read_private(folder->config, name, &key, why) != 0)
		fail_msg("refused: %s", why);
	assert_true(key_equal(&key, &wanted));
}

static void expect_no_private(const struct folder *folder, const char *name, int error, const char *words)
{
	struct key key = key_of(99), untouched = key_of(99);
	char why[KEY_WHY_SIZE] = "";

	assert_int_equal(key_read_private(folder->config, name, &key, why), error);
	if (strstr(why, words) == NULL)
		fail_msg("'%s' does not say '%s'", why, words);
	assert_true(key_equal(&key, &untouched));
}

static void test_only_the_owner_may_read_a_private_key(void **state)
{
	const struct folder *folder = *state;

	expect_no_private(folder, "cluster.key", -ENOENT, "");
	make_private(folder);
	expect_no_private(folder, "cluster.key", -ENOENT, "");
	write_file(folder, "private/cluster.key", "# cluster shop\r\n" KEY_A "\r\n", 16 + 46, 0600);
	expect_private(folder, "cluster.key", 1);
	write_file(folder, "private/cluster.key", KEY_A, 44, 0400);
	expect_private(folder, "cluster.key", 1);
	static const mode_t loose[] = {0640, 0604, 0620, 0601, 0644};
	for (size_t k = 0; k < sizeof loose / sizeof loose[0]; k++) {
		write_file(folder, "private/cluster.key", KEY_A, 44, loose[k]);
		expect_no_private(folder, "cluster.key", -EPERM, "/private/cluster.key has mode 06");
		expect_no_private(folder, "cluster.key", -EPERM, "Run chmod 600 /tmp/test_keys.");
	}
	if (geteuid() == 0) {
		char path[128];
		write_file(folder, "private/cluster.key", KEY_A, 44, 0600);
		(void)snprintf(path, sizeof path, "%s/private/cluster.key", folder->path);
		assert_int_equal(chown(path, 12345, 0), 0);
		expect_no_private(folder, "cluster.key", -EPERM, "belongs to user 12345");
	}
}

static void test_what_is_no_private_key(void **state)
{
	const struct folder *folder = *state;
	make_private(folder);
	write_file(folder, "private/a", "# nothing\n", 10, 0600);
	expect_no_private(folder, "a", -ENOENT, "");
	write_file(folder, "private/a", "# x\nabc\n", 8, 0600);
	expect_no_private(folder, "a", -EINVAL, "/private/a:2: a key has 44 characters; see \"Replace a lost credential\"");
	write_file(folder, "private/a", KEY_A "\n" KEY_B, 89, 0600);
	expect_no_private(folder, "a", -EINVAL, ":2: the file has more than one key");
	write_file(folder, "private/a", "client " KEY_A, 51, 0600);
	expect_no_private(folder, "a", -EINVAL, ":1: the key must be alone on its line");
	char large[5000];
	memset(large, '#', sizeof large);
	write_file(folder, "private/a", large, sizeof large, 0600);
	expect_no_private(folder, "a", -EFBIG, "/private/a: it is too large");
}

static void test_a_credential_decides_and_an_empty_one_is_no_key(void **state)
{
	const struct folder *folder = *state;
	make_private(folder);
	write_file(folder, "private/cluster.key", KEY_A, 44, 0600);
	write_file(folder, "private/bridge.key", KEY_B, 44, 0600);
	write_file(folder, "cluster.key", KEY_C, 44, 0644); /* a systemd credential may have any mode */
	assert_int_equal(setenv("CREDENTIALS_DIRECTORY", folder->path, 1), 0);
	expect_private(folder, "cluster.key", 3);
	expect_private(folder, "bridge.key", 2);
	write_file(folder, "bridge.key", "", 0, 0400);
	expect_no_private(folder, "bridge.key", -ENOENT, "");
	assert_int_equal(unsetenv("CREDENTIALS_DIRECTORY"), 0);
	expect_private(folder, "cluster.key", 1);
}

static void no_mistake(void *arg, const char *line)
{
	(void)arg;
	fail_msg("%s", line);
}

static struct keyring *ring_with_notes(const struct folder *folder)
{
	static const char text[] = "#:copy 77 3\n" CLUSTER "#:added AQEBAQEB 1000 web 1\noperator " KEY_A " alice\n"
				   "#:added AwMDAwMD 2000 gone\nmember 2 " KEY_B " two\n";
	struct keyring *ring = NULL;
	char path[KEY_PATH_SIZE];
	write_file(folder, "authorized_keys", text, sizeof text - 1, 0644);
	assert_int_equal(keyring_read(key_path(folder->config, "authorized_keys", path), &ring, no_mistake, NULL), 0);
	return ring;
}

/* The test's authorized_keys file has a "#:added" note whose key was deleted by hand. That note must not be attached to the next key. */
static void test_notes_and_names_survive_the_log(void **state)
{
	struct keyring *file = ring_with_notes(*state), *ring = NULL;
	uint8_t bytes[512];
	keyring_encode(file, bytes);
	assert_int_equal(keyring_decode(bytes, keyring_encoded_size(file), &ring), 0);
	assert_true(keyring_stamp(ring).identity == 77 && keyring_stamp(ring).version == 3);
	assert_true(keyring_digest(ring) == keyring_digest(file));
	const struct key_line *alice = keyring_at(ring, 1), *two = keyring_at(ring, 2);
	assert_string_equal(alice->comment, "alice");
	assert_string_equal(key_host(alice), "web 1");
	assert_true(alice->added_s == 1000 && alice->role == KEY_OPERATOR);
	assert_string_equal(key_host(two), "two");
	assert_true(two->added_s == 0 && two->member == 2);
	keyring_free(ring);
	keyring_free(file);
}

static void test_a_list_has_one_encoding(void **state)
{
	struct keyring *file = ring_with_notes(*state);
	uint8_t bytes[512], again[512];
	size_t size = keyring_encoded_size(file);
	unsigned n_refused = 0;
	for (size_t k = 0; k < size * 9; k++) { /* flip each bit, then try each truncation */
		struct keyring *ring = NULL;
		size_t len = k < size * 8 ? size : k - size * 8;
		keyring_encode(file, bytes);
		if (len == size)
			bytes[k / 8] ^= (uint8_t)(1u << k % 8);
		n_refused += keyring_decode(bytes, len, &ring) != 0;
		if (ring == NULL)
			continue;
		assert_int_equal(keyring_encoded_size(ring), len);
		keyring_encode(ring, again);
		assert_memory_equal(again, bytes, len);
		keyring_free(ring);
	}
	assert_true(n_refused > size);
	keyring_free(file);
}

/* Returns by how many bytes the list grows when a client host with a name of 30 characters uses an invitation. */
static size_t growth_by_join(uint32_t extra_uses, size_t *ret_invitation_size)
{
	const struct key_line invitation = {.role = KEY_CLIENT_INVITATION, .key = key_of(1), .expires_s = 2, .extra_uses = extra_uses};
	const struct key_trade trade = {.keys = {key_of(2)}, .host = "web-0001.rack-01.example.local"};
	struct keyring *list = keyring_new((struct key_stamp){0}), *next = NULL;
	size_t empty_size = keyring_encoded_size(list);

	assert_int_equal(keyring_add(list, &invitation), 0);
	assert_int_equal(key_trade_apply(list, keyring_at(list, 0), &trade, 1, &next), KEY_TRADE_OK);
	size_t growth = keyring_encoded_size(next) - keyring_encoded_size(list);
	*ret_invitation_size = keyring_encoded_size(list) - empty_size;
	(void)keyring_free(list);
	(void)keyring_free(next);
	return growth;
}

/* docs/reference/guarantees.md derives the number of client hosts from these sizes. */
static void test_the_list_holds_1600_client_hosts(void **state)
{
	size_t invitation_size, key_size = growth_by_join(1, &invitation_size);

	(void)state;
	assert_int_equal(key_size, 51 + 30);
	assert_int_equal(KEYRING_BYTES_MAX / key_size / 100, 16);
	size_t growth = growth_by_join(0, &invitation_size);
	assert_int_equal(invitation_size + growth, 2 * key_size); /* A used invitation stays in the list, and names its host. */
}

#define WITH_FOLDER(test) cmocka_unit_test_setup_teardown(test, folder_make, folder_remove)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_key_has_one_text),
		cmocka_unit_test(test_a_new_pair_fits_together),
		WITH_FOLDER(test_lines_say_who_has_which_key),
		WITH_FOLDER(test_a_file_may_look_as_editors_save_it),
		WITH_FOLDER(test_each_mistake_has_its_line_and_its_reason),
		WITH_FOLDER(test_a_file_of_another_kind_is_one_mistake),
		WITH_FOLDER(test_a_large_file),
		WITH_FOLDER(test_notes_and_names_survive_the_log),
		WITH_FOLDER(test_a_list_has_one_encoding),
		cmocka_unit_test(test_the_list_holds_1600_client_hosts),
		WITH_FOLDER(test_only_the_owner_may_read_a_private_key),
		WITH_FOLDER(test_what_is_no_private_key),
		WITH_FOLDER(test_a_credential_decides_and_an_empty_one_is_no_key),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
