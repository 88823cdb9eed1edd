/* Reads, validates and creates the file with an application's password. */
#include "daemon/raftctl/verbs/apps/password_file.h"

#include "common/files/atomic_file.h"
#include "common/files/text_file.h"
#include "common/host/fail.h"
#include "common/host/files.h"
#include "daemon/raftctl/base/password_text.h"

#include <ctype.h>
#include <errno.h>
#include <nettle/base16.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_SIZE_MAX 4096U
#define SUSPICIOUS_DIGITS_MIN 24U /* An argument of this many hexadecimal digits is taken for a password that was copied in part. */
#define NAME_A_NEW_FILE "To get a new password, name a file that does not exist yet"

/* Reading ---------------------------------------------------------------------------------------------- */

static bool looks_like_password(const char *word)
{
	const size_t n_digits = strspn(word, PASSWORD_TEXT_DIGITS);
	const bool is_hexadecimal = word[n_digits] == '\0' && n_digits >= SUSPICIOUS_DIGITS_MIN;
	return is_hexadecimal || strstr(word, "://") != NULL || password_text_find(word) != NULL;
}

/* Returns why the text is not a password, or NULL if it is one. */
static const char *find_problem(const char *text, size_t size)
{
	if (size == 0)
		return "is empty";
	if (memchr(text, '\n', size) != NULL || memchr(text, '\r', size) != NULL)
		return "has more than one line";
	if (strspn(text, PASSWORD_TEXT_DIGITS) < size)
		return "has characters that are not hexadecimal digits";
	if (size != KV_APP_PASSWORD_LENGTH)
		return size < KV_APP_PASSWORD_LENGTH ? "has too few digits" : "has too many digits";
	return kv_app_password_is_valid((const uint8_t *)text, size) ? NULL : "has uppercase digits";
}

static int read_password(const char *path, const char *shown_path, struct kv_password_hash *ret_hash)
{
	char text[FILE_SIZE_MAX + 1];
	const ssize_t size = text_file_read(path, text, sizeof text);
	if (size < 0 && size != -EFBIG)
		return ctl_fail(size == -EILSEQ ? CTL_USAGE : CTL_FAILED, "cannot read %s: %s", shown_path, text_file_explain(size));
	const char *start = text, *end = text + strlen(text);
	while (start < end && isspace((unsigned char)*start))
		start++;
	while (start < end && isspace((unsigned char)end[-1]))
		end--;
	const char *problem = size == -EFBIG ? "is too large" : find_problem(start, (size_t)(end - start));
	if (problem != NULL)
		return ctl_fail(CTL_USAGE, "%s %s. A password file has only %u lowercase hexadecimal digits. " NAME_A_NEW_FILE, shown_path,
				problem, KV_APP_PASSWORD_LENGTH);
	*ret_hash = kv_app_password_hash((const uint8_t *)start, (size_t)(end - start));
	return CTL_OK;
}

int password_file_read(const char *path, bool *ret_exists, struct kv_password_hash *ret_hash)
{
	struct stat entry, target;
	*ret_exists = true;
	if (path[0] == '\0')
		return ctl_fail(CTL_USAGE, "the name of the password file is empty");
	if (looks_like_password(path))
		return ctl_fail(CTL_USAGE, "the argument looks like a password or an address, but must be the name of a file. Passwords do "
					   "not belong on a command line, where other users and the shell's history see them");
	if (strcmp(path, "-") == 0)
		return read_password("/dev/stdin", "standard input", ret_hash);
	if (lstat(path, &entry) != 0) {
		*ret_exists = false;
		return errno == ENOENT ? CTL_OK : ctl_fail(CTL_FAILED, "cannot read %s: %s", path, strerror(errno));
	}
	if (stat(path, &target) != 0)
		return errno == ENOENT
			       ? ctl_fail(CTL_FAILED, "%s is a symbolic link to a missing file. Name that file itself to create it", path)
			       : ctl_fail(CTL_FAILED, "cannot read %s: %s", path, strerror(errno));
	CTL_TRY(read_password(path, path, ret_hash));
	if (S_ISREG(target.st_mode) && (target.st_mode & S_IROTH) != 0)
		ctl_note("warning: the mode of %s lets all users read the password. Run: chmod o= -- %s", path, shell_quote(path).text);
	/* An interrupted command may have created the file without syncing its directory. */
	return S_ISREG(entry.st_mode) ? file_make_durable(path) : CTL_OK;
}

/* Creating --------------------------------------------------------------------------------------------- */

/* file_write does not fit, because it follows symbolic links, and its temporary name FILE.new is a likely name for another password. */
static int create_exclusively(const char *path, const char *text)
{
	const struct fixed_string temporary = path_beside(path, string_format(".raftctl-password-%ld", (long)getpid()).text);
	(void)unlink(temporary.text); /* A killed process with the same pid may have left this file. */
	int r = atomic_file_prepare(temporary.text,
				    &(struct atomic_file){.bytes = text, .size = strlen(text), .mode = 0600, .durable = true});
	if (r == 0) {
		r = link(temporary.text, path) == 0 ? 0 : -errno;
		(void)unlink(temporary.text);
	}
	if (r == -ENOENT)
		return ctl_fail(CTL_FAILED, "cannot create %s: its directory does not exist", path);
	return r == 0 ? file_make_durable(path) : ctl_fail(CTL_FAILED, "cannot create %s: %s", path, strerror(-r));
}

int password_file_create(const char *path, struct kv_password_hash *ret_hash)
{
	uint8_t random[KV_APP_PASSWORD_LENGTH / 2];
	char line[KV_APP_PASSWORD_LENGTH + sizeof "\n"] = {[KV_APP_PASSWORD_LENGTH] = '\n'};
	if (getrandom(random, sizeof random, 0) != sizeof random)
		return ctl_fail(CTL_FAILED, "cannot get random bytes: %s", strerror(errno));
	base16_encode_update(line, sizeof random, random);
	*ret_hash = kv_app_password_hash((const uint8_t *)line, KV_APP_PASSWORD_LENGTH);
	return create_exclusively(path, line);
}
