/*
 * raftctl key: shows and changes the access keys of a cluster. The list of public keys (key_list.h) decides who may connect. The folder
 * private/ holds this host's private keys. Each command prints the steps that the operator must take next.
 */
#include "bridge/raftctl/key.h"

#include "bridge/raftctl/data.h"
#include "bridge/raftctl/keyfiles.h"
#include "bridge/raftctl/places.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Parsing arguments ----------------------------------------------------------------------------------- */

int key_parse_role(const struct ctl *ctl, int *at, struct key_line *ret)
{
	static const enum key_role roles[] = {KEY_CLUSTER, KEY_MEMBER, KEY_CLIENT, KEY_OPERATOR};
	const char *word = *at < ctl->n_arguments ? ctl->arguments[(*at)++] : "";
	unsigned k = 0;
	while (k < 4 && strcmp(word, key_role_name(roles[k])) != 0)
		k++;
	if (k == 4)
		return ctl_fail(CTL_USAGE, "'%s' is no role. Roles are: cluster, member N, %s, operator", word,
				strcmp(ctl->arguments[0], "new") == 0 ? "bridge" : "client");
	*ret = (struct key_line){.role = roles[k]};
	if (ret->role != KEY_MEMBER)
		return CTL_OK;
	const char *id = *at < ctl->n_arguments ? ctl->arguments[(*at)++] : "";
	if (config_parse_u64(id, 1, INT64_MAX, &ret->member))
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "after 'member' stands its id, a number from 1, not '%s'", id);
}

static int parse_name(const char *name, char ret[KEY_COMMENT_MAX + 1])
{
	if (strlen(name) > KEY_COMMENT_MAX)
		return ctl_fail(CTL_USAGE, "a name has at most %u bytes", KEY_COMMENT_MAX);
	for (const char *c = name; *c != '\0'; c++)
		if ((unsigned char)*c < 0x20 || *c == 0x7f)
			return ctl_fail(CTL_USAGE, "a name has no control characters");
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
		return ctl_fail(CTL_USAGE, "unexpected argument %s. Write a name with spaces in quotes",
				ctl->arguments[at + 1]);
	return code == CTL_OK && at < end ? parse_name(ctl->arguments[at], line->comment) : code;
}

/* Printing the next steps ----------------------------------------------------------------------------- */

/* Returns true if this host's operator.key is listed in authorized_keys and in the list of every member that answered. */
static bool has_operator_key(const struct key_list *list)
{
	struct key key;
	bool found = false;
	if (keyfiles_read_public(list->ctl->options.config_path, "operator.key", &key, &found) != CTL_OK || !found)
		return false;
	/* Members of version 0.4 do not send their list, so only a refusal shows that they lack operator.key. After such a refusal,
	 * key_list_open has set key_path to a member's key. */
	bool has = keyring_has(list->file, &key, KEY_OPERATOR, 0) && !list->members.refused &&
		   (list->has_key_option || list->ctl->options.key_path == NULL);
	for (unsigned k = 0; k < list->members.n; k++)
		has = has && keyring_has(list->members.views[k].list, &key, KEY_OPERATOR, 0);
	return has;
}

/* Prints the steps that distribute authorized_keys from a host without an operator key. Each reload must then be requested with the
 * member's own key, which exists only on that member's host. */
static unsigned print_spread_by_host(const struct places *places, const char *config_path, unsigned step)
{
	char folder[KEY_PATH_SIZE];
	bool usual = places_is_usual(config_path);
	places_folder(config_path, folder, sizeof folder);
	printf("%u. Bring the file to all hosts with members, and make each member read it:\n", step);
	for (unsigned k = 0; k < places->n; k++) {
		const struct place *place = &places->places[k];
		if (!place->here) {
			printf("     scp -p %sauthorized_keys ", folder);
			places_print_target(place->host);
			printf(":%s\n", folder);
		}
		for (unsigned j = 0; j < place->n_members; j++) {
			printf("     ");
			if (!place->here)
				printf("ssh root@%s ", place->host);
			printf("raftctl %s%s%s--key %sprivate/member-%" PRIu64 ".key reload --id %" PRIu64 "\n",
			       usual ? "" : "--config ", usual ? "" : config_path, usual ? "" : " ", folder,
			       place->member_ids[j], place->member_ids[j]);
		}
	}
	return step + 1;
}

