/*
 * raftctl key new: makes a private key for this host. The members must learn a new key before it is used. So an existing key stays in use
 * until the operator moves the new key into its place.
 */
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/key_steps.h"
#include "daemon/raftctl/local/keyfiles.h"
#include "daemon/raftctl/verbs/setup/key.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct fresh {
	struct key_line line;		/* The key gets this line in authorized_keys. */
	struct fixed_string name;	/* for example "member-1.key" */
	struct fixed_string path;	/* The new key is written to this file. */
	struct fixed_string final_path; /* The programs read the key from this file. */
	bool has_old_key;		/* This host already has a key for the role, so the new key waits in a ".new" file. */
	/* This host can add the new key itself, or has done so: to the key list in the log, or to a member's authorized_keys. */
	bool is_listed;
	bool is_encrypted; /* The old key is stored encrypted, and systemd decrypts it for the member. */
	struct key old;
};

/* Parses the arguments of `raftctl key new`. The argument "bridge" stands for a key with the role "client". */
static int parse(const struct ctl *ctl, struct fresh *ret)
{
	int at = 0;
	if (strcmp(ctl->arguments[0], "bridge") == 0) {
		ret->line.role = KEY_CLIENT;
		at = 1;
	} else {
		CTL_TRY(key_parse_role(ctl, &at, &ret->line));
	}
	if (ret->line.role == KEY_CLIENT && strcmp(ctl->arguments[0], "bridge") != 0)
		return ctl_fail(CTL_USAGE, "clients have their keys on their own hosts. There, run: raftctl key new bridge");
	ret->name = keyfiles_name(ret->line.role, ret->line.member);
	ret->final_path = string_format("%sprivate/%s", path_folder(ctl->options.config_path).text, ret->name.text);
	return key_parse_names(ctl, at, &ret->line);
}

/* Finds the address from which this host reaches the members, as `join` does. Leaves `ret` unchanged if only loopback leads to them. */
static void find_own_address(const struct config *config, char ret[KEY_COMMENT_MAX + 1])
{
	char address[KEY_COMMENT_MAX + 1];
	const char *why;
	for (const struct config_member *member = config->members; member < config->members + config->n_members; member++)
		if (config_port_of(member->client) != 0 && hosts_find_own_address(member->client, address, sizeof address, &why) &&
		    !endpoint_host_is_loopback(address))
			memcpy(ret, address, sizeof address);
}

/* Chooses a new key's name and host for the key list, so that 'raftctl key remove HOST' finds all keys of a host. Unless the operator
 * gave a name and a host, they are copied from an existing key: the key being replaced, or else this host's bridge key.
 * If this host cannot read the key list, the existing public key is written in place of the name and the host. 'raftctl key add' later
 * looks up both by that key. Without such a key, the host is that of the key that raftctl uses, or else this host's address. */
static int name_key(const struct key_list *list, struct fresh *fresh)
{
	struct key_line *line = &fresh->line;
	struct key like = fresh->old;
	char host[KEY_COMMENT_MAX + 1] = "";
	bool sees_list = list->in_log || list->is_member_host;
	bool found = fresh->has_old_key && line->role != KEY_CLUSTER && (!sees_list || keyring_find(list->ring, &like) != NULL);
	int code = found ? CTL_OK : keyfiles_read_public(list->ctl->options.config_path, "bridge.key", &like, &found);
	const struct key_line *known = found ? keyring_find(list->ring, &like) : NULL;
	const struct key_line *used = list->has_key_option ? NULL : keyring_find(list->ring, &list->ctl->access.keys.own_public);
	if (known != NULL || used != NULL)
		(void)snprintf(host, sizeof host, "%s", key_host(known != NULL ? known : used));
	else if (found && !sees_list && !list->members.refused)
		(void)key_format(&like, host);
	bool is_unknown_host = host[0] == '\0';
	if (is_unknown_host && gethostname(host, KEY_COMMENT_MAX) != 0)
		host[0] = '\0';
	if (line->role == KEY_CLUSTER)
		known = keyring_find(list->ring, &fresh->old);
	if (line->comment[0] == '\0')
		memcpy(line->comment, known != NULL && known->comment[0] != '\0' ? known->comment : host, sizeof line->comment);
	if (is_unknown_host)
		find_own_address(&list->ctl->config, host);
	if (line->host[0] == '\0' && strcmp(host, line->comment) != 0)
		memcpy(line->host, host, sizeof line->host);
	return code;
}

/* Fails if the old key exists only in encrypted form. The member would go on using the encrypted key and ignore the new key. */
static int check_encrypted(struct fresh *fresh)
{
	const struct fixed_string path = string_format("%s.encrypted", fresh->final_path.text);
	fresh->is_encrypted = path_exists(path);
	if (fresh->is_encrypted && !fresh->has_old_key)
		return ctl_fail(CTL_FAILED, "%s is in use. Decrypt it first, as raft-kv-security(7) says under \"Encrypt private keys\"",
				path.text);
	return CTL_OK;
}

