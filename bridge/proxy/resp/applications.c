/* Keeps what the connections of one application share, and what its neighbours must neither see nor disturb. */
#include "bridge/proxy/resp/internal.h"

struct resp_application *resp_application_of(struct resp *resp, const struct key_space *space)
{
	const struct key_space *home = key_space_home(space);
	struct resp_application *found = resp->applications;
	while (found != NULL && (!key_space_is_same(found->home, home) || strcmp(found->home->name, home->name) != 0))
		found = found->next;
	if (found != NULL || (found = memory_get(sizeof *found)) == NULL)
		return found;
	*found = (struct resp_application){.next = resp->applications, .home = home};
	TAILQ_INIT(&found->open_cursors.list);
	TAILQ_INIT(&found->continued_cursors.list);
	resp->applications = found;
	return found;
}

void resp_free_applications(struct resp *resp)
{
	for (struct resp_application *application; (application = resp->applications) != NULL; memory_free(application)) {
		resp->applications = application->next;
		resp_free_cursors(application);
	}
}
