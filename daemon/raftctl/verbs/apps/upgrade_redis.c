/* `raftctl upgrade-redis` gives Redis databases to the Unix sockets and redis_listen of a cluster that began below feature level 10. */
#include "daemon/raftctl/verbs/apps/commands.h"
#include "daemon/raftctl/verbs/apps/table.h"

static int enable_databases(void *arg, struct kv_app_table *table)
{
	(void)arg;
	table->has_databases = true;
	return CTL_OK;
}

static int explain(void)
{
	printf("This gives the Unix sockets and redis_listen the Redis databases 1 to 15, and cannot be undone.\n"
	       "Until now they reject SELECT. Under release 1.1 or earlier, a client that ignored the error, as ioredis does,\n"
	       "wrote its keys to database 0, and would no longer see them. Configure such clients for database 0 first.\n");
	(void)fflush(stdout); /* The explanation must appear before the message on stderr. */
	return ctl_fail(CTL_USAGE, "nothing was changed. Add --yes to do it");
}

int ctl_upgrade_redis(struct ctl *ctl)
{
	struct app_command command = {.ctl = ctl};
	struct kv_app_table table = {0};
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "upgrade-redis changes the whole cluster, and takes no --id");
	CTL_TRY(app_table_open(ctl, &table));
	if (!table.has_databases && !ctl->options.yes)
		return explain();
	CTL_TRY(app_table_change(&command, enable_databases, NULL, &table));
	return app_report(&command, "the Unix sockets and redis_listen have Redis databases");
}
