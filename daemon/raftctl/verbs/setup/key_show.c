/* raftctl key show: prints the list of keys that may connect, and the keys of this host. */
#include "common/base/minmax.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/verbs/setup/key.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NAME_MAX_SHOWN 40u
#define TIME_TEXT_SIZE 40u

/* Accepts file names such as "member-1.key" and "bridge.key.new". */
static int is_key_file(const struct dirent *entry)
{
	const char *suffix = strstr(entry->d_name, ".key");
	return strlen(entry->d_name) <= NAME_MAX_SHOWN && suffix != NULL &&
	       (strcmp(suffix, ".key") == 0 || strcmp(suffix, ".key.new") == 0);
}

/* Sums up when the members last saw a key in use. */
struct use {
	bool any_member_answered;
	uint64_t last_used_s;	   /* 0: no running member has seen the key */
	uint64_t observed_since_s; /* All members that replied have been running since this time. */
};

static struct use find_use(const struct key_list *list, const struct key_line *line)
{
	struct use use = {.any_member_answered = list->members.n > 0};
	for (unsigned k = 0; k < list->members.n; k++) {
		const struct key_view *view = &list->members.views[k];
		uint64_t used_s = key_view_find_use(view, &line->key).time_s;
		if (key_equal(&view->member_key, &line->key) || key_equal(&view->cluster_key, &line->key))
			used_s = (uint64_t)time(NULL);
		use.last_used_s = max_u64(used_s, use.last_used_s);
		use.observed_since_s = max_u64(view->started_s, use.observed_since_s);
	}
	return use;
}

static const char *describe_rights(const struct key_list *list, const struct key_line *line)
{
	static const char *const rights[] = {[KEY_CLUSTER] = "answer as a member",
					     [KEY_MEMBER] = "replicate, and change this list",
					     [KEY_CLIENT] = "read and write",
					     [KEY_OPERATOR] = "do everything"};
	bool is_outside = line->role == KEY_MEMBER && list->ctl->membership.count > 0 &&
			  kv_membership_find(&list->ctl->membership, line->member) == NULL;
	return is_outside ? "read everything, although this member is not in the cluster" : rights[line->role];
}

static const char *format_time(uint64_t time_s, char ret[TIME_TEXT_SIZE])
{
	time_t time = (time_t)time_s;
	struct tm parts;
	if (localtime_r(&time, &parts) == NULL || strftime(ret, TIME_TEXT_SIZE, "%Y-%m-%d %H:%M", &parts) == 0)
		return "at an impossible time";
	return ret;
}

/* Returns the host of a key. key_host would fall back to the key's name, but a cluster key is named after the cluster and not after a
 * host. */
static const char *find_host(const struct key_line *line)
{
	return line->role == KEY_CLUSTER ? line->host : key_host(line);
}

static void print_line(const struct key_list *list, const struct key_line *line)
{
	char text[TIME_TEXT_SIZE];
	struct use use = find_use(list, line);
	keyfiles_print_line(stdout, line);
	printf("%10s may %s", "", describe_rights(list, line));
	if (find_host(line)[0] != '\0')
		ctl_print_text(stdout, "; host %s", find_host(line));
	if (line->added_s != 0)
		printf("; added %s", format_time(line->added_s, text));
	if (use.any_member_answered)
		printf(use.last_used_s != 0 ? "; last used %s" : "; not used since %s",
		       format_time(use.last_used_s != 0 ? use.last_used_s : max_u64(use.observed_since_s, line->added_s), text));
	(void)putchar('\n');
}

static void begin_line(struct json *json, const struct key_line *line)
{
	char text[KEY_TEXT_SIZE];
	json_begin_object(json, NULL);
	json_string(json, "role", key_role_name(line->role));
	if (line->role == KEY_MEMBER)
		json_u64(json, "member", line->member);
	json_string(json, "key", key_format(&line->key, text));
	json_string(json, "name", line->comment);
}

static void write_line(const struct key_list *list, struct json *json, const struct key_line *line)
{
	begin_line(json, line);
	json_string(json, "may", describe_rights(list, line));
	json_string(json, "host", find_host(line));
	uint64_t last_used_s = find_use(list, line).last_used_s;
	json_u64_or_null(json, "added", line->added_s != 0, line->added_s);
	json_u64_or_null(json, "last_used", last_used_s != 0, last_used_s);
	json_end_object(json);
}

