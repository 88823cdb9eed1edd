/* Removes keys from the list of credentials, and prints what the operator must still delete. */
#include "daemon/raftctl/local/key_removal.h"

#include "common/keys/invitation.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/key_steps.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/local/revoked_host.h"
#include "install_paths.inc"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static bool is_chosen(const struct key_choice *choice, const struct key_line *line)
{
	if (choice->is_key)
		return key_equal(&line->key, &choice->key);
	if (choice->word == NULL)
		return line->member == choice->member || (line->role == KEY_OPERATOR && !choice->is_shared && choice->host[0] != '\0' &&
							  strcmp(key_host(line), choice->host) == 0);
	return choice->word[0] != '\0' &&
	       (strcmp(line->comment, choice->word) == 0 || (line->role != KEY_CLUSTER && strcmp(key_host(line), choice->word) == 0));
}

/* A key of a member outside the cluster is left from a removal, unless its higher id shows that the member is about to be added. */
static bool is_other_member(const struct config *config, const struct key_choice *choice, const struct key_line *line)
{
	const bool is_in_cluster = config_find_member(config, line->member) != NULL;
	return line->role == KEY_MEMBER && line->member != choice->member && (is_in_cluster || line->member > choice->member);
}

static void find_host(const struct config *config, const struct keyring *ring, struct key_choice *choice)
{
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (keyring_at(ring, k)->member == choice->member)
			(void)snprintf(choice->host, sizeof choice->host, "%s", key_host(keyring_at(ring, k)));
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (is_other_member(config, choice, line) && strcmp(key_host(line), choice->host) == 0)
			choice->is_shared = true;
	}
}

static bool is_last(const struct keyring *ring, const struct key_choice *choice, const struct key_line *line)
{
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *other = keyring_at(ring, k);
		if (other->role == line->role && other->member == line->member && !is_chosen(choice, other))
			return false;
	}
	return true;
}

/* Refuses to remove the last cluster key, or the last key of a member. If the list of keys is in the Raft log, the leader checks for a
 * member's last key instead. */
static int check_line(const struct key_list *list, const struct key_choice *choice, const struct key_line *line)
{
	const struct ctl *ctl = list->ctl;
	if (line->role == KEY_CLUSTER && is_last(list->ring, choice, line))
		return ctl_fail(CTL_FAILED, "this is the only key of the cluster: without it nobody could connect");
	if (line->role == KEY_MEMBER && !list->in_log && !ctl->options.force && config_find_member(&ctl->config, line->member) != NULL &&
	    is_last(list->ring, choice, line))
		return ctl_fail(CTL_FAILED,
				"this is the only key of member %" PRIu64
				", which %s lists: it would be cut off. If it has left the cluster, add --force",
				line->member, ctl->options.config_path);
	return CTL_OK;
}

static bool has_member_on(const struct keyring *ring, const char *host)
{
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (keyring_at(ring, k)->role == KEY_MEMBER && strcmp(key_host(keyring_at(ring, k)), host) == 0)
			return true;
	return false;
}

/* Prints the files that the operator must still delete on the hosts, because the cluster cannot delete them. */
static void print_remains(const struct keyring *rest, const struct key_line *lines, size_t n)
{
	bool has_cluster_key = false;
	for (size_t k = 0; k < n; k++) {
		const struct key_line *line = &lines[k];
		if (k == 0 || strcmp(key_host(line), key_host(line - 1)) != 0)
			ctl_print_text(stdout, "What remains to be deleted on %s:\n",
				       *key_host(line) != '\0' ? key_host(line) : "its host");
		printf("  " INSTALL_CONFIG_FOLDER "private/%s\n", keyfiles_name(line->role, line->member).text);
		if (line->role != KEY_MEMBER)
			continue;
		printf("  the data directory of member %" PRIu64 ", usually /var/lib/raft/%" PRIu64 ", and backups\n", line->member,
		       line->member);
		if (!has_member_on(rest, key_host(line))) {
			printf("  " INSTALL_CONFIG_FOLDER "private/cluster.key\n");
			has_cluster_key = true;
		}
	}
	if (has_cluster_key)
		puts("If you cannot delete cluster.key there, or do not trust the host, replace that key: raftctl key "
		     "new cluster");
}

/* A reinstalled host has the name of the old one, so the list cannot tell which of its keys are on the old disk. */
static void print_still_valid(const struct keyring *rest, const char *host)
{
	bool is_first = true;
	for (size_t k = 0; k < keyring_size(rest); k++) {
		const struct key_line *line = keyring_at(rest, k);
		if ((line->role != KEY_OPERATOR && line->role != KEY_CLIENT) || strcmp(key_host(line), host) != 0)
			continue;
		if (is_first)
			ctl_print_text(stdout,
				       "These keys of %s stay valid. Revoke those that were on a lost disk with 'raftctl key remove "
				       "KEY':\n",
				       host);
		is_first = false;
		printf("  ");
		keyfiles_print_line(stdout, line);
	}
}

/* Returns the newest list with its invitations, or NULL if no member sends it. Only an operator's key may ask for it. */
static struct keyring *fetch_invitations(const struct key_list *list)
{
	struct links *links = &list->ctl->links;
	struct keyring *ring = NULL;
	for (unsigned k = 0; k < list->members.n; k++) {
		if (keyring_stamp(list->members.views[k].list).version != keyring_stamp(list->ring).version)
			continue;
		const struct kv_answer_body *answer = links_ask_one(links, list->members.ids[k], KV_REQUEST_INVITATIONS, links->connect_us);
		if (answer != NULL && keyring_decode(answer->data, answer->size, &ring) == 0)
			return ring;
	}
	return NULL;
}

