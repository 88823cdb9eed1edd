/*
 * This host's copy of the catalog, from which DNS and the API answer. It is pure.
 *
 * A statement applies at once, and an absence only later. A record that vanishes without having said `gone` may be the victim of a flush,
 * a restore or an outage, so its instance is served on as unconfirmed. This host's own instances never come from the store.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_COPY_COPY_H
#define RAFT_KV_BRIDGE_AGENT_COPY_COPY_H

#include "bridge/agent/copy/instance.h"

/* An unconfirmed instance goes after the first time if a confirmed healthy one has its name and tags, and otherwise after the second. */
#define COPY_REPLACED_MS 5000u
#define COPY_ABANDONED_MS 600000u

struct catalog_copy;

struct catalog_node {
	const char *name;
	char address[46];
	size_t n_instances; /* Readers skip another host's node while this is 0. */
	bool is_local;
	uint64_t lease; /* that of its anchor, or 0 */
};

/* Instances are ordered by key, so those of a service are adjacent. All results are valid until the copy changes. */
struct instance_list {
	const struct instance *const *items;
	size_t count;
};

struct catalog_copy *copy_new(const char *node, const char *address);
void copy_free(struct catalog_copy *copy);

/* Reading. Names ignore case. */

/* Returns false until the store or a saved copy was read. Until then, nobody may be told that something does not exist. */
bool copy_is_known(const struct catalog_copy *copy);
struct instance_list copy_instances(const struct catalog_copy *copy);
struct instance_list copy_service(const struct catalog_copy *copy, const char *name);
const struct instance *copy_instance(const struct catalog_copy *copy, const char *key);	 /* or NULL */
const struct catalog_node *copy_node(const struct catalog_copy *copy, const char *name); /* or NULL */
const struct catalog_node *copy_node_at(const struct catalog_copy *copy, size_t index);	 /* by name; NULL after the last */
size_t copy_count_unconfirmed(const struct catalog_copy *copy);				 /* of other hosts */
uint64_t copy_count_changes(const struct catalog_copy *copy);
/* Selects a service's instances that have all the tags and no status beyond `worst`, and returns their number. An unconfirmed instance
 * that is kept only for the sake of another tag is left out. */
size_t copy_select(struct instance_list service, const char *const *tags, unsigned n_tags, enum check_status worst,
		   const struct instance **ret_instances);

/* The one observer learns of each instance that appears (`before` is NULL), changes its record, or goes (`after` is NULL). It runs in the
 * middle of a change, so it must read the copy only later, from an event of its own. Both are the same instance if only its
 * confirmation may have changed. */
typedef void (*copy_observer)(void *arg, const struct instance *before, const struct instance *after);
void copy_set_observer(struct catalog_copy *copy, copy_observer observer, void *arg);

/* Writing. The copy takes over the instances that it is given. */

void copy_put_local(struct catalog_copy *copy, struct instance *instance);
void copy_remove_local(struct catalog_copy *copy, const char *key);
void copy_put_saved(struct catalog_copy *copy, struct instance *instance);
void copy_set_known(struct catalog_copy *copy);

/* A new watch begins, which will send all that the store has. That may be a restored store, which the hosts reach at different times. So
 * a confirmed instance that it lacks also gets the time of a lease, like that of a host that falls silent now. */
void copy_begin_listing(struct catalog_copy *copy);
/* These apply a line of the watch. The lease is 0 if the key was deleted or has none. */
void copy_apply_anchor(struct catalog_copy *copy, const char *name, uint64_t lease);
void copy_apply_record(struct catalog_copy *copy, const char *key, uint64_t lease, const char *record, size_t size);
/* Counts time in contact with a leader, which may be 0, and drops the unconfirmed instances that are due. The listing must be complete. */
void copy_age(struct catalog_copy *copy, uint64_t contact_ms);
/* Returns true if the key of an instance names this host. */
bool copy_is_local_key(const struct catalog_copy *copy, const char *key);

#endif
