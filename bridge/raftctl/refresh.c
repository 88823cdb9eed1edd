/* See refresh.h. */
#include "bridge/raftctl/refresh.h"

#include "daemon/base/assert.h"
#include "daemon/config/scan.h"
#include "daemon/config/schema.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <string.h>

struct refresh {
	const struct kv_membership *membership;
	bool drop_keyed_ports;
	struct scan scan;
	FILE *file;
	unsigned changes;
	unsigned members_end; /* line of the last key of the last member: new ones follow it */
	bool dropped;	      /* the line before: a blank line after it goes, too */
	bool found[KV_MEMBERS_MAX];
};

static void ignore_mistake(void *arg, const char *line)
{
	(void)arg;
	(void)line;
}

/* The id of the member whose section this is; 0: another section. */
static uint64_t member_of(const char *section)
{
	enum schema_section kind;
	uint64_t id = 0;
	const char *why;
	return section != NULL && schema_find_section(section, &kind, &id, &why) && kind == SCHEMA_MEMBER ? id : 0;
}

static const struct kv_member *find_member(struct refresh *refresh, uint64_t id)
{
	const struct kv_member *member = kv_membership_find(refresh->membership, id);
	if (member != NULL)
		refresh->found[member - refresh->membership->members] = true;
	return member;
}

/* The section that the line belongs to. Comments after the last key of a section belong to none: they may introduce the next one. */
static const char *section_of(const struct refresh *refresh, unsigned line)
{
	const char *section = NULL;
	for (size_t k = 0; k < refresh->scan.n_items; k++) {
		const struct scan_item *item = &refresh->scan.items[k];
		if (item->line > line)
			return section != NULL && item->section != NULL && strcmp(section, item->section) == 0 ? section
													       : NULL;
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

/* The rest of the line stays: there may be a comment after the value. */
static void write_with_value(FILE *file, const char *line, size_t len, const struct scan_item *item, const char *value)
{
	size_t old_size = strlen(item->value);
	const char *equals = memchr(line, '=', len);
	const char *old = equals != NULL && old_size > 0
				  ? memmem(equals, len - (size_t)(equals - line), item->value, old_size)
				  : NULL;
	if (old == NULL) {
		fprintf(file, "%s = %s\n", item->key, value); /* it was quoted */
		return;
	}
	(void)fwrite(line, 1, (size_t)(old - line), file); /* the owner of the file looks for errors */
	(void)fputs(value, file);
	(void)fwrite(old + old_size, 1, len - (size_t)(old - line) - old_size, file);
}

/* Writes a changed endpoint. False: the line stays as it is. */
static bool change_endpoint(struct refresh *refresh, const char *line, size_t len, const struct scan_item *item,
			    const struct kv_member *member)
{
	if (item == NULL || item->key == NULL || item->value == NULL)
		return false;
	const char *endpoint = strcmp(item->key, "peer") == 0	  ? member->peer
			       : strcmp(item->key, "client") == 0 ? member->client
								  : "";
	if (endpoint[0] == '\0' || strcmp(endpoint, item->value) == 0)
		return false;
	printf("member %" PRIu64 ": %s = %s (was %s)\n", member->id, item->key, endpoint, item->value);
	write_with_value(refresh->file, line, len, item, endpoint);
	refresh->changes++;
	return true;
}

/* Whether the line goes although its section stays. */
static bool is_superfluous(const struct refresh *refresh, const struct scan_item *item, const struct kv_member *member)
{
	if (item == NULL || item->key == NULL || item->value == NULL)
		return false;
	if (member == NULL)
		return refresh->drop_keyed_ports && strcmp(item->key, "keyed_ports") == 0;
	return (strcmp(item->key, "also_peer") == 0 && strcmp(item->value, member->peer) == 0) ||
	       (strcmp(item->key, "also_client") == 0 && strcmp(item->value, member->client) == 0);
}

static void add_missing(struct refresh *refresh)
{
	for (uint32_t k = 0; k < refresh->membership->count; k++) {
		const struct kv_member *member = &refresh->membership->members[k];
		if (refresh->found[k])
			continue;
		printf("member %" PRIu64 ": added\n", member->id);
		fprintf(refresh->file, "\n[member %" PRIu64 "]\npeer = %s\nclient = %s\n", member->id, member->peer,
			member->client);
		refresh->changes++;
	}
}

static void write_line(struct refresh *refresh, unsigned number, const char *line, size_t len)
{
	const struct scan_item *item = item_of(refresh, number);
	uint64_t id = member_of(section_of(refresh, number));
	const struct kv_member *member = id != 0 ? find_member(refresh, id) : NULL;
	bool blank = len == strspn(line, " \t\r\n");
	if ((id != 0 && member == NULL) || (refresh->dropped && blank)) {
		if (item != NULL && item->key == NULL) {
			printf("member %" PRIu64 ": removed\n", id);
			refresh->changes++;
		}
		refresh->dropped = !blank;
	} else if (is_superfluous(refresh, item, member)) {
		printf("[%s] %s: removed\n", item->section, item->key);
		refresh->changes++;
	} else if (member == NULL || !change_endpoint(refresh, line, len, item, member)) {
		refresh->dropped = false;
		(void)fwrite(line, 1, len, refresh->file);
	}
	if (number == refresh->members_end)
		add_missing(refresh);
}

int refresh_members(const char *text, size_t len, const struct refresh_options *options, FILE *file,
		    unsigned *ret_changes)
{
	struct refresh refresh = {
		.membership = options->membership, .drop_keyed_ports = options->drop_keyed_ports, .file = file};
	struct config_mistakes mistakes = {.path = "", .report = ignore_mistake};
	if (scan_bytes(&mistakes, text, len, &refresh.scan) != 0)
		return -ENOMEM;
	for (size_t k = 0; k < refresh.scan.n_items; k++)
		if (member_of(refresh.scan.items[k].section) != 0)
			refresh.members_end = refresh.scan.items[k].line;
	raft_assert(refresh.members_end > 0);
	unsigned number = 0;
	for (const char *end = text + len; text < end;) {
		const char *newline = memchr(text, '\n', (size_t)(end - text));
		size_t size = newline != NULL ? (size_t)(newline + 1 - text) : (size_t)(end - text);
		write_line(&refresh, ++number, text, size);
		text += size;
	}
	scan_fini(&refresh.scan);
	*ret_changes = refresh.changes;
	return 0;
}