/* Prints the keys that are in `ring` but not in `other`. */
static void show_extra(struct json *json, uint64_t id, const char *where, const struct keyring *ring, const struct keyring *other)
{
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (keyring_has(other, &line->key, line->role, line->member))
			continue;
		if (json == NULL) {
			printf("  only %-5s  ", where);
			keyfiles_print_line(stdout, line);
			continue;
		}
		begin_line(json, line);
		json_u64(json, "compared_with", id);
		json_string(json, "only", where);
		json_end_object(json);
	}
}

/* While the list is not in the log, prints how each member's list differs from this host's authorized_keys. */
static void show_differences(const struct key_list *list, struct json *json)
{
	bool can_adopt = false;
	for (unsigned k = 0; k < list->members.n && !list->in_log && list->is_member_host; k++) {
		const struct key_view *view = &list->members.views[k];
		if (keyring_digest(view->list) == keyring_digest(list->file))
			continue;
		if (json == NULL)
			ctl_print_text(stdout, "\nMember %" PRIu64 " accepts other keys than %s has:\n", list->members.ids[k],
				       list->file_path);
		show_extra(json, list->members.ids[k], "there", view->list, list->file);
		show_extra(json, list->members.ids[k], "here", list->file, view->list);
		can_adopt = view->can_use_log;
	}
	if (json == NULL && can_adopt)
		puts("\nTo make all members use the list of member N: raftctl key adopt N");
}

/* Returns the remark to print after a private key of this host. A cluster key or member key on a host without a member is marked as
 * unused, because it is left over from the default cluster that the package installs. */
static const char *find_mark(const struct key_list *list, const char *name, bool allowed)
{
	if (allowed)
		return "";
	if (list->is_member_host && !list->in_log)
		return "  not in authorized_keys";
	bool is_for_programs =
		strncmp(name, "bridge.key", strlen("bridge.key")) == 0 || strncmp(name, "operator.key", strlen("operator.key")) == 0;
	if (!is_for_programs && !list->is_member_host)
		return "  not used on this host, can be deleted";
	return list->in_log ? "  not accepted by the cluster: add it, or delete it if it is left over" : "";
}

static void show_private(const struct key_list *list, struct json *json, const char *name, const struct key *key)
{
	char text[KEY_TEXT_SIZE];
	bool allowed = keyring_find(list->ring, key) != NULL;
	if (json == NULL) {
		printf("%-16s %s%s\n", name, key_format(key, text), find_mark(list, name, allowed));
		return;
	}
	json_begin_object(json, NULL);
	json_string(json, "file", name);
	json_string(json, "key", key_format(key, text));
	if (list->is_member_host || list->in_log)
		json_bool(json, "allowed", allowed);
	json_end_object(json);
}

static int show_all_private(const struct key_list *list, struct json *json)
{
	const struct fixed_string path = path_beside(list->ctl->options.config_path, "private");
	const char *folder = path.text;
	struct dirent **entries = NULL;
	struct key key;
	bool found;
	int code = CTL_OK;
	int n = scandir(folder, &entries, is_key_file, versionsort);
	if (n < 0 && errno != ENOENT)
		return ctl_fail(CTL_OK, "cannot show the keys of this host: %s: %s%s", folder, strerror(errno),
				errno == EACCES ? ". Run the command as root" : "");
	if (n > 0 && json == NULL)
		ctl_print_text(stdout, "\nKeys of this host, in %s (public halves):\n", folder);
	for (int k = 0; k < n; k++) {
		int r = keyfiles_read_public(list->ctl->options.config_path, entries[k]->d_name, &key, &found);
		if (r != CTL_OK)
			code = r;
		else if (found)
			show_private(list, json, entries[k]->d_name, &key);
		free(entries[k]);
	}
	free((void *)entries);
	return code;
}

int key_show(struct key_list *list)
{
	if (list->members.n == 0 && list->is_member_host)
		ctl_note("no member has sent its list. This is what %s has; the members may accept other keys", list->file_path);
	if (!list->ctl->options.json) {
		for (size_t k = 0; k < keyring_size(list->ring); k++)
			print_line(list, keyring_at(list->ring, k));
		show_differences(list, NULL);
		return show_all_private(list, NULL);
	}
	struct json json = ctl_json_begin();
	json_bool(&json, "in_log", list->in_log);
	json_begin_array(&json, "authorized");
	for (size_t k = 0; k < keyring_size(list->ring); k++)
		write_line(list, &json, keyring_at(list->ring, k));
	json_end_array(&json);
	json_begin_array(&json, "differences");
	show_differences(list, &json);
	json_end_array(&json);
	json_begin_array(&json, "private");
	int code = show_all_private(list, &json);
	json_end_array(&json);
	ctl_json_end(&json);
	return code;
}