/* Prints the commands that put the new key in the place of the old key. */
static void print_install(const struct fresh *fresh)
{
	if (fresh->has_old_key)
		ctl_print_text(stdout, "     mv %s %s\n", fresh->path.text, fresh->final_path.text);
	if (fresh->is_encrypted)
		ctl_print_text(stdout, "     systemd-creds encrypt --name=%s %s %s.encrypted\n", fresh->name.text, fresh->final_path.text,
			       fresh->final_path.text);
}

static int write_key(const struct key_list *list, struct fresh *fresh)
{
	struct key_pair pair;
	const struct ctl *ctl = list->ctl;
	fresh->path = string_format("%s%s", fresh->final_path.text, fresh->has_old_key ? ".new" : "");
	CTL_TRY(name_key(list, fresh));
	CTL_TRY(keyfiles_make_pair(&pair));
	fresh->line.key = pair.public_key;
	const struct fixed_string file = string_format("%s%s", fresh->name.text, fresh->has_old_key ? ".new" : "");
	const struct fixed_string about =
		string_format("%.*s of cluster %s", (int)strcspn(file.text, "."), file.text, ctl->config.cluster_name);
	/* The new key may replace a placeholder file that holds no key. */
	const int code =
		keyfiles_write_private(path_folder(ctl->options.config_path).text, file.text, about.text, &pair, !fresh->has_old_key);
	explicit_bzero(&pair, sizeof pair);
	return code;
}

/* Printing the next steps ----------------------------------------------------------------------------- */

/* Prints the text in quotes, as one word for a shell. */
static void print_quoted(const char *text)
{
	(void)putchar('\'');
	for (; *text != '\0'; text++) {
		if (*text == '\'')
			(void)fputs("'\\''", stdout);
		else
			(void)putchar(*text);
	}
	(void)putchar('\'');
}

static unsigned print_allow(const struct key_list *list, const struct fresh *fresh)
{
	char text[KEY_TEXT_SIZE], id[24] = "";
	/* No reload is advised if the cluster's only voter is down for lack of its key. It reads authorized_keys when it starts. */
	bool is_read_at_start = fresh->line.role == KEY_MEMBER && list->members.n == 0 &&
				(list->ctl->config.n_members == 1 || keyring_stamp(list->file).version > 0);
	if (fresh->is_listed)
		return is_read_at_start ? 1 : key_print_spread(list, 1);
	if (fresh->line.role == KEY_MEMBER)
		(void)snprintf(id, sizeof id, " %" PRIu64, fresh->line.member);
	printf("1. On a host of a member, allow it%s:\n     raftctl key add %s%s %s ",
	       list->in_log ? "" : ", and follow the steps that are printed there", key_role_name(fresh->line.role), id,
	       key_format(&fresh->line.key, text));
	print_quoted(fresh->line.comment);
	if (fresh->line.host[0] != '\0') {
		printf(" on ");
		print_quoted(fresh->line.host);
	}
	(void)putchar('\n');
	return 2;
}

/* A rolling restart rejects a member that is down. A member that has sent no list of keys counts as down. */
static bool is_member_down(const struct key_list *list, const struct fresh *fresh)
{
	for (unsigned k = 0; k < list->members.n; k++)
		if (list->members.ids[k] == fresh->line.member)
			return false;
	return true;
}

static unsigned print_use(const struct key_list *list, const struct fresh *fresh, unsigned step)
{
	bool is_new_member = fresh->line.role == KEY_MEMBER && config_find_member(&list->ctl->config, fresh->line.member) == NULL;
	printf("%u. Use it on this host%s:\n", step, is_new_member ? ", after you have added the member's section to raft.conf" : "");
	print_install(fresh);
	if (fresh->line.role == KEY_MEMBER && is_member_down(list, fresh))
		printf("     systemctl restart raft@%" PRIu64 "\n", fresh->line.member);
	else if (fresh->line.role == KEY_MEMBER)
		printf("     raftctl --id %" PRIu64 " restart --rolling\n", fresh->line.member);
	else if (fresh->line.role == KEY_CLIENT)
		printf("     systemctl restart raft-bridge\n");
	else if (fresh->is_listed)
		printf("     raftctl status\n");
	else /* This host's authorized_keys lacks the new key, so without --key raftctl would authenticate with the bridge's key. */
		ctl_print_text(stdout, "     raftctl --key %s status\n", fresh->final_path.text);
	return step + 1;
}

/* Prints the steps that replace the cluster key. Every member's host needs the new private key. During the change, every bridge must know
 * the old and the new public key. */
static unsigned print_use_cluster(const struct key_list *list, const struct fresh *fresh, unsigned step)
{
	static struct host_list host_list;
	char text[KEY_TEXT_SIZE];
	hosts_find(&list->ctl->config, &host_list);
	step = key_print_reload_bridges(list, step);
	if (!list->in_log) {
		printf("%u. On each host without a member:\n     raftctl key add cluster %s && systemctl "
		       "try-reload-or-restart raft-bridge\n",
		       step++, key_format(&fresh->line.key, text));
	}
	printf("%u. Give the private key to the hosts of the members:\n", step++);
	for (unsigned k = 0; k < host_list.n; k++)
		if (!host_list.entries[k].here)
			ctl_print_text(stdout, "     scp -p %s %s:%s\n", fresh->path.text, hosts_target(host_list.entries[k].host).text,
				       fresh->final_path.text);
	print_install(fresh);
	printf("%u. On each of these hosts, one after another:\n     raftctl restart --rolling\n", step++);
	return step;
}

