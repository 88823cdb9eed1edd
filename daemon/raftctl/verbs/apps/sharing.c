/* Rejects a prefix that would give an application the keys of others, or those of a connected service. */
#include "daemon/raftctl/verbs/apps/sharing.h"

#include "bridge/sync/host/record.h"
#include "bridge/sync/sharing.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/verbs/apps/databases.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

bool app_prefix_is_delimited(const struct kv_app *app)
{
	return app->prefix[0] == '\0' || ispunct((unsigned char)app->prefix[strlen(app->prefix) - 1]);
}

/* Connected services ----------------------------------------------------------------------------------- */

/* Leaves *ret unchanged unless a service on some host is connected to keys of the application's prefix. */
static int find_service(struct ctl *ctl, const struct kv_app *app, struct fixed_string *ret)
{
	CLEANUP(line_client_fini) struct line_client client;
	struct sync_record record;
	line_client_init(&client, ctl, false);
	const struct reply_line *line = line_client_ask(&client, LINE_REQUEST("scan", bytes_of(SYNC_RECORD_FOLDER)));
	for (; line != NULL && line->kind == REPLY_KEY; line = line_client_read_next(&client))
		if (line->value.data != NULL && sync_record_decode(line->value, &record) && prefixes_overlap(app->prefix, record.prefix))
			*ret = string_format("a service is connected to %s", shell_quote(record.prefix).text);
	return line != NULL && line->kind == REPLY_OK ? CTL_OK : line_client_report(&client, line);
}

static int check_services(struct ctl *ctl, const struct kv_app *app)
{
	struct fixed_string service = {""};
	CTL_TRY(find_service(ctl, app, &service));
	if (service.text[0] == '\0')
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"%s, so %s would %s its configuration. Nothing was changed. See 'raftctl connect --list'. To share these keys, "
			"add --force",
			service.text, app->name, app->read_only ? "read" : "control");
}

/* Keys and other applications -------------------------------------------------------------------------- */

/* An application that has all keys, or that only reads the whole prefix, was set up to see the keys of others. */
static const struct kv_app *find_owner(const struct kv_app_table *table, const struct kv_app *app)
{
	for (const struct kv_app *other = table->rows; other < table->rows + table->n; other++) {
		const bool is_observer = other->prefix[0] == '\0' || (other->read_only && begins(app->prefix, other->prefix));
		if (!is_observer && prefixes_overlap(app->prefix, other->prefix))
			return other;
	}
	return NULL;
}

static int check_unused(struct ctl *ctl, const struct kv_app_table *table, const struct kv_app *app)
{
	const struct kv_app *owner = find_owner(table, app);
	struct fixed_string use = {""};
	uint64_t keys = 0;
	CTL_TRY(app_count_keys(ctl, app, &keys));
	if (owner != NULL)
		use = string_format("overlaps the prefix %s of the application %s", owner->prefix, owner->name);
	else if (keys > 0)
		use = string_format("already has %" PRIu64 " key%s", keys, keys == 1 ? "" : "s");
	if (use.text[0] == '\0')
		return CTL_OK;
	const struct fixed_string option =
		ctl->options.app_prefix == NULL ? string_format("--prefix %s", app->prefix) : string_format("--force");
	return ctl_fail(CTL_USAGE, "the prefix %s %s. Nothing was changed. Choose another prefix, or give these keys to %s with %s",
			app->prefix, use.text, app->name, option.text);
}

/* The rule --------------------------------------------------------------------------------------------- */

/* An operator who names a prefix asks for its keys. That does not extend to the control of a service, which often runs as root, or to the
 * neighbours of a prefix that lacks its separator. */
int app_check_sharing(struct ctl *ctl, const struct kv_app_table *table, const struct kv_app *app)
{
	const struct kv_app *old = kv_app_table_find(table, app->name);
	const bool takes_unnamed_keys = old == NULL && (ctl->options.app_prefix == NULL || !app_prefix_is_delimited(app));
	const bool begins_to_write = !app->read_only && (old == NULL || old->read_only);
	if (ctl->options.force || app->prefix[0] == '\0')
		return CTL_OK;
	if (takes_unnamed_keys || begins_to_write)
		CTL_TRY(check_services(ctl, app));
	return takes_unnamed_keys ? check_unused(ctl, table, app) : CTL_OK;
}
