#include "common/keys/reports.h"

#include <stdio.h>
#include <string.h>

bool reports_has(const struct reports *reports, const char *subject)
{
	for (unsigned k = 0; k < reports->n; k++)
		if (strncmp(reports->list[k].subject, subject, REPORT_SUBJECT_SIZE - 1) == 0)
			return true;
	return false;
}

void reports_expire(struct reports *reports, uint64_t now_us)
{
	unsigned n_old = 0;

	while (n_old < reports->n && now_us >= reports->list[n_old].at_us + REPORT_AGAIN_US)
		n_old++;
	if (n_old == 0)
		return;
	reports->n -= n_old;
	memmove(reports->list, reports->list + n_old, reports->n * sizeof(reports->list[0]));
}

bool reports_add(struct reports *reports, const char *subject, uint64_t now_us)
{
	if (reports->n == REPORTS_MAX)
		return false;
	(void)snprintf(reports->list[reports->n].subject, REPORT_SUBJECT_SIZE, "%s", subject);
	reports->list[reports->n++].at_us = now_us;
	return true;
}