/* A new cluster key can only be made on a member's host that has the current cluster key. */
static int check_cluster_key(const struct key_list *list, struct fresh *fresh)
{
	if (check_encrypted(fresh) != CTL_OK)
		return CTL_FAILED;
	if (fresh->has_old_key && list->is_member_host && keyring_has(list->ring, &fresh->old, KEY_CLUSTER, 0))
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "this host does not have the key of the cluster. Run the command on a host that has it");
}

/* Refuses to create a second key for a member that runs on another host. The member could not use that key, but the key would give this
 * host the member's rights. */
static int check_member_key(const struct key_list *list, const struct fresh *fresh)
{
	const struct config_member *member = config_find_member(&list->ctl->config, fresh->line.member);
	if (keyring_count(list->ring, KEY_MEMBER, fresh->line.member) == 0 ||
	    (fresh->has_old_key && keyring_find(list->ring, &fresh->old) != NULL) ||
	    (member != NULL && hosts_has_member(&list->ctl->config, member)))
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"member %" PRIu64 " has a key, and is not on this host. Run the command on its host. If it has "
			"left the cluster, first run: raftctl key remove member %" PRIu64,
			fresh->line.member, fresh->line.member);
}

static void print_steps(const struct key_list *list, const struct fresh *fresh)
{
	char text[KEY_TEXT_SIZE];
	unsigned step = print_allow(list, fresh);
	step = fresh->line.role == KEY_CLUSTER ? print_use_cluster(list, fresh, step) : print_use(list, fresh, step);
	bool sees_list = list->in_log || list->is_member_host;
	bool was_rejected = list->members.refused && key_equal(&list->ctl->access.keys.own_public, &fresh->old);
	bool is_revoked = sees_list ? keyring_find(list->ring, &fresh->old) == NULL : was_rejected;
	if (!fresh->has_old_key || is_revoked)
		return;
	const char *where = fresh->is_listed ? "" : " on the host of a member";
	if (!sees_list && list->members.refused)
		where = " on the host of a member, unless it is revoked already";
	if (fresh->line.role == KEY_CLUSTER)
		where = list->in_log ? ", and follow the step that is printed" : ", here and on each host without a member";
	printf("%u. Remove the old key%s:\n     raftctl key remove %s\n", step, where, key_format(&fresh->old, text));
}

/* If an earlier command left a ".new" key file, prints the instructions for that key again, because the operator may have lost them. */
static void print_pending(const struct key_list *list, struct fresh *fresh)
{
	const struct fixed_string name = string_format("%s.new", fresh->name.text);
	bool found = false;
	if (!fresh->has_old_key || keyfiles_read_public(list->ctl->options.config_path, name.text, &fresh->line.key, &found) != CTL_OK ||
	    !found)
		return;
	fresh->is_listed = keyring_find(list->ring, &fresh->line.key) != NULL;
	ctl_print_text(stdout, "%s: a new key is pending. To use it:\n", fresh->path.text);
	print_steps(list, fresh);
}

int key_new(struct key_list *list)
{
	static struct fresh fresh;
	CTL_TRY(parse(list->ctl, &fresh));
	CTL_TRY(keyfiles_read_public(list->ctl->options.config_path, fresh.name.text, &fresh.old, &fresh.has_old_key));
	if (fresh.line.role == KEY_CLUSTER)
		CTL_TRY(check_cluster_key(list, &fresh));
	if (fresh.line.role == KEY_MEMBER)
		CTL_TRY(check_member_key(list, &fresh));
	/* The host of a former member keeps a member's authorized_keys. Without a valid key, it needs the steps for a client host. */
	bool is_locked_out = list->members.refused || list->ctl->access.why[0] != '\0';
	if (fresh.line.role == KEY_CLIENT && is_locked_out && keyring_stamp(list->file).version > 0)
		list->is_member_host = false;
	CTL_TRY(key_list_check(list));
	CTL_TRY(check_encrypted(&fresh));
	int code = write_key(list, &fresh);
	if (code != CTL_OK) {
		print_pending(list, &fresh);
		return code;
	}
	const struct key_change change = {.added = &fresh.line, .n_added = 1};
	fresh.is_listed = list->in_log ? key_list_may_change(list, &change) : list->is_member_host;
	if (fresh.is_listed)
		code = key_list_change(list, &change);
	/* A key that the leader has rejected is of no use, and would keep the same command from being run again. */
	if (code == CTL_FAILED && list->in_log && fresh.has_old_key && !list->ctl->wrote && unlink(fresh.path.text) == 0)
		return code;
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code,
				"%s has the new key. After you have corrected the cause, this command prints the next steps",
				fresh.path.text);
	ctl_print_text(stdout, "%s: a new key%s\n", fresh.path.text,
		       fresh.has_old_key ? ". The old one stays in use until you replace it as below" : "");
	print_steps(list, &fresh);
	return CTL_OK;
}