/* The list does not record which hosts have seen a token, so every open invitation is named. */
static void note_open_invitations(const struct key_list *list)
{
	struct keyring *ring = fetch_invitations(list);
	(void)fflush(stdout); /* The notes follow the result, also if both go to one file. */
	if (ring == NULL)
		ctl_note("could not check for open invitations, with which a revoked host could join again. Run 'raftctl invite --list' "
			 "with the key of an operator");
	for (size_t k = 0; ring != NULL && k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (invitation_is_open(line, (uint64_t)time(NULL)))
			ctl_note("an invitation for a %s is still open, so a revoked host that has its token can join again. To revoke it, "
				 "run: raftctl invite --revoke %s",
				 line->role == KEY_MEMBER_INVITATION ? "member" : "client host", invitation_id(&line->key).text);
	}
	(void)keyring_free(ring);
}

/* `lines` and `keys` are scratch arrays with space for the whole list. */
static int remove_chosen(struct key_list *list, const struct key_choice *choice, struct key_line *lines, struct key *keys)
{
	struct key_change change = {.removed = keys};
	struct revoked_host host = {.name = choice->is_key ? NULL : choice->word};
	char text[KEY_TEXT_SIZE];
	bool of_cluster = false, of_host = false;
	CTL_TRY(key_list_check(list));
	for (size_t k = 0; k < keyring_size(list->ring); k++) {
		const struct key_line *line = keyring_at(list->ring, k);
		if (!is_chosen(choice, line))
			continue;
		CTL_TRY(check_line(list, choice, line));
		of_cluster = of_cluster || line->role == KEY_CLUSTER;
		of_host = of_host || line->role != KEY_CLUSTER;
		revoked_host_record(&host, list, line);
		lines[change.n_removed] = *line;
		keys[change.n_removed++] = line->key;
	}
	const char *where = list->in_log ? "the cluster" : list->file_path;
	if (change.n_removed == 0) {
		ctl_note("%s has no key %s", where,
			 choice->word != NULL ? choice->word : string_format("of member %" PRIu64, choice->member).text);
		return revoked_host_check(&host, list) == CTL_OK ? CTL_NEGATIVE : CTL_FAILED;
	}
	CTL_TRY(key_list_change(list, &change));
	for (size_t k = 0; k < change.n_removed; k++)
		printf("%s no longer has %s\n", where, key_format(&keys[k], text));
	unsigned step = key_print_spread(list, 1);
	if (of_cluster && (list->in_log || list->is_member_host))
		(void)key_print_reload_bridges(list, step);
	if (!choice->is_key)
		print_remains(list->ring, lines, change.n_removed);
	if (choice->host[0] != '\0')
		print_still_valid(list->ring, choice->host);
	if (of_host && list->in_log)
		note_open_invitations(list);
	return revoked_host_check(&host, list);
}

int key_remove_choice(struct key_list *list, struct key_choice *choice)
{
	if (choice->word == NULL)
		find_host(&list->ctl->config, list->ring, choice);
	struct key_line *lines = calloc(keyring_size(list->ring), sizeof *lines);
	struct key *keys = calloc(keyring_size(list->ring), sizeof *keys);
	int code = lines != NULL && keys != NULL ? remove_chosen(list, choice, lines, keys) : ctl_out_of_memory();
	free(lines);
	free(keys);
	return code;
}

/* The credentials of a removed member ----------------------------------------------------------------- */

/* raftctl does not choose, because the host may take the backups, or be about to rejoin. */
static int check_operator_keys(const struct ctl *ctl, const struct keyring *ring, uint64_t id)
{
	struct key_choice choice = {.member = id};
	bool has_operator_key = false;
	find_host(&ctl->config, ring, &choice);
	for (size_t k = 0; k < keyring_size(ring); k++)
		has_operator_key |= keyring_at(ring, k)->role == KEY_OPERATOR && is_chosen(&choice, keyring_at(ring, k));
	const struct key_line *own = keyring_find(ring, &ctl->access.keys.own_public);
	const bool revokes_own_key = own != NULL && is_chosen(&choice, own);
	const bool may_remove = own == NULL || own->role == KEY_OPERATOR; /* Otherwise the leader's rejection is the better error. */
	if (!may_remove || !has_operator_key || (ctl->options.revoke_credentials && !revokes_own_key))
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"%s, the host of member %" PRIu64
			", has an operator key, with which it could still change the cluster. Nothing was "
			"changed. To revoke that key, %s --revoke-credentials; the host's clients keep working. If the host is to "
			"remain an operator, for example to take backups or to rejoin, use --keep-credentials",
			choice.host, id, revokes_own_key ? "run the command on another member's host with" : "add");
}

int key_check_member_removal(struct ctl *ctl, uint64_t id)
{
	struct key_view view = {0};
	if (ctl->options.keep_credentials && ctl->options.revoke_credentials)
		return ctl_fail(CTL_USAGE, "give either --revoke-credentials or --keep-credentials");
	if (ctl->options.keep_credentials || ctl->config.keyed_ports.n_ranges == 0 || config_find_member(&ctl->config, id) == NULL)
		return CTL_OK;
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_KEYS, .handles_rejection = true}));
	if (ctl->answer.answer != KV_ANSWER_OK) /* A leader without credentials rejects the query. */
		return CTL_OK;
	if (!key_view_decode(ctl->answer.data, ctl->answer.size, &view))
		return ctl_unreadable_answer();
	const int code = check_operator_keys(ctl, view.list, id);
	key_view_fini(&view);
	return code;
}

int key_remove_member(struct ctl *ctl, uint64_t id)
{
	static struct key_list list;
	int code = key_list_open(ctl, &list);
	if (code == CTL_OK)
		code = key_remove_choice(&list, &(struct key_choice){.member = id});
	key_list_close(&list);
	return code;
}
