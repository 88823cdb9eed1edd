/* Checks whether a member on this host could start again with the host's present files, addresses and credentials. */
#include "daemon/raftctl/local/next_start.h"

#include "common/transport/curve.h"
#include "common/transport/endpoint.h"
#include "common/transport/member_keys.h"
#include "daemon/raftctl/base/disk_read.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/local/key_list.h"
#include "daemon/raftctl/local/keyfiles.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static struct config file; /* The contents of raft.conf, as read_section last parsed them. */

static void keep_error(void *arg, const char *line)
{
	(void)snprintf(arg, KEY_WHY_SIZE, "%s", line);
}

/* Returns the member's section in raft.conf, or NULL with the reason in `why`. The file is read again, because ctl->config holds the
 * cluster's current members, whereas a starting member uses the file. */
static const struct config_member *read_section(const struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	if (config_read(ctl->options.config_path, &file, keep_error, why) != 0)
		return NULL;
	(void)snprintf(why, KEY_WHY_SIZE, "%.1000s has no section [member %" PRIu64 "]", ctl->options.config_path, id);
	return config_find_member(&file, id);
}

/* Returns 0 if this host could listen on the endpoint, or a negative errno. A port in use is no error, because the running member holds
 * it. */
static int check_endpoint(const struct config_member *member, const char *endpoint)
{
	char bound[CONFIG_ENDPOINT_MAX + 1];
	struct endpoint_addresses addresses;
	int r = endpoint[0] != '\0' ? endpoint_resolve_local(config_bound_endpoint(member, endpoint, bound), &addresses) : 0;
	return r == -EADDRINUSE ? 0 : r;
}

struct data_access {
	struct fixed_string path;
	int error; /* This is 0 if this user may read the directory. */
};

static void test_access(void *data)
{
	struct data_access *directory = data;
	directory->error = access(directory->path.text, R_OK) == 0 ? 0 : errno;
}

static void explain_hang(const struct data_access *directory, char why[KEY_WHY_SIZE])
{
	(void)snprintf(why, KEY_WHY_SIZE, "its data directory %.1000s does not respond. Check the disk", directory->path.text);
}

static bool check_data_directory(const struct ctl *ctl, const struct config_member *member, char why[KEY_WHY_SIZE])
{
	struct data_access directory = {.path = string_format("%s", member->data)};
	if (!disk_read_run(test_access, &directory, sizeof directory, ctl_local_wait_ms(ctl))) {
		explain_hang(&directory, why);
		return false;
	}
	if (directory.error == ENOENT)
		(void)snprintf(why, KEY_WHY_SIZE, "its data directory %.1000s, which raft.conf names, does not exist", member->data);
	return directory.error != ENOENT;
}

static bool is_encrypted(const struct ctl *ctl, const char *name)
{
	return path_exists(path_beside(ctl->options.config_path, string_format("private/%s.encrypted", name).text));
}

/* Returns true if raftd would fail to start because authorized_keys is missing. A host needs that file if it has the private cluster key,
 * unless raft.conf has a keyed_ports line. */
static bool lacks_key_file(const struct ctl *ctl)
{
	char why[KEY_WHY_SIZE];
	struct key key;
	if (file.keyed_ports.n_ranges > 0 || file.keyed_ports.is_given)
		return false;
	bool has_key = key_read_private(ctl->options.config_path, "cluster.key", &key, why) == 0;
	explicit_bzero(&key, sizeof key);
	return has_key || is_encrypted(ctl, "cluster.key");
}

/* Checks that authorized_keys is present and valid. The check reads no member's private key, so it also works with encrypted keys. */
static bool check_key_file(const struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	const struct fixed_string path = path_beside(ctl->options.config_path, "authorized_keys");
	struct keyring *ring = NULL;
	if (lacks_key_file(ctl)) {
		(void)snprintf(why, KEY_WHY_SIZE, "%.1000s is missing; see \"Replace a lost credential\" in raft-kv-security(7)",
			       path.text);
		return false;
	}
	char message[CONFIG_MESSAGE_SIZE];
	if (!member_keys_check_ports(&file, id, false, message)) {
		(void)snprintf(why, KEY_WHY_SIZE, "%.1000s", message);
		return false;
	}
	bool is_valid = file.keyed_ports.n_ranges == 0 || keyring_read(path.text, &ring, keep_error, why) == 0;
	(void)keyring_free(ring);
	return is_valid;
}

