/* Reads and changes the cluster's list of credentials, in the Raft log or in authorized_keys. */
#include "daemon/raftctl/local/key_list.h"

#include "common/base/clock.h"
#include "common/host/pause.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/offline/data_directory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define SETTLE_US 3000000u /* raftctl waits at most three seconds for the members to get a new list. */

static uint64_t version_of(const struct keyring *ring)
{
	return keyring_stamp(ring).version;
}

/* Asking the members ------------------------------------------------------------------------------------- */

void key_views_forget(struct key_views *members)
{
	while (members->n > 0)
		key_view_fini(&members->views[--members->n]);
}

void key_views_ask(struct ctl *ctl, uint64_t connect_us, struct key_views *members)
{
	struct links *links = &ctl->links;
	key_views_forget(members);
	links_ask_all(links, KV_REQUEST_KEYS, connect_us, connect_us + links->connect_us);
	for (const struct link *link; (link = links_next_answer(links)) != NULL;) {
		struct key_view *view = &members->views[members->n];
		if (!key_view_decode(link->answer.data, link->answer.size, view)) {
			ctl_warn_unread(link->member->id, "credentials");
			continue;
		}
		members->ids[members->n++] = link->member->id;
		if (members->stop_at_first_log_list && view->is_current && version_of(view->list) > 0)
			break;
	}
	members->refused = links_count_refused(links) > 0 && links_count_up(links) == 0;
}

/* Chooses the newest list of keys that a member has in its log. If no member has one, chooses authorized_keys.
 * Versions are comparable only within one cluster identity, and a recovery changes the identity. If the identities differ, the list of a
 * member that has followed a leader since its start wins. */
static void choose_ring(struct key_list *list)
{
	const struct key_view *best = NULL;
	for (unsigned k = 0; k < list->members.n; k++) {
		const struct key_view *view = &list->members.views[k];
		if (version_of(view->list) == 0)
			continue;
		bool same_cluster = best != NULL && keyring_stamp(view->list).identity == keyring_stamp(best->list).identity;
		if (best == NULL || (same_cluster ? version_of(view->list) > version_of(best->list) : view->is_current))
			best = view;
	}
	list->in_log = best != NULL;
	list->ring = best != NULL ? best->list : list->file;
}

static bool views_differ(const struct key_views *members)
{
	for (unsigned k = 1; k < members->n; k++)
		if (version_of(members->views[k].list) == 0 && version_of(members->views[0].list) == 0 &&
		    keyring_digest(members->views[k].list) != keyring_digest(members->views[0].list))
			return true;
	return false;
}

/* Returns true if the leader is about to put the list of credentials into the log. An edit of authorized_keys would then be lost. */
static bool is_about_to_enter_log(const struct key_list *list)
{
	bool any = false;
	for (unsigned k = 0; k < list->members.n; k++)
		any = any || (list->members.views[k].can_use_log && list->members.views[k].is_current);
	return any && !list->in_log && !views_differ(&list->members);
}

static void ask_members(struct key_list *list)
{
	struct ctl *ctl = list->ctl;
	key_views_forget(&list->members);
	list->members.refused = false;
	ctl_discover(ctl, CTL_LIST_NEWEST);
	if (ctl_read_access(ctl) && ctl_connect(ctl, 0) == CTL_OK)
		key_views_ask(ctl, ctl->links.connect_us, &list->members);
	choose_ring(list);
	for (uint64_t until_us = clock_us(CLOCK_MONOTONIC) + SETTLE_US; is_about_to_enter_log(list) && ctl_pause(until_us);) {
		key_views_ask(ctl, 0, &list->members);
		choose_ring(list);
	}
}

static bool has_revoked_key(const struct key_list *list)
{
	for (size_t k = 0; k < keyring_size(list->file); k++) {
		const struct key_line *line = keyring_at(list->file, k);
		if (!keyring_has(list->ring, &line->key, line->role, line->member))
			return true;
	}
	return false;
}

/* A member that has not followed a leader since its start may have an older list than the file. */
static bool is_list_current(const struct key_list *list)
{
	for (unsigned k = 0; k < list->members.n; k++)
		if (list->members.views[k].list == list->ring)
			return list->members.views[k].is_current;
	return false;
}

static bool update_copy(struct key_list *list)
{
	bool changed = false;
	list->is_member_host = true;
	return is_list_current(list) && access(list->file_path, W_OK) == 0 && key_list_save(list, &changed) == CTL_OK && changed;
}

