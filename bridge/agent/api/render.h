/* Selects what a catalog read may show, and lets its view write the result. It has no I/O. A view never sees the copy, so all views and
 * their indexes agree on the instances that exist. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_RENDER_H
#define RAFT_KV_BRIDGE_AGENT_API_RENDER_H

#include "bridge/agent/copy/copy.h"
#include "common/json/buffer.h"

/* The scope says which instances a view gets. */
enum view_scope {
	VIEW_OF_SERVICE, /* The view gets those that the subject, `tag` and `passing` select, by the same rule as DNS. */
	VIEW_OF_CATALOG, /* The view gets those of all services, and also their nodes. */
	VIEW_OF_COPY, /* The view is for the operator, and gets every instance that any query could return. A subject selects one service.
		       */
	VIEW_OF_HOST, /* The view gets this host's own instances, which it knows without the store. */
};

struct view_request {
	const char *datacenter;
	const char *subject; /* This is the rest of the path after the route: a name, an ID or a state. */
	const char *const *tags;
	unsigned n_tags;
	enum check_status worst;
};

struct view_input {
	const char *datacenter, *subject;
	struct instance_list instances;
	const struct catalog_node *const *nodes;
	size_t n_nodes;
};

/* A view produces the reply to one kind of catalog read. */
struct api_view {
	enum view_scope scope;
	bool is_constant; /* The result does not depend on the copy, so it cannot be out of date. */
	void (*write)(struct json *json, const struct view_input *input);
	/* This function is optional. It hashes details that the result does not show, but whose change must move its index. */
	uint64_t (*hash_details)(const struct view_input *input);
};

/* Writes the result into the empty buffer, which stays empty if the subject does not exist. Returns a hash that changes whenever the result
 * needs a new index. */
uint64_t view_render(const struct api_view *view, const struct catalog_copy *copy, const struct view_request *request,
		     struct evbuffer *result);

#endif
