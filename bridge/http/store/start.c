#include "bridge/http/store/start.h"

#include "bridge/http/store/blocking.h"
#include "bridge/http/store/catch_up.h"
#include "bridge/http/store/history.h"
#include "bridge/http/store/kept_lists.h"
#include "bridge/http/store/quorum.h"

static void on_outage(bool may_be_slow)
{
	blocking_report_outage();
	catch_up_report_outage(may_be_slow);
}

void store_access_start(struct event_base *base, const char *socket_path, unsigned watches_max)
{
	quorum_init(base, on_outage);
	lanes_init(base, socket_path);
	blocking_init(base, watches_max);
	history_init();
	kept_lists_init();
}
