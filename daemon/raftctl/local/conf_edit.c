/* Edits the members, their ports and the applications' port in the text of raft.conf. */
#include "daemon/raftctl/local/conf_edit.h"

#include "common/base/assert.h"
#include "common/config/scan.h"
#include "common/config/schema.h"
#include "common/host/fail.h"
#include "daemon/raftctl/local/hosts.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* Returns the size of the first line of the text, including its line feed. */
static size_t line_size(const char *text, const char *end)
{
	const char *newline = memchr(text, '\n', (size_t)(end - text));
	return (size_t)((newline != NULL ? newline + 1 : end) - text);
}

/* Updating the members -------------------------------------------------------------------------------- */

struct refresh {
	const struct conf_edit *edit;
	const struct kv_membership *membership;
	struct scan scan;
	FILE *file;
	FILE *changes;
	unsigned last_member_line;  /* Sections for new members are inserted after this line of raft.conf. */
	bool previous_line_dropped; /* A blank line after a dropped line is dropped, too. */
	bool found[KV_MEMBERS_MAX];
};

/* Returns N for the section [member N], and 0 for any other section. */
static uint64_t member_of(const char *section)
{
	return section != NULL ? schema_read_heading(section).id : 0;
}

static const struct kv_member *find_member(struct refresh *refresh, uint64_t id)
{
	const struct kv_member *member = kv_membership_find(refresh->membership, id);
	if (member != NULL)
		refresh->found[member - refresh->membership->members] = true;
	return member;
}

/* Returns the section that the line belongs to. A comment after the last key of a section gets NULL, because it may introduce the next
 * section. */
static const char *section_of(const struct refresh *refresh, unsigned line)
{
	const char *section = NULL;
	for (size_t k = 0; k < refresh->scan.n_items; k++) {
		const struct scan_item *item = &refresh->scan.items[k];
		if (item->line > line)
			return section != NULL && item->section != NULL && strcmp(section, item->section) == 0 ? section : NULL;
		section = item->section;
		if (item->line == line)
			return section;
	}
	return NULL;
}

static const struct scan_item *item_of(const struct refresh *refresh, unsigned line)
{
	for (size_t k = 0; k < refresh->scan.n_items; k++)
		if (refresh->scan.items[k].line == line)
			return &refresh->scan.items[k];
	return NULL;
}

/* Writes the line with a new value. The rest of the line is kept, because a comment may follow the value. */
static void write_with_value(FILE *file, const char *line, size_t len, const struct scan_item *item, const char *value)
{
	size_t old_size = strlen(item->value);
	const char *equals = memchr(line, '=', len);
	const char *old = equals != NULL && old_size > 0 ? memmem(equals, len - (size_t)(equals - line), item->value, old_size) : NULL;
	if (old == NULL) {
		/* The old value was quoted, so the whole line is replaced. */
		fprintf(file, "%s = %s\n", item->key, value);
		return;
	}
	(void)fwrite(line, 1, (size_t)(old - line), file); /* Write errors are checked when the file is closed. */
	(void)fputs(value, file);
	(void)fwrite(old + old_size, 1, len - (size_t)(old - line) - old_size, file);
}

/* Writes the line with the member's new endpoint. Returns false and writes nothing if the line needs no change. */
static bool change_endpoint(struct refresh *refresh, const char *line, size_t len, const struct scan_item *item,
			    const struct kv_member *member)
{
	if (item == NULL || item->key == NULL || item->value == NULL)
		return false;
	const char *endpoint = strcmp(item->key, "peer") == 0 ? member->peer : strcmp(item->key, "client") == 0 ? member->client : "";
	if (endpoint[0] == '\0' || strcmp(endpoint, item->value) == 0)
		return false;
	fprintf(refresh->changes, "member %" PRIu64 ": %s = %s (was %s)\n", member->id, item->key, endpoint, item->value);
	write_with_value(refresh->file, line, len, item, endpoint);
	return true;
}

