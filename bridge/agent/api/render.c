#include "bridge/agent/api/render.h"

#include "common/base/hash.h"

#include <string.h>

static size_t select_local(struct instance_list all, const struct instance **ret_instances)
{
	size_t count = 0;
	for (size_t k = 0; k < all.count; k++)
		if (all.items[k]->is_local)
			ret_instances[count++] = all.items[k];
	return count;
}

static size_t select_instances(enum view_scope scope, const struct catalog_copy *copy, const struct view_request *request,
			       const struct instance **ret_instances)
{
	struct instance_list all = copy_instances(copy);
	switch (scope) {
	case VIEW_OF_SERVICE:
		return copy_select(copy_service(copy, request->subject), request->tags, request->n_tags, request->worst, ret_instances);
	case VIEW_OF_CATALOG:
		return copy_select(all, NULL, 0, CHECK_CRITICAL, ret_instances);
	case VIEW_OF_HOST:
		return select_local(all, ret_instances);
	case VIEW_OF_COPY:
		if (request->subject[0] != '\0')
			all = copy_service(copy, request->subject);
		break;
	}
	for (size_t k = 0; k < all.count; k++)
		ret_instances[k] = all.items[k];
	return all.count;
}

uint64_t view_render(const struct api_view *view, const struct catalog_copy *copy, const struct view_request *request,
		     struct evbuffer *result)
{
	/* Every node that is shown has an instance, except for this host. */
	size_t size = (copy_instances(copy).count + 1) * sizeof(void *);
	const struct instance **instances = must_have(malloc(size));
	const struct catalog_node **nodes = must_have(malloc(size));
	const struct view_input input = {
		.datacenter = request->datacenter,
		.subject = request->subject,
		.instances = {instances, select_instances(view->scope, copy, request, instances)},
		.nodes = nodes,
		.n_nodes = view->scope == VIEW_OF_CATALOG ? copy_select_nodes(copy, nodes) : 0,
	};
	struct json json = json_to_buffer(result);
	view->write(&json, &input);
	uint64_t details = view->hash_details != NULL ? view->hash_details(&input) : 0;
	free(instances);
	free(nodes);
	size_t length = evbuffer_get_length(result);
	return length > 0 ? hash_seeded(must_have(evbuffer_pullup(result, -1)), length, details) : details;
}
