/* Reads and writes the private keys and authorized_keys beside raft.conf. */
#include "daemon/raftctl/local/keyfiles.h"

#include "common/base/assert.h"
#include "common/base/printable.h"
#include "common/host/fail.h"
#include "common/transport/curve.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct fixed_string keyfiles_name(enum key_role role, uint64_t member)
{
	return role == KEY_MEMBER ? string_format("member-%" PRIu64 ".key", member)
				  : string_format("%s.key", role == KEY_CLIENT ? "bridge" : key_role_name(role));
}

static int report_curve(int error)
{
	return ctl_fail(CTL_FAILED, "cannot make keys: %s",
			error == -ENOTSUP ? "libzmq was built without CURVE, its encryption. Use the package of a "
					    "distribution"
					  : strerror(-error));
}

int keyfiles_make_pair(struct key_pair *ret)
{
	int r = curve_new(&ret->private_key, &ret->public_key);
	return r == 0 ? CTL_OK : report_curve(r);
}

int keyfiles_read_pair(const char *config_path, const char *name, struct key_pair *ret, bool *ret_found)
{
	char why[KEY_WHY_SIZE];
	int r = key_read_private(config_path, name, &ret->private_key, why);
	*ret_found = r == 0;
	if (r == -ENOENT)
		return CTL_OK;
	if (r < 0)
		return ctl_fail(CTL_FAILED, "%s", why);
	r = curve_public(&ret->private_key, &ret->public_key);
	return r == 0 ? CTL_OK : report_curve(r);
}

int keyfiles_read_public(const char *config_path, const char *name, struct key *ret, bool *ret_found)
{
	struct key_pair pair;
	int code = keyfiles_read_pair(config_path, name, &pair, ret_found);
	if (code == CTL_OK && *ret_found)
		*ret = pair.public_key;
	explicit_bzero(&pair, sizeof pair);
	return code;
}

/* Private keys ------------------------------------------------------------------------------------------- */

int keyfiles_write_private(const char *folder, const char *name, const char *about, const struct key_pair *pair, bool replace)
{
	char text[1024] = "# This host has no such key. To make one: man raftctl, \"key new\".\n";
	char private_text[KEY_TEXT_SIZE], public_text[KEY_TEXT_SIZE];
	const struct fixed_string path = string_format("%sprivate/%s", folder, name);
	if (pair != NULL)
		(void)snprintf(text, sizeof text, "# Private key of %.300s. Keep it secret.\n# The public key is %s\n%s\n", about,
			       key_format(&pair->public_key, public_text), key_format(&pair->private_key, private_text));
	int code = file_make_directory(string_format("%sprivate", folder).text, 0700);
	if (code == CTL_OK)
		code = file_write(&(struct new_file){.path = path.text, .mode = 0600, .replace = replace},
				  &(struct file_text){text, strlen(text)});
	explicit_bzero(text, sizeof text);
	explicit_bzero(private_text, sizeof private_text);
	return code;
}

void keyfiles_remove_members(const char *folder)
{
	DIR *directory = opendir(string_format("%sprivate", folder).text);
	const struct dirent *entry = directory != NULL ? readdir(directory) : NULL;
	for (; entry != NULL; entry = readdir(directory))
		if (strncmp(entry->d_name, "member-", strlen("member-")) == 0)
			/* A key file that cannot be deleted is harmless, because the new list does not accept its key. */
			(void)unlinkat(dirfd(directory), entry->d_name, 0);
	if (directory != NULL)
		(void)closedir(directory); /* Nothing was written, so errors do not matter. */
}

int keyfiles_put_cluster_key_aside(const char *folder)
{
	const struct fixed_string path = string_format("%sprivate/cluster.key", folder), old = string_format("%s.old", path.text);
	if (!path_exists(path))
		return CTL_OK;
	if (path_exists(old))
		return ctl_fail(CTL_FAILED, "%s and %s are keys of former clusters. Move one of them away first", path.text, old.text);
	if (rename(path.text, old.text) != 0)
		return ctl_fail(CTL_FAILED, "cannot rename %s: %s", path.text, strerror(errno));
	ctl_note("this host has no member of the new cluster. The key of the former cluster is now %s. Delete it "
		 "if you do not need that cluster",
		 old.text);
	return file_make_durable(old.text);
}

/* authorized_keys ---------------------------------------------------------------------------------------- */

void keyfiles_print_line(FILE *file, const struct key_line *line)
{
	char role[40], text[KEY_TEXT_SIZE];
	if (line->role == KEY_MEMBER)
		(void)snprintf(role, sizeof role, "%s %" PRIu64, key_role_name(line->role), line->member);
	else
		(void)snprintf(role, sizeof role, "%s", key_role_name(line->role));
	struct fixed_string name = string_format("%s", line->comment);
	if (file == stdout) /* A file keeps the exact name, because it is compared with the cluster's list. */
		replace_controls(name.text, "");
	fprintf(file, "%-10s %s%s%s\n", role, key_format(&line->key, text), name.text[0] != '\0' ? "  " : "", name.text);
}

static bool has_note(const struct key_line *line)
{
	return line->host[0] != '\0' || line->added_s != 0;
}

