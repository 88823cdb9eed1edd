#include "bridge/agent/store/token.h"

#include "bridge/agent/base/path.h"
#include "common/files/atomic_file.h"
#include "common/files/text_file.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <syslog.h>
#include <unistd.h>

#define TOKEN_FILE_SIZE (TOKEN_SIZE + INET6_ADDRSTRLEN)

/* Reads the file into `text`. Returns what follows the token, or NULL if the file does not begin with one. */
static const char *read_file(const char *path, char text[TOKEN_FILE_SIZE])
{
	(void)text_file_read(path, text, TOKEN_FILE_SIZE);
	return strspn(text, "0123456789abcdef") >= TOKEN_SIZE ? text + TOKEN_SIZE : NULL;
}

/* Takes the token from the file, and returns true, if the file consists of a token and `suffix`. */
static bool read_token(const char *path, const char *suffix, struct host_token *ret)
{
	char text[TOKEN_FILE_SIZE];
	const char *rest = read_file(path, text);
	if (rest == NULL || strcmp(rest, suffix) != 0)
		return false;
	(void)snprintf(ret->text, sizeof ret->text, "%.*s", (int)TOKEN_SIZE, text);
	return true;
}

const char *token_saved_address(const char *state_folder, char ret_address[INET6_ADDRSTRLEN])
{
	char path[PATH_MAX], text[TOKEN_FILE_SIZE];
	const char *address = read_file(path_join(path, state_folder, "token"), text);
	(void)snprintf(ret_address, INET6_ADDRSTRLEN, "%s", address != NULL ? address : "");
	return ret_address;
}

void token_end_boot(const char *runtime_folder)
{
	char path[PATH_MAX];
	(void)unlink(path_join(path, runtime_folder, "token")); /* After a failure, the next start merely counts as a restart. */
}

bool token_save_address(const char *state_folder, const struct host_token *token, const char *address)
{
	char path[PATH_MAX], text[TOKEN_FILE_SIZE];
	(void)snprintf(text, sizeof text, "%s%s", token->text, address);
	const struct atomic_file file = {.bytes = text, .size = strlen(text), .mode = 0600, .durable = true};
	int r = atomic_file_replace(path_join(path, state_folder, "token"), &file);
	if (r < 0)
		service_log(LOG_WARNING, "agent-state", "cannot write %s: %s", path, strerror(-r));
	return r == 0;
}

/* A restarted agent keeps its token, and so continues its lease. A host that has booted with its old address does too, because it could
 * otherwise not replace the records of its last boot until their lease has expired. A clone of the host's disk has another address, and
 * therefore gets a token of its own. */
int token_load(const char *state_folder, const char *runtime_folder, const char *address, struct host_token *ret)
{
	char runtime_path[PATH_MAX], state_path[PATH_MAX];
	bool is_in_runtime = read_token(path_join(runtime_path, runtime_folder, "token"), "", ret);
	bool is_in_state = read_token(path_join(state_path, state_folder, "token"), address, ret);
	ret->is_first_start = !is_in_runtime;
	if (!is_in_runtime && !is_in_state) {
		uint64_t random;
		if (getrandom(&random, sizeof random, 0) < 0)
			return -errno;
		(void)snprintf(ret->text, sizeof ret->text, "%016jx", (uintmax_t)random);
	}
	if (!is_in_state)
		(void)token_save_address(state_folder, ret, address); /* The agent can run without the file. */
	const struct atomic_file file = {.bytes = ret->text, .size = TOKEN_SIZE, .mode = 0600};
	return is_in_runtime ? 0 : atomic_file_replace(runtime_path, &file);
}