/* Writes the line with the new cluster's name. Returns false and writes nothing for any other line. */
static bool change_name(struct refresh *refresh, const char *line, size_t len, const struct scan_item *item)
{
	const struct conf_edit *edit = refresh->edit;
	if ((edit->new_name == NULL && edit->cluster_lines == NULL) || item == NULL || item->key == NULL ||
	    strcmp(item->section, "cluster") != 0 || strcmp(item->key, "name") != 0)
		return false;
	write_with_value(refresh->file, line, len, item, edit->new_name != NULL ? edit->new_name : item->value);
	if (edit->cluster_lines != NULL)
		fprintf(refresh->file, "%s%s", line[len - 1] == '\n' ? "" : "\n", edit->cluster_lines);
	return true;
}

/* Returns true for a setting that the edit drops. */
static bool is_superfluous(const struct conf_edit *edit, const struct scan_item *item, const struct kv_member *member)
{
	if (item == NULL || item->key == NULL || item->value == NULL)
		return false;
	bool is_new = edit->new_name != NULL;
	if (strcmp(item->section, "cluster") == 0 && strcmp(item->key, "bootstrap") == 0 && edit->cluster_lines != NULL)
		return true; /* The new lines have this setting. */
	if (strcmp(item->section, "cluster") == 0)
		return is_new ? strcmp(item->key, "name") != 0 : edit->drop_keyed_ports && strcmp(item->key, "keyed_ports") == 0;
	if (member == NULL)
		return false;
	return (strcmp(item->key, "also_peer") == 0 && (is_new || strcmp(item->value, member->peer) == 0)) ||
	       (strcmp(item->key, "also_client") == 0 && (is_new || strcmp(item->value, member->client) == 0)) ||
	       (strcmp(item->key, "listen") == 0 && is_new) || (strcmp(item->key, "data") == 0 && edit->drop_data);
}

static void write_listen(const struct refresh *refresh, const struct kv_member *member)
{
	const struct conf_edit *edit = refresh->edit;
	bool is_chosen = edit->listen_member != 0 ? edit->listen_member == member->id : endpoint_has_name(member->client);
	if (edit->listen != NULL && is_chosen)
		fprintf(refresh->file, "listen = %s\n", edit->listen);
}

static void add_missing(struct refresh *refresh)
{
	for (uint32_t k = 0; k < refresh->membership->count; k++) {
		const struct kv_member *member = &refresh->membership->members[k];
		if (refresh->found[k])
			continue;
		fprintf(refresh->changes, "member %" PRIu64 ": added\n", member->id);
		fprintf(refresh->file, "%s[member %" PRIu64 "]\n", refresh->previous_line_dropped ? "" : "\n", member->id);
		write_listen(refresh, member);
		fprintf(refresh->file, "peer = %s\nclient = %s\n", member->peer, member->client);
		refresh->previous_line_dropped = false;
	}
}

static void write_line(struct refresh *refresh, unsigned number, const char *line, size_t len)
{
	const struct scan_item *item = item_of(refresh, number);
	uint64_t id = member_of(section_of(refresh, number));
	const struct kv_member *member = id != 0 ? find_member(refresh, id) : NULL;
	bool blank = len == strspn(line, " \t\r\n");
	if ((id != 0 && member == NULL) || (refresh->previous_line_dropped && blank)) {
		if (item != NULL && item->key == NULL)
			fprintf(refresh->changes, "member %" PRIu64 ": removed\n", id);
		refresh->previous_line_dropped = !blank;
	} else if (is_superfluous(refresh->edit, item, member)) {
		fprintf(refresh->changes, "[%s] %s: removed\n", item->section, item->key);
	} else if (!(member != NULL ? change_endpoint(refresh, line, len, item, member) : change_name(refresh, line, len, item))) {
		refresh->previous_line_dropped = false;
		(void)fwrite(line, 1, len, refresh->file);
	}
	bool is_member_heading = member != NULL && item != NULL && item->key == NULL;
	if (is_member_heading && refresh->edit->new_name != NULL)
		write_listen(refresh, member);
	if (number == refresh->last_member_line)
		add_missing(refresh);
}

static int write_members(struct refresh *refresh, const char *text, size_t len)
{
	struct config_mistakes mistakes = {.path = "", .report = ctl_ignore_error};
	if (scan_bytes(&mistakes, text, len, &refresh->scan) != 0)
		return ctl_out_of_memory();
	for (size_t k = 0; k < refresh->scan.n_items; k++)
		if (member_of(refresh->scan.items[k].section) != 0)
			refresh->last_member_line = refresh->scan.items[k].line;
	raft_assert(refresh->last_member_line > 0);
	unsigned number = 0;
	for (const char *end = text + len; text < end; text += line_size(text, end))
		write_line(refresh, ++number, text, line_size(text, end));
	scan_fini(&refresh->scan);
	return CTL_OK;
}

