/* Generates tokens for the HTTP gateways, and replaces those that may have come from a machine image. */
#include "daemon/raftctl/local/http_token.h"

#include "common/files/text_file.h"
#include "common/host/fail.h"
#include "common/host/units.h"
#include "install_paths.inc"

#include <errno.h>
#include <glob.h>
#include <string.h>
#include <sys/random.h>

#define TOKEN_BYTES 24U
#define TOKEN_DIGITS ((size_t)2 * TOKEN_BYTES)

int http_token_make(struct fixed_string *ret)
{
	uint8_t random[TOKEN_BYTES];
	if (getrandom(random, sizeof random, 0) != sizeof random)
		return ctl_fail(CTL_FAILED, "cannot get random bytes: %s", strerror(errno));
	for (size_t k = 0; k < sizeof random; k++)
		(void)snprintf(ret->text + 2 * k, 3, "%02X", random[k]);
	return CTL_OK;
}

static bool is_generated(const char *path)
{
	char text[TOKEN_DIGITS + 2];
	return text_file_read(path, text, sizeof text) == TOKEN_DIGITS + 1 && strspn(text, "0123456789ABCDEF") == TOKEN_DIGITS;
}

static int replace(const char *path)
{
	struct fixed_string token;
	CTL_TRY(http_token_make(&token));
	token.text[TOKEN_DIGITS] = '\n';
	file_remove_unfinished(path);
	CTL_TRY(file_write(&(struct new_file){.path = path, .mode = 0600, .replace = true, .keep_permissions = true},
			   &(struct file_text){token.text, TOKEN_DIGITS + 1}));
	ctl_note("%s has a new token, because the old one may have come from a machine image", path);
	return CTL_OK;
}

int http_token_replace_generated(void)
{
	CLEANUP(globfree) glob_t found = {0};
	bool has_replaced = false;
	(void)glob(INSTALL_CONFIG_FOLDER "{private/http,tokens/*}.token", GLOB_BRACE, NULL, &found); /* Most hosts have no gateway. */
	for (size_t k = 0; k < found.gl_pathc; k++) {
		if (!is_generated(found.gl_pathv[k]))
			continue;
		CTL_TRY(replace(found.gl_pathv[k]));
		has_replaced = true;
	}
	if (!has_replaced || !path_exists(string_format("/run/systemd/system")))
		return CTL_OK;
	/* Unlike a name, a pattern is no error if the gateway's package has been removed. */
	return units_run("systemctl", (const char *[]){"try-restart", "raft-http*.service", NULL});
}
