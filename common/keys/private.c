/* Locates and reads private key files. */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PRIVATE_FILE_SIZE_MAX ((size_t)4096)

char *key_path(const char *config_path, const char *name, char ret[KEY_PATH_SIZE])
{
	const char *slash = strrchr(config_path, '/');
	size_t folder = slash != NULL ? (size_t)(slash - config_path) + 1 : 0;
	size_t len = strlen(name);

	raft_assert(len > 0 && ret != NULL);
	if (folder + len >= KEY_PATH_SIZE)
		return NULL;
	memcpy(ret, config_path, folder);
	memcpy(ret + folder, name, len + 1);
	return ret;
}

static int fail(char *ret_why, int error, const char *format, ...) __attribute__((format(printf, 3, 4)));
static int fail(char *ret_why, int error, const char *format, ...)
{
	va_list args;

	raft_assert(error < 0);
	va_start(args, format);
	(void)vsnprintf(ret_why, KEY_WHY_SIZE, format, args); /* A long message is truncated. */
	va_end(args);
	return error;
}

/* Parses the single key in the text. Returns -ENOENT if the text has only comments. */
static int find_key(const char *path, struct bytes text, struct key *ret, char *ret_why)
{
	struct bytes line;
	struct key key;
	unsigned number = 0;
	bool found = false;

	while (key_next_line(&text, &line)) {
		struct bytes word = key_next_word(&line);
		number++;
		if (word.size == 0 || word.data[0] == '#')
			continue;
		const char *why = found				  ? "the file has more than one key"
				  : key_next_word(&line).size > 0 ? "the key must be alone on its line"
								  : key_decode((const char *)word.data, word.size, &key);
		/* The error message does not quote the text, which may be part of a private key. */
		if (why != NULL) {
			explicit_bzero(&key, sizeof(key));
			return fail(ret_why, -EINVAL, "%.1000s:%u: %s; see \"Replace a lost credential\" in raft-kv-security(7)", path,
				    number, why);
		}
		found = true;
	}
	if (!found)
		return -ENOENT;
	*ret = key;
	explicit_bzero(&key, sizeof(key));
	return 0;
}

/* Rejects a key file that other users could read or change. */
static int check_permissions(const char *path, int fd, char *ret_why)
{
	struct stat file;

	if (fstat(fd, &file) < 0)
		return fail(ret_why, -errno, "cannot read %.1000s: %s", path, strerror(errno));
	if (file.st_uid != 0 && file.st_uid != geteuid())
		return fail(ret_why, -EPERM,
			    "%.600s belongs to user %u, who could change it. It must belong to root or to the user of this program", path,
			    (unsigned)file.st_uid);
	if ((file.st_mode & (S_IRWXG | S_IRWXO)) != 0)
		return fail(ret_why, -EPERM,
			    "%.500s has mode %04o, so other users may have read the key. Run chmod 600 %.500s, and consider rotating the "
			    "key. If the files come from a secret volume and cannot be changed, set CREDENTIALS_DIRECTORY to its folder, "
			    "which has no effect on --key",
			    path, (unsigned)file.st_mode & 07777, path);
	return 0;
}

/* Returns -ENOENT if the file is missing or contains no key. */
static int read_key_file(const char *path, bool is_credential, struct key *ret, char *ret_why)
{
	char *bytes = NULL;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);

	if (fd < 0 && errno == ENOENT)
		return -ENOENT;
	if (fd < 0)
		return fail(ret_why, -errno, "cannot read %.1000s: %s", path, strerror(errno));
	int r = is_credential ? 0 : check_permissions(path, fd, ret_why);
	ssize_t len = r < 0 ? 0 : key_read_file(fd, PRIVATE_FILE_SIZE_MAX, &bytes);
	(void)close(fd);
	if (r < 0)
		return r;
	if (len < 0)
		return fail(ret_why, (int)len, "cannot read %.1000s: %s", path, key_explain((int)len));
	r = find_key(path, (struct bytes){(const uint8_t *)bytes, (size_t)len}, ret, ret_why);
	explicit_bzero(bytes, (size_t)len);
	free(bytes);
	return r;
}

int key_read_private(const char *config_path, const char *name, struct key *ret, char ret_why[KEY_WHY_SIZE])
{
	const char *credentials = getenv("CREDENTIALS_DIRECTORY");
	char path[KEY_PATH_SIZE], in_folder[64];

	raft_assert(config_path != NULL && name != NULL && ret != NULL && ret_why != NULL);
	if (strchr(name, '/') != NULL)
		return read_key_file(name, false, ret, ret_why);
	if (credentials != NULL && credentials[0] == '/') {
		int len = snprintf(path, sizeof(path), "%s/%s", credentials, name);
		/* The permissions of a systemd credential are not checked, because systemd protects the credentials directory. An empty
		 * credential means that there is no key. */
		if (len > 0 && (size_t)len < sizeof(path) && access(path, F_OK) == 0)
			return read_key_file(path, true, ret, ret_why);
	}
	int len = snprintf(in_folder, sizeof(in_folder), "private/%s", name);
	raft_assert(len > 0 && (size_t)len < sizeof(in_folder));
	if (key_path(config_path, in_folder, path) == NULL)
		return fail(ret_why, -ENAMETOOLONG, "the path of %.1000s is too long for key files beside it", config_path);
	return read_key_file(path, false, ret, ret_why);
}
