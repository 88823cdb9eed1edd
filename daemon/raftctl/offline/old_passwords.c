/* See old_passwords.h. */
#include "daemon/raftctl/offline/old_passwords.h"

#include "daemon/raftctl/fail.h"
#include "kv/format/app_table.h"

void warn_of_old_passwords(const struct kv_store *store)
{
	const struct kv_app_table *table = kv_store_apps(store);
	bool has_warned = false;
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++) {
		if (app->n_passwords == 0)
			continue;
		if (!has_warned)
			ctl_note("the applications get the passwords that are in these data. A password that was ended later works again, "
				 "and a newer one does not. If you have changed passwords since then, wait until the new cluster runs, and "
				 "register the file that the clients use, or end all passwords with --off:");
		has_warned = true;
		(void)fprintf(stderr, "  for %s: raftctl app password %s FILE_IN_USE --only\n", app->name, app->name);
	}
}
