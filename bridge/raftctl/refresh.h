/*
 * Brings the members in the text of a raft.conf up to date. Everything else in the text stays, comments included.
 *
 * Knows nothing of where the members were learned.
 */
#ifndef RAFTCTL_REFRESH_H
#define RAFTCTL_REFRESH_H

#include "kv/protocol/admin.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

struct refresh_options {
	const struct kv_membership *membership;
	bool drop_keyed_ports; /* the line says what holds without it */
};

/* Writes the text with these members to `file`. A second endpoint that has become the member's only one is left out. Each change is
 * printed on stdout; *ret_changes counts them. The text must be a configuration without mistakes. 0 or -ENOMEM. */
int refresh_members(const char *text, size_t len, const struct refresh_options *options, FILE *file,
		    unsigned *ret_changes) __attribute__((warn_unused_result));

#endif