int conf_edit_text(const struct file_text *old, const struct conf_edit *edit, struct file_text *ret, struct file_text *ret_changes)
{
	struct file_text unwanted = {0};
	struct refresh refresh = {.edit = edit,
				  .membership = edit->membership,
				  .file = file_text_open(ret),
				  .changes = file_text_open(ret_changes != NULL ? ret_changes : &unwanted)};
	int code = write_members(&refresh, old->bytes, old->len);
	file_text_close(refresh.file);
	file_text_close(refresh.changes);
	free(unwanted.bytes);
	return code;
}

int conf_edit_file(const char *path, const struct conf_edit *edit, struct file_text *ret, struct file_text *ret_changes)
{
	CLEANUP(file_text_free) struct file_text old = {0};
	CTL_TRY(file_read(path, CONFIG_FILE_SIZE_MAX, &old));
	return conf_edit_text(&old, edit, ret, ret_changes);
}

/* Setting the applications' port ---------------------------------------------------------------------- */

/* Returns the setting of [bridge] with this key, or the section's heading if the key is NULL. Returns NULL if there is none. */
static const struct scan_item *find_in_bridge(const struct scan *scan, const char *key)
{
	for (const struct scan_item *item = scan->items; item < scan->items + scan->n_items; item++) {
		const bool has_key = key == NULL || item->key == NULL ? key == item->key : strcmp(item->key, key) == 0;
		if (has_key && item->section != NULL && strcmp(item->section, "bridge") == 0)
			return item;
	}
	return NULL;
}

/* Writes the text with one line changed or removed. */
static void change_setting(FILE *file, const struct file_text *old, const struct scan_item *item, const char *value)
{
	unsigned number = 0;
	for (const char *line = old->bytes, *end = line + old->len; line < end; line += line_size(line, end)) {
		if (++number != item->line)
			(void)fwrite(line, 1, line_size(line, end), file);
		else if (value != NULL && item->value != NULL)
			write_with_value(file, line, line_size(line, end), item, value);
		else if (value != NULL)
			fprintf(file, "%s = %s\n", item->key, value);
	}
}

/* Writes the text with app_listen after the heading, or in a new section at the end if `heading` is NULL. */
static void add_app_listen(FILE *file, const struct file_text *old, const struct scan_item *heading, const char *value)
{
	const char *end = old->bytes + old->len, *rest = old->bytes;
	const char *newline = memmem(old->bytes, old->len, "\r\n", 2) != NULL ? "\r\n" : "\n";
	for (unsigned number = 0; rest < end && (heading == NULL || number < heading->line); number++)
		rest += line_size(rest, end);
	(void)fwrite(old->bytes, 1, (size_t)(rest - old->bytes), file);
	if (rest > old->bytes && rest[-1] != '\n')
		(void)fputs(newline, file);
	if (heading == NULL)
		fprintf(file, "%s[bridge]%s", newline, newline);
	fprintf(file, "app_listen = %s%s", value, newline);
	(void)fwrite(rest, 1, (size_t)(end - rest), file);
}

int conf_edit_app_listen(const struct file_text *old, const char *value, struct file_text *ret)
{
	struct config_mistakes mistakes = {.path = "", .report = ctl_ignore_error};
	struct scan scan = {0};
	if (scan_bytes(&mistakes, old->bytes, old->len, &scan) != 0)
		return ctl_fail(CTL_USAGE, "raft.conf cannot be read as text; 'raft-bridge --check-config' shows why");
	const struct scan_item *setting = find_in_bridge(&scan, "app_listen");
	FILE *file = file_text_open(ret);
	if (setting != NULL)
		change_setting(file, old, setting, value);
	else if (value != NULL)
		add_app_listen(file, old, find_in_bridge(&scan, NULL), value);
	else
		(void)fwrite(old->bytes, 1, old->len, file);
	file_text_close(file);
	scan_fini(&scan);
	return CTL_OK;
}

