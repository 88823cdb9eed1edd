/*
 * Keeps the records that outlast an application's row in the table, as keys in KV_HTTP_APPS_FOLDER:
 *
 * - Its generation, which each removal changes. bridge/http/store/generation.h explains how gateways use it.
 * - Its ended passwords. Their files usually remain, so a repeated setup would otherwise register a leaked password again.
 */
#include "common/base/bytes.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/local/http_token.h"
#include "daemon/raftctl/verbs/apps/apps.h"
#include "kv/format/http_layout.h"

#include <inttypes.h>
#include <string.h>

static struct fixed_string key_of(const char *name)
{
	return string_format(KV_HTTP_APPS_FOLDER "%s", name);
}

/* A missing record has the value "". */
static int read_record(struct ctl *ctl, const char *name, struct fixed_string *ret)
{
	CLEANUP(line_client_fini) struct line_client client;
	line_client_init(&client, ctl, false);
	const struct reply_line *line = line_client_ask(&client, LINE_REQUEST("get", bytes_of(key_of(name).text)));
	*ret = (struct fixed_string){""};
	if (line == NULL || (line->kind != REPLY_VALUE && line->kind != REPLY_NOT_FOUND))
		return line_client_report(&client, line);
	if (line->kind == REPLY_VALUE)
		*ret = string_format("%.*s", (int)line->value.size, (const char *)line->value.data);
	return CTL_OK;
}

/* A full store is no error, because it must not prevent locking out the application that may have filled it. */
static int write_record(struct ctl *ctl, const char *name, const char *value, bool *ret_is_full)
{
	CLEANUP(line_client_fini) struct line_client client;
	line_client_init(&client, ctl, true);
	const struct reply_line *line = line_client_ask(&client, LINE_REQUEST("put", bytes_of(key_of(name).text), bytes_of(value)));
	*ret_is_full = line != NULL && (reply_line_is_error(line, LINE_E_STORE_FULL) || reply_line_is_error(line, LINE_E_QUOTA));
	return *ret_is_full || (line != NULL && line->kind == REPLY_OK) ? CTL_OK : line_client_report(&client, line);
}

/* Generations ------------------------------------------------------------------------------------------ */

int app_read_generation(const struct app_command *command, struct fixed_string *ret)
{
	const int code = read_record(command->ctl, command->name, ret);
	/* The value goes into the environment of a unit, and any client of the main socket can have written it. */
	if (ret->text[strspn(ret->text, "0123456789ABCDEF")] != '\0')
		return ctl_fail(CTL_FAILED,
				"the key " KV_HTTP_APPS_FOLDER
				"%s was overwritten. Remove the application, and add it again with its options and its --prefix",
				command->name);
	return code;
}

int app_end_generation(const struct app_command *command)
{
	struct fixed_string generation;
	bool is_full = false;
	CTL_TRY(http_token_make(&generation));
	CTL_TRY(write_record(command->ctl, command->name, generation.text, &is_full));
	if (is_full)
		ctl_note("warning: the store has no space to record the removal, so the HTTP tokens of %s work again if you add it again. "
			 "To delete them, run this on each of its hosts: raftctl app http %s off",
			 command->name, command->name);
	return CTL_OK;
}

/* Ended passwords -------------------------------------------------------------------------------------- */

/* The slash keeps these names apart from those of applications. */
static struct fixed_string name_of_password(const struct kv_password_hash *hash)
{
	return string_format("ended/%016" PRIx64, get_le64(hash->bytes));
}

int app_read_password_end(const struct app_command *command, const struct kv_password_hash *hash, bool *ret_has_ended)
{
	struct fixed_string owner;
	const int code = read_record(command->ctl, name_of_password(hash).text, &owner);
	*ret_has_ended = owner.text[0] != '\0';
	return code;
}

int app_record_password_end(const struct app_command *command, const struct kv_password_hash *hash)
{
	bool is_full = false;
	const int code = write_record(command->ctl, name_of_password(hash).text, command->name, &is_full);
	if (is_full)
		ctl_note("warning: the store has no space to record the end of a password of %s. Delete that password's file, so that no "
			 "command registers it again",
			 command->name);
	return code;
}
