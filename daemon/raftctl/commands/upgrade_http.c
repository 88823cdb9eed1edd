/* `raftctl upgrade-http` asks the leader to convert the side keys of HTTP gateways (kv/format/http_layout.h). */
#include "daemon/raftctl/cluster/survey.h"
#include "daemon/raftctl/raftctl.h"

#include <inttypes.h>
#include <stdio.h>

#define TIMEOUT_PER_KEY_US 20u

/* The request may be repeated after a change of leader, because a second conversion changes nothing. */
static int convert(struct ctl *ctl, uint64_t n_keys)
{
	ctl->deadline_us = ctl_deadline_us(ctl) + (n_keys * TIMEOUT_PER_KEY_US);
	int code = ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_CONVERT_HTTP, .write = true, .handles_rejection = true});
	if (code != CTL_OK)
		return code;
	if (ctl->answer.answer != KV_ANSWER_OK)
		return ctl_rejected(ctl);
	if (ctl->answer.status != KV_OK)
		return ctl_fail(CTL_FAILED,
				"nothing was changed, because the sessions, running lock-delays and client leases together exceed the "
				"limit of %u leases. End some of them, and try again",
				KV_CLIENT_LEASES_MAX);
	printf("OK HTTP sessions and locks now use leases\n");
	return CTL_OK;
}

int ctl_upgrade_http(struct ctl *ctl)
{
	struct survey survey;
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "upgrade-http changes the whole cluster, and takes no --id");
	if (survey_take(ctl, &survey) != CTL_OK)
		return CTL_FAILED;
	if (survey_reachable(&survey) == 0)
		return ctl_fail(CTL_UNREACHABLE, "no member replies; see 'raftctl status'");
	if (survey.leader == NULL)
		return ctl_fail(CTL_NEGATIVE, "the cluster has no leader; see 'raftctl status'");
	if (survey.leader->feature_level < KV_COMMAND_LEVEL_ATTRIBUTES)
		return ctl_fail(CTL_FAILED, "the cluster is below feature level 7. Upgrade all members, remove feature_level_max from "
					    "their raft.conf, and reload them; see 'raftctl status'");
	if (survey.leader->http_converted != 0) {
		printf("OK HTTP sessions and locks already use leases; nothing was changed\n");
		return CTL_OK;
	}
	if (ctl->options.yes)
		return convert(ctl, survey.leader->keys);
	printf("This converts all HTTP sessions, locks and flags, and cannot be undone. Locks keep their holders.\n"
	       "Every raft-http, and the bridge that it uses, must already run 0.7 or later; an older one fails afterwards.\n"
	       "Requests wait while the members examine all %" PRIu64 " keys.\n",
	       survey.leader->keys);
	(void)fflush(stdout); /* The explanation must appear before the message on stderr. */
	return ctl_fail(CTL_USAGE, "nothing was changed. Add --yes to do it");
}
