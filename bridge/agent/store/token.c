#include "bridge/agent/store/token.h"

#include "bridge/agent/base/path.h"
#include "common/files/atomic_file.h"
#include "common/service/service.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/random.h>
#include <syslog.h>

#define TOKEN_FILE_SIZE (TOKEN_SIZE + INET6_ADDRSTRLEN)

/* Returns true if the file consists of a token and `suffix`. */
static bool read_token(const char *path, const char *suffix, char *ret_token)
{
	char text[TOKEN_FILE_SIZE] = "";
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return false;
	bool is_valid = fgets(text, sizeof text, file) != NULL && strspn(text, "0123456789abcdef") >= TOKEN_SIZE &&
			strcmp(text + TOKEN_SIZE, suffix) == 0;
	(void)fclose(file);
	if (is_valid)
		(void)snprintf(ret_token, TOKEN_SIZE + 1, "%.*s", (int)TOKEN_SIZE, text);
	return is_valid;
}

/* A restarted agent keeps its token, and so continues its lease. A host that has booted with its old address does too, because it could
 * otherwise not replace the records of its last boot until their lease has expired. A clone of the host's disk has another address, and
 * therefore gets a token of its own. */
int token_load(const char *state_folder, const char *runtime_folder, const char *address, char ret_token[TOKEN_SIZE + 1])
{
	char runtime_path[PATH_MAX], state_path[PATH_MAX], text[TOKEN_FILE_SIZE];
	bool is_in_runtime = read_token(path_join(runtime_path, runtime_folder, "token"), "", ret_token);
	bool is_in_state = read_token(path_join(state_path, state_folder, "token"), address, ret_token);
	if (!is_in_runtime && !is_in_state) {
		uint64_t random;
		if (getrandom(&random, sizeof random, 0) < 0)
			return -errno;
		(void)snprintf(ret_token, TOKEN_SIZE + 1, "%016jx", (uintmax_t)random);
	}
	(void)snprintf(text, sizeof text, "%s%s", ret_token, address);
	struct atomic_file file = {.bytes = text, .size = strlen(text), .mode = 0600, .durable = true};
	int r = is_in_state ? 0 : atomic_file_replace(state_path, &file);
	if (r < 0)
		service_log(LOG_WARNING, "agent-state", "cannot write %s: %s", state_path, strerror(-r));
	file = (struct atomic_file){.bytes = ret_token, .size = TOKEN_SIZE, .mode = 0600};
	return is_in_runtime ? 0 : atomic_file_replace(runtime_path, &file);
}