unsigned key_print_spread(const struct key_list *list, unsigned step)
{
	static struct places places;
	const char *config_path = list->ctl->options.config_path;
	if (list->in_log)
		return step;
	if (!list->is_member_host) {
		printf("%u. Make the bridge read it:\n     systemctl try-reload-or-restart raft-bridge\n", step);
		return step + 1;
	}
	places_find(&list->ctl->config, &places);
	if (has_operator_key(list))
		return places_print_spread(&places, config_path, step);
	return print_spread_by_host(&places, config_path, step);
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
					"the list has no key %s, so its name is unknown. Write the name of the host in "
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
	int at = 1;
	int code = key_parse_role(ctl, &at, &line);
	if (code != CTL_OK)
		return code;
	const char *word = at < ctl->n_arguments ? ctl->arguments[at++] : "";
	if (!key_parse(word, strlen(word), &line.key) || key_equal(&line.key, &(struct key){0}))
		return ctl_fail(CTL_USAGE, "'%s' is no public key. 'raftctl key show' prints those of a host", word);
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
	printf("%s %s %s\n", where, known ? "has" : "has got", key_format(&line.key, text));
	(void)key_print_spread(list, 1);
	return CTL_OK;
}

/* key adopt and key save ------------------------------------------------------------------------------ */

static int key_adopt(struct key_list *list)
{
	uint64_t id = 0;
	if (list->ctl->n_arguments != 2 || !config_parse_u64(list->ctl->arguments[1], 1, INT64_MAX, &id))
		return ctl_fail(CTL_USAGE, "adopt takes the id of the member whose list is to count");
	int code = key_list_adopt(list, id);
	if (code == CTL_OK)
		printf("the cluster has got the %zu keys of member %" PRIu64 "\n", keyring_size(list->ring), id);
	return code;
}

static int key_save(struct key_list *list)
{
	bool changed = false;
	if (list->members.n == 0)
		return ctl_fail(
			CTL_UNREACHABLE,
			"no member tells this host its list. If the members are stopped, add --data DIR. If they "
			"refuse this host, copy %s from a host where this command works",
			list->file_path);
	if (!list->in_log)
		return ctl_fail(CTL_NEGATIVE,
				"the cluster's log has no list of keys: each member goes by its own file");
	int code = key_list_save(list, &changed);
	if (code == CTL_OK)
		printf("%s %s up to date\n", list->file_path, changed ? "is" : "was");
	return code;
}

static int save_from_data(struct ctl *ctl)
{
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	uint64_t id = ctl_data_owner(ctl);
	return id != 0 ? key_list_save_from_data(ctl, ctl->options.data, id) : CTL_USAGE;
}

/* Choosing the verb ----------------------------------------------------------------------------------- */

int ctl_key(struct ctl *ctl)
{
	static const struct {
		const char *name;
		int (*run)(struct key_list *list);
	} verbs[] = {{"new", key_new},	     {"show", key_show},   {"add", key_add},
		     {"remove", key_remove}, {"adopt", key_adopt}, {"save", key_save}};
	static struct key_list list;
	const size_t n_verbs = sizeof verbs / sizeof verbs[0];
	size_t k = 0;
	while (k < n_verbs && strcmp(ctl->arguments[0], verbs[k].name) != 0)
		k++;
	if (k == n_verbs)
		return ctl_fail(CTL_USAGE, "'key %s' is no command. Use new, show, add, remove, adopt or save",
				ctl->arguments[0]);
	if ((verbs[k].run == key_show || verbs[k].run == key_save) && ctl->n_arguments > 1)
		return ctl_fail(CTL_USAGE, "unexpected argument %s", ctl->arguments[1]);
	if (ctl->options.data != NULL)
		return verbs[k].run == key_save ? save_from_data(ctl)
						: ctl_fail(CTL_USAGE, "only 'key save' takes --data");
	int code = key_list_open(ctl, &list);
	if (code == CTL_OK)
		code = verbs[k].run(&list);
	key_list_close(&list);
	return code;
}
