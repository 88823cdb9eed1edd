/*
 * raftctl key: shows and changes the credentials of a cluster. The list of public keys (key_list.h) decides who may connect. The folder
 * private/ holds this host's private keys. Each command prints the steps that the operator must take next.
 */
#include "daemon/raftctl/local/key_list.h"

#include "common/keys/invitation.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/revoked_host.h"
#include "install_paths.inc"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Parsing arguments ----------------------------------------------------------------------------------- */

int key_parse_role(const struct ctl *ctl, int *at, struct key_line *ret)
{
	const char *word = *at < ctl->n_arguments ? ctl->arguments[(*at)++] : "";
	*ret = (struct key_line){.role = KEY_CLUSTER};
	while (ret->role <= KEY_OPERATOR && strcmp(word, key_role_name(ret->role)) != 0)
		ret->role++;
	if (ret->role > KEY_OPERATOR)
		return ctl_fail(CTL_USAGE, "'%s' is not a role. The roles are: cluster, member N, %s, operator", word,
				strcmp(ctl->command, "key new") == 0 ? "bridge" : "client");
	if (ret->role != KEY_MEMBER)
		return CTL_OK;
	const char *id = *at < ctl->n_arguments ? ctl->arguments[(*at)++] : "";
	if (config_parse_u64(id, 1, INT64_MAX, &ret->member))
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "'member' must be followed by its id, a number from 1, not '%s'", id);
}

static int parse_name(const char *name, char ret[KEY_COMMENT_MAX + 1])
{
	if (strlen(name) > KEY_COMMENT_MAX)
		return ctl_fail(CTL_USAGE, "a name has at most %u bytes", KEY_COMMENT_MAX);
	for (const char *c = name; *c != '\0'; c++)
		if ((unsigned char)*c < 0x20 || *c == 0x7f)
			return ctl_fail(CTL_USAGE, "a name must not contain control characters");
	memcpy(ret, name, strlen(name) + 1);
	return CTL_OK;
}

int key_parse_names(const struct ctl *ctl, int at, struct key_line *line)
{
	int end = ctl->n_arguments, code = CTL_OK;
	if (end - at >= 2 && strcmp(ctl->arguments[end - 2], "on") == 0) {
		code = parse_name(ctl->arguments[end - 1], line->host);
		end -= 2;
	}
	if (code == CTL_OK && at + 1 < end)
		return ctl_fail(CTL_USAGE, "unexpected argument %s. Write a name with spaces in quotes", ctl->arguments[at + 1]);
	return code == CTL_OK && at < end ? parse_name(ctl->arguments[at], line->comment) : code;
}

/* Printing the next steps ----------------------------------------------------------------------------- */

unsigned key_print_spread(const struct key_list *list, unsigned step)
{
	static struct host_list host_list;
	if (list->in_log)
		return step;
	if (!list->is_member_host) {
		printf("%u. Make the bridge read it:\n     systemctl try-reload-or-restart raft-bridge\n", step);
		return step + 1;
	}
	hosts_find(&list->ctl->config, &host_list);
	if (host_list.n > 1 || !host_list.entries[0].here) /* hosts_find lists this host at most once. */
		printf("%u. Copy the file to the other hosts of the members:\n", step++);
	for (const struct host_entry *entry = host_list.entries; entry < host_list.entries + host_list.n; entry++)
		if (!entry->here)
			ctl_print_text(stdout, "     scp -p %s %s:%s\n", list->file_path, hosts_target(entry->host).text,
				       path_folder(list->file_path).text);
	printf("%u. On each host with a member that already runs:\n     systemctl reload 'raft@*'\n", step);
	return step + 1;
}

unsigned key_print_reload_bridges(const struct key_list *list, unsigned step)
{
	printf(list->in_log ? "%u. On every host, also those without a member:\n     raftctl key save && "
			    : "%u. Make the bridges read it, on each host with a member:\n     ",
	       step);
	puts("systemctl try-reload-or-restart raft-bridge");
	return step + 1;
}

/* key add --------------------------------------------------------------------------------------------- */

/* The operator may give an existing public key in place of the new key's name or host. This function replaces that public key by its
 * name or host from the list of keys. A host without a member needs this form, because it may be unable to read the names in the list. */
static int resolve_names(const struct key_list *list, struct key_line *line)
{
	char *texts[] = {line->host, line->comment};
	for (unsigned k = 0; k < 2; k++) {
		struct key like;
		if (!key_parse(texts[k], strlen(texts[k]), &like))
			continue;
		const struct key_line *known = keyring_find(list->ring, &like);
		if (known == NULL)
			return ctl_fail(CTL_NEGATIVE,
					"the list has no key %s, so its name is unknown. Write the address of the host in "
					"its place",
					texts[k]);
		if (texts[k] == line->comment)
			memcpy(line->comment, known->comment, sizeof line->comment);
		if (texts[k] == line->host || line->host[0] == '\0')
			(void)snprintf(line->host, sizeof line->host, "%s", key_host(known));
	}
	if (strcmp(line->host, line->comment) == 0)
		line->host[0] = '\0';
	return CTL_OK;
}

