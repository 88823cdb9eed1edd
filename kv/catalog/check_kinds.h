/* Reads the part of a check's definition that depends on its kind. check_kinds.def lists the kinds. */
#ifndef RAFT_KV_KV_CATALOG_CHECK_KINDS_H
#define RAFT_KV_KV_CATALOG_CHECK_KINDS_H

#include "kv/catalog/fields.h"

#define CHECK_THRESHOLD_FIELDS "success_before_passing", "failures_before_warning", "failures_before_critical"

/* Finds the one kind that the fields select, and reads that kind's fields into *check. */
void check_read_kind(struct field_reader *reader, struct check_definition *check);

#endif