static void print_with_note(FILE *file, const struct key_line *line)
{
	char text[KEY_TEXT_SIZE];
	if (has_note(line))
		fprintf(file, "#:added %.*s %" PRIu64 "%s%s\n", (int)KEY_PREFIX_LEN, key_format(&line->key, text), line->added_s,
			line->host[0] != '\0' ? " " : "", line->host);
	keyfiles_print_line(file, line);
}

void keyfiles_format(const struct keyring *ring, bool whole, struct file_text *ret)
{
	struct key_stamp stamp = keyring_stamp(ring);
	FILE *file = file_text_open(ret);
	fputs(whole ? "# A copy of the list in the cluster's log. Editing it changes nothing: man raftctl, \"key\".\n"
		    : "# The public key of the cluster. This host connects only to members that have the private "
		      "one.\n",
	      file);
	if (whole && stamp.version > 0)
		fprintf(file, "#:copy %" PRIu64 " %" PRIu64 "\n", stamp.identity, stamp.version);
	for (size_t k = 0; k < keyring_size(ring); k++) {
		if (whole)
			print_with_note(file, keyring_at(ring, k));
		else if (keyring_at(ring, k)->role == KEY_CLUSTER)
			keyfiles_print_line(file, keyring_at(ring, k));
	}
	file_text_close(file);
}

int keyfiles_save(const char *path, const struct keyring *ring, bool whole, bool *ret_changed)
{
	CLEANUP(file_text_free) struct file_text old = {0};
	CLEANUP(file_text_free) struct file_text text = {0};
	*ret_changed = false;
	CTL_TRY(file_read(path, KEYRING_FILE_SIZE_MAX, &old));
	keyfiles_format(ring, whole, &text);
	*ret_changed = text.len != old.len || memcmp(old.bytes, text.bytes, text.len) != 0;
	return *ret_changed ? keyfiles_write_authorized(path, &text, true) : CTL_OK;
}

bool keyfiles_has_members(const struct keyring *ring)
{
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (keyring_at(ring, k)->role == KEY_MEMBER)
			return true;
	return false;
}

int keyfiles_read_ring(const char *path, struct keyring **ret)
{
	return keyring_read(path, ret, ctl_print_error, NULL) == 0 ? CTL_OK : ctl_fail(CTL_USAGE, "correct %s first", path);
}

static int check_authorized(void *arg, const char *path)
{
	(void)arg;
	struct keyring *ring = NULL;
	if (keyring_read(path, &ring, ctl_print_error, NULL) != 0)
		return ctl_fail(CTL_USAGE, "members would reject this file, so nothing was changed");
	(void)keyring_free(ring);
	return CTL_OK;
}

int keyfiles_write_authorized(const char *path, const struct file_text *text, bool replace)
{
	struct new_file file = {.path = path, .mode = 0644, .replace = replace, .check = check_authorized};
	return file_write(&file, text);
}

/* Describes a change to the lines of authorized_keys. */
struct edit {
	unsigned first_removed, last_removed; /* The range of lines to remove, counted from 1. 0: no line is removed. */
	unsigned after; /* The added line is inserted after the line with this number. 0: the added line goes to the end of the file. */
	const struct key_line *added; /* the line to add, or NULL */
};

/* Writes the text with the edit applied. The caller checks the file for write errors. */
static void write_edited(FILE *file, const char *text, size_t len, struct edit edit)
{
	const char *end = text + len;
	unsigned number = 0;
	bool ended = true;
	while (text < end || edit.added != NULL) {
		if (edit.added != NULL && (text == end || (edit.after > 0 && number == edit.after))) {
			if (!ended)
				(void)fputc('\n', file);
			print_with_note(file, edit.added);
			edit.added = NULL;
			continue;
		}
		const char *next = text;
		while (next < end && *next != '\r' && *next != '\n')
			next++;
		ended = next < end;
		if (ended)
			next += next + 1 < end && next[0] == '\r' && next[1] == '\n' ? 2 : 1;
		number++;
		if (number < edit.first_removed || number > edit.last_removed)
			(void)fwrite(text, 1, (size_t)(next - text), file);
		text = next;
	}
}

static int change(const char *path, const struct edit *edit)
{
	CLEANUP(file_text_free) struct file_text old = {0};
	CLEANUP(file_text_free) struct file_text text = {0};
	CTL_TRY(file_read(path, KEYRING_FILE_SIZE_MAX, &old));
	FILE *file = file_text_open(&text);
	write_edited(file, old.bytes, old.len, *edit);
	file_text_close(file);
	return keyfiles_write_authorized(path, &text, true);
}

int keyfiles_add_line(const char *path, const struct keyring *ring, const struct key_line *line)
{
	unsigned after = 0;
	for (size_t k = 0; k < keyring_size(ring); k++)
		if (keyring_at(ring, k)->role == line->role)
			after = keyring_at(ring, k)->line;
	return change(path, &(struct edit){.after = after, .added = line});
}

int keyfiles_remove_line(const char *path, const struct key_line *line)
{
	raft_assert(line->line > 0);
	return change(path, &(struct edit){.first_removed = line->line - (has_note(line) ? 1 : 0), .last_removed = line->line});
}
