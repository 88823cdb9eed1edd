/* Generates, saves and installs the keys of a host that joins. */
#include "daemon/raftctl/verbs/setup/join/host_keys.h"

#include "common/host/fail.h"
#include "common/transport/curve.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct fixed_string name_of(const struct host_keys *keys, unsigned k)
{
	return keyfiles_name(key_trade_role(k), keys->token->member);
}

static struct fixed_string path_in(const struct fixed_string *folder, const char *name)
{
	return string_format("%sprivate/%s", folder->text, name);
}

static int write_key(const struct host_keys *keys, const struct fixed_string *folder, const char *name, const struct key_pair *pair)
{
	file_remove_unfinished(path_in(folder, name).text);
	return keyfiles_write_private(folder->text, name, string_format("a host of cluster %s", keys->token->cluster_name).text, pair,
				      true);
}

int host_keys_open(const char *config_path, const struct token *token, struct host_keys *ret)
{
	struct key invitation;
	if (curve_public(&token->secret, &invitation) != 0)
		return ctl_fail(CTL_FAILED, "libzmq on this host was built without encryption (CURVE)");
	*ret = (struct host_keys){.folder = path_folder(config_path),
				  .token = token,
				  .saved_in = path_beside(config_path, string_format("joining-%s/", invitation_id(&invitation).text).text),
				  .n = key_trade_count(token->member != 0 ? KEY_MEMBER_INVITATION : KEY_CLIENT_INVITATION),
				  .were_saved = true};
	for (unsigned k = 0; k < ret->n; k++) {
		bool found = false;
		CTL_TRY(keyfiles_read_pair(config_path, path_in(&ret->saved_in, name_of(ret, k).text).text, &ret->pairs[k], &found));
		if (!found)
			CTL_TRY(keyfiles_make_pair(&ret->pairs[k]));
		ret->were_saved = ret->were_saved && found;
	}
	return CTL_OK;
}

int host_keys_save(const struct host_keys *keys)
{
	CTL_TRY(file_make_directory(keys->saved_in.text, 0700));
	for (unsigned k = 0; k < keys->n; k++)
		CTL_TRY(write_key(keys, &keys->saved_in, name_of(keys, k).text, &keys->pairs[k]));
	return CTL_OK;
}

void host_keys_discard(const struct host_keys *keys)
{
	for (unsigned k = 0; k < keys->n; k++)
		(void)unlink(path_in(&keys->saved_in, name_of(keys, k).text).text);
	(void)rmdir(path_in(&keys->saved_in, "").text);
	(void)file_remove(keys->saved_in.text);
}

bool host_keys_are_in_place(const struct host_keys *keys)
{
	char why[KEY_WHY_SIZE];
	struct key key;
	bool same = key_read_private("", path_in(&keys->folder, name_of(keys, 0).text).text, &key, why) == 0 &&
		    key_equal(&key, &keys->pairs[0].private_key);
	explicit_bzero(&key, sizeof key);
	return same;
}

int host_keys_install(const struct host_keys *keys, const struct key_pair *cluster, const struct keyring *list)
{
	const struct fixed_string *folder = &keys->folder;
	const struct fixed_string authorized = string_format("%sauthorized_keys", folder->text);
	bool has_member = keys->token->member != 0;
	struct file_text text;
	int code = CTL_OK;
	keyfiles_remove_members(folder->text);
	if (!has_member) {
		(void)unlink(path_in(folder, "cluster.key").text);
		(void)unlink(path_in(folder, "operator.key").text);
	}
	for (unsigned k = 0; code == CTL_OK && k < keys->n; k++)
		code = write_key(keys, folder, name_of(keys, k).text, &keys->pairs[k]);
	if (code == CTL_OK && has_member)
		code = write_key(keys, folder, "cluster.key", cluster);
	keyfiles_format(list, has_member, &text);
	file_remove_unfinished(authorized.text);
	if (code == CTL_OK)
		code = keyfiles_write_authorized(authorized.text, &text, true);
	free(text.bytes);
	return code;
}
