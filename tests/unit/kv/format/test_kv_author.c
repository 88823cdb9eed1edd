/* Tests how the leader adds the author to a command (kv_command_make_entry). */
#include "tests/unit/kv/store/kv_steps.h"

static const uint8_t fingerprint[KV_FINGERPRINT_SIZE] = {1, 2, 3, 4, 5, 6, 7, 8, 9};
static const struct kv_user billing = {.application = "billing", .application_size = 7, .uid = 1000, .has_uid = true};
static const struct kv_command plain_put = {.operation = KV_PUT, .nonce = 5, .key = (const uint8_t *)"key", .key_size = 3};
static uint8_t request[KV_COMMAND_SIZE_MAX + KV_AUTHOR_SIZE_MAX], entry[KV_COMMAND_SIZE_MAX];

/* Encodes the command into `request`, with a false fingerprint. `user` may be NULL. */
static size_t encode_request(struct kv_command command, const struct kv_user *user)
{
	uint8_t author[KV_AUTHOR_SIZE_MAX];
	command.author = author;
	command.author_size = user != NULL ? kv_author_encode(user, author) : 0;
	memset(author, 0xee, KV_FINGERPRINT_SIZE);
	kv_command_encode(&command, request);
	return kv_command_size(&command);
}

static struct kv_command make_entry(struct kv_command command, const struct kv_user *user)
{
	assert_int_equal(kv_command_decode(request, encode_request(command, user), &command), KV_DECODE_OK);
	size_t size = kv_command_make_entry(&command, request, fingerprint, entry);
	assert_int_equal(kv_command_decode(entry, size, &command), KV_DECODE_OK);
	assert_true(kv_command_level(&command) <= KV_COMMAND_LEVEL_AUTHOR);
	return command;
}

static void the_leader_replaces_the_senders_fingerprint(void **state)
{
	(void)state;
	struct kv_command logged = make_entry(plain_put, &billing);
	assert_int_equal(entry[0], 7);
	assert_int_equal(logged.author_size, 21);
	assert_memory_equal(logged.author, "\1\2\3\4\5\6\7\10\11\350\3\0\0\7billing", 21);
	assert_int_equal(kv_author_user(logged.author).uid, 1000);
}

static void a_sender_cannot_omit_its_fingerprint(void **state)
{
	(void)state;
	struct kv_command logged = make_entry(plain_put, NULL);
	assert_int_equal(logged.author_size, KV_AUTHOR_HEADER_SIZE);
	assert_memory_equal(logged.author, fingerprint, sizeof fingerprint);
	assert_false(kv_author_user(logged.author).has_uid);
}

static void a_transaction_of_full_size_has_no_author(void **state)
{
	static const uint8_t value[KV_VALUE_SIZE_MAX];
	(void)state;
	for (size_t spare = 0; spare <= KV_AUTHOR_HEADER_SIZE; spare++) {
		struct kv_step steps[] = {STEP(KV_STEP_PUT, "a", .argument = value, .argument_size = sizeof value),
					  STEP(KV_STEP_PUT, "b", .argument = value)};
		size_t size;
		steps[1].argument_size = (uint32_t)(KV_STEPS_SIZE_MAX - spare - kv_step_size(&steps[0]) - kv_step_size(&steps[1]));
		uint8_t *bytes = encode_steps(steps, 2, &size);
		struct kv_command command = {.operation = KV_TRANSACTION, .value = bytes, .value_size = (uint32_t)size};
		assert_int_equal(make_entry(command, NULL).author_size, spare == KV_AUTHOR_HEADER_SIZE ? spare : 0);
		assert_int_not_equal(kv_command_decode(request, encode_request(command, &billing), &command), KV_DECODE_OK);
		free(bytes);
	}
}

static void malformed_authors_are_rejected(void **state)
{
	struct kv_command command;
	size_t size = encode_request(plain_put, &billing);
	(void)state;
	for (size_t len = 0; len < size + 300; len++)
		assert_int_equal(kv_command_decode(request, len, &command) == KV_DECODE_OK, len == size);
	request[0] = KV_COMMAND_VERSION_NONCE;
	assert_int_not_equal(kv_command_decode(request, size, &command), KV_DECODE_OK);
	size = encode_request((struct kv_command){.operation = KV_REGISTER}, &billing);
	assert_int_not_equal(kv_command_decode(request, size, &command), KV_DECODE_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leader_replaces_the_senders_fingerprint),
		cmocka_unit_test(a_sender_cannot_omit_its_fingerprint),
		cmocka_unit_test(a_transaction_of_full_size_has_no_author),
		cmocka_unit_test(malformed_authors_are_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
