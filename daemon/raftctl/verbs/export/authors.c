/* Fetches the list of credentials, and prints the author of a log entry from it. */
#include "daemon/raftctl/verbs/export/authors.h"

#include "common/json/json.h"
#include "daemon/raftctl/cluster/ask.h"
#include "kv/client/blocking/quoting.h"
#include "kv/format/author.h"

#include <inttypes.h>
#include <nettle/base64.h>

struct author_names {
	struct kv_user user;
	/* Each of these is empty if it is not known. */
	char credential[BASE64_ENCODE_RAW_LENGTH(KV_FINGERPRINT_SIZE) + 1];
	const char *host, *role;
};

int authors_fetch_keys(struct ctl *ctl, uint64_t member, struct key_view *ret)
{
	struct key_view view;
	*ret = (struct key_view){.list = NULL};
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.member = member, .type = KV_REQUEST_KEYS, .handles_rejection = true}));
	if (ctl->answer.answer != KV_ANSWER_OK)
		return CTL_OK;
	if (key_view_decode(ctl->answer.data, ctl->answer.size, &view))
		*ret = view;
	else
		ctl_warn_unread(member, "credentials");
	return CTL_OK;
}

static struct author_names find_names(const struct keyring *keys, const uint8_t *author)
{
	static const uint8_t no_credential[KV_FINGERPRINT_SIZE];
	struct author_names names = {.host = "", .role = ""};
	if (author == NULL)
		return names;
	names.user = kv_author_user(author);
	if (memcmp(author, no_credential, KV_FINGERPRINT_SIZE) != 0)
		base64_encode_raw(names.credential, KV_FINGERPRINT_SIZE, author);
	for (size_t k = 0; keys != NULL && k < keyring_size(keys); k++) {
		const struct key_line *line = keyring_at(keys, k);
		if (memcmp(line->key.bytes, author, KV_FINGERPRINT_SIZE) == 0) {
			names.host = key_host(line);
			names.role = key_role_name(line->role);
			break;
		}
	}
	return names;
}

/* Prints the word NAME=VALUE, which is quoted as a whole if necessary. */
static void print_field(const char *name, const char *value, size_t size)
{
	char word[sizeof "application=" + KV_APPLICATION_SIZE_MAX + KEY_COMMENT_MAX];
	if (size == 0)
		return;
	size_t at = (size_t)snprintf(word, sizeof word, "%s=", name);
	memcpy(word + at, value, size);
	ctl_add_word(stdout, word, at + size);
}

void authors_print_text(const struct keyring *keys, const uint8_t *author)
{
	const struct author_names names = find_names(keys, author);
	bool is_known = names.credential[0] != '\0' || names.user.application_size > 0 || names.user.has_uid;
	(void)fputs(is_known ? " by" : " by unknown", stdout);
	print_field("host", names.host, strlen(names.host));
	print_field("credential", names.credential, strlen(names.credential));
	print_field("application", names.user.application, names.user.application_size);
	if (names.user.has_uid)
		printf(" uid=%" PRIu32, names.user.uid);
}

static void write_field(struct json *json, const char *name, const char *value, size_t size)
{
	if (size > 0)
		json_bytes(json, name, (const uint8_t *)value, size);
	else
		json_null(json, name);
}

void authors_write_json(const struct keyring *keys, const uint8_t *author, struct json *json)
{
	const struct author_names names = find_names(keys, author);
	json_begin_object(json, "author");
	write_field(json, "host", names.host, strlen(names.host));
	write_field(json, "credential", names.credential, strlen(names.credential));
	write_field(json, "role", names.role, strlen(names.role));
	write_field(json, "application", names.user.application, names.user.application_size);
	json_u64_or_null(json, "uid", names.user.has_uid, names.user.uid);
	json_end_object(json);
}
