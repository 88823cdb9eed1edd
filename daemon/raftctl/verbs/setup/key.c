/*
 * raftctl key: shows and changes the credentials of a cluster. The list of public keys (key_list.h) decides who may connect. The folder
 * private/ holds this host's private keys. Each command prints the steps that the operator must take next.
 */
#include "daemon/raftctl/verbs/setup/key.h"

#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/line_client.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/key_removal.h"
#include "daemon/raftctl/local/key_steps.h"
#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/raftctl/verbs/setup/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
	int end = ctl->n_arguments;
	if (end - at >= 2 && strcmp(ctl->arguments[end - 2], "on") == 0) {
		CTL_TRY(parse_name(ctl->arguments[end - 1], line->host));
		end -= 2;
	}
	if (at + 1 < end)
		return ctl_fail(CTL_USAGE, "unexpected argument %s. Write a name with spaces in quotes", ctl->arguments[at + 1]);
	return at < end ? parse_name(ctl->arguments[at], line->comment) : CTL_OK;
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
	CTL_TRY(key_parse_role(ctl, &at, &line));
	const char *word = at < ctl->n_arguments ? ctl->arguments[at++] : "";
	if (!key_parse(word, strlen(word), &line.key) || key_equal(&line.key, &(struct key){0}))
		return ctl_fail(CTL_USAGE, "'%s' is not a public key. 'raftctl key show' prints those of a host", word);
	if (line.role == KEY_CLUSTER && !list->is_member_host)
		/* On a host without a member, a new cluster key goes only into the local authorized_keys, so that this host trusts the
		 * key. */
		key_list_use_file(list);
	CTL_TRY(key_parse_names(ctl, at, &line));
	CTL_TRY(key_list_check(list));
	CTL_TRY(resolve_names(list, &line));
	const char *where = list->in_log ? "the cluster" : list->file_path;
	bool known = keyring_find(list->ring, &line.key) != NULL;
	if (known && !keyring_has(list->ring, &line.key, line.role, line.member))
		return ctl_fail(CTL_FAILED, "%s has the key already, with another role. Remove it first", where);
	if (!known)
		CTL_TRY(key_list_change(list, &(struct key_change){.added = &line, .n_added = 1}));
	printf("%s %s %s\n", where, known ? "has" : "now has", key_format(&line.key, text));
	if (!list->in_log && !list->is_member_host && line.role != KEY_CLUSTER)
		return ctl_fail(CTL_OK, "warning: the members do not read this file. Run the command on the host of a member");
	(void)key_print_spread(list, 1);
	return CTL_OK;
}

/* key remove ----------------------------------------------------------------------------------------- */

static int parse_choice(const struct ctl *ctl, struct key_choice *ret)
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

static int key_remove(struct key_list *list)
{
	struct key_choice choice = {0};
	CTL_TRY(parse_choice(list->ctl, &choice));
	/* On a host without a member, remove the cluster key only from this host's authorized_keys. */
	if (!list->is_member_host && choice.is_key && keyring_find(list->file, &choice.key) != NULL)
		key_list_use_file(list);
	return key_remove_choice(list, &choice);
}

/* key adopt and key save ------------------------------------------------------------------------------ */

static int key_adopt(struct key_list *list)
{
	uint64_t id = 0;
	if (!config_parse_u64(list->ctl->arguments[0], 1, INT64_MAX, &id))
		return ctl_fail(CTL_USAGE, "adopt takes the id of the member whose list the cluster should use");
	CTL_TRY(key_list_adopt(list, id));
	printf("the cluster now has the %zu keys of member %" PRIu64 "\n", keyring_size(list->ring), id);
	return CTL_OK;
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
	CTL_TRY(key_list_save(list, &changed));
	ctl_print_text(stdout, "%s %s up to date\n", list->file_path, changed ? "is" : "was");
	return CTL_OK;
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
