/* Builds the name of a sync, and formats such names and keys for messages. */
#include "bridge/sync/identity.h"

#include "common/base/printable.h"
#include "common/files/text_file.h"
#include "common/host/shell_quote.h"
#include "kv/client/blocking/quoting.h"

#include <ctype.h>
#include <unistd.h>

static bool is_name_character(char character)
{
	return isgraph((unsigned char)character) && strchr("/\"\\", character) == NULL;
}

/* Copies the text up to the separator, and returns what follows that. */
static const char *take_part(const char *text, char separator, char *ret, size_t capacity)
{
	const size_t size = (size_t)(strchrnul(text, separator) - text);
	size_t k = 0;
	for (; k < size && k + 1 < capacity; k++)
		ret[k] = is_name_character(text[k]) ? text[k] : '?';
	ret[k] = '\0';
	return text + size + (text[size] != '\0');
}

/* The caller does not keep the result, because a host may get its name only after sync has started. */
struct fixed_string sync_own_name(const char *unit)
{
	struct sync_identity own;
	char host[sizeof own.host] = "", id[sizeof own.machine_id] = "";
	(void)gethostname(host, sizeof host - 1);
	(void)text_file_read("/etc/machine-id", id, sizeof id);
	(void)take_part(host, '\0', own.host, sizeof own.host);
	(void)take_part(id, '\n', own.machine_id, sizeof own.machine_id);
	return string_format("%s/%s/%s", own.host, own.machine_id, unit);
}

struct sync_identity sync_identity_parse(const char *name)
{
	struct sync_identity identity;
	const char *rest = take_part(name, '/', identity.host, sizeof identity.host);
	rest = take_part(rest, '/', identity.machine_id, sizeof identity.machine_id);
	(void)take_part(rest, '\0', identity.unit, sizeof identity.unit);
	return identity;
}

struct fixed_string sync_identity_describe(const char *name)
{
	const struct sync_identity identity = sync_identity_parse(name);
	return string_format("%s on %s", identity.unit, identity.host);
}

struct fixed_string sync_word(const char *text)
{
	return string_format("%s", key_quote((struct bytes){(const uint8_t *)text, strnlen(text, KV_KEY_SIZE_MAX)}).text);
}

static bool has_control_character(const char *text)
{
	struct fixed_string copy = string_format("%s", text);
	return replace_controls(copy.text, "");
}

struct fixed_string sync_delete_command(const char *key)
{
	if (!has_control_character(key))
		return string_format("raftctl delete %s", shell_quote(key).text);
	/* The line protocol can escape what a portable shell word cannot. */
	const struct fixed_string request = string_format("delete %s", sync_word(key).text);
	return string_format("printf '%%s\\n' %s | nc -NU /run/raft/kv.sock", shell_quote(request.text).text);
}