static int key_add(struct key_list *list)
{
	const struct ctl *ctl = list->ctl;
	struct key_line line = {0};
	char text[KEY_TEXT_SIZE];
	int at = 0;
	int code = key_parse_role(ctl, &at, &line);
	if (code != CTL_OK)
		return code;
	const char *word = at < ctl->n_arguments ? ctl->arguments[at++] : "";
	if (!key_parse(word, strlen(word), &line.key) || key_equal(&line.key, &(struct key){0}))
		return ctl_fail(CTL_USAGE, "'%s' is not a public key. 'raftctl key show' prints those of a host", word);
	if (line.role == KEY_CLUSTER && !list->is_member_host)
		/* On a host without a member, a new cluster key goes only into the local authorized_keys, so that this host trusts the
		 * key. */
		key_list_use_file(list);
	code = key_parse_names(ctl, at, &line);
	if (code == CTL_OK)
		code = key_list_check(list);
	if (code == CTL_OK)
		code = resolve_names(list, &line);
	if (code != CTL_OK)
		return code;
	const char *where = list->in_log ? "the cluster" : list->file_path;
	bool known = keyring_find(list->ring, &line.key) != NULL;
	if (known && !keyring_has(list->ring, &line.key, line.role, line.member))
		return ctl_fail(CTL_FAILED, "%s has the key already, with another role. Remove it first", where);
	if (!known)
		code = key_list_change(list, &(struct key_change){.added = &line, .n_added = 1});
	if (code != CTL_OK)
		return code;
	printf("%s %s %s\n", where, known ? "has" : "now has", key_format(&line.key, text));
	if (!list->in_log && !list->is_member_host && line.role != KEY_CLUSTER)
		return ctl_fail(CTL_OK, "warning: the members do not read this file. Run the command on the host of a member");
	(void)key_print_spread(list, 1);
	return CTL_OK;
}

/* key remove ----------------------------------------------------------------------------------------- */

/* Selects the keys to remove: a single key, all keys with a given name or host, or the keys of a member. */
struct choice {
	/* the public key, key name or host that the operator gave; NULL: the keys are selected by member id */
	const char *word;
	bool is_key;
	struct key key;
	uint64_t member;
	char host[KEY_COMMENT_MAX + 1]; /* the host of the selected member */
	bool is_shared;			/* Another member has the same host, so the host's operator keys stay. */
};

static bool is_chosen(const struct choice *choice, const struct key_line *line)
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
static bool is_other_member(const struct config *config, const struct choice *choice, const struct key_line *line)
{
	const bool is_in_cluster = config_find_member(config, line->member) != NULL;
	return line->role == KEY_MEMBER && line->member != choice->member && (is_in_cluster || line->member > choice->member);
}

static void find_host(const struct config *config, const struct keyring *ring, struct choice *choice)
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

static int parse_choice(const struct ctl *ctl, struct choice *ret)
{
	if (ctl->n_arguments == 2 && strcmp(ctl->arguments[0], "member") == 0) {
		struct key_line line;
		int at = 0, code = key_parse_role(ctl, &at, &line);
		ret->member = line.member;
		return code;
	}
	if (ctl->n_arguments != 1)
		return ctl_fail(CTL_USAGE, "remove takes a public key, a name, a host, or 'member N'");
	ret->word = ctl->arguments[0];
	ret->is_key = key_parse(ret->word, strlen(ret->word), &ret->key);
	return CTL_OK;
}

