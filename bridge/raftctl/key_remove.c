/* raftctl key remove: removes a single key, all keys with a given name or host, or the keys of a member. Removing the keys of a host's
 * last member also removes that host's operator keys. */
#include "bridge/raftctl/key.h"

#include "bridge/raftctl/places.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Selects the keys to remove. */
struct choice {
	const char *word; /* the public key, key name or host that the operator gave; NULL: the keys are selected by member id */
	bool is_key;
	struct key key;
	uint64_t member;
	/* the host of the selected member, whose operator keys are removed too; empty if other members run on that host */
	char host[KEY_COMMENT_MAX + 1];
};

static bool is_chosen(const struct choice *choice, const struct key_line *line)
{
	if (choice->is_key)
		return key_equal(&line->key, &choice->key);
	if (choice->word == NULL)
		return line->member == choice->member || (line->role == KEY_OPERATOR && choice->host[0] != '\0' &&
							  strcmp(key_host(line), choice->host) == 0);
	return choice->word[0] != '\0' && (strcmp(line->comment, choice->word) == 0 ||
					   (line->role != KEY_CLUSTER && strcmp(key_host(line), choice->word) == 0));
}

static void find_host(const struct keyring *ring, struct choice *choice)
{
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (keyring_at(ring, k)->member == choice->member)
			(void)snprintf(choice->host, sizeof choice->host, "%s", key_host(keyring_at(ring, k)));
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		if (line->role == KEY_MEMBER && line->member != choice->member &&
		    strcmp(key_host(line), choice->host) == 0)
			choice->host[0] = '\0';
	}
}

static int parse(const struct ctl *ctl, struct choice *ret)
{
	if (ctl->n_arguments == 3 && strcmp(ctl->arguments[1], "member") == 0) {
		struct key_line line;
		int at = 1, code = key_parse_role(ctl, &at, &line);
		ret->member = line.member;
		return code;
	}
	if (ctl->n_arguments != 2)
		return ctl_fail(CTL_USAGE, "remove takes a public key, a name, a host, or 'member N'");
	ret->word = ctl->arguments[1];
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
	if (line->role == KEY_MEMBER && !list->in_log && !ctl->options.force &&
	    config_find_member(&ctl->config, line->member) != NULL && is_last(list->ring, choice, line))
		return ctl_fail(CTL_FAILED,
				"this is the only key of member %" PRIu64
				", which %s lists: it would be cut off. If it has left the cluster, run "
				"'raftctl init --from-cluster' first; or add --force",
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
			printf("What remains to be deleted on %s:\n",
			       key_host(line)[0] != '\0' ? key_host(line) : "its host");
		if (line->role != KEY_MEMBER) {
			printf("  " CTL_CONFIG_FOLDER "private/%s.key\n",
			       line->role == KEY_CLIENT ? "bridge" : key_role_name(line->role));
			continue;
		}
		printf("  " CTL_CONFIG_FOLDER "private/member-%" PRIu64 ".key\n", line->member);
		printf("  the data directory of member %" PRIu64 ", usually /var/lib/raft/%" PRIu64 ", and backups\n",
		       line->member, line->member);
		if (!has_member_on(rest, key_host(line))) {
			printf("  " CTL_CONFIG_FOLDER "private/cluster.key\n");
			has_cluster_key = true;
		}
	}
	if (has_cluster_key)
		printf("If you cannot delete cluster.key there, or do not trust the host, replace that key: raftctl "
		       "key new "
		       "cluster\n");
}

/* `lines` and `keys` are scratch arrays with room for the whole list. */
static int remove_chosen(struct key_list *list, const struct choice *choice, struct key_line *lines, struct key *keys)
{
	struct key_change change = {.removed = keys};
	char text[KEY_TEXT_SIZE];
	bool of_cluster = false;
	int code = key_list_check(list);
	for (size_t k = 0; code == CTL_OK && k < keyring_size(list->ring); k++) {
		const struct key_line *line = keyring_at(list->ring, k);
		if (!is_chosen(choice, line))
			continue;
		code = check_line(list, choice, line);
		of_cluster = of_cluster || line->role == KEY_CLUSTER;
		lines[change.n_removed] = *line;
		keys[change.n_removed++] = line->key;
	}
	const char *where = list->in_log ? "the cluster" : list->file_path;
	if (code == CTL_OK && change.n_removed == 0)
		return ctl_fail(CTL_NEGATIVE, "%s has no key %s%s", where, choice->word == NULL ? "of member " : "",
				list->ctl->arguments[list->ctl->n_arguments - 1]);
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
	return CTL_OK;
}

int key_remove(struct key_list *list)
{
	struct choice choice = {0};
	int code = parse(list->ctl, &choice);
	if (code != CTL_OK)
		return code;
	if (!list->is_member_host && choice.is_key && keyring_find(list->file, &choice.key) != NULL)
		key_list_use_file(list); /* On a host without a member, remove the cluster key only from this host's authorized_keys. */
	if (choice.word == NULL)
		find_host(list->ring, &choice);
	struct key_line *lines = calloc(keyring_size(list->ring), sizeof *lines);
	struct key *keys = calloc(keyring_size(list->ring), sizeof *keys);
	code = lines != NULL && keys != NULL ? remove_chosen(list, &choice, lines, keys) : ctl_out_of_memory();
	free(lines);
	free(keys);
	return code;
}