static enum key_lists compare_lists(struct ctl *ctl, bool updates_copy)
{
	struct key_list list = {0};
	enum key_lists result = KEY_LISTS_AGREE;
	key_views_ask(ctl, 0, &list.members);
	choose_ring(&list);
	if (views_differ(&list.members))
		result = KEY_LISTS_DIFFER;
	else if (list.in_log && key_path(ctl->options.config_path, "authorized_keys", list.file_path) != NULL &&
		 keyring_read(list.file_path, &list.file, ctl_ignore_error, NULL) == 0 && keyfiles_has_members(list.file) &&
		 keyring_digest(list.file) != keyring_digest(list.ring))
		result = has_revoked_key(&list) ? KEY_LISTS_COPY_OUTDATED : KEY_LISTS_COPY_INCOMPLETE;
	const bool is_copy_stale = result == KEY_LISTS_COPY_OUTDATED || result == KEY_LISTS_COPY_INCOMPLETE;
	if (is_copy_stale && updates_copy && update_copy(&list))
		result = KEY_LISTS_AGREE;
	key_list_close(&list);
	return result;
}

enum key_lists key_lists_compare(struct ctl *ctl)
{
	return compare_lists(ctl, false);
}

enum key_lists key_lists_update_copy(struct ctl *ctl)
{
	return compare_lists(ctl, true);
}

/* Choosing the private key ---------------------------------------------------------------------------- */

/* Makes new connections use this member's private key. Returns false if this host lacks that key, or if --key was given. */
static bool use_member_key(struct key_list *list, uint64_t id)
{
	const struct fixed_string path =
		path_beside(list->ctl->options.config_path, string_format("private/member-%" PRIu64 ".key", id).text);
	if (list->has_key_option || access(path.text, R_OK) != 0)
		return false;
	list->key_path = path;
	list->ctl->options.key_path = list->key_path.text;
	return ctl_read_access(list->ctl);
}

static bool is_removed(const struct key_change *change, const struct key *key)
{
	for (size_t k = 0; k < change->n_removed; k++)
		if (key_equal(&change->removed[k], key))
			return true;
	return false;
}

static bool key_may_change(const struct key_list *list, const struct key_change *change)
{
	const struct key_line *line = keyring_find(list->ring, &list->ctl->access.keys.own_public);
	if (line == NULL || is_removed(change, &line->key))
		return false;
	return line->role == KEY_OPERATOR || (line->role == KEY_MEMBER && config_find_member(&list->ctl->config, line->member) != NULL);
}

/* If the current key may not make the change, raftctl tries the keys of this host's members, because members may also change the list. So
 * an operator on a member's host can never be locked out. */
bool key_list_may_change(struct key_list *list, const struct key_change *change)
{
	const struct config *config = &list->ctl->config;
	bool may = key_may_change(list, change);
	for (unsigned k = 0; !may && k < config->n_members; k++)
		may = use_member_key(list, config->members[k].id) && key_may_change(list, change);
	return may;
}

/* Opening the list ------------------------------------------------------------------------------------ */

int key_list_open(struct ctl *ctl, struct key_list *ret)
{
	*ret = (struct key_list){.ctl = ctl, .has_key_option = ctl->options.key_path != NULL};
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	if (key_path(ctl->options.config_path, "authorized_keys", ret->file_path) == NULL)
		return ctl_fail(CTL_USAGE, "the path of the configuration is too long");
	if (access(ret->file_path, F_OK) != 0)
		return ctl_fail(CTL_NEGATIVE, "there is no %s. See \"Ports without credentials\" in raft-kv-security(7)", ret->file_path);
	CTL_TRY(keyfiles_read_ring(ret->file_path, &ret->file));
	ret->is_member_host = keyfiles_has_members(ret->file);
	ask_members(ret);
	bool has_no_key = ctl->access.why[0] != '\0';
	for (unsigned k = 0; k < ctl->config.n_members && ret->members.n == 0 && (ret->members.refused || has_no_key); k++)
		if (use_member_key(ret, ctl->config.members[k].id))
			ask_members(ret);
	return CTL_OK;
}

void key_list_close(struct key_list *list)
{
	key_views_forget(&list->members);
	list->file = keyring_free(list->file);
	list->ring = NULL;
	if (list->ctl != NULL && !list->has_key_option)
		list->ctl->options.key_path = NULL;
}

void key_list_use_file(struct key_list *list)
{
	key_views_forget(&list->members);
	choose_ring(list);
}

