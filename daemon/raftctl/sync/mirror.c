/* See mirror.h. */
#include "daemon/raftctl/sync/mirror.h"

#include "common/base/clock.h"
#include "daemon/raftctl/export/formats/key_file.h"
#include "daemon/raftctl/sync/hooks.h"

#define DELETION_CONFIRMATIONS 5U

int sync_mirror_open(struct sync_mirror *ret, const struct sync_settings *settings)
{
	struct sync_problem problem;
	*ret = (struct sync_mirror){.settings = settings,
				    .follower = {.options = settings->options, .prefix = settings->prefix, .connection = {.fd = -1}}};
	int code = sync_directory_open(&ret->directory, settings->directory, &problem);
	return code == CTL_OK ? CTL_OK : ctl_fail((enum ctl_exit)code, "%s", problem.text);
}

void sync_mirror_close(struct sync_mirror *mirror)
{
	sync_follower_close(&mirror->follower);
	sync_directory_close(&mirror->directory);
}

int sync_mirror_wait(struct sync_mirror *mirror, struct sync_problem *problem)
{
	int code = sync_follower_wait(&mirror->follower, SYNC_TICK_MS, problem);
	if (code != CTL_TIMEOUT || !sync_mirror_is_waiting(mirror))
		return code;
	sync_follower_read_again(&mirror->follower);
	return sync_follower_wait(&mirror->follower, SYNC_TICK_MS, problem);
}

/* Only a new maximum starts the wait again, so that a key that comes and goes cannot delay the others for ever. */
static void track_deletion(struct sync_deletion *deletion, size_t n_lost)
{
	uint64_t now_ms = clock_ms(CLOCK_MONOTONIC);
	if (n_lost == 0) {
		*deletion = (struct sync_deletion){0};
	} else if (n_lost > deletion->n_lost) {
		*deletion = (struct sync_deletion){n_lost, DELETION_CONFIRMATIONS, now_ms};
	} else if (deletion->confirmations_left == 0) {
		deletion->n_lost = n_lost; /* The wait is over, but the state was rejected. The next deletion must wait again. */
	} else if (now_ms >= deletion->confirmed_ms + SYNC_TICK_MS) {
		deletion->confirmations_left--;
		deletion->confirmed_ms = now_ms;
	}
}

static int replace_files(struct sync_mirror *mirror, const struct sync_contents *contents, struct sync_problem *problem)
{
	int code = sync_directory_prepare(&mirror->directory, contents, sync_has_reload(mirror->settings), problem);
	if (code == CTL_OK && mirror->settings->check != NULL)
		code = sync_check(mirror->settings, &mirror->directory, problem);
	if (code != CTL_OK)
		return code;
	mirror->deletion = (struct sync_deletion){0};
	return sync_directory_switch(&mirror->directory, problem);
}

int sync_mirror_update(struct sync_mirror *mirror, struct sync_problem *problem)
{
	const struct sync_settings *settings = mirror->settings;
	struct sync_keys *keys = &mirror->follower.keys;
	struct sync_contents contents;
	keys->changed = false;
	if (keys->n == 0 && !settings->allow_empty) {
		mirror->deletion = (struct sync_deletion){0};
		return sync_fail(problem, CTL_NEGATIVE, "the prefix %.700s has no keys. Store some, or use --allow-empty",
				 key_quote(word_of_text(settings->prefix)).text);
	}
	track_deletion(&mirror->deletion, sync_directory_count_lost(&mirror->directory, keys));
	if (sync_mirror_is_waiting(mirror))
		return CTL_OK;
	int code = sync_contents_make(&contents, settings->format, keys, settings->prefix, problem);
	if (code == CTL_OK && (settings->rewrites || !sync_directory_equals(&mirror->directory, &contents)))
		code = replace_files(mirror, &contents, problem);
	sync_contents_free(&contents);
	return code;
}