static void check_accepted(struct ctl *ctl, uint64_t id, const struct key *own, char why[KEY_WHY_SIZE])
{
	struct key_views members = {.stop_at_first_log_list = true};
	struct key cluster;
	char text[KEY_TEXT_SIZE];
	bool found = false;
	if (keyfiles_read_public(ctl->options.config_path, "cluster.key", &cluster, &found) != CTL_OK || !found ||
	    ctl->access.why[0] != '\0' || ctl_connect(ctl, 0) != CTL_OK)
		return;
	key_views_ask(ctl, ctl->links.connect_us, &members);
	for (unsigned k = 0; k < members.n && why[0] == '\0'; k++) {
		const struct keyring *ring = members.views[k].list;
		bool has_own = keyring_has(ring, own, KEY_MEMBER, id);
		bool counts = keyring_stamp(ring).version > 0 ? members.views[k].is_current : members.ids[k] != id;
		if (counts && (!has_own || !keyring_has(ring, &cluster, KEY_CLUSTER, 0)))
			(void)snprintf(why, KEY_WHY_SIZE, "member %" PRIu64 " does not accept %s %s of this host. See 'raftctl key show'",
				       members.ids[k], has_own ? "the cluster key" : "the member's key",
				       key_format(has_own ? &cluster : own, text));
	}
	key_views_forget(&members);
}

/* Returns false if the member could not start with the keys on this host, or if other members would reject its keys. raftctl cannot check
 * an encrypted key, because only systemd can decrypt it. See "Encrypt private keys" in raft-kv-security(7). */
static bool check_keys(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	const char *config_path = ctl->options.config_path;
	const struct fixed_string name = keyfiles_name(KEY_MEMBER, id);
	const struct config_member *member = config_find_member(&ctl->config, id);
	struct keyring *ring = NULL;
	struct transport_keys keys;
	why[0] = '\0';
	if (ctl->config.keyed_ports.n_ranges == 0 || is_encrypted(ctl, "cluster.key") || is_encrypted(ctl, name.text))
		return true;
	if (keyring_read(path_beside(config_path, "authorized_keys").text, &ring, keep_error, why) == 0 &&
	    curve_load(config_path, ring, name.text, true, &keys, why) == 0 && member != NULL &&
	    config_is_keyed(&ctl->config, member->peer))
		check_accepted(ctl, id, &keys.own_public, why);
	explicit_bzero(&keys, sizeof keys);
	(void)keyring_free(ring);
	return why[0] == '\0';
}

static bool check_endpoints(const struct config_member *member, char why[KEY_WHY_SIZE])
{
	const char *const endpoints[] = {member->peer, member->client, member->also_peer, member->also_client};
	for (size_t k = 0; k < sizeof endpoints / sizeof endpoints[0]; k++) {
		int r = check_endpoint(member, endpoints[k]);
		if (r == 0)
			continue;
		(void)snprintf(why, KEY_WHY_SIZE, "it could not listen on %s: %s", endpoints[k], endpoint_explain(r));
		return false;
	}
	return true;
}

bool ctl_check_next_start(struct ctl *ctl, uint64_t id, char why[KEY_WHY_SIZE])
{
	const struct config_member *member = read_section(ctl, id, why);
	return member != NULL && check_endpoints(member, why) && check_data_directory(ctl, member, why) && check_key_file(ctl, id, why) &&
	       check_keys(ctl, id, why);
}

/* Of a member that does not reply, only raft.conf and authorized_keys are checked. A missing authorized_keys may be the reason why raftctl
 * cannot reach it. */
static bool check_local_member(struct ctl *ctl, const struct status_member *member, char why[KEY_WHY_SIZE])
{
	const struct config_member *section = read_section(ctl, member->id, why);
	if (section == NULL)
		return false;
	if (!member->has_status)
		return check_key_file(ctl, member->id, why);
	return check_endpoints(section, why) && check_key_file(ctl, member->id, why) && check_keys(ctl, member->id, why);
}

/* The directories are tested all at once, because several of them may be on the disk that hangs. */
void ctl_check_local_members(struct ctl *ctl, const struct survey *survey, char ret_why[RAFT_MEMBERS_MAX][KEY_WHY_SIZE])
{
	struct data_access directories[RAFT_MEMBERS_MAX];
	struct disk_read reads[RAFT_MEMBERS_MAX];
	bool has_local_address[RAFT_MEMBERS_MAX] = {false};
	for (unsigned k = 0; k < survey->n_members; k++) {
		const struct config_member *section = read_section(ctl, survey->members[k].id, ret_why[k]);
		ret_why[k][0] = '\0';
		if (section == NULL || ctl->options.key_path != NULL || check_endpoint(section, section->peer) != 0)
			continue;
		has_local_address[k] = true;
		directories[k] = (struct data_access){.path = string_format("%s", section->data)};
		reads[k] = disk_read_begin(test_access, &directories[k], sizeof directories[k], ctl_local_wait_ms(ctl));
	}
	for (unsigned k = 0; k < survey->n_members; k++) {
		if (!has_local_address[k])
			continue;
		if (!disk_read_finish(&reads[k]))
			explain_hang(&directories[k], ret_why[k]);
		else if (directories[k].error == 0 && check_local_member(ctl, &survey->members[k], ret_why[k]))
			ret_why[k][0] = '\0';
	}
}