static bool is_last(const struct keyring *ring, const struct choice *choice, const struct key_line *line)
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
static int check_line(const struct key_list *list, const struct choice *choice, const struct key_line *line)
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
static int remove_chosen(struct key_list *list, const struct choice *choice, struct key_line *lines, struct key *keys)
{
	struct key_change change = {.removed = keys};
	struct revoked_host host = {.name = choice->is_key ? NULL : choice->word};
	char text[KEY_TEXT_SIZE];
	bool of_cluster = false, of_host = false;
	int code = key_list_check(list);
	for (size_t k = 0; code == CTL_OK && k < keyring_size(list->ring); k++) {
		const struct key_line *line = keyring_at(list->ring, k);
		if (!is_chosen(choice, line))
			continue;
		code = check_line(list, choice, line);
		of_cluster = of_cluster || line->role == KEY_CLUSTER;
		of_host = of_host || line->role != KEY_CLUSTER;
		revoked_host_record(&host, list, line);
		lines[change.n_removed] = *line;
		keys[change.n_removed++] = line->key;
	}
	const char *where = list->in_log ? "the cluster" : list->file_path;
	if (code == CTL_OK && change.n_removed == 0) {
		ctl_note("%s has no key %s", where,
			 choice->word != NULL ? choice->word : string_format("of member %" PRIu64, choice->member).text);
		return revoked_host_check(&host, list) == CTL_OK ? CTL_NEGATIVE : CTL_FAILED;
	}
	if (code == CTL_OK)
		code = key_list_change(list, &change);
	if (code != CTL_OK)
		return code;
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

static int remove_choice(struct key_list *list, struct choice *choice)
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

static int key_remove(struct key_list *list)
{
	struct choice choice = {0};
	int code = parse_choice(list->ctl, &choice);
	if (code != CTL_OK)
		return code;
	/* On a host without a member, remove the cluster key only from this host's authorized_keys. */
	if (!list->is_member_host && choice.is_key && keyring_find(list->file, &choice.key) != NULL)
		key_list_use_file(list);
	return remove_choice(list, &choice);
}

/* The credentials of a removed member ----------------------------------------------------------------- */

/* raftctl does not choose, because the host may take the backups, or be about to rejoin. */
static int check_operator_keys(const struct ctl *ctl, const struct keyring *ring, uint64_t id)
{
	struct choice choice = {.member = id};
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
	int code = ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_KEYS, .handles_rejection = true});
	if (code != CTL_OK || ctl->answer.answer != KV_ANSWER_OK) /* A leader without credentials rejects the query. */
		return code;
	if (!key_view_decode(ctl->answer.data, ctl->answer.size, &view))
		return ctl_unreadable_answer();
	code = check_operator_keys(ctl, view.list, id);
	key_view_fini(&view);
	return code;
}

int key_remove_member(struct ctl *ctl, uint64_t id)
{
	static struct key_list list;
	int code = key_list_open(ctl, &list);
	if (code == CTL_OK)
		code = remove_choice(&list, &(struct choice){.member = id});
	key_list_close(&list);
	return code;
}

/* key adopt and key save ------------------------------------------------------------------------------ */

static int key_adopt(struct key_list *list)
{
	uint64_t id = 0;
	if (!config_parse_u64(list->ctl->arguments[0], 1, INT64_MAX, &id))
		return ctl_fail(CTL_USAGE, "adopt takes the id of the member whose list the cluster should use");
	int code = key_list_adopt(list, id);
	if (code == CTL_OK)
		printf("the cluster now has the %zu keys of member %" PRIu64 "\n", keyring_size(list->ring), id);
	return code;
}

static int key_save(struct key_list *list)
{
	bool changed = false;
	if (list->members.n == 0)
		return ctl_fail(CTL_UNREACHABLE,
				"no member sends its list to this host. On the host of a stopped member, add --data DIR. If this host has "
				"missed a rotation of the cluster key, run the command on another member's host, and copy %s from there",
				list->file_path);
	if (!list->in_log)
		return ctl_fail(CTL_NEGATIVE, "the cluster's log has no list of keys: each member uses its own file");
	int code = key_list_save(list, &changed);
	if (code == CTL_OK)
		ctl_print_text(stdout, "%s %s up to date\n", list->file_path, changed ? "is" : "was");
	return code;
}

static int save_from_data(struct ctl *ctl)
{
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	uint64_t id = ctl_data_owner(ctl);
	return id != 0 ? key_list_save_from_data(ctl, ctl->options.data, id) : CTL_USAGE;
}

/* The subcommands ------------------------------------------------------------------------------------- */

static int run_with_list(struct ctl *ctl, int (*run)(struct key_list *list))
{
	static struct key_list list;
	int code = key_list_open(ctl, &list);
	/* Without a readable credential no member replies, which looks like an outage, so the error names the credential. `key show`
	 * has its own message for this case. */
	const bool lacks_credential = code == CTL_OK && list.members.n == 0 && ctl->access.why[0] != '\0';
	if (lacks_credential && run != key_show && ctl_needs_bridge(ctl))
		code = ctl_fail(CTL_FAILED, "%s", ctl->access.why);
	if (code == CTL_OK)
		code = run(&list);
	key_list_close(&list);
	return code;
}

int ctl_key_new(struct ctl *ctl)
{
	return run_with_list(ctl, key_new);
}

int ctl_key_show(struct ctl *ctl)
{
	return run_with_list(ctl, key_show);
}

int ctl_key_add(struct ctl *ctl)
{
	return run_with_list(ctl, key_add);
}

int ctl_key_remove(struct ctl *ctl)
{
	return run_with_list(ctl, key_remove);
}

int ctl_key_adopt(struct ctl *ctl)
{
	return run_with_list(ctl, key_adopt);
}

int ctl_key_save(struct ctl *ctl)
{
	return ctl->options.data != NULL ? save_from_data(ctl) : run_with_list(ctl, key_save);
}