/* Adding second ports --------------------------------------------------------------------------------- */

#define SHIFT_STEP 10u

static void mark_used_ports(const struct config *config, bool used[CONFIG_PORT_MAX + 1])
{
	for (unsigned k = 0; k < config->n_members; k++) {
		used[config_port_of(config->members[k].peer)] = true;
		used[config_port_of(config->members[k].client)] = true;
		used[config->members[k].metrics.port] = true;
	}
	used[config->bridge_metrics.port] = true;
	used[config->app_listen.port] = true;
}

unsigned conf_edit_find_shift(const struct config *config)
{
	static bool used[CONFIG_PORT_MAX + 1];
	mark_used_ports(config, used);
	for (unsigned shift = SHIFT_STEP; shift < CONFIG_PORT_MAX; shift += SHIFT_STEP) {
		bool free = true;
		for (unsigned k = 0; k < config->n_members; k++) {
			unsigned peer = config_port_of(config->members[k].peer), client = config_port_of(config->members[k].client);
			free = free && (peer == 0 || (peer + shift <= CONFIG_PORT_MAX && !used[peer + shift])) &&
			       (client == 0 || (client + shift <= CONFIG_PORT_MAX && !used[client + shift]));
		}
		if (free)
			return shift;
	}
	return 0;
}

bool conf_edit_shift(const char *endpoint, unsigned shift, char ret[CONFIG_ENDPOINT_MAX + 1])
{
	unsigned port = config_port_of(endpoint);
	if (port == 0)
		return false;
	raft_assert(port + shift <= CONFIG_PORT_MAX);
	int host = (int)(strrchr(endpoint, ':') - endpoint);
	int len = snprintf(ret, CONFIG_ENDPOINT_MAX + 1, "%.*s:%u", host, endpoint, port + shift);
	return len > 0 && (size_t)len <= CONFIG_ENDPOINT_MAX;
}

/* Writes the keyed_ports line, which lists the second ports of all members. */
static void print_keyed_ports(FILE *file, const struct config *config, unsigned shift)
{
	static struct ports keyed;
	for (unsigned k = 0; k < config->n_members; k++) {
		unsigned ports[] = {config_port_of(config->members[k].peer), config_port_of(config->members[k].client)};
		for (unsigned j = 0; j < 2; j++)
			if (ports[j] != 0)
				keyed.has[ports[j] + shift] = true;
	}
	fputs("keyed_ports = ", file);
	ports_write(&keyed, " ", " ", file);
	fputc('\n', file);
}

/* Writes the new lines that belong after this item: keyed_ports, also_peer or also_client. */
static void add_lines_after(FILE *file, const struct scan_item *item, const struct config *config, unsigned shift)
{
	char endpoint[CONFIG_ENDPOINT_MAX + 1];
	if (item->key == NULL || item->section == NULL)
		return;
	if (strcmp(item->section, "cluster") == 0 && strcmp(item->key, "name") == 0)
		print_keyed_ports(file, config, shift);
	if (strncmp(item->section, "member ", strlen("member ")) == 0 &&
	    (strcmp(item->key, "peer") == 0 || strcmp(item->key, "client") == 0) && conf_edit_shift(item->value, shift, endpoint))
		fprintf(file, "also_%s = %s\n", item->key, endpoint);
}

int conf_edit_second_ports(const struct file_text *old, const struct config *config, unsigned shift, struct file_text *ret)
{
	struct config_mistakes mistakes = {.path = "", .report = ctl_ignore_error};
	struct scan scan = {0};
	unsigned number = 0;
	size_t next = 0;
	if (scan_bytes(&mistakes, old->bytes, old->len, &scan) != 0)
		return ctl_out_of_memory();
	FILE *file = file_text_open(ret);
	for (const char *line = old->bytes, *end = line + old->len; line < end;) {
		size_t size = line_size(line, end);
		(void)fwrite(line, 1, size, file);
		if (line[size - 1] != '\n')
			fputc('\n', file);
		number++;
		for (; next < scan.n_items && scan.items[next].line <= number; next++)
			add_lines_after(file, &scan.items[next], config, shift);
		line += size;
	}
	scan_fini(&scan);
	file_text_close(file);
	return CTL_OK;
}