/* Returns true if authorized_keys or a stopped member's data show that the cluster keeps its credentials in the Raft log. */
static bool was_list_in_log(const struct key_list *list)
{
	const struct ctl *ctl = list->ctl;
	if (version_of(list->file) > 0)
		return true;
	for (unsigned k = 0; k < ctl->known.n_members; k++) {
		const struct config_member *member = &ctl->known.members[k];
		struct ctl_data_summary summary;
		if (member->data[0] == '\0' || access(string_format("%s/lock", member->data).text, R_OK) != 0 ||
		    ctl_data_summarise(ctl, member->data, member->id, &summary) != CTL_OK || summary.keys == NULL)
			continue;
		(void)keyring_free(summary.keys);
		return true;
	}
	return false;
}

int key_list_check(const struct key_list *list)
{
	if (list->in_log || !list->is_member_host)
		return CTL_OK;
	/* Once the credentials are in the Raft log, editing authorized_keys revokes nothing, so `key remove` fails despite --force. */
	const bool is_removal = strcmp(list->ctl->command, "key remove") == 0;
	if (list->ctl->options.force && !(is_removal && was_list_in_log(list)))
		return CTL_OK;
	if (list->members.refused)
		return ctl_fail(CTL_UNREACHABLE, "the members reject the keys of this host, so it cannot change their list of keys");
	if (list->ctl->membership.count == 0 && was_list_in_log(list))
		return ctl_fail(CTL_UNREACHABLE,
				"no member responds. The list of keys is in the cluster's log, so the cluster must run for "
				"a change. Nothing was changed");
	for (unsigned k = 0; k < list->members.n && !list->ctl->options.force; k++) {
		const struct key_view *view = &list->members.views[k];
		if (view->file_time_s > keyring_file_time_s(list->file) && keyring_digest(view->list) != keyring_digest(list->file))
			return ctl_fail(CTL_FAILED,
					"%s is outdated: member %" PRIu64 " has a newer one. 'raftctl key show' prints "
					"what differs. Copy the file from that member's host, or add --force",
					list->file_path, list->members.ids[k]);
	}
	return CTL_OK;
}

/* Saving the list in authorized_keys ------------------------------------------------------------------ */

int key_list_save(struct key_list *list, bool *ret_changed)
{
	struct key_stamp saved = keyring_stamp(list->file), stamp = keyring_stamp(list->ring);
	bool changed = false;
	int code = CTL_OK;
	if (list->in_log && (saved.identity != stamp.identity || saved.version <= stamp.version))
		code = keyfiles_save(list->file_path, list->ring, list->is_member_host, &changed);
	if (ret_changed != NULL)
		*ret_changed = changed;
	return code;
}

int key_list_read_file(const struct ctl *ctl, struct keyring **ret)
{
	const struct fixed_string path = path_beside(ctl->options.config_path, "authorized_keys");
	*ret = NULL;
	return path_exists(path) ? keyfiles_read_ring(path.text, ret) : CTL_OK;
}

int key_list_is_newer(const struct ctl *ctl, const struct keyring *from_data, const struct keyring *file, bool *ret)
{
	struct key cluster;
	bool found = false;
	*ret = false;
	if (from_data == NULL || file == NULL)
		return CTL_OK;
	const struct key_stamp saved = keyring_stamp(file), stamp = keyring_stamp(from_data);
	CTL_TRY(keyfiles_read_public(ctl->options.config_path, "cluster.key", &cluster, &found));
	/* After 'raftctl init --keys --force' the file is newer than the log, whose list then lacks this host's cluster key. */
	bool is_older = (saved.identity == stamp.identity && saved.version > stamp.version) ||
			(found && !keyring_has(from_data, &cluster, KEY_CLUSTER, 0));
	*ret = !is_older && keyring_digest(from_data) != keyring_digest(file);
	return CTL_OK;
}

int key_list_save_if_newer(const struct ctl *ctl, struct keyring *from_data, const char *directory)
{
	const struct fixed_string path = path_beside(ctl->options.config_path, "authorized_keys");
	struct keyring *file = NULL;
	bool is_newer = false, changed = false;
	int code = key_list_read_file(ctl, &file);
	if (code == CTL_OK)
		code = key_list_is_newer(ctl, from_data, file, &is_newer);
	(void)keyring_free(file);
	if (!is_newer)
		return code;
	/* The list is saved without a version, because its last change in the log may never have been committed. */
	keyring_set_stamp(from_data, (struct key_stamp){0});
	file_remove_unfinished(path.text);
	code = keyfiles_save(path.text, from_data, true, &changed);
	if (changed)
		ctl_note("%s now has the list of keys from %s", path.text, directory);
	return code;
}

