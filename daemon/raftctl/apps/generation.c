/* Keeps the generation of an application, which each removal changes. bridge/http/store/generation.h explains how gateways use it. */
#include "daemon/raftctl/apps/apps.h"

#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/http_token.h"
#include "kv/format/http_layout.h"

#include <string.h>

static const struct reply_line *ask(struct line_client *client, struct fixed_string request)
{
	return line_client_ask(client, &(struct file_text){request.text, strlen(request.text)});
}

int app_read_generation(const struct app_command *command, struct fixed_string *ret)
{
	struct line_client client;
	int code = CTL_OK;
	line_client_init(&client, command->ctl, false);
	const struct reply_line *line = ask(&client, string_format("get " KV_HTTP_APPS_FOLDER "%s\n", command->name));
	*ret = (struct fixed_string){""};
	if (line == NULL)
		code = client.exit_code;
	else if (line->kind == REPLY_VALUE)
		*ret = string_format("%.*s", (int)line->value.size, (const char *)line->value.data);
	else if (line->kind != REPLY_NOT_FOUND)
		code = line_client_report(&client, line);
	line_client_fini(&client);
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
	struct line_client client;
	struct fixed_string generation;
	int code = http_token_make(&generation);
	if (code != CTL_OK)
		return code;
	line_client_init(&client, command->ctl, true);
	const struct reply_line *line = ask(&client, string_format("put " KV_HTTP_APPS_FOLDER "%s %s\n", command->name, generation.text));
	if (line == NULL)
		code = client.exit_code;
	/* The application may be what fills the store, so its removal must not fail. */
	else if (reply_line_is_error(line, LINE_E_STORE_FULL) || reply_line_is_error(line, LINE_E_QUOTA))
		ctl_note("warning: the store has no space to record the removal, so the HTTP tokens of %s work again if you add it again. "
			 "To delete them, run this on each of its hosts: raftctl app http %s off",
			 command->name, command->name);
	else if (line->kind != REPLY_OK)
		code = line_client_report(&client, line);
	line_client_fini(&client);
	return code;
}
