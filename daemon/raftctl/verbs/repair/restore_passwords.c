/* Ends the passwords in a restored store that this host's present data do not confirm. */
#include "daemon/raftctl/verbs/repair/restore_passwords.h"

#include "daemon/raftctl/verbs/repair/recover.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

/* A child process replays the log, because the reason for the restore may be that these data crash a member, or exhaust its memory. */
void restore_passwords_read(const struct ctl *ctl, const struct own_member *own, struct kv_app_table *ret_table)
{
	*ret_table = (struct kv_app_table){.n = 0};
	if (own->is_unreadable || own->data.last_index == 0)
		return;
	struct kv_app_table *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (shared == MAP_FAILED)
		return;
	int status;
	(void)signal(SIGCHLD, SIG_DFL); /* If SIGCHLD were ignored, waitpid could not get the exit status. */
	const pid_t child = fork();
	if (child == 0)
		_exit(recover_read_apps(ctl, own->directory.text, own->member->id, shared));
	if (child > 0 && waitpid(child, &status, 0) == child && status == 0)
		*ret_table = *shared;
	(void)munmap(shared, sizeof *shared);
}

void restore_passwords_end(struct kv_store *store, const struct kv_app_table *present, bool advises)
{
	const struct kv_app_table before = *kv_store_apps(store);
	bool has_advised = false;
	kv_store_keep_passwords(store, present);
	for (unsigned k = 0; advises && k < before.n; k++) {
		const struct kv_app *app = &kv_store_apps(store)->rows[k], *newer = kv_app_table_find(present, app->name);
		const bool has_lost_all = app->n_passwords == 0 && before.rows[k].n_passwords > 0;
		const bool lacks_newer = newer != NULL && newer->n_passwords > app->n_passwords;
		if (!has_lost_all && !lacks_newer)
			continue;
		if (!has_advised)
			ctl_note("a password works after the restore only if both the backup and this host's data have it. When the new "
				 "cluster runs, register the password file that the clients of each of these applications use:");
		has_advised = true;
		(void)fprintf(stderr, "  for %s: raftctl app password %s FILE_IN_USE\n", app->name, app->name);
	}
}