int key_list_save_from_data(const struct ctl *ctl, const char *directory, uint64_t id)
{
	struct ctl_data_summary summary;
	if (!path_exists(path_beside(ctl->options.config_path, "authorized_keys")))
		return CTL_OK;
	int code = ctl_data_summarise(ctl, directory, id, &summary);
	if (code == CTL_OK)
		code = key_list_save_if_newer(ctl, summary.keys, directory);
	(void)keyring_free(summary.keys);
	return code;
}

/* Every invitation raises the version of the list, which alone is no reason to rewrite the file. */
static bool is_copy_current(const struct key_list *list)
{
	return version_of(list->file) > 0 && keyring_stamp(list->file).identity == keyring_stamp(list->ring).identity &&
	       keyring_digest(list->file) == keyring_digest(list->ring);
}

int key_list_refresh(struct ctl *ctl)
{
	static struct key_list list;
	if (!path_exists(path_beside(ctl->options.config_path, "authorized_keys")))
		return CTL_OK;
	bool changed = false;
	int code = key_list_open(ctl, &list);
	if (code == CTL_OK && !is_copy_current(&list))
		code = key_list_save(&list, &changed);
	ctl->changed |= changed;
	key_list_close(&list);
	return code;
}

/* Changing the list ----------------------------------------------------------------------------------- */

static int change_file(struct key_list *list, const struct key_change *change)
{
	int code = CTL_OK;
	for (size_t k = 0; code == CTL_OK && k < change->n_removed + change->n_added; k++) {
		const struct key_line *line = k < change->n_removed ? keyring_find(list->file, &change->removed[k]) : NULL;
		if (line != NULL)
			code = keyfiles_remove_line(list->file_path, line);
		else if (k >= change->n_removed)
			code = keyfiles_add_line(list->file_path, list->file, &change->added[k - change->n_removed]);
		list->ring = list->file = keyring_free(list->file);
		if (code == CTL_OK)
			code = keyfiles_read_ring(list->file_path, &list->file);
		list->ring = list->file;
	}
	return code;
}

/* Makes a copy of the list with the change applied. The copy keeps the version number of `before`. */
static int apply_change(const struct keyring *before, const struct key_change *change, struct keyring **ret)
{
	struct keyring *ring = *ret = keyring_new(keyring_stamp(before));
	int r = ring != NULL ? 0 : -ENOMEM;
	for (size_t k = 0; r == 0 && k < keyring_size(before); k++)
		if (!is_removed(change, &keyring_at(before, k)->key))
			r = keyring_add(ring, keyring_at(before, k));
	for (size_t k = 0; r == 0 && k < change->n_added; k++) {
		struct key_line line = change->added[k];
		line.added_s = (uint64_t)time(NULL);
		if (!keyring_has(ring, &line.key, line.role, line.member))
			r = keyring_add(ring, &line);
	}
	if (r == 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, r == -E2BIG	   ? "the cluster has two keys already. First remove the one that is not used"
				    : r == -EEXIST ? "the list has this key with another role"
						   : "out of memory");
}

int key_list_propose(struct ctl *ctl, uint8_t type, const struct keyring *next)
{
	size_t size = keyring_encoded_size(next);
	if (size > KEYRING_BYTES_MAX)
		return ctl_fail(CTL_FAILED, "the list would have %zu bytes, and the limit is %zu. Remove keys", size, KEYRING_BYTES_MAX);
	uint8_t *body = malloc(size);
	if (body == NULL)
		return ctl_out_of_memory();
	keyring_encode(next, body);
	const struct ctl_query query = {.type = type, .body = body, .size = (uint32_t)size, .write = true, .handles_rejection = true};
	int code = ctl_ask(ctl, &query);
	free(body);
	if (code == CTL_OK && ctl->answer.answer != KV_ANSWER_OK && ctl->answer.answer != KV_ANSWER_NOT_FOUND)
		return ctl_rejected(ctl);
	ctl->wrote = true;
	return code;
}

/* Reads the leader's committed list, and proposes the change if the list lacks it. If the log has no list yet, `first` is proposed unless
 * it is NULL. Lists older than *version are ignored. When *ret_done is set, *version is the version that contains the change. */
