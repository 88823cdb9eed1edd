/* See client_internal.h: the journal names the programs on this host that ask for more than their socket allows. */
#include "bridge/front/client_internal.h"
#include "bridge/clock.h"

#include "daemon/service/service.h"

#include <stdio.h>
#include <sys/socket.h>

void client_report_refused(struct clients *clients, int fd, const char *name, const char *why)
{
	struct ucred from;
	socklen_t size = sizeof from;
	uint64_t now_us = clock_now_ms() * 1000;
	char subject[REPORT_SUBJECT_SIZE], socket[80] = "";

	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &from, &size) < 0)
		return; /* not a Unix socket */
	(void)snprintf(subject, sizeof subject, "%u %s", from.uid, name);
	reports_expire(&clients->refused, now_us);
	if (reports_has(&clients->refused, subject) || !reports_add(&clients->refused, subject, now_us))
		return;
	if (name[0] != '\0')
		(void)snprintf(socket, sizeof socket, " at [socket %s]", name);
	service_log(5, "refused-user", "refused a request of user %u, process %d%s: %s", from.uid, (int)from.pid,
		    socket, why);
}
