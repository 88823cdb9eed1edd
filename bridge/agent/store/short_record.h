/* Shortens a record that has outgrown its place in a full store, so that other hosts still learn its address, role and health. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_SHORT_RECORD_H
#define RAFT_KV_BRIDGE_AGENT_STORE_SHORT_RECORD_H

#include <stddef.h>

/* The record must be valid. Returns a new text of at most `size` bytes, or NULL if not even the address fits. */
char *record_shorten(const char *record, size_t size);

#endif