static int try_change(struct ctl *ctl, const struct key_change *change, const struct keyring *first, uint64_t *version, bool *ret_done)
{
	struct key_view view = {0};
	struct keyring *next = NULL;
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_KEYS}));
	if (!key_view_decode(ctl->answer.data, ctl->answer.size, &view))
		return ctl_unreadable_answer();
	int code = CTL_OK;
	if (first != NULL && version_of(view.list) == 0) {
		code = key_list_propose(ctl, KV_REQUEST_CHANGE_KEYS, first);
	} else if (version_of(view.list) >= *version) {
		code = apply_change(view.list, change, &next);
		*version = version_of(view.list);
		*ret_done = code == CTL_OK && keyring_digest(next) == keyring_digest(view.list);
		if (code == CTL_OK && !*ret_done)
			code = key_list_propose(ctl, KV_REQUEST_CHANGE_KEYS, next);
	}
	(void)keyring_free(next);
	key_view_fini(&view);
	return code;
}

static bool has_version(const struct key_views *members, uint64_t id, uint64_t version)
{
	for (unsigned k = 0; k < members->n; k++)
		if (members->ids[k] == id)
			return version_of(members->views[k].list) >= version;
	return false;
}

/* Waits until all reachable members have this version of the list. Then prints a note for each member that still lacks it. */
static void await_members(struct key_list *list, uint64_t version)
{
	const struct config *config = &list->ctl->config;
	struct key_views *members = &list->members;
	uint64_t until_us = clock_us(CLOCK_MONOTONIC) + SETTLE_US;
	unsigned n_before = members->n;
	bool waits;
	do {
		key_views_ask(list->ctl, 0, members);
		waits = members->n < n_before;
		for (unsigned k = 0; k < members->n; k++)
			waits = waits || version_of(members->views[k].list) < version;
	} while (waits && ctl_pause(until_us));
	choose_ring(list);
	for (unsigned k = 0; k < config->n_members; k++)
		if (!has_version(members, config->members[k].id, version))
			ctl_note("member %" PRIu64 " does not have the new list yet. When it is back, it learns it from a member "
				 "whose key it knows; otherwise run 'raftctl key save' on its host and reload it",
				 config->members[k].id);
}

static int change_log(struct key_list *list, const struct key_change *change, const struct keyring *first)
{
	struct ctl *ctl = list->ctl;
	uint64_t version = first != NULL ? 1 : version_of(list->ring);
	bool done = false;
	if (!key_list_may_change(list, change))
		return ctl_fail(CTL_FAILED, "this needs the key of an operator or a member, and one that is not being "
					    "removed. Run the command on the host of a member");
	ctl->deadline_us = ctl_deadline_us(ctl);
	ctl->wrote = false;
	while (!done) {
		CTL_TRY(try_change(ctl, change, first, &version, &done));
		if (!done && !ctl_pause(ctl->deadline_us))
			return ctl_fail(CTL_TIMEOUT, "the change was not committed in time, and may still be");
	}
	await_members(list, version);
	if (!list->in_log)
		return ctl_fail(CTL_TIMEOUT, "the list was changed, but then no member responded. Run 'raftctl key show'");
	if (access(list->file_path, W_OK) == 0 && key_list_save(list, NULL) != CTL_OK)
		return ctl_fail(CTL_OK, "the change is committed anyway. Later, run 'raftctl key save'");
	return CTL_OK;
}

int key_list_change(struct key_list *list, const struct key_change *change)
{
	return list->in_log ? change_log(list, change, NULL) : change_file(list, change);
}

int key_list_adopt(struct key_list *list, uint64_t id)
{
	unsigned k = 0;
	while (k < list->members.n && list->members.ids[k] != id)
		k++;
	if (list->in_log)
		return ctl_fail(CTL_FAILED, "the list is in the cluster's log already. 'raftctl key add' and 'raftctl "
					    "key remove' change it");
	if (k == list->members.n)
		return ctl_fail(CTL_UNREACHABLE, "member %" PRIu64 " does not respond", id);
	uint64_t digest = keyring_digest(list->members.views[k].list);
	list->ring = list->members.views[k].list;
	CTL_TRY(change_log(list, &(struct key_change){0}, list->ring));
	if (keyring_digest(list->ring) != digest)
		return ctl_fail(CTL_FAILED, "another list was committed in the meantime. Run 'raftctl key show'");
	return CTL_OK;
}
