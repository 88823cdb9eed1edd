/* Gives `init` and `join` their output for --json. */
#include "daemon/raftctl/verbs/setup/report_change.h"

#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

int ctl_run_reporting_change(struct ctl *ctl, int (*run)(struct ctl *ctl))
{
	if (!ctl->options.json)
		return run(ctl);
	int output = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	if (output < 0)
		return ctl_fail(CTL_FAILED, "cannot write the output: %s", strerror(errno));
	(void)dup2(STDERR_FILENO, STDOUT_FILENO);
	int code = run(ctl);
	(void)fflush(stdout);
	(void)dup2(output, STDOUT_FILENO);
	(void)close(output);
	if (code != CTL_OK)
		return code;
	struct json json = ctl_json_begin();
	json_bool(&json, "changed", ctl->changed);
	ctl_json_end(&json);
	return fflush(stdout) == 0 && ferror(stdout) == 0 ? CTL_OK : ctl_fail(CTL_FAILED, "cannot write the output");
}
