/*
 * The tests of snapshots once more, over nodes of eight slots, as test_kv_store_small.c does it: a tree that is loaded
 * is then five or six levels high.
 */
#define KV_NODE_SLOTS 8u

#include "kv/store/node.c"
#include "kv/store/tree.c"
#include "kv/store/tree_build.c"
#include "kv/store/tree_check.c"
#include "kv/store/snapshot.c"
#include "kv/store/snapshot_load.c"
#include "kv/store/snapshot_stream.c"
#include "kv/store/deadlines.c"
#include "kv/store/execute.c"
#include "kv/store/expire.c"
#include "kv/store/growth.c"
#include "kv/store/kept_results.c"
#include "kv/store/store.c"

#include "tests/unit/test_kv_snapshot.c"
