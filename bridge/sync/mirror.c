/* Stages a state of the prefix, checks it, and switches the files to it. */
#include "bridge/sync/mirror.h"

#include "bridge/sync/hooks.h"
#include "bridge/sync/sharing.h"
#include "common/base/clock.h"
#include "kv/client/blocking/quoting.h"

#define DELETION_CONFIRMATIONS 5U

int sync_mirror_open(struct sync_mirror *ret, const struct sync_settings *settings)
{
	struct sync_problem problem;
	*ret = (struct sync_mirror){.settings = settings,
				    .watch = {.bridge = settings->bridge, .prefix = settings->prefix, .connection = {.fd = -1}}};
	int code = sync_directory_open(&ret->directory, settings, &problem);
	return code == CTL_OK ? CTL_OK : ctl_fail((enum ctl_exit)code, "%s", problem.text);
}

void sync_mirror_close(struct sync_mirror *mirror)
{
	prefix_watch_close(&mirror->watch);
	sync_directory_close(&mirror->directory);
}

int sync_mirror_wait(struct sync_mirror *mirror, struct sync_problem *problem)
{
	int code = prefix_watch_wait(&mirror->watch, SYNC_TICK_MS, problem);
	if (code != CTL_TIMEOUT || !sync_mirror_is_waiting(mirror))
		return code;
	prefix_watch_read_again(&mirror->watch);
	return prefix_watch_wait(&mirror->watch, SYNC_TICK_MS, problem);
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

static int check(struct sync_mirror *mirror, struct sync_problem *problem)
{
	int code = sync_check(mirror->settings, &mirror->directory, &mirror->check_is_blind, problem);
	if (code == CTL_OK || !mirror->check_is_blind)
		return code;
	const struct sync_problem failure = *problem;
	return sync_fail(problem, (enum ctl_exit)code, "%.900s, and has opened none of the new files", failure.text);
}

static int stage(struct sync_mirror *mirror, const struct sync_contents *contents, bool will_switch, struct sync_problem *problem)
{
	const bool has_check = mirror->settings->check != NULL;
	const bool needs_candidate = will_switch || has_check || !sync_directory_has_files(&mirror->directory);
	if (needs_candidate)
		CTL_TRY(sync_directory_prepare(&mirror->directory, contents, problem));
	return has_check ? check(mirror, problem) : CTL_OK;
}

/* Only the first delivery of a prefix is checked, so a sync that has run before survives an upgrade, a restart and a new application.
 * `connect` does not rely on the directory, which outlasts a connection. */
static int accept_prefix(struct sync_mirror *mirror, struct sync_problem *problem)
{
	const struct sync_settings *settings = mirror->settings;
	const bool continues = !settings->rewrites && sync_directory_has_prefix(&mirror->directory);
	int code = settings->may_share || continues ? CTL_OK : sync_check_sharing(settings, problem);
	mirror->has_accepted_prefix = code == CTL_OK;
	if (code == CTL_OK)
		sync_directory_record_prefix(&mirror->directory);
	return code;
}

int sync_mirror_stage(struct sync_mirror *mirror, bool will_switch, bool *ret_has_change, struct sync_problem *problem)
{
	const struct sync_settings *settings = mirror->settings;
	struct sync_keys *keys = &mirror->watch.keys;
	struct sync_contents contents;
	keys->changed = false;
	*ret_has_change = false;
	CTL_TRY(sync_directory_refresh(&mirror->directory, problem));
	if (!mirror->has_accepted_prefix)
		CTL_TRY(accept_prefix(mirror, problem));
	if (keys->n == 0 && !settings->allow_empty) {
		mirror->deletion = (struct sync_deletion){0};
		return sync_fail(problem, CTL_NEGATIVE, "the prefix %s has no keys. Store some, or use --allow-empty",
				 key_quote_short(bytes_of(settings->prefix), 700).text);
	}
	track_deletion(&mirror->deletion, sync_directory_count_lost(&mirror->directory, keys));
	if (sync_mirror_is_waiting(mirror))
		return CTL_OK;
	int code = sync_contents_make(&contents, settings->format, keys, settings->prefix, problem);
	const bool differs = code == CTL_OK && !sync_directory_equals(&mirror->directory, &contents);
	if (code == CTL_OK && (settings->rewrites || differs))
		code = stage(mirror, &contents, will_switch, problem);
	*ret_has_change = code == CTL_OK && differs && !(settings->keeps_files && sync_directory_has_files(&mirror->directory));
	sync_contents_free(&contents);
	return code;
}

bool sync_mirror_is_edited(struct sync_mirror *mirror)
{
	const struct sync_settings *settings = mirror->settings;
	struct sync_contents contents;
	struct sync_problem ignored; /* The repair meets the same problem, and reports it. */
	if (sync_directory_refresh(&mirror->directory, &ignored) != CTL_OK)
		return true;
	const uint64_t stamp = sync_directory_stamp(&mirror->directory);
	if (stamp == mirror->intact_stamp)
		return false;
	const bool is_intact = sync_contents_make(&contents, settings->format, &mirror->watch.keys, settings->prefix, &ignored) == CTL_OK &&
			       sync_directory_contains(&mirror->directory, &contents);
	sync_contents_free(&contents);
	if (is_intact)
		mirror->intact_stamp = stamp;
	return !is_intact;
}

int sync_mirror_switch(struct sync_mirror *mirror, bool *ret_has_switched, struct sync_problem *problem)
{
	const uint64_t version = mirror->directory.version;
	mirror->deletion = (struct sync_deletion){0};
	int code = sync_directory_switch(&mirror->directory, problem);
	*ret_has_switched = mirror->directory.version != version;
	return code;
}
