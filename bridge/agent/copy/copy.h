/*
 * This host's copy of the catalog, from which DNS and the API answer. It is pure.
 *
 * When a host changes or withdraws an instance, the copy applies that at once. When a record merely vanishes from the store, the cause may
 * be a flush, a restore or an outage, while the service still runs. The copy therefore keeps serving such an instance for a while, and
 * calls it unconfirmed. This host's own instances come from the registry, and never from the store.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_COPY_COPY_H
#define RAFT_KV_BRIDGE_AGENT_COPY_COPY_H

#include "bridge/agent/copy/instance.h"

/*
 * An unconfirmed instance is dropped by the first of three rules. All times count only while this host is in contact with a leader.
 *
 * 1. Its grace has ended, and a confirmed healthy instance has its name and tags, so that clients have somewhere else to go. The grace is
 *    COPY_SILENT_GRACE_MS after the host's lease has expired. It is COPY_REPUBLISH_MS if the store has lost the record or the lease of a
 *    host that may still be running, and 0 for the saved instances of a host that has booted.
 * 2. Its host has held one lease for COPY_REPUBLISH_MS without publishing it. The host has then withdrawn it while this agent was away.
 * 3. It has been unconfirmed for COPY_ABANDONED_MS.
 *
 * If rule 1 fails only because of the tags, the instance is *replaced*, and is hidden as if it had been dropped. It still answers a query
 * for its tags that would otherwise have no healthy result. So a primary whose agent has failed keeps its name primary.pg, and a tag for a
 * zone or a version does not keep a dead host in a proxy. The instance returns to all views as soon as its service has no healthy instance
 * left that is confirmed or within its grace.
 */
#define COPY_SILENT_GRACE_MS 5000u
#define COPY_REPUBLISH_MS (CATALOG_LEASE_MS + COPY_SILENT_GRACE_MS)
#define COPY_ABANDONED_MS 600000u

struct catalog_copy;

struct catalog_node {
	const char *name;
	char address[46];
	size_t n_instances; /* Another host's name is not in DNS while this is 0. The SRV record of a replaced instance needs that name. */
	size_t n_replaced;  /* This many of the instances are replaced. */
	bool is_local;
	uint64_t lease;			    /* the lease of the node's anchor, or 0 if the store has no anchor */
	uint64_t aged_lease, aged_lease_ms; /* the lease that copy_age has last seen, and the time that it has counted for it */
};

/* Instances are ordered by key, so those of a service are adjacent. All results are valid until the copy changes. */
struct instance_list {
	const struct instance *const *items;
	size_t count;
};

struct catalog_copy *copy_new(const char *node, const char *address);
void copy_free(struct catalog_copy *copy);

/* The following functions read the copy. They ignore the case of names. */

/* Returns false until the store or a saved copy was read. Until then, nobody may be told that something does not exist. */
bool copy_is_known(const struct catalog_copy *copy);
struct instance_list copy_instances(const struct catalog_copy *copy);
struct instance_list copy_service(const struct catalog_copy *copy, const char *name);
const struct instance *copy_instance(const struct catalog_copy *copy, const char *key);	 /* or NULL */
const struct catalog_node *copy_node(const struct catalog_copy *copy, const char *name); /* or NULL */
size_t copy_count_unconfirmed(const struct catalog_copy *copy);				 /* Only other hosts count. */
uint64_t copy_count_changes(const struct catalog_copy *copy);

/* The following two functions decide what clients see. Each returns the number of its results. */

/* Selects the instances that have all the tags and no status beyond `worst`. With tags, the list must be that of one service. */
size_t copy_select(struct instance_list instances, const char *const *tags, unsigned n_tags, enum check_status worst,
		   const struct instance **ret_instances);
/* Selects this host, and the hosts of the instances that a query without tags shows. They are ordered by name. */
size_t copy_select_nodes(const struct catalog_copy *copy, const struct catalog_node **ret_nodes);

/* The one observer learns of each instance that appears (`before` is NULL), changes its record, or goes (`after` is NULL). It runs in the
 * middle of a change, so it must read the copy only later, from an event of its own. `before` and `after` are the same if the
 * instance has only gained or lost its confirmation, or has been replaced or reinstated. */
typedef void (*copy_observer)(void *arg, const struct instance *before, const struct instance *after);
void copy_set_observer(struct catalog_copy *copy, copy_observer observer, void *arg);

/* The following functions change the copy, which takes over the instances that it is given. */

void copy_put_local(struct catalog_copy *copy, struct instance *instance);
void copy_remove_local(struct catalog_copy *copy, const char *key);
void copy_put_saved(struct catalog_copy *copy, struct instance *instance);
void copy_set_known(struct catalog_copy *copy);
/* Tells the copy that its saved instances are from before a boot. They may be days old, so they get no grace if the store lacks them. */
void copy_mark_booted(struct catalog_copy *copy);

/* A new watch begins by listing all that the store has. The store may have been restored, and the hosts then publish again at different
 * times. So a confirmed instance that the listing lacks gets the grace COPY_REPUBLISH_MS, as if its host fell silent now. */
void copy_begin_listing(struct catalog_copy *copy);
void copy_end_listing(struct catalog_copy *copy);

/* The following five functions apply a line of the watch. */
void copy_apply_anchor(struct catalog_copy *copy, const char *name, uint64_t lease);
void copy_expire_anchor(struct catalog_copy *copy, const char *name);
/* The anchor has lost its lease without expiring, for example through `lease revoke`. Its host gets the same time as after a restore. */
void copy_delete_anchor(struct catalog_copy *copy, const char *name);
/* The record was deleted without expiring, for example by FLUSHDB, which spares the anchor. Its host gets that same time. */
void copy_delete_record(struct catalog_copy *copy, const char *key);
/* The lease is 0 if the key has expired or has none. */
void copy_apply_record(struct catalog_copy *copy, const char *key, uint64_t lease, const char *record, size_t size);
/* Counts time in contact with a leader, which may be 0, and drops the unconfirmed instances that are due. The listing must be complete. */
void copy_age(struct catalog_copy *copy, uint64_t contact_ms);
/* Returns true if the key of an instance names this host. */
bool copy_is_local_key(const struct catalog_copy *copy, const char *key);

#endif
